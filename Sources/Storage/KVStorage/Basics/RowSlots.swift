/// Tells a tablet which slot each row belongs to, so that it can hide and drop the other half's rows after a split.
///
/// A row is *foreign* if it has a slot outside `TabletMark.slots`. Rows without a slot stay in both halves.
package struct RowSlots: Sendable {
    /// Takes a row's non-empty key and its length, and returns the row's slot, or a negative number for none.
    package typealias Reader = @convention(c) (UnsafeRawPointer, Int) -> Int

    private let orderedPrefixes: Range<UInt8>
    private let lastPrefix: UInt8
    private let read: Reader

    /// Creates a rule.
    ///
    /// A key that begins with one of `orderedPrefixes` continues with its slot, as a big-endian u16. `read` is asked
    /// about the keys below those prefixes. The keys above them have no slot, except those with `lastPrefix`, which all
    /// continue with the same slot.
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

    /// Whether a key between these two may have a slot outside `slots`.
    func mayLeave(_ slots: Range<Int>, from smallest: [UInt8], through largest: [UInt8]) -> Bool {
        guard smallest.first ?? 0 >= orderedPrefixes.upperBound, largest.first ?? 0 <= lastPrefix else { return true }
        return largest.withUnsafeBytes { slot(of: $0) }.map { !slots.contains($0) } ?? false
    }

    /// Whether this key and all later ones belong to a single slot.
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

    /// Nil if no row can be foreign.
    init?(_ rule: RowSlots?, outside slots: Range<Int>?) {
        guard let slots, let rule else { return nil }
        (self.rule, self.slots) = (rule, slots)
    }

    func contains(_ key: ByteView) -> Bool {
        let slot = rule.slot(of: key)
        return slot >= 0 && !slots.contains(slot)
    }

    /// The range of keys around a foreign key that are all foreign; nil if such keys are not ordered by slot.
    func run(around key: ByteView) -> (start: [UInt8], end: [UInt8])? {
        let prefix = key.buffer[0]
        guard rule.isOrdered(prefix) else { return nil }
        func first(of slot: Int) -> [UInt8] { [prefix, UInt8(slot >> 8), UInt8(slot & 0xff)] }
        return rule.slot(of: key) < slots.lowerBound
            ? ([prefix], first(of: slots.lowerBound)) : (first(of: slots.upperBound), [prefix + 1])
    }
}
