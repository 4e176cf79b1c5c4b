/// Guesses a key's anchor from its hash, which spares the writer a search of the tree; every guess must be checked.
///
/// Rows that are overwritten in place are looked up again and again, and their keys begin alike, which makes the tree slow.
struct AnchorHints {
    private static let arenaBytesPerSlot = 128

    /// Empty until the first key is noted; a later key with the same slot replaces an earlier one.
    private var slots: [UInt32] = []

    mutating func note(_ anchor: UInt32, for key: ByteView, arenaBytes: Int) {
        if slots.isEmpty {
            let wanted = max(1, arenaBytes / Self.arenaBytesPerSlot)
            slots = Array(repeating: 0, count: 1 << (Int.bitWidth - 1 - wanted.leadingZeroBitCount))
        }
        slots[slot(of: key)] = anchor
    }

    /// The anchor of this or another key; 0 if there is none.
    @inline(__always)
    func guess(_ key: ByteView) -> UInt32 { slots.isEmpty ? 0 : slots[slot(of: key)] }

    @inline(__always)
    private func slot(of key: ByteView) -> Int { Int(truncatingIfNeeded: hashKey(key)) & (slots.count &- 1) }
}
