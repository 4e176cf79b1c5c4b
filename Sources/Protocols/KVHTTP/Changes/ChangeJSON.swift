import KVBase
import KVRequests

// The JSON of the change stream, the same in server-sent events and in pages.

extension ChangeEvent {
    func writeFields(to json: inout JSONText) {
        json.field("kind", kind.name)
        json.bytes("key", key)
        if let type { json.field("type", type.name) } else { json.null("type") }
        if let value { json.bytes("value", value) }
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
    /// Takes the position's text, which a stream also needs for the id.
    func writeProgress(_ positionText: String, to json: inout JSONText) {
        json.field("position", positionText)
        json.field("hasMore", hasMore)
    }
}

extension ChangeStatus {
    var json: String {
        var json = JSONText()
        json.object { json in
            json.field("enabled", retention != nil)
            if let retention {
                json.key("retention")
                json.object {
                    $0.field("milliseconds", retention.milliseconds)
                    $0.field("bytes", retention.bytes)
                }
            } else {
                json.null("retention")
            }
            json.field("keptBytes", keptBytes)
            if let oldestTime { json.field("oldestTime", oldestTime) } else { json.null("oldestTime") }
            if let oldest { json.field("oldest", oldest.text) } else { json.null("oldest") }
            if let newest { json.field("newest", newest.text) } else { json.null("newest") }
            json.field("watches", watches)
        }
        return json.text
    }
}

extension HTTPFailure {
    init(_ failure: ChangeFailure) {
        self.init(failure.error)
        oldest = failure.oldest?.text
    }
}
