package import KVBase

/// A borrowed view of a batch's encoded operations.
///
/// SAFETY: `WriteBatch` or `init(validating:)` guarantees that `bytes` holds complete operations. The memory's owner
/// keeps it alive while the view is used.
package struct StagedBatch {
    let bytes: ByteView
    package let count: Int
    package let payloadBytes: Int

    package init(_ bytes: UnsafeRawBufferPointer, count: Int, payloadBytes: Int) {
        self.bytes = ByteView(bytes)
        self.count = count
        self.payloadBytes = payloadBytes
    }

    /// Validates operations that were read from a log.
    package init(validating bytes: UnsafeRawBufferPointer) throws(DecodingError) {
        var reader = ByteReader(bytes)
        var count = 0
        var payloadBytes = 0
        while !reader.isAtEnd {
            let at = reader.offset
            let kind = try reader.readByte()
            guard kind <= WriteKind.deleteRange else { throw .invalid(offset: at, what: "operation kind \(kind)") }
            let keyLength = try reader.readVarint()
            let valueLength = try reader.readVarint()
            guard keyLength <= UInt64(WriteBatch.keyBytesMax), keyLength <= UInt64(reader.remaining),
                valueLength <= UInt64(reader.remaining) - keyLength
            else {
                throw .truncated(offset: at)
            }
            _ = try reader.readBytes(Int(keyLength + valueLength))
            count += 1
            payloadBytes += Int(keyLength + valueLength)
        }
        self.init(bytes, count: count, payloadBytes: payloadBytes)
    }

    /// The encoded operations.
    package var buffer: UnsafeRawBufferPointer { bytes.buffer }
    package var byteCount: Int { bytes.count }
    package var isEmpty: Bool { count == 0 }
    /// The maximum space that the operations can occupy in a memtable.
    package var memtableBytes: Int { Memtable.worstCase(entries: count, bytes: payloadBytes) }
}

extension WriteBatch {
    /// Calls `body` with a view of the staged operations.
    borrowing func withStaged<R, E: Error>(_ body: (StagedBatch) throws(E) -> R) throws(E) -> R {
        let (count, payloadBytes) = (count, payloadBytes)
        return try bytes.withUnsafeBufferPointer { (buffer) throws(E) -> R in
            try body(
                StagedBatch(UnsafeRawBufferPointer(buffer), count: count, payloadBytes: payloadBytes)
            )
        }
    }
}
