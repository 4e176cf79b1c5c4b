/// A key's value and metadata, as a view into its row.
///
/// SAFETY: `bytes` is a view; the caller keeps the row alive while using it.
package struct StoredValue {
    /// The latest possible expiry time, limited to `Int64` because clients use signed integers.
    package static let expiryMax = UInt64(Int64.max)

    package let version: UInt64
    /// When the key expires, in milliseconds since 1970; 0 for never.
    package let expiresAt: UInt64
    /// The string, or the encoded collection.
    package let bytes: UnsafeRawBufferPointer
    /// Whether the bytes are a string or encode a collection.
    package let kind: ValueKind

    package init(version: UInt64, expiresAt: UInt64, bytes: UnsafeRawBufferPointer, kind: ValueKind = .string) {
        self.kind = kind
        self.version = version
        self.expiresAt = expiresAt
        self.bytes = bytes
    }

    /// Redis's name for the encoding of a string with these bytes.
    package static func encodingName(ofString bytes: UnsafeRawBufferPointer) -> String {
        decimal(bytes) != nil ? "int" : bytes.count <= 44 ? "embstr" : "raw"
    }

    /// Whether the key has expired by the given time, and so counts as absent.
    package func isExpired(at time: UInt64) -> Bool { (expiresAt != 0 && expiresAt <= time) || kind.hasEnded(at: time) }
}
