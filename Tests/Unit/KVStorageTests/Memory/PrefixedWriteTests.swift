import KVStorage
import Testing

@Test(arguments: [0, 1, 40, 126, 127, 200])
func `a row that is staged in parts has the bytes of a row that is staged whole`(length: Int) {
    let source: [UInt8] = (0..<800).map { UInt8(truncatingIfNeeded: $0) }
    var (inParts, whole) = (WriteBatch(), WriteBatch())
    source.withUnsafeBytes { (bytes: UnsafeRawBufferPointer) -> Void in
        func part(_ number: Int) -> UnsafeRawBufferPointer {
            let start = number * length
            return UnsafeRawBufferPointer(rebasing: bytes[start..<(start + length)])
        }
        inParts.put(7, part(0), part(1), part(2), part(3))
        inParts.delete(7, part(0))
    }
    let key: [UInt8] = [7] + Array(source[..<length])
    let value = Array(source[length..<(4 * length)])
    whole.put(key, value)
    whole.delete(key)
    #expect(inParts.bytes == whole.bytes)
    #expect(inParts.payloadBytes == whole.payloadBytes)
}
