package import KVBase

/// A set of slots, such as those that one node leads.
package struct SlotSet: Sendable, Equatable {
    /// Disjoint ranges of slot numbers, in ascending order.
    package let ranges: [ClosedRange<Int>]

    package init(_ ranges: [ClosedRange<Int>]) { self.ranges = ranges }

    package init(_ slot: Slot) { self.init([Int(slot.rawValue)...Int(slot.rawValue)]) }

    package func overlaps(_ range: Range<Int>) -> Bool { ranges.contains { $0.overlaps(range) } }

    /// Whether the set contains the key's slot.
    package func contains(_ key: [UInt8]) -> Bool {
        let slot = Int(Slot(key: key).rawValue)
        return ranges.contains { $0.contains(slot) }
    }
}
