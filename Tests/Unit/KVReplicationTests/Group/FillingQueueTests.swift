import Testing

@testable import KVReplication

@Suite("The queue of unproposed entries")
struct FillingQueueTests {
    /// An entry that can be recognized by its size.
    private func entry(_ bytes: Int) -> Proposals.Filling {
        var entry = Proposals.Filling()
        entry.bytes = bytes
        return entry
    }

    @Test func `entries leave in order, whichever end they entered at`() {
        var queue = FillingQueue()
        queue.prepend(contentsOf: [entry(3), entry(4)])
        queue.append(entry(5))
        queue.prepend(contentsOf: [entry(1), entry(2)])
        #expect(queue.count == 5)
        #expect(queue.first?.bytes == 1)
        let sizes = queue.takeAll().map { $0.bytes }
        #expect(sizes == [1, 2, 3, 4, 5])
        #expect(queue.first?.bytes == nil)
    }

    @Test func `removing the newest entry makes the previous one the newest`() {
        var queue = FillingQueue()
        queue.append(entry(1))
        queue.append(entry(2))
        let removed = queue.popLast()
        queue.last.bytes += 10
        #expect(removed?.bytes == 2)
        #expect(queue.first?.bytes == 11)
    }
}
