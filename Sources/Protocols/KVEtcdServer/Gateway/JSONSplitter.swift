import KVEtcd
import KVJSON
import NIOCore

/// Finds the ends of the JSON objects in a request body, and limits their size before they are parsed.
struct JSONSplitter {
    /// Each level of a transaction has two objects and an array.
    private static let depthMax = 3 * EtcdLimits.depthMax + 3

    let bytesMax: Int
    private var buffer = ByteBuffer()
    private var scannedBytes = 0
    private var nesting = JSONNesting()
    private var objectCount = 0

    init(bytesMax: Int) { self.bytesMax = bytesMax }

    var bufferedBytes: Int { buffer.readableBytes }

    mutating func append(_ bytes: ByteBuffer) {
        buffer.discardReadBytes()
        buffer.writeImmutableBuffer(bytes)
    }

    /// Takes the next object; nil if it is incomplete.
    mutating func next() throws -> [UInt8]? {
        if scannedBytes == 0 {
            buffer.moveReaderIndex(forwardBy: buffer.readableBytesView.prefix { " \t\r\n".utf8.contains($0) }.count)
            guard let first = buffer.readableBytesView.first else {
                buffer = ByteBuffer()
                return nil
            }
            guard first == UInt8(ascii: "{") else { throw EtcdError.invalidJSON("expected an object") }
        }
        let arrived = buffer
        try arrived.withUnsafeReadableBytes { bytes in
            while scannedBytes < bytes.count, nesting.depth > 0 || scannedBytes == 0 { try scan(bytes[scannedBytes]) }
        }
        guard nesting.depth == 0 else { return nil }
        objectCount = 0
        return buffer.readBytes(length: exchange(&scannedBytes, with: 0))
    }

    private mutating func scan(_ byte: UInt8) throws {
        scannedBytes += 1
        guard scannedBytes <= bytesMax else { throw EtcdRefusal.requestTooLarge }
        let outer = nesting.depth
        nesting.take(byte)
        guard nesting.depth > outer else { return }
        objectCount += 1
        guard nesting.depth <= Self.depthMax, objectCount <= 2 * RequestDecoding.partsMax else {
            throw EtcdRefusal.tooManyOperations
        }
    }
}
