package import KVBase

/// One change to one key, or the removal of all keys that a database has in one shard.
package struct ChangeEvent: Sendable, Equatable {
    package var shard: ShardID
    /// The shard's revision after the change; for a write, it is the key's new version.
    ///
    /// Revisions of a shard never fall, but they may skip numbers, and several events may share one.
    package var revision: UInt64
    package var database: Database
    /// The key's name in its database; empty for `flush`.
    package var key: [UInt8]
    /// The kind of change; all protocols report it as `kind.name`.
    package var kind: KeyEvent
    /// The type of the value after the change; nil if the change removed the key.
    package var type: ValueType?
    /// The logged time of the change, in milliseconds since 1970.
    package var time: UInt64
    /// The key's string value after the change.
    ///
    /// It is nil if the key does not hold a string, if a later change has superseded this event, or if the query did
    /// not ask for values. It is also nil if `omittedValueBytes` is not 0.
    package var value: [UInt8]?
    /// The length of a string that is left out because it exceeds `Limits.valueBytesMax`; otherwise 0.
    package var omittedValueBytes = 0
    /// When the key expires, in milliseconds since 1970.
    ///
    /// It is 0 if the key never expires, the event is superseded, or the query wants no values.
    package var expiresAt: UInt64
    /// Whether the key has changed again since this event.
    ///
    /// If so, the value is no longer available, and a later event follows. Always false if the query wants no values.
    package var isSuperseded: Bool
    /// For `flush`, the slots whose keys were removed from the database.
    ///
    /// Each shard reports its own `flush`.
    package var slots: ClosedRange<Int>?

    package init(
        shard: ShardID,
        revision: UInt64,
        database: Database = .first,
        key: [UInt8],
        kind: KeyEvent,
        type: ValueType?,
        time: UInt64,
        value: [UInt8]? = nil,
        expiresAt: UInt64 = 0,
        isSuperseded: Bool = false,
        slots: ClosedRange<Int>? = nil
    ) {
        (self.shard, self.revision, self.database, self.key) = (shard, revision, database, key)
        (self.kind, self.type, self.time, self.value) = (kind, type, time, value)
        (self.expiresAt, self.isSuperseded, self.slots) = (expiresAt, isSuperseded, slots)
    }

    /// Whether the key is gone after the change, whatever its `kind` is.
    package var isRemoval: Bool { type == nil }

    /// The number of bytes that this event counts towards a page's size limit.
    package var pageBytes: Int { 32 + key.count + (value?.count ?? 0) }
}

package struct ChangePage: Sendable, Equatable {
    /// The page's events.
    ///
    /// Events of the same shard, and therefore of the same key, are in order. Events of different shards are not.
    ///
    /// Even a page without events reports progress, because its position may have moved past changes to other keys.
    package var events: [ChangeEvent]
    /// The position after these events, at which the next query starts.
    ///
    /// Do not send it to a consumer before the page's last event. A consumer that received only part of the page must
    /// resume from the previous position.
    package var position: ChangePosition
    /// Whether more changes are known to be waiting, so that the next query returns immediately.
    package var hasMore: Bool
    /// The charge for this page against the node's memory budget.
    ///
    /// The memory stays reserved until the charge is released.
    package var charge: ReplyCharge?

    package init(events: [ChangeEvent], position: ChangePosition, hasMore: Bool = false) {
        (self.events, self.position, self.hasMore) = (events, position, hasMore)
    }
}
