/// Tells a tablet which slot each row belongs to, so that it can hide and drop the other half's rows after a split.
///
/// A row is *foreign* if it has a slot outside `TabletMark.slots`. Rows without a slot stay in both halves.
package struct RowSlots: Sendable {
    /// Takes a row's non-empty key and its length, and returns the row's slot, or a negative number for none.
    package typealias Reader = @convention(c) (UnsafeRawPointer, Int) -> Int

    fileprivate let orderedPrefixes: Range<UInt8>
    private let read: Reader

    /// Creates a rule.
    ///
    /// A key that begins with one of `orderedPrefixes` continues with its slot, as a big-endian u16. `read` is asked
    /// about the keys below those prefixes. The keys above them have no slot.
    package init(orderedPrefixes: Range<UInt8>, read: Reader) {
        self.orderedPrefixes = orderedPrefixes
        self.read = read
    }

    /// The slot of the row with this key, if it has one.
    package func slot(of key: UnsafeRawBufferPointer) -> Int? {
        let slot = slot(of: ByteView(key))
        return slot < 0 ? nil : slot
    }

    /// Whether `key` or any later key may have a slot.
    func applies(from key: [UInt8]) -> Bool { key.first ?? 0 < orderedPrefixes.upperBound }

    fileprivate func slot(of key: ByteView) -> Int {
        guard let prefix = key.buffer.first, prefix < orderedPrefixes.upperBound else { return -1 }
        if prefix < orderedPrefixes.lowerBound { return read(key.base, key.count) }
        return key.count < 3 ? -1 : Int(key.buffer[1]) << 8 | Int(key.buffer[2])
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
        guard rule.orderedPrefixes.contains(prefix) else { return nil }
        func first(of slot: Int) -> [UInt8] { [prefix, UInt8(slot >> 8), UInt8(slot & 0xff)] }
        return rule.slot(of: key) < slots.lowerBound
            ? ([prefix], first(of: slots.lowerBound)) : (first(of: slots.upperBound), [prefix + 1])
    }
}
