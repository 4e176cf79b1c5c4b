import KVBase
import KVClient

/// The writes needed to apply one page of changes to the target cluster.
///
/// Flushes are applied first. After that, each key is written at most once, so the writes can run in any order.
struct MirrorPlan: Equatable {
    enum Action: Equatable, Sendable {
        case put([UInt8], expiresAt: UInt64)
        case delete
        /// The event has no value, so the key's present value is read from the source.
        case copy
        /// Like `copy`, for a string that is known to be too long for a listing.
        case copyLongString
    }

    static func action(for row: ScanPage.Row) -> Action {
        row.hasValue ? .put(row.value, expiresAt: row.expiresAt) : row.type == .string ? .copyLongString : .copy
    }

    /// The slots that were flushed, by database.
    private(set) var flushes: [Database: [ClosedRange<Int>]] = [:]
    private(set) var actions: [[UInt8]: Action] = [:]

    /// `hasMore` says whether more changes are already waiting.
    init(_ events: [ChangeEvent], hasMore: Bool) {
        for event in events {
            guard let database = Database(event.database) else { continue }
            if let slots = event.flushedSlots {
                flushes[database, default: []].append(slots)
                actions = actions.filter { Database(of: $0.key) != database || !slots.contains(Self.slot($0.key)) }
            } else {
                actions[database.stored(event.key)] = Self.action(for: event, hasMore: hasMore)
            }
        }
    }

    private static func action(for event: ChangeEvent, hasMore: Bool) -> Action? {
        // A superseded event's key has changed again, so a later event will copy the key. Skip the event only while
        // there is a backlog, or a constantly changing key would never be copied.
        if event.isSuperseded { return hasMore ? nil : .copy }
        if event.isRemoval { return .delete }
        if event.omittedValueBytes > 0 { return .copyLongString }
        return event.value.map { .put($0, expiresAt: event.expiresAt) } ?? .copy
    }

    func isFlushed(_ key: [UInt8]) -> Bool {
        flushes[Database(of: key)]?.contains { $0.contains(Self.slot(key)) } == true
    }

    private static func slot(_ key: [UInt8]) -> Int { Int(Slot(key: key).rawValue) }
}
