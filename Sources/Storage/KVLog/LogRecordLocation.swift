/// The location of a record in a log.
package struct LogRecordLocation: Equatable, Sendable {
    /// The segment's number.
    package var number: UInt32
    /// The file offset of the record's first chunk, or of the padding before that chunk.
    package var offset: UInt64
    /// The same location as `offset`, counted from the start of the whole log.
    package var position: UInt64
}
