import KVBase

/// The sizes that protocol servers accept from clients.
package struct RequestLimits: Sendable, Equatable {
    package var keyBytesMax: Int
    /// The longest string that a client may send.
    package let stringBytesMax: Int
    /// The longest element of a collection, and the longest value of any other kind that is not a string.
    package var valueBytesMax: Int
    /// The longest Pub/Sub message.
    package let messageBytesMax: Int
    /// The rules that are logged with writes to strings.
    package let strings: StringRules

    /// Derives the limits from the setting `limits.value_bytes`, which is nil if it has its default.
    package init(
        keyBytesMax: Int = Limit.keyBytes.value,
        valueBytesMax setting: Int? = nil,
        pageSize: StringPageSize = .standard
    ) {
        self.keyBytesMax = keyBytesMax
        stringBytesMax = setting ?? Limit.stringBytes.value
        valueBytesMax = min(stringBytesMax, Limit.elementBytes.value)
        messageBytesMax = min(setting ?? Limit.messageBytes.value, Limits.valueBytesMax)
        // APPEND and SETBIT have always been able to extend a string to `Limits.valueBytesMax`.
        strings = StringRules(
            bytesMax: max(stringBytesMax, Limit.elementBytes.value),
            // Raising the limit must not refuse a bitmap that the default allows.
            countsLength: stringBytesMax < Limit.stringBytes.value,
            pageSize: pageSize
        )
    }
}
