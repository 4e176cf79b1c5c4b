/// The location of a record in a log.
package struct LogRecordLocation: Equatable, Sendable {
    /// The segment.
    package var number: UInt32
    /// The offset in the file at or before the record's first chunk.
    package var offset: UInt64
    /// The same location as `offset`, counted from the start of the whole log.
    package var position: UInt64

    package init(number: UInt32, offset: UInt64, position: UInt64) {
        self.number = number
        self.offset = offset
        self.position = position
    }
}
