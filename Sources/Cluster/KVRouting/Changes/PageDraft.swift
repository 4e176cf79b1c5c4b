import KVBase
import KVRequests

/// Collects events from several shards into one page, and tracks the position after those events.
struct PageDraft {
    var position: ChangePosition
    private(set) var events: [ChangeEvent] = []
    private(set) var eventsLeft: Int
    private(set) var bytesLeft = ChangeLimits.pageBytesMax

    init(from position: ChangePosition, limit: Int) {
        self.position = position
        eventsLeft = min(max(limit, 1), ChangeLimits.pageEventsMax)
    }

    var isFull: Bool { eventsLeft <= 0 || bytesLeft <= 0 }

    /// Adds as many of a shard's events as fit on the page, and advances the page's position.
    ///
    /// Events with the same revision are never split across pages.
    mutating func add(_ part: ShardChanges) {
        for event in part.events {
            guard !isFull || (event.revision == position[part.shard] && events.last?.shard == part.shard) else {
                return
            }
            events.append(event)
            position[part.shard] = event.revision
            eventsLeft -= 1
            bytesLeft -= event.pageBytes
        }
        position[part.shard] = max(position[part.shard], part.through)
    }
}
