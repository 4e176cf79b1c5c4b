package import KVBase

// docs/formats/change-position.md
//
//   text  = bytes in URL-safe Base64, without padding
//   bytes = u8 version · u64 cluster · varint shard count ·
//           repeated: zigzag varint of (revision − previous shard's) · u32 CRC32C

/// A position in a cluster's history: for each shard, the revision up to which a consumer has received all changes.
package struct ChangePosition: Sendable, Hashable {
    package static let shardsMax = ShardRanges.countMax
    /// The maximum length of the text form.
    ///
    /// With 16 shards, it has about 50 to 110 characters.
    package static let textBytesMax = (15 + 10 * shardsMax) * 4 / 3 + 1
    private static let version: UInt8 = 1

    /// The cluster's id, folded to 64 bits.
    package let cluster: UInt64
    /// The revision of each shard, indexed by shard number.
    package var revisions: [UInt64]

    package init(cluster: ClusterID, revisions: [UInt64]) {
        self.cluster = cluster.high ^ cluster.low
        self.revisions = revisions
    }

    /// Parses the text form, and accepts only its canonical encoding.
    ///
    /// - Throws: `badPosition`.
    package init(parsing text: some StringProtocol) throws(ServiceError) {
        guard text.utf8.count <= Self.textBytesMax, let bytes = Base64.decodeURLSafe(text),
            let parsed = try? bytes.withUnsafeBytes(Self.init(decoding:)), parsed.encoded == bytes
        else {
            throw ServiceError(
                .badPosition,
                "the position is malformed or incomplete; pass it exactly as a listing or the change stream returned it"
            )
        }
        self = parsed
    }

    /// Decodes a position without validating its format version or checksum.
    ///
    /// The caller validates both by re-encoding the position and comparing the result with the input.
    private init(decoding bytes: UnsafeRawBufferPointer) throws(DecodingError) {
        var reader = ByteReader(bytes)
        _ = try reader.readByte()
        cluster = try reader.readLittleEndian()
        let count = try reader.readVarint()
        guard count > 0, count <= Self.shardsMax else { throw .invalid(offset: reader.offset, what: "shard count") }
        revisions = []
        for _ in 0..<count {
            let zigzag = try reader.readVarint()
            revisions.append((revisions.last ?? 0) &+ ((zigzag >> 1) ^ (0 &- (zigzag & 1))))
        }
    }

    /// The opaque form for clients: letters, digits, `-` and `_`; it always starts with `A`.
    package var text: String { Base64.encodeURLSafe(encoded) }

    package subscript(shard: ShardID) -> UInt64 {
        get { revisions[Int(shard.rawValue)] }
        set { revisions[Int(shard.rawValue)] = newValue }
    }

    /// Adds the shards that splits have created since the position was made, each at its parent's revision.
    ///
    /// No change is skipped: while a position lacks a split's upper half, its revision for the parent never advances
    /// past that split.
    package mutating func widen(to ranges: ShardRanges) {
        while let split = ranges.origin(of: ShardID(UInt32(revisions.count))) { revisions.append(self[split.shard]) }
    }

    /// Checks that the position was made by this cluster.
    /// - Throws: `badPosition`.
    package func check(isOf cluster: ClusterID, initialShardCount: Int) throws(ServiceError) {
        guard self.cluster == cluster.high ^ cluster.low, revisions.count >= initialShardCount else {
            throw ServiceError(
                .badPosition,
                "the position belongs to another cluster, or to this one before a restore; "
                    + "list the keys again and watch from the listing's position"
            )
        }
    }

    private var encoded: [UInt8] {
        var bytes = [Self.version]
        bytes.append(littleEndian: cluster)
        bytes.append(varint: UInt64(revisions.count))
        var previous: UInt64 = 0
        for revision in revisions {
            let step = Int64(bitPattern: revision &- previous)
            bytes.append(varint: UInt64(bitPattern: (step << 1) ^ (step >> 63)))
            previous = revision
        }
        bytes.append(littleEndian: CRC32C.checksum(bytes))
        return bytes
    }
}
