import KVBase
import KVJSON
import KVRequests

// Encodes the change stream as JSON. Server-sent events and paged responses use the same format.

extension ChangeEvent {
    func writeFields(to json: inout JSONText) {
        json.field("kind", kind.name)
        json.bytes("key", key)
        if let type { json.field("type", type.name) } else { json.null("type") }
        if let value { json.bytes("value", value) }
        if omittedValueBytes > 0 { json.field("omittedValueBytes", omittedValueBytes) }
        if isSuperseded { json.field("superseded", true) }
        json.field("revision", String(revision))
        json.field("shard", shard.rawValue)
        json.field("time", time)
        if expiresAt != 0 { json.field("expiresAt", expiresAt) }
        if database != .first { json.field("database", database.number) }
        if let slots {
            json.key("slots")
            json.array([slots.lowerBound, slots.upperBound]) { $0.raw(String($1)) }
        }
    }
}

extension ChangePage {
    /// Writes `position` and `hasMore`; the caller encodes the position, because a stream also uses it as the event id.
    func writeProgress(_ positionText: String, to json: inout JSONText) {
        json.field("position", positionText)
        json.field("hasMore", hasMore)
    }
}

extension HTTPFailure {
    init(_ failure: ChangeFailure) {
        self.init(failure.error)
        oldest = failure.oldest?.text
    }
}
