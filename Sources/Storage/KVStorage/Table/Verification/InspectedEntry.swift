/// An entry of a table as it is stored.
package struct InspectedEntry: Equatable, Sendable {
    /// The stored key.
    package var key: [UInt8]
    package var sequence: UInt64
    package var isDeletion: Bool
    /// The value; empty for a deletion.
    ///
    /// Only its head is here while `isValueElsewhere` is true.
    package var value: [UInt8]
    /// The value's id and length, if it is in a value file and has not been read from there.
    var reference: (id: ValueID, length: Int)? {
        get { referencedLength == 0 ? nil : (ValueID(rawValue: referencedID), referencedLength) }
        set { (referencedID, referencedLength) = (newValue?.id.rawValue ?? 0, newValue?.length ?? 0) }
    }
    private var referencedID: UInt64 = 0
    private var referencedLength = 0

    /// Whether the value is in a value file; after `SSTableInspector.resolved`, this means that it is unreadable.
    package var isValueElsewhere: Bool { referencedLength > 0 }

    package init(key: [UInt8], sequence: UInt64, isDeletion: Bool, value: [UInt8]) {
        self.key = key
        self.sequence = sequence
        self.isDeletion = isDeletion
        self.value = value
    }
}

/// A deletion of every key in `start ..< end` that is older than `sequence`.
package struct InspectedRange: Equatable, Sendable {
    /// The first key.
    package var start: [UInt8]
    /// The exclusive end.
    package var end: [UInt8]
    package var sequence: UInt64

    package init(start: [UInt8], end: [UInt8], sequence: UInt64) {
        self.start = start
        self.end = end
        self.sequence = sequence
    }
}

package struct InspectedBlock: Equatable, Sendable {
    package enum Kind: UInt8, Sendable {
        case data = 1
        case index = 2
        case filter = 3
        case meta = 4
        case ranges = 5
        case partition = 6
    }
    package var kind: Kind
    /// The block's zero-based index among the blocks of the same kind.
    package var number: Int
    /// The block's byte offset in the file.
    package var offset: UInt64
    /// The block's size in bytes, including its header.
    package var length: UInt32
    /// For a data block, its index key, which is at or after its last key; nil if the index is unreadable.
    package var separator: [UInt8]?

    init(_ kind: Kind, _ handle: BlockHandle, number: Int = 0, separator: [UInt8]? = nil) {
        (self.kind, self.number, self.separator) = (kind, number, separator)
        (offset, length) = (handle.offset, handle.length)
    }

    var handle: BlockHandle { BlockHandle(offset: offset, length: length) }

    package var name: String {
        switch kind {
        case .data: "data block \(number)"
        case .partition: "index partition \(number)"
        case .index, .filter, .meta, .ranges: "\(kind) block"
        }
    }
}
