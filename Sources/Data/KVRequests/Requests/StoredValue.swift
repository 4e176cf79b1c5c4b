/// What a key has: a view into its row.
///
/// SAFETY: `bytes` is a view; whoever makes one keeps the row alive while using it.
package struct StoredValue {
    /// The greatest moment that an expiry may name: clients know signed numbers.
    package static let expiryMax = UInt64(Int64.max)

    /// The key's version.
    package let version: UInt64
    /// When it expires, in milliseconds since 1970; 0 for never.
    package let expiresAt: UInt64
    /// The user's bytes.
    package let bytes: UnsafeRawBufferPointer
    /// Whether the bytes are a string or encode a collection.
    package let kind: ValueKind

    /// A value with these parts.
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

    /// Whether the key counts as absent at `time`.
    package func isExpired(at time: UInt64) -> Bool { (expiresAt != 0 && expiresAt <= time) || kind.hasEnded(at: time) }
}
