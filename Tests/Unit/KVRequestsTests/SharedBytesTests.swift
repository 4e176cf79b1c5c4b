import KVBase
import KVRequests
import Testing

struct SharedBytesTests {
    private func address(_ bytes: [UInt8]) -> UnsafeRawPointer? { bytes.withUnsafeBytes(\.baseAddress) }

    @Test func `only the whole of a long buffer is shared, and only while it is lent`() {
        let long = [UInt8](repeating: 7, count: 2 << 20)
        let (whole, part) = SharedBytes.lend(long) {
            (SharedBytes.keep($0), SharedBytes.keep(UnsafeRawBufferPointer(rebasing: $0.dropLast())))
        }
        let later = long.withUnsafeBytes { SharedBytes.keep($0) }
        #expect([whole, part, later].map { address($0) == address(long) } == [true, false, false])
        #expect(part.count == long.count - 1)
    }

    @Test func `a long transaction is joined and taken from its batch without a copy`() throws {
        var batch = RequestBatch()
        batch.reserve(requests: 3, bytes: 4 << 20)
        for number: UInt8 in 1...3 {
            let value = [UInt8](repeating: number, count: 1 << 20)
            [number].withUnsafeBytes { key in value.withUnsafeBytes { batch.put(key, $0, tag: 0) } }
        }
        let before = address(batch.bytes)
        batch.joinAcrossSlots(from: 0, tag: 9)
        let taken = batch.takeLast()
        #expect(address(taken.bytes) == before)
        #expect(batch.items.isEmpty && batch.bytes.isEmpty)
        let operation = try taken.bytes.withUnsafeBytes { try Request($0).operation }
        #expect(operation == .across)
    }
}
