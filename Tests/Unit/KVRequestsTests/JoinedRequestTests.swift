import KVBase
import KVRequests
import Testing

/// Joined requests have a combined size limit.
struct JoinedRequestTests {
    private static let half = [UInt8](repeating: 1, count: Limits.batchBytesMax / 2)

    /// Each inner array gives the value lengths of one chain of joined writes.
    private func batch(_ chains: [[Int]]) -> RequestBatch {
        var batch = RequestBatch()
        var tag: UInt64 = 0
        for chain in chains {
            for (index, length) in chain.enumerated() {
                "key\(tag)".utf8.map { $0 }.withUnsafeBytes { key in
                    Self.half[..<length].withUnsafeBytes { batch.put(key, $0, tag: tag, joinsPrevious: index > 0) }
                }
                tag += 1
            }
        }
        return batch
    }

    private func outcome(_ batch: RequestBatch) -> (refused: [UInt64], left: [UInt64]?) {
        var refused: [UInt64] = []
        let rest = batch.withoutOutgrown { tag, bytes in
            refused.append(tag)
            #expect(bytes > Limits.batchBytesMax)
        }
        return (refused, rest.map { $0.items.map(\.tag) })
    }

    @Test func `chains that fit and single requests are kept`() {
        let half = Self.half.count
        for chains in [[], [[1]], [[1, 2, 3], [half]], [[half], [half], [half]], [[half, half - 200]]] {
            let found = outcome(batch(chains))
            #expect(found.refused.isEmpty && found.left == nil, "\(chains)")
        }
    }

    @Test func `a chain that is too long is removed whole, and the other requests keep their order`() throws {
        let half = Self.half.count
        let found = outcome(batch([[5], [half, half, 1], [7, 7], [1, half, half], [9]]))
        #expect(found.refused == [1, 2, 3, 6, 7, 8])
        #expect(found.left == [0, 4, 5, 9])
        let mixed = batch([[5], [half, half, 1], [7, 7]])
        let rest = try #require(mixed.withoutOutgrown { _, _ in })
        #expect(rest.items.map(\.joinsPrevious) == [false, false, true])
        let first = try #require(rest.items.last)
        rest.bytes.withUnsafeBytes { bytes in
            let request = try? Request(
                UnsafeRawBufferPointer(rebasing: bytes[Int(first.offset)..<Int(first.offset + first.length)])
            )
            #expect(request.map { Array($0.key) } == Array("key5".utf8))
        }
    }

    @Test func `the framing of many short requests counts towards the limit`() {
        let count = Limits.batchBytesMax / 64
        let found = outcome(batch([Array(repeating: 0, count: count)]))
        #expect(found.refused.count == count)
    }
}
