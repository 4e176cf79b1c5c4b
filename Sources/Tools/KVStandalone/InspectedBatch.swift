package import KVBase
package import KVStorage

package struct InspectedOperation: Equatable, Sendable {
    package enum Kind: Equatable, Sendable {
        case put
        case delete
        /// Deletes the range from `key` up to `value`.
        case deleteRange
    }
    package var kind: Kind
    package var sequence: UInt64
    /// The stored key.
    package var key: [UInt8]
    /// The stored value.
    package var value: [UInt8]
}

/// A batch in a tablet's journal.
package struct InspectedBatch: Equatable, Sendable {
    /// The sequence number of the batch's first operation.
    package var firstSequence: UInt64
    /// The tablet's mark after this batch.
    package var mark: TabletMark
    package var operations: [InspectedOperation]

    /// Decodes a record of kind `batch`.
    /// - Throws: if the record is malformed.
    package init(decoding payload: UnsafeRawBufferPointer) throws(DecodingError) {
        var reader = ByteReader(payload)
        firstSequence = try reader.readVarint()
        let count = try reader.readVarint()
        mark = try TabletMark(decoding: try reader.readLengthPrefixed())
        operations = []
        guard firstSequence > 0, firstSequence <= EntryTag.sequenceMax else {
            throw .invalid(offset: 0, what: "sequence \(firstSequence)")
        }
        while !reader.isAtEnd {
            let at = reader.offset
            let number = try reader.readByte()
            let kind: InspectedOperation.Kind
            switch number {
            case WriteKind.put: kind = .put
            case WriteKind.delete: kind = .delete
            case WriteKind.deleteRange: kind = .deleteRange
            default: throw .invalid(offset: at, what: "operation kind \(number)")
            }
            let keyLength = try reader.readVarint()
            let valueLength = try reader.readVarint()
            guard keyLength <= UInt64(reader.remaining), valueLength <= UInt64(reader.remaining) else {
                throw .truncated(offset: at)
            }
            let key = [UInt8](try reader.readBytes(Int(keyLength)))
            let value = [UInt8](try reader.readBytes(Int(valueLength)))
            operations.append(
                InspectedOperation(
                    kind: kind,
                    sequence: firstSequence + UInt64(operations.count),
                    key: key,
                    value: value
                )
            )
        }
        guard UInt64(operations.count) == count else {
            throw .invalid(offset: 0, what: "\(operations.count) operations, expected \(count)")
        }
    }
}
