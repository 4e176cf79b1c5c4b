import KVBase
import Testing

@Suite struct SameBytesTests {
    private func areSame(_ a: [UInt8], _ b: [UInt8]) -> Bool {
        a.withUnsafeBytes { a in b.withUnsafeBytes { a.hasSameBytes(as: $0) } }
    }

    @Test func `a difference in length or in any one byte is found`() {
        for count in 0..<27 {
            let bytes = [UInt8](repeating: 7, count: count)
            #expect(areSame(bytes, bytes) && !areSame(bytes, bytes + [7]))
            for offset in 0..<count {
                var other = bytes
                other[offset] = 8
                #expect(!areSame(bytes, other), "offset \(offset) of \(count)")
            }
        }
    }
}
