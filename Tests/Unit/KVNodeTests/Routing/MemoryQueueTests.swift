import KVRequests
import Testing

@testable import KVRouting

final class MemoryQueueTests {
    // SENDABLE: each test has one thread.
    private final class Client: ReplySink, @unchecked Sendable {
        var wish: ReplyDemand

        init(_ wish: ReplyDemand = .ready) { self.wish = wish }
        func complete(_ tag: UInt64, _ reply: borrowing Reply) {}
        func demand(for tag: UInt64, bytes: Int) -> ReplyDemand { wish }
    }

    private var queue = MemoryQueue(ReplyBudget(bytesMax: 2 << 20))
    private var started: [(tag: UInt64, charge: ReplyCharge)] = []

    private func add(_ tags: UInt64..., for client: Client) {
        for tag in tags {
            queue.add(.init(kind: .read, bytes: 1 << 20, sink: client, tag: tag)) { [unowned self] in
                started.append((tag, $0))
            }
        }
    }

    /// Starts the claims that were granted memory, and returns the tags of all started claims.
    private func look(at now: UInt64 = 0) -> [UInt64] {
        for (start, charge) in queue.takeGranted(now: now) { start(charge) }
        return started.map(\.tag)
    }

    @Test func `clients take turns within the budget, and one that is behind waits`() {
        add(21, for: Client(.later))
        add(2, 1, 3, for: Client())
        add(11, 12, for: Client())
        #expect(look() == [1, 11])
        started = []
        #expect(look() == [2, 12])
        started = []
        #expect(look() == [3])
        #expect(queue.budget.waitingCount == 1)
    }

    @Test func `if unfinished replies fill the budget, one of them is finished at a time`() {
        add(1, 2, 3, for: Client(.blocked))
        add(11, 12, 13, for: Client(.blocked))
        #expect(look() == [1, 11, 2, 3])
        started.removeAll { $0.tag < 10 }
        #expect(look() == [11, 12, 13])
    }

    @Test func `modest replies pass a shortage, and a lasting shortage asks for room`() {
        add(1, 2, 3, for: Client())
        #expect(look() == [1, 2] && !queue.budget.needsRoom)
        #expect(queue.grant(.init(kind: .read, bytes: 10_000, sink: Client())) != nil)
        #expect(look(at: MemoryQueue.starvedNanoseconds) == [1, 2] && queue.budget.needsRoom)
        #expect(look(at: MemoryQueue.stuckNanoseconds) == [1, 2, 3] && !queue.budget.needsRoom)
    }
}
