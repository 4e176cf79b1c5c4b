import KVBase

/// An ordered list of mutations that apply atomically.
///
/// Each gets its own sequence, so the last write to a key wins. Reuse a batch, because `removeAll` keeps its memory.
///
/// A tablet's own log stores the same encoding: `u8 kind · varint key length · varint value length · key · value`.
package struct WriteBatch: Sendable {
    /// The staged operations.
    package private(set) var bytes: [UInt8] = []
    package private(set) var count = 0
    /// The bytes of all keys and values, including the bounds of range deletions.
    package private(set) var payloadBytes = 0

    /// The longest stored key: the longest user key plus its prefix.
    package static let keyBytesMax = Limits.keyBytesMax + 1024

    package init() {}

    package mutating func put(_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) {
        add(WriteKind.put, key, value)
    }

    /// Removes a key, if it exists.
    package mutating func delete(_ key: UnsafeRawBufferPointer) {
        add(WriteKind.delete, key, UnsafeRawBufferPointer(start: nil, count: 0))
    }

    /// Removes every key in `start ..< end`.
    package mutating func deleteRange(_ start: UnsafeRawBufferPointer, _ end: UnsafeRawBufferPointer) {
        add(WriteKind.deleteRange, start, end)
    }

    /// Sets the key `keyPrefix + key` to `header + first + second`, without an intermediate copy.
    package mutating func put(
        _ keyPrefix: UInt8,
        _ key: UnsafeRawBufferPointer,
        _ header: UnsafeRawBufferPointer,
        _ first: UnsafeRawBufferPointer,
        _ second: UnsafeRawBufferPointer
    ) {
        let secondOffset = header.count + first.count
        addPrefixed(WriteKind.put, keyPrefix, key, valueCount: secondOffset + second.count) { value in
            value.copyMemory(from: header)
            UnsafeMutableRawBufferPointer(rebasing: value[header.count...]).copyMemory(from: first)
            UnsafeMutableRawBufferPointer(rebasing: value[secondOffset...]).copyMemory(from: second)
        }
    }

    /// Removes the key `keyPrefix + key`.
    package mutating func delete(_ keyPrefix: UInt8, _ key: UnsafeRawBufferPointer) {
        addPrefixed(WriteKind.delete, keyPrefix, key, valueCount: 0) { _ in }
    }

    /// Calls `body` with the last `count` staged bytes.
    ///
    /// If the last operation was a put, the staged bytes end with its key followed by its value.
    ///
    /// - Precondition: at least `count` bytes are staged.
    package borrowing func withLast(_ count: Int, _ body: (UnsafeRawBufferPointer) -> Void) {
        bytes.withUnsafeBytes { body(UnsafeRawBufferPointer(rebasing: $0[($0.count - count)...])) }
    }

    package mutating func put(_ key: [UInt8], _ value: [UInt8]) {
        key.withUnsafeBytes { key in value.withUnsafeBytes { put(key, $0) } }
    }

    package mutating func delete(_ key: [UInt8]) {
        key.withUnsafeBytes { delete($0) }
    }

    /// Removes every key in `start ..< end`.
    package mutating func deleteRange(_ start: [UInt8], _ end: [UInt8]) {
        start.withUnsafeBytes { start in end.withUnsafeBytes { deleteRange(start, $0) } }
    }

    package mutating func reserveCapacity(bytes byteCount: Int) { bytes.reserveCapacity(byteCount) }

    /// Removes all operations, but keeps the buffer for reuse.
    package mutating func removeAll() {
        bytes.removeAll(keepingCapacity: true)
        count = 0
        payloadBytes = 0
    }

    /// A savepoint for `rollBack(to:)`.
    package struct Mark: Sendable {
        fileprivate let byteCount: Int
        fileprivate let count: Int
        fileprivate let payloadBytes: Int
    }

    /// A savepoint at the current end of the batch.
    package var mark: Mark { Mark(byteCount: bytes.count, count: count, payloadBytes: payloadBytes) }

    /// Removes the operations staged since `mark`.
    ///
    /// - Precondition: `mark` came from this batch, which has not been emptied since.
    package mutating func rollBack(to mark: Mark) {
        precondition(mark.byteCount <= bytes.count, "a mark at \(mark.byteCount) of \(bytes.count) bytes")
        bytes.removeLast(bytes.count - mark.byteCount)
        count = mark.count
        payloadBytes = mark.payloadBytes
    }

    package var isEmpty: Bool { count == 0 }

    /// The encoded size of the staged operations; `Tablet.checkLength` enforces its limit.
    package var byteCount: Int { bytes.count }

    /// One staged operation; its bytes are valid only inside `forEachMutation`.
    package enum Mutation {
        /// A put, or a deletion if the value is nil.
        case row(key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer?)
        case range(start: UnsafeRawBufferPointer, end: UnsafeRawBufferPointer)
    }

    package borrowing func forEachMutation(_ body: (Mutation) -> Void) {
        bytes.withUnsafeBytes { bytes in
            var cursor = WriteBatchCursor(ByteView(bytes))
            func visit(_ kind: UInt8, _ key: ByteView, _ value: ByteView) {
                guard kind != WriteKind.deleteRange else { return body(.range(start: key.buffer, end: value.buffer)) }
                body(.row(key: key.buffer, value: kind == WriteKind.put ? value.buffer : nil))
            }
            while cursor.next(visit) {}
        }
    }

    /// Stages an operation on the key `keyPrefix + key` with a single append.
    ///
    /// SAFETY: `fillValue` receives uninitialized memory, and must write exactly `valueCount` bytes.
    @inline(__always)
    private mutating func addPrefixed(
        _ kind: UInt8,
        _ keyPrefix: UInt8,
        _ key: UnsafeRawBufferPointer,
        valueCount: Int,
        fillValue: (UnsafeMutableRawBufferPointer) -> Void
    ) {
        let keyCount = key.count + 1
        precondition(keyCount <= Self.keyBytesMax, "key of \(keyCount) bytes, at most \(Self.keyBytesMax) are taken")
        let keyOffset: Int = 1 + varintSize(UInt64(keyCount)) + varintSize(UInt64(valueCount))
        let valueOffset = keyOffset + keyCount
        bytes.append(byteCount: valueOffset + valueCount) { memory in
            memory[0] = kind
            let offset = memory.store(varint: UInt64(keyCount), at: 1)
            _ = memory.store(varint: UInt64(valueCount), at: offset)
            memory[keyOffset] = keyPrefix
            UnsafeMutableRawBufferPointer(rebasing: memory[(keyOffset + 1)...]).copyMemory(from: key)
            fillValue(UnsafeMutableRawBufferPointer(rebasing: memory[valueOffset...]))
        }
        count += 1
        payloadBytes += keyCount + valueCount
    }

    private mutating func add(_ kind: UInt8, _ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) {
        precondition(key.count <= Self.keyBytesMax, "key of \(key.count) bytes, at most \(Self.keyBytesMax) are taken")
        bytes.append(kind)
        bytes.append(varint: UInt64(key.count))
        bytes.append(varint: UInt64(value.count))
        bytes.append(contentsOf: key)
        bytes.append(contentsOf: value)
        count += 1
        payloadBytes += key.count + value.count
    }
}

