import KVBase
package import KVRequests

/// A fast path for common writes that add or remove one element of a packed collection.
///
/// For such commands, `CollectionEngine` spends most of its time allocating. A fast path must produce exactly the same
/// row and reply as the engine. Unusual or invalid commands are left to the engine.
package protocol PackedEdit {
    /// Prepares the edit, or returns nil if the fast path cannot handle the request.
    ///
    /// `row` is nil if the key does not exist.
    init?(_ request: CollectionRequest, on row: (kind: ValueKind, bytes: UnsafeRawBufferPointer)?)

    var type: ValueType { get }
    /// The command's reply, which may point into the bytes of the old row.
    var reply: ResultToken { get }
    /// The size of the new row; 0 if the key is removed.
    var size: Int { get }

    /// Writes the new row; `bytes` must have exactly `size` bytes.
    func write(to bytes: UnsafeMutableRawBufferPointer)
}

extension PackedEdit {
    /// Returns the cells of a row and their count.
    ///
    /// Returns nil if the row is not a packed collection of the given type, or if it has expiring fields.
    @inline(__always)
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
