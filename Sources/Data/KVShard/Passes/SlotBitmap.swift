import KVBase

/// A set of slots that a pass can consult for every command, because it needs no hashing.
struct SlotBitmap {
    /// The slots, in the order in which they were inserted.
    private(set) var slots: [Slot] = []
    /// One bit for each slot; empty until the first insertion.
    private var words: [UInt64] = []

    var isEmpty: Bool { slots.isEmpty }

    func contains(_ slot: Slot) -> Bool { !words.isEmpty && words[Int(slot.rawValue / 64)] & Self.bit(of: slot) != 0 }

    /// Adds a slot; returns false if the set already had it.
    @discardableResult
    mutating func insert(_ slot: Slot) -> Bool {
        guard !contains(slot) else { return false }
        if words.isEmpty { words = Array(repeating: 0, count: Slot.count / 64) }
        words[Int(slot.rawValue / 64)] |= Self.bit(of: slot)
        slots.append(slot)
        return true
    }

    private static func bit(of slot: Slot) -> UInt64 { 1 << UInt64(slot.rawValue % 64) }
}