/// Walks the operations of a batch without copying.
///
/// SAFETY: the bytes were staged by `WriteBatch`, so the lengths are right; the batch is borrowed while this is used.
struct WriteBatchCursor {
    private let base: UnsafeRawPointer
    private let end: Int
    private var position = 0

    init(_ bytes: ByteView) {
        base = bytes.base
        end = bytes.count
    }

    @inline(__always)
    mutating func next(_ body: (UInt8, ByteView, ByteView) -> Void) -> Bool {
        guard position < end else { return false }
        let kind = base.load(fromByteOffset: position, as: UInt8.self)
        position &+= 1
        let keyLength = Int(truncatingIfNeeded: readVarint(base, &position, end))
        let valueLength = Int(truncatingIfNeeded: readVarint(base, &position, end))
        precondition(position &+ keyLength &+ valueLength <= end, "batch torn at \(position)")
        body(kind, ByteView(base + position, keyLength), ByteView(base + (position &+ keyLength), valueLength))
        position &+= keyLength &+ valueLength
        return true
    }
}

/// Reads a varint without reading past `limit`; if it is truncated or too long, `position` ends up past `limit`.
@inline(__always)
func readVarint(_ base: UnsafeRawPointer, _ position: inout Int, _ limit: Int) -> UInt64 {
    guard position < limit else {
        position = limit &+ 1
        return 0
    }
    let first = base.load(fromByteOffset: position, as: UInt8.self)
    position &+= 1
    if first < 0x80 { return UInt64(first) }
    var result = UInt64(first & 0x7f)
    var shift: UInt64 = 7
    while position < limit, shift < 64 {
        let byte = base.load(fromByteOffset: position, as: UInt8.self)
        position &+= 1
        result |= UInt64(byte & 0x7f) &<< shift
        if byte < 0x80 { return result }
        shift &+= 7
    }
    position = limit &+ 1
    return 0
}
