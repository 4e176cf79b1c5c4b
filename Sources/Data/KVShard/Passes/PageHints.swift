import KVBase
import KVCollections

/// The tree pages that the next round is likely to need in each slot.
///
/// Queues work at the ends of their lists and streams, so fetching these pages with the lock usually saves a pass.
package struct PageHints: Sendable {
    private static let slotsMax = 1_024
    private static let pagesPerSlotMax = 16

    /// The pages that the slot's last round used.
    private var used: [Slot: [PageKey]] = [:]
    /// The pages around those that each slot last removed.
    ///
    /// A queue consumes its pages in the order of their numbers, so it is likely to need these pages next.
    private var fronts: [Slot: [PageKey]] = [:]

    package init() {}

    subscript(slot: Slot) -> [PageKey] { (used[slot] ?? []) + (fronts[slot] ?? []) }

    mutating func note(_ page: PageKey) {
        guard page.part == .node, used[page.slot]?.contains(page) != true else { return }
        if used[page.slot]?.count == Self.pagesPerSlotMax { used[page.slot]?.removeFirst() }
        used[page.slot, default: []].append(page)
    }

    /// Notes the pages that a round changed in one shard; call it after noting the pages that the round read.
    mutating func note(_ changes: PageChanges) {
        let removed = Dictionary(
            grouping: changes.filter { $0.page == nil && $0.key.part == .node }.map(\.key),
            by: \.slot
        )
        for slot in removed.keys { used[slot]?.removeAll { changes[$0] == .some(nil) } }
        for change in changes where change.page != nil { note(change.key) }
        for (slot, pages) in removed {
            guard let last = pages.max() else { continue }
            let next = (1...min(Self.pagesPerSlotMax, 2 * pages.count + 2)).map {
                PageKey(slot: slot, id: last.id, part: .node, number: last.number + UInt64($0))
            }
            fronts[slot] = (used[slot] ?? []) + next
        }
    }

    /// Replaces the hints for the slots that a newer round has used.
    package mutating func update(with newer: PageHints) {
        if max(used.count, fronts.count) > Self.slotsMax { self = PageHints() }
        used.merge(newer.used) { $1 }
        fronts.merge(newer.fronts) { $1 }
    }
}
