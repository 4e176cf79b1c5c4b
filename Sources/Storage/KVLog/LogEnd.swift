import KVBase
package import KVEnvironment

/// The log's record count at its last clean close, stored in a file next to the segments.
///
/// Each segment records the length of the previous segment. The last segment has no successor, so only this file can
/// reveal that it was lost. If the log grows again, the count remains a valid lower bound, but does not cover the new
/// records.
package enum LogEnd: Equatable, Sendable {
    /// The log was never closed, or was closed by an older release.
    case unknown
    /// The sequence number of the last record when the log was closed.
    case through(UInt64)
    /// The END file is unreadable; the log itself may be intact.
    case damaged

    package static let name = "END"
    private static let magic: UInt64 = 0x444e_4547_4f4c_564b
    private static let version: UInt32 = 1
    private static let byteCount = 24

    /// Reads the END file in `directory`.
    package init(_ fileSystem: any FileSystem, directory: String) throws(FileError) {
        let path = directory + "/" + Self.name
        guard fileSystem.exists(path) else {
            self = .unknown
            return
        }
        guard try fileSystem.size(path) == UInt64(Self.byteCount) else {
            self = .damaged
            return
        }
        self = Self.decode(try fileSystem.readAll(path))
    }

    /// Durably stores the sequence number of the last record.
    static func record(_ last: UInt64, _ fileSystem: any FileSystem, directory: String) throws(FileError) {
        var bytes: [UInt8] = []
        bytes.append(littleEndian: magic)
        bytes.append(littleEndian: version)
        bytes.append(littleEndian: last)
        bytes.append(littleEndian: CRC32C.checksum(bytes))
        try fileSystem.replace(directory + "/" + name, with: bytes)
    }

    private static func decode(_ bytes: [UInt8]) -> LogEnd {
        let end: LogEnd? = bytes.withUnsafeBytes { raw in
            var reader = ByteReader(raw)
            guard let magic = try? reader.readLittleEndian(UInt64.self),
                let version = try? reader.readLittleEndian(UInt32.self),
                let last = try? reader.readLittleEndian(UInt64.self),
                let checksum = try? reader.readLittleEndian(UInt32.self),
                magic == Self.magic, version == Self.version,
                checksum == CRC32C.checksum(Array(bytes[..<(byteCount - 4)]))
            else { return nil }
            return .through(last)
        }
        return end ?? .damaged
    }
}

extension LogWriter {
    /// Writes the `LogEnd` file, so that the loss of the last segment can be detected.
    ///
    /// - Precondition: the log is segmented and closed.
    package func recordEnd() throws(LogError) {
        precondition(isClosed, "a log that goes on has no end")
        guard let directory = segments?.directory else { preconditionFailure("a log of one file") }
        do throws(FileError) { try LogEnd.record(lastSequence, fileSystem, directory: directory) } catch {
            throw .file(error)
        }
    }
}
