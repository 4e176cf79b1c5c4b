import FoundationEssentials

/// A change to one key, or a flush, which removes all of a database's keys in a range of hash slots.
public struct ChangeEvent: Sendable, Equatable {
    /// The kind of change: `set`, `expire`, `persist`, `del`, `expired`, `evicted` or `flush`.
    ///
    /// `set` means a new value or a changed collection. `expire` and `persist` change only the expiry.
    public var kind: String
    /// The key's name in its database; empty for a flush.
    public var key: [UInt8]
    /// The number of the Redis database.
    public var database = 0
    /// The type of the value after the change; nil if the key is gone.
    public var type: KeyType?
    /// The string value after the change.
    ///
    /// Nil for collections, removals and superseded events, if the query has `keysOnly`, and for a string of over
    /// 16 MiB.
    public var value: [UInt8]?
    /// The length of a string that was left out because it has over 16 MiB; otherwise 0.
    ///
    /// Read such a string with `KVClient.get`.
    public var omittedValueBytes = 0
    /// When the key expires, in milliseconds since 1970; 0 if it never expires or the event is superseded.
    public var expiresAt: UInt64 = 0
    /// Whether the key changed again after this event; if it did, a later event reports that change.
    public var isSuperseded = false
    /// The shard's revision after the change; for a write, it is the key's new version.
    public var revision: UInt64 = 0
    /// The number of the key's shard.
    public var shard = 0
    /// When the change was logged, in milliseconds since 1970.
    public var time: UInt64 = 0
    /// For a flush, the hash slots in which all keys of the database are gone; otherwise nil.
    public var flushedSlots: ClosedRange<Int>?

    /// Creates an event.
    public init(kind: String, key: [UInt8], type: KeyType?, value: [UInt8]? = nil) {
        self.kind = kind
        self.key = key
        self.type = type
        self.value = value
    }

    /// Whether the key no longer exists after the change.
    ///
    /// This works for every kind of event, and is also true for a flush.
    public var isRemoval: Bool { type == nil }
}

/// The JSON of `GET /v1/changes/page`.
package struct ChangePage: Sendable, Decodable {
    package let events: [ChangeEvent]
    /// The position at which the next page starts.
    package let position: ChangePosition
    package let hasMore: Bool

    private struct Item: Decodable {
        let event: ChangeEvent

        init(from decoder: any Decoder) throws {
            let container = try decoder.container(keyedBy: MemberName.self)
            func field<Value: Decodable>(_ name: String, as type: Value.Type) throws -> Value? {
                try container.decodeIfPresent(type, forKey: MemberName(name))
            }
            var event = ChangeEvent(
                kind: try container.decode(String.self, forKey: MemberName("kind")),
                key: Array(try field("key", as: Data.self) ?? Data()),
                type: try field("type", as: String.self) == nil ? nil : try container.keyType(),
                value: try field("value", as: Data.self).map(Array.init)
            )
            event.database = try field("database", as: Int.self) ?? 0
            event.omittedValueBytes = Int(clamping: container.number("omittedValueBytes") as UInt64)
            event.expiresAt = try field("expiresAt", as: UInt64.self) ?? 0
            event.isSuperseded = try field("superseded", as: Bool.self) ?? false
            event.revision = try field("revision", as: String.self).flatMap { UInt64($0) } ?? 0
            event.shard = try field("shard", as: Int.self) ?? 0
            event.time = try field("time", as: UInt64.self) ?? 0
            if let slots = try field("slots", as: [Int].self) {
                guard slots.count == 2, slots[0] <= slots[1] else {
                    throw ClientError.protocolViolation("a flush has the invalid slots \(slots.prefix(3))")
                }
                event.flushedSlots = slots[0]...slots[1]
            }
            self.event = event
        }
    }

    package init(from decoder: any Decoder) throws {
        let container = try decoder.container(keyedBy: MemberName.self)
        events = try container.decode([Item].self, forKey: MemberName("events")).map(\.event)
        position = ChangePosition(try container.decode(String.self, forKey: MemberName("position")))
        hasMore = container.flag("hasMore")
    }
}
