import KVBase
import KVCollections

/// The tree pages that recent rounds have used in each slot.
///
/// Queues work at the ends of their lists and streams, so fetching these pages with the lock usually saves a pass.
package struct PageHints: Sendable {
    private static let slotsMax = 1_024
    private static let pagesPerSlotMax = 16

    private var pages: [Slot: [PageKey]] = [:]

    package init() {}

    subscript(slot: Slot) -> [PageKey] { pages[slot] ?? [] }

    mutating func note(_ page: PageKey) {
        guard page.part == .node, !self[page.slot].contains(page) else { return }
        if self[page.slot].count == Self.pagesPerSlotMax { pages[page.slot]?.removeFirst() }
        pages[page.slot, default: []].append(page)
    }

    /// Replaces the hints for the slots that a newer round has used.
    package mutating func update(with newer: PageHints) {
        if pages.count > Self.slotsMax { pages = [:] }
        pages.merge(newer.pages) { $1 }
    }
}
