import KVBase

// The keys in which the cluster keeps the scripts of SCRIPT LOAD. docs/formats/collections.md
//
//   summary   u8 format 1 · varint flushed at · varint size
//   bucket    u8 format 1 · varint flushed at · repeated: varint length · digest · varint length · source
//
// Both are stored as strings rather than collections, because FLUSHALL removes the pages of all collections.

private let format: UInt8 = 1

private func header(_ flushedAt: UInt64) -> [UInt8] {
    var bytes = [format]
    bytes.append(varint: flushedAt)
    return bytes
}

private func readHeader(_ reader: inout ByteReader) throws(DecodingError) -> UInt64 {
    guard try reader.readByte() == format else { throw .invalid(offset: 0, what: "an unknown format") }
    return try reader.readVarint()
}

/// A summary record for all stored scripts, which is rewritten whenever the stored scripts change.
struct ScriptSummary: Sendable {
    static let key = Database.system.stored("{scripts}".utf8)

    /// The time of the last SCRIPT FLUSH in milliseconds since 1970; every flush increases it.
    var flushedAt: UInt64 = 0
    /// The total size of all stored scripts, as measured by `CachedScript.loadedSize`.
    var size = 0

    var encoded: [UInt8] {
        var bytes = header(flushedAt)
        bytes.append(varint: UInt64(size))
        return bytes
    }
}

extension ScriptSummary {
    init(_ bytes: UnsafeRawBufferPointer) throws {
        var reader = ByteReader(bytes)
        self.init(flushedAt: try readHeader(&reader), size: Int(clamping: try reader.readVarint()))
    }
}

/// The stored scripts whose digests begin with the same byte.
///
/// There are only 256 buckets, so SCRIPT FLUSH can delete them all in one transaction.
struct ScriptBucket: Sendable {
    /// The bucket is valid only if this equals the summary's `flushedAt`.
    var flushedAt: UInt64 = 0
    var sources: [String: [UInt8]] = [:]

    /// Returns the number of the bucket for a script's digest; nil if the text is not a valid digest.
    static func number(of digest: String) -> UInt8? {
        digest.utf8.count == 40 ? UInt8(digest.prefix(2), radix: 16) : nil
    }

    static func key(_ number: UInt8) -> [UInt8] { ScriptSummary.key + String(number).utf8 }

    var encoded: [UInt8] {
        var bytes = header(flushedAt)
        for (digest, source) in sources {
            bytes.append(lengthPrefixed: Array(digest.utf8))
            bytes.append(lengthPrefixed: source)
        }
        return bytes
    }
}

extension ScriptBucket {
    init(_ bytes: UnsafeRawBufferPointer) throws {
        var reader = ByteReader(bytes)
        self.init(flushedAt: try readHeader(&reader))
        while !reader.isAtEnd {
            let digest = String(decoding: try reader.readLengthPrefixed(), as: UTF8.self)
            sources[digest] = Array(try reader.readLengthPrefixed())
        }
    }
}

extension CachedScript {
    /// How much the script counts toward `limits.loaded_script_bytes`.
    var loadedSize: Int { source.count + 256 }
}
