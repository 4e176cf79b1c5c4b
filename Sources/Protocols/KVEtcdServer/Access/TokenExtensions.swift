import KVBase

/// The expiry of each login token that was extended by use, in seconds since 1970; see docs/formats/etcd.md.
///
/// Merging keeps the later expiry, so nodes can merge their tables in any order.
struct TokenExtensions: Equatable {
    /// How many tokens fit into a record of group 0.
    static let sharedMax = 4_096
    /// How many tokens a node keeps in memory.
    static let countMax = 65_536

    private var ends: [UInt64: UInt64] = [:]

    init() {}

    /// Skips a damaged rest, which can only make tokens expire earlier.
    init(decoding bytes: [UInt8]) {
        bytes.withUnsafeBytes { buffer in
            var reader = ByteReader(buffer)
            while let id: UInt64 = try? reader.readLittleEndian(), let end = try? reader.readVarint() { ends[id] = end }
        }
    }

    /// The tokens that expire last, as many as fit into a record.
    var encoded: [UInt8] {
        var bytes: [UInt8] = []
        for (id, end) in latestFirst.prefix(Self.sharedMax) {
            bytes.append(littleEndian: id)
            bytes.append(varint: end)
        }
        return bytes
    }

    /// Zero if the token was not extended.
    func end(of id: UInt64) -> UInt64 { ends[id] ?? 0 }

    mutating func extend(_ id: UInt64, to end: UInt64) {
        ends[id] = max(end, self.end(of: id))
        guard ends.count > Self.countMax else { return }
        for (id, _) in latestFirst.suffix(Self.countMax / 8) { ends[id] = nil }
    }

    /// Adds the other table, and forgets the expired tokens.
    mutating func merge(_ other: TokenExtensions, now: UInt64) {
        for (id, end) in other.ends { extend(id, to: end) }
        ends = ends.filter { $0.value > now }
    }

    private var latestFirst: [(key: UInt64, value: UInt64)] { ends.ordered { ($0.value, $0.key) > ($1.value, $1.key) } }
}
