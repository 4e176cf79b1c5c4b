import KVBase
import KVShard
import Testing

@testable import KVReplication

@Suite struct `the lock queue` {
    private let hot = Self.place(1)
    private let cold = Self.place(2)
    private let whole = LockQueue.Place(shard: ShardID(0), slot: nil)
    private let round = RoundID(generation: 1, counter: 1)
    private let next = RoundID(generation: 1, counter: 2)
    private let free = LockQueue.Applied { _ in
        false
    } isHeld: { _ in
        false
    }

    private static func place(_ slot: UInt16) -> LockQueue.Place {
        .init(shard: ShardID(0), slot: Slot(rawValue: slot))
    }

    private func queue(with kind: LockQueue.Waiter.Kind, at places: [LockQueue.Place]) -> LockQueue {
        var queue = LockQueue()
        queue.add(.init(kind: kind, places: places, requests: [], since: 0))
        return queue
    }

    @Test func `a lock on its way holds back writes, but not reads`() {
        var queue = LockQueue()
        let tickets = (0..<2).map { _ in queue.lockQueued([Slot(rawValue: 1)], in: ShardID(0), by: round) }
        for ticket in tickets {
            #expect(queue.mustWait(.write, at: [hot], free) && queue.mustWait(.write, at: [whole], free))
            #expect(!queue.mustWait(.write, at: [cold], free) && !queue.mustWait(.read, at: [hot], free))
            queue.lockAnswered(ticket)
        }
        #expect(queue.isIdle && !queue.mustWait(.write, at: [hot, whole], free))
    }

    @Test func `no write overtakes a waiting write to the same keys`() {
        #expect(queue(with: .write, at: [hot, cold]).mustWait(.write, at: [cold], free))
        #expect(queue(with: .write, at: [whole]).mustWait(.write, at: [cold], free))
        #expect(queue(with: .write, at: [hot]).mustWait(.write, at: [whole], free))
        #expect(!queue(with: .write, at: [hot]).mustWait(.write, at: [cold], free))
        #expect(!queue(with: .upkeep(.removals), at: [whole]).mustWait(.write, at: [cold], free))
    }

    @Test func `a new round queues behind the waiters, and the running round does not`() {
        let held = LockQueue.Applied {
            $0 == hot
        } isHeld: {
            $0 == round
        }
        let queue = queue(with: .read, at: [hot])
        #expect(queue.mustWait(.firstLock(next), at: [], held))
        #expect(!queue.mustWait(.firstLock(round), at: [], held))
    }

    @Test func `a long queue is not searched for late requests in every tick`() {
        var queue = queue(with: .read, at: [hot])
        #expect(!queue.hasLateWaiters(at: 1_599, waitNanosecondsMax: 1_600))
        #expect(queue.hasLateWaiters(at: 1_600, waitNanosecondsMax: 1_600))
        for since: UInt64 in 1...1_000 { queue.add(.init(kind: .read, places: [hot], requests: [], since: since)) }
        #expect(!queue.hasLateWaiters(at: 1_699, waitNanosecondsMax: 1_600))
        #expect(queue.hasLateWaiters(at: 1_700, waitNanosecondsMax: 1_600))
    }

    @Test func `an entry of the leader waits only once, and can wait again after it has left`() {
        var queue = LockQueue()
        for _ in 0..<2 {
            for _ in 0..<3 { queue.add(.init(kind: .upkeep(.removals), places: [hot], requests: [], since: 0)) }
            let waiters = queue.takeWaiters()
            #expect(waiters.count == 1)
        }
    }
}
