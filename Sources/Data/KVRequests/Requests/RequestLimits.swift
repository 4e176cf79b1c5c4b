import KVBase

package struct RequestLimits: Sendable, Equatable {
    package var keyBytesMax: Int
    package var valueBytesMax: Int

    package init(keyBytesMax: Int = Limits.keyBytesDefault, valueBytesMax: Int = Limits.valueBytesDefault) {
        self.keyBytesMax = keyBytesMax
        self.valueBytesMax = valueBytesMax
    }
}
