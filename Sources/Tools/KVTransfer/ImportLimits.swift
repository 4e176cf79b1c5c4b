import KVBase

/// Fixed limits on an import's input and memory use.
enum ImportLimits {
    /// The longest import record: the largest key and value in base64, plus field names.
    static let recordBytesMax = (Limits.stringBytesMax + Limits.keyBytesMax) / 3 * 4 + 64 * 1024
    /// How many records an import may send ahead of its oldest unacknowledged record.
    ///
    /// This bounds the import's memory.
    static let spanMax = 1 << 18
    /// An import admits no further record while the unacknowledged strings have this many bytes.
    static let unacknowledgedBytesMax = 64 << 20
    /// An import aborts once this many records have been refused.
    static let rejectedMax = 10_000
}
