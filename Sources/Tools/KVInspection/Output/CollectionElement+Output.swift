import KVRequests

extension CollectionElement {
    /// The element's JSON fields, with the same names as in `kvctl export`.
    ///
    /// The `bytes` closure converts a member or a value to a JSON field.
    func fields(as type: ValueType, bytes: (String, [UInt8]) -> (String, JSONValue)) -> [(String, JSONValue)] {
        var fields = [bytes("member", member)]
        if type.traits.hasValues { fields.append(bytes("value", value)) }
        if expiresAt != 0 { fields.append(("expiresAt", .number(expiresAt))) }
        if type.traits.hasScores { fields.append(("score", .score(score))) }
        return fields
    }

    func text(as type: ValueType, _ format: KeyFormat) -> String {
        var text = format.show(member)
        if type.traits.hasValues { text += "=" + format.show(value) }
        if expiresAt != 0 { text += " (expires at \(UTCTime.text(expiresAt)))" }
        if type.traits.hasScores { text += "=" + ScoreText.write(score) }
        return text
    }
}
