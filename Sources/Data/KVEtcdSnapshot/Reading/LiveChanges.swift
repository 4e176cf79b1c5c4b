import KVDigest

/// Finds the changes that wrote the present version of a key, in bounded memory.
///
/// A snapshot is ordered by revision, so only a table of all keys tells whether a later change replaces a put. The table
/// holds digests of keys. If it gets full, it keeps half of its range of digests, and leaves the rest to further passes.
struct LiveChanges: Sendable {
    /// The first 128 bits of a key's SHA-256.
    private struct KeyDigest: Hashable {
        let high: UInt64
        let low: UInt64

        func hash(into hasher: inout Hasher) { hasher.combine(low) }
    }

    private let keysMax: Int
    /// One bit for each change of the file.
    private var bits: [UInt64] = []
    /// The index of each key's last put in this pass.
    private var table: [KeyDigest: Int] = [:]
    /// The upper halves of the digests that this pass handles.
    private var range: ClosedRange<UInt64> = 0 ... .max

    init(keysMax: Int) { self.keysMax = keysMax }

    func contains(_ index: Int) -> Bool { index / 64 < bits.count && bits[index / 64] >> (index % 64) & 1 == 1 }

    /// Takes the next change of a pass.
    mutating func note(_ key: [UInt8], at index: Int, isDeletion: Bool) {
        let bytes = Digest.sha256(key)
        let digest = KeyDigest(high: bytes.number(at: 0), low: bytes.number(at: 8))
        guard range.contains(digest.high) else { return }
        table[digest] = isDeletion ? nil : index
        guard table.count > keysMax else { return }
        range = range.lowerBound...range.lowerBound + (range.upperBound - range.lowerBound) / 2
        table = table.filter { [range] in range.contains($0.key.high) }
    }

    /// Ends a pass, and returns whether all changes must be noted again.
    mutating func endPass() -> Bool {
        for index in table.values {
            if index / 64 >= bits.count { bits += repeatElement(0, count: index / 64 + 1 - bits.count) }
            bits[index / 64] |= 1 << (index % 64)
        }
        table = [:]
        guard range.upperBound < .max else { return false }
        let first = range.upperBound + 1
        range = first...first + min(range.upperBound - range.lowerBound, .max - first)
        return true
    }
}
