/// A consistent view of a tablet's rows.
///
/// Errors pass through this module unchanged, so a source can interrupt a command that it cannot serve from memory.
package protocol EtcdRowSource: AnyObject {
    /// The revision of a keyspace without rows.
    var firstRevision: Int64 { get }

    func row(_ key: [UInt8]) throws -> [UInt8]?

    /// Returns a cursor over the rows from `start` up to, but not including, `end`.
    func cursor(from start: [UInt8], below end: [UInt8]) throws -> any EtcdCursor
}

/// Reads rows in ascending order.
package protocol EtcdCursor: AnyObject {
    var isValid: Bool { get }

    /// Lends the current row's key and value.
    func withRow(_ body: (_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) throws -> Void) throws

    func next() throws

    /// Goes to the first row at or after `key`, which must not precede the current row.
    func seek(to key: [UInt8]) throws
}

extension EtcdCursor {
    /// The current row; nil at the end.
    package func decodedRow() throws -> EtcdRow? {
        var row: EtcdRow?
        if isValid { try withRow { row = try EtcdRow(key: $0, value: $1) } }
        return row
    }
}
