import KVBase

/// Sizes that an edge refuses to go past.
package struct RequestLimits: Sendable, Equatable {
    /// The longest key in bytes.
    package var keyBytesMax: Int
    /// The longest value in bytes.
    package var valueBytesMax: Int

    /// Limits with these values; the defaults are those of `Limits`.
    package init(keyBytesMax: Int = Limits.keyBytesDefault, valueBytesMax: Int = Limits.valueBytesDefault) {
        self.keyBytesMax = keyBytesMax
        self.valueBytesMax = valueBytesMax
    }
}
