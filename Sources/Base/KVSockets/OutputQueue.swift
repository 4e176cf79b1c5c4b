import NIOCore

/// The bytes that a socket has not accepted yet.
struct OutputQueue {
    /// The queue is full above the first size, and stays full until it has shrunk below the second.
    static let waterMarks = (high: 1 << 20, low: 256 << 10)
    /// Shorter writes are copied into shared chunks, so that a few bytes cannot keep a large buffer alive.
    private static let chunkBytes = 32 << 10

    private var chunks = CircularBuffer<ByteBuffer>(initialCapacity: 1)
    private(set) var byteCount = 0
    private(set) var isFull = false

    var first: ByteBuffer? { chunks.first }

    mutating func append(_ bytes: ByteBuffer) {
        byteCount += bytes.readableBytes
        if byteCount > Self.waterMarks.high { isFull = true }
        guard bytes.readableBytes < Self.chunkBytes else { return chunks.append(bytes) }
        if (chunks.last?.writerIndex ?? Self.chunkBytes) + bytes.readableBytes > Self.chunkBytes {
            chunks.append(ByteBuffer())
        }
        _ = chunks.modify(chunks.index(before: chunks.endIndex)) { $0.writeImmutableBuffer(bytes) }
    }

    /// Removes bytes from the start of `first`.
    mutating func removeFirst(_ count: Int) {
        byteCount -= count
        if byteCount < Self.waterMarks.low { isFull = false }
        chunks.modify(chunks.startIndex) { $0.moveReaderIndex(forwardBy: count) }
        if chunks.first?.readableBytes == 0 { chunks.removeFirst() }
    }
}
