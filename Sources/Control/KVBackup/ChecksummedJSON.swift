import FoundationEssentials
import KVBase

/// The format of a backup's metadata files: one line of JSON, then a line with its checksum.
package enum ChecksummedJSON {
    package static func encode<Value: Encodable>(_ value: Value) throws(BackupError) -> [UInt8] {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        do {
            let line = Array(try encoder.encode(value)) + [UInt8(ascii: "\n")]
            return line + Array("crc32c \(digits(CRC32C.checksum(line)))\n".utf8)
        } catch {
            throw BackupError(.usage, "cannot encode \(Value.self): \(error)")
        }
    }

    /// - Throws: `damage` if the file is corrupt, `usage` for another format version.
    package static func decode<Value: Decodable>(
        _ bytes: [UInt8],
        formatMax: Int,
        _ path: String
    ) throws(BackupError) -> Value {
        guard let end = bytes.firstIndex(of: UInt8(ascii: "\n")) else {
            throw BackupError(.damage, "\(path) is truncated: it has no complete line; use another backup")
        }
        let line = Array(bytes[...end])
        guard Array(bytes[(end + 1)...]) == Array("crc32c \(digits(CRC32C.checksum(line)))\n".utf8) else {
            throw BackupError(
                .damage,
                "\(path) does not match its checksum: it is damaged or truncated; use another backup"
            )
        }
        do {
            let version = try JSONDecoder().decode(Version.self, from: Data(line)).format
            guard (1...formatMax).contains(version) else {
                throw BackupError(
                    .usage,
                    "\(path) has format \(version), but this version reads formats up to \(formatMax): use the kvctl that wrote it"
                )
            }
            return try JSONDecoder().decode(Value.self, from: Data(line))
        } catch let error as BackupError {
            throw error
        } catch {
            throw BackupError(.damage, "\(path) cannot be decoded: \(error)")
        }
    }

    private struct Version: Decodable {
        let format: Int
    }

    private static func digits(_ checksum: UInt32) -> String {
        let text = String(checksum, radix: 16)
        return String(repeating: "0", count: 8 - text.count) + text
    }
}

/// A time in milliseconds since 1970, as RFC 3339 in UTC.
package func backupTimeText(_ milliseconds: UInt64) -> String {
    // Foundation truncates a fraction, which would print many times a millisecond early.
    let seconds = Date(timeIntervalSince1970: Double(milliseconds / 1_000)).ISO8601Format().dropLast()
    return "\(seconds).\(String(1_000 + milliseconds % 1_000).dropFirst())Z"
}
