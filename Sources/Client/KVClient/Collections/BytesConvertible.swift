/// A `String` or `[UInt8]` that can be passed as a key, field, member or value.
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
