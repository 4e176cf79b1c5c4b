/// Identifies a value among all value files of a tablet.
///
/// The id never changes, although the value may be copied to another file.
struct ValueID: Equatable, Sendable, CustomStringConvertible {
    private static let ordinalBits: UInt64 = 16
    /// The most values that can have the same origin.
    static let ordinalCount = 1 << Int(ordinalBits)
    /// The length of the id at the start of a record's key.
    static let byteCount = 8

    let rawValue: UInt64

    init(rawValue: UInt64) { self.rawValue = rawValue }

    init(origin: UInt64, ordinal: Int) { rawValue = origin << Self.ordinalBits | UInt64(ordinal) }

    /// Reads the id from the key of a value file's record; nil if that key is too short.
    init?(recordKey: ByteView) {
        guard recordKey.count >= Self.byteCount else { return nil }
        rawValue = UInt64(bigEndian: recordKey.base.loadUnaligned(as: UInt64.self))
    }

    /// The number of the file to which the value was first written.
    var origin: UInt64 { rawValue >> Self.ordinalBits }
    /// The value's position in that file.
    var ordinal: Int { Int(rawValue & UInt64(Self.ordinalCount - 1)) }

    var description: String { "value \(ordinal) from file \(origin)" }

    /// Builds the key of the value's record, which is the id followed by the row's key.
    @inline(__always)
    func withRecordKey<R>(_ key: ByteView, _ body: (ByteView) throws(StorageError) -> R) throws(StorageError) -> R {
        let count = Self.byteCount + key.count
        return try withUnsafeTemporaryAllocation(byteCount: count, alignment: 8) { (memory) throws(StorageError) in
            memory.storeBytes(of: rawValue.bigEndian, as: UInt64.self)
            UnsafeMutableRawBufferPointer(rebasing: memory[Self.byteCount...]).copyMemory(from: key.buffer)
            return try body(ByteView(UnsafeRawBufferPointer(memory)))
        }
    }

    /// The row's key within the key of a record.
    static func rowKey(in recordKey: ByteView) -> ByteView {
        ByteView(recordKey.base + byteCount, recordKey.count - byteCount)
    }
}

/// The part of an entry that stays in its table if the value is in a value file (docs/formats/value-file.md).
struct ValueReference {
    let id: ValueID
    /// The length of the whole value, which includes the head.
    let length: Int
    let head: ByteView

    init(id: ValueID, length: Int, head: ByteView) { (self.id, self.length, self.head) = (id, length, head) }

    /// Decodes the stored value of a separated entry; nil if it is malformed.
    init?(_ bytes: ByteView) {
        var position = 0
        let id = readVarint(bytes.base, &position, bytes.count)
        let length = readVarint(bytes.base, &position, bytes.count)
        guard position <= bytes.count, length > UInt64(bytes.count - position), length <= UInt64(UInt32.max) else {
            return nil
        }
        let head = ByteView(bytes.base + position, bytes.count - position)
        self.init(id: ValueID(rawValue: id), length: Int(length), head: head)
    }

    /// Decodes the stored value of a separated entry in the table or tablet at `path`.
    init(_ bytes: ByteView, in path: @autoclosure () -> String) throws(StorageError) {
        guard let reference = ValueReference(bytes) else {
            throw .corruption(file: path(), what: "a malformed reference to a value")
        }
        self = reference
    }

    func append(to buffer: GrowBuffer) {
        buffer.append(varint: id.rawValue)
        buffer.append(varint: UInt64(length))
        buffer.append(head)
    }

    /// The length of an entry's value, wherever that value is stored.
    @inline(__always)
    static func valueLength(_ tag: UInt64, _ stored: ByteView) -> Int {
        EntryTag.isSeparated(tag) ? ValueReference(stored)?.length ?? stored.count : stored.count
    }
}
