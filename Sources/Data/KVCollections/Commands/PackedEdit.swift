import KVBase
package import KVRequests

/// A shortcut for one of the commonest writes, which add or remove one element of a packed collection.
///
/// `CollectionEngine` would spend most of such a command on allocations. The row and the reply here must equal the
/// engine's, byte for byte. Anything unusual or wrong is left to the engine.
package protocol PackedEdit {
    /// Nil if the shortcut does not apply; `row` is nil for an absent key.
    init?(_ request: CollectionRequest, on row: (kind: ValueKind, bytes: UnsafeRawBufferPointer)?)

    var type: ValueType { get }
    /// May be a view into the old row.
    var reply: ResultToken { get }
    /// The size of the new row; 0 if the key is removed.
    var size: Int { get }

    /// Writes the new row; `bytes` must have exactly `size` bytes.
    func write(to bytes: UnsafeMutableRawBufferPointer)
}

extension PackedEdit {
    /// The content of a row; nil unless it is a packed collection of this type, without fields that expire.
    static func cells(
        of row: (kind: ValueKind, bytes: UnsafeRawBufferPointer),
        _ type: ValueType
    ) -> (cells: UnsafeRawBufferPointer, count: Int)? {
        var reader = CellReader(row.bytes)
        guard row.kind == ValueKind(type), let count = try? reader.readCount(), count > 0, count <= reader.rest.count
        else { return nil }
        return (reader.rest, count)
    }
}
