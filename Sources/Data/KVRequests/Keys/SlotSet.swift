package import KVBase

/// Some of the slots, as ranges: those that one node leads.
package struct SlotSet: Sendable, Equatable {
    /// The ranges of slot numbers, ascending and apart.
    package let ranges: [ClosedRange<Int>]

    /// The slots of these ranges.
    package init(_ ranges: [ClosedRange<Int>]) { self.ranges = ranges }

    /// One slot.
    package init(_ slot: Slot) { self.init([Int(slot.rawValue)...Int(slot.rawValue)]) }

    /// Whether it has a slot of this range.
    package func overlaps(_ range: Range<Int>) -> Bool { ranges.contains { $0.overlaps(range) } }

    /// Whether it has the slot of this key.
    package func contains(_ key: [UInt8]) -> Bool {
        let slot = Int(Slot(key: key).rawValue)
        return ranges.contains { $0.contains(slot) }
    }
}
