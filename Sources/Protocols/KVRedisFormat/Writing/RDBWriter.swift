import KVBase
package import KVRequests

/// The server for which an RDB file is written.
package enum RDBTarget: String, CaseIterable, Sendable {
    case redis7 = "redis-7.4"
    case redis8 = "redis-8"
    case valkey9 = "valkey-9"

    /// The file's signature and format version.
    ///
    /// Redis 8 gets the format of Redis 7.4, because newer formats add nothing that kv stores, and Redis 8.0 refuses
    /// them.
    var header: String { self == .valkey9 ? "VALKEY080" : "REDIS0012" }

    var expiringHash: RDBValueType { self == .valkey9 ? .valkeyExpiringHash : .expiringHash }

    /// See `PackedEntries.hasTwoForms`.
    var padsSizes: Bool { self == .redis7 }
}

/// Writes an RDB file with bounded memory.
///
/// Databases may alternate, but the caller must add each key only once. The file is valid only after `finish`. Do not
/// use the writer after it has thrown.
package struct RDBWriter {
    private let target: RDBTarget
    private var output: RDBOutput
    private var database: UInt64?
    /// The first stream that only some releases of the target can load, because of `PackedEntries.hasTwoForms`.
    package private(set) var firstAmbiguousStream: RedisKey?

    /// Starts a file, whose bytes go to `sink` in pieces of about 1 MiB.
    package init(for target: RDBTarget, createdAtMs: UInt64, _ sink: @escaping ([UInt8]) throws -> Void) {
        (self.target, output) = (target, RDBOutput(sink))
        output.bytes += target.header.utf8
        for (name, value) in [("kv-ver", ProductVersion.text), ("ctime", String(createdAtMs / 1_000))] {
            output.bytes.append(RDBOpcode.property.rawValue)
            output.bytes.append(string: name.utf8)
            output.bytes.append(string: value.utf8)
        }
    }

    package mutating func add(library source: [UInt8]) throws {
        output.bytes.append(RDBOpcode.functions.rawValue)
        output.bytes.append(string: source)
        try output.drainIfFull()
    }

    package mutating func add(_ key: RedisKey, string: UnsafeRawBufferPointer) throws {
        try begin(key, .string)
        output.bytes.append(string: string)
    }

    package mutating func add(_ key: RedisKey, pieces string: some StringSource) throws {
        try begin(key, .string)
        output.bytes.append(length: UInt64(string.length))
        var count = 0
        try string.forEachPiece(pieceBytes: RDBOutput.pieceBytes) { piece in
            output.bytes += piece
            count += piece.count
            try output.drainIfFull()
        }
        try InconsistentSource.check(count, string.length, "bytes")
    }

    /// - Precondition: `type` is neither a string nor a stream.
    package mutating func add(_ key: RedisKey, _ type: ValueType, _ source: some CollectionSource) throws {
        let firstExpiry = type.traits.hasFields ? try source.firstFieldExpiry() : 0
        let stored: RDBValueType =
            switch type {
            case .list: .list
            case .set: .set
            case .sortedSet: .sortedSet
            case .hash: firstExpiry == 0 ? .hash : target.expiringHash
            case .string, .stream: preconditionFailure("a \(type) has its own method")
            }
        try begin(key, stored)
        try output.append(source, as: stored, firstExpiry: firstExpiry)
    }

    package mutating func add(_ key: RedisKey, stream: some StreamSource) throws {
        let writer = try StreamWriter(stream, padsSizes: target.padsSizes)
        if writer.isAmbiguous, firstAmbiguousStream == nil { firstAmbiguousStream = key }
        try begin(key, .stream3)
        try writer.append(to: &output)
    }

    package mutating func finish() throws {
        output.bytes.append(RDBOpcode.end.rawValue)
        try output.finish()
    }

    private mutating func begin(_ key: RedisKey, _ stored: RDBValueType) throws {
        try output.drainIfFull()
        if key.database != database {
            database = key.database
            output.bytes.append(RDBOpcode.database.rawValue)
            output.bytes.append(length: key.database)
        }
        if key.expiresAt != 0 {
            output.bytes.append(RDBOpcode.expiryInMilliseconds.rawValue)
            output.bytes.append(littleEndian: key.expiresAt)
        }
        output.bytes.append(stored.byte)
        output.bytes.append(string: key.name)
    }
}
