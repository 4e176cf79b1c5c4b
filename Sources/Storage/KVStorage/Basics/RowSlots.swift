/// Tells a tablet which slot each row belongs to, so that it can hide and drop the other half's rows after a split.
///
/// A row is *foreign* if it has a slot outside `TabletMark.slots`. Rows without a slot stay in both halves.
package struct RowSlots: Sendable {
    /// Takes a row's non-empty key and its length, and returns the row's slot, or a negative number for none.
    package typealias Reader = @convention(c) (UnsafeRawPointer, Int) -> Int

    private let orderedPrefixes: Range<UInt8>
    private let lastPrefix: UInt8
    private let read: Reader

    /// Creates a rule that finds a row's slot from the first byte of its key.
    ///
    /// - If the byte is in `orderedPrefixes`, the slot follows it as a big-endian u16.
    /// - If the byte is below that range, `read` finds the slot.
    /// - If the byte is `lastPrefix`, the slot follows it too, and is the same for all such keys.
    /// - Any other key has no slot.
    package init(orderedPrefixes: Range<UInt8>, lastPrefix: UInt8, read: Reader) {
        self.lastPrefix = lastPrefix
        self.orderedPrefixes = orderedPrefixes
        self.read = read
    }

    /// The slot of the row with this key, if it has one.
    package func slot(of key: UnsafeRawBufferPointer) -> Int? {
        let slot = slot(of: ByteView(key))
        return slot < 0 ? nil : slot
    }

    /// Whether any key from `smallest` through `largest` may have a slot outside `slots`.
    func mayLeave(_ slots: Range<Int>, from smallest: [UInt8], through largest: [UInt8]) -> Bool {
        guard smallest.first ?? 0 >= orderedPrefixes.upperBound, largest.first ?? 0 <= lastPrefix else { return true }
        return largest.withUnsafeBytes { slot(of: $0) }.map { !slots.contains($0) } ?? false
    }

    /// Whether this key sorts at or after `lastPrefix`, so that it and all later keys belong to a single slot.
    func isInLastPrefix(_ key: [UInt8]) -> Bool { key.first ?? 0 >= lastPrefix }

    fileprivate func isOrdered(_ prefix: UInt8) -> Bool { orderedPrefixes.contains(prefix) || prefix == lastPrefix }

    fileprivate func slot(of key: ByteView) -> Int {
        guard let prefix = key.buffer.first else { return -1 }
        if prefix < orderedPrefixes.lowerBound { return read(key.base, key.count) }
        return key.count < 3 || !isOrdered(prefix) ? -1 : Int(key.buffer[1]) << 8 | Int(key.buffer[2])
    }
}

/// Recognizes the rows outside one range of slots.
struct ForeignRows: Sendable {
    private let rule: RowSlots
    private let slots: Range<Int>

    /// Creates a test for the rows outside `slots`; nil if no row can be foreign.
    init?(_ rule: RowSlots?, outside slots: Range<Int>?) {
        guard let slots, let rule else { return nil }
        (self.rule, self.slots) = (rule, slots)
    }

    func contains(_ key: ByteView) -> Bool {
        let slot = rule.slot(of: key)
        return slot >= 0 && !slots.contains(slot)
    }

    /// Returns a range around the given foreign key that holds only foreign keys, so that a scan can skip it.
    ///
    /// The result is nil if keys with this prefix are not ordered by slot.
    func run(around key: ByteView) -> (start: [UInt8], end: [UInt8])? {
        let prefix = key.buffer[0]
        guard rule.isOrdered(prefix) else { return nil }
        func first(of slot: Int) -> [UInt8] { [prefix, UInt8(slot >> 8), UInt8(slot & 0xff)] }
        return rule.slot(of: key) < slots.lowerBound
            ? ([prefix], first(of: slots.lowerBound)) : (first(of: slots.upperBound), [prefix + 1])
    }
}
