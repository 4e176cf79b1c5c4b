/// A key, field, member or value as a caller gives it: a `String` or `[UInt8]`.
public protocol BytesConvertible: Sendable {
    /// The bytes that the cluster stores.
    var storedBytes: [UInt8] { get }
}

extension String: BytesConvertible {
    /// The string's UTF-8.
    public var storedBytes: [UInt8] { Array(utf8) }
}

extension [UInt8]: BytesConvertible {
    /// The bytes themselves.
    public var storedBytes: [UInt8] { self }
}
