import KVBase
import KVRequests
import KVSimulation
import Testing

@testable import KVRouting

/// A leader with three lists, whose reads, pops and answers happen in a random order.
private final class RandomLeader {
    let random: SeededRandomness
    var queues = WaitQueues()
    var lengths = [0, 0, 0]
    /// The unanswered orders.
    var orders: [(ticket: WaitQueues.Ticket, keys: [Int])] = []
    var endedTickets: Set<WaitQueues.Ticket> = []
    private var jobs: [() -> Void] = []
    private var lastClient: UInt64 = 0

    init(seed: UInt64) { random = SeededRandomness(seed: seed) }

    static func source(_ key: Int) -> BlockingRequest.Source {
        var batch = RequestBatch()
        batch.collection(.llen, [[UInt8(key)]], tag: 0)
        batch.collection(.lpop, [[UInt8(key)]], tag: 0)
        return BlockingRequest.Source(key: [UInt8(key)], batch)
    }

    func block(on keys: [Int], _ flags: WaitOrder.Flags = .isFirst) -> WaitQueues.Ticket {
        lastClient += 1
        let order = WaitOrder(
            group: GroupID(1),
            claim: ClaimStamp(client: lastClient, sequence: 1),
            since: UInt64(random.below(100)),
            holdMilliseconds: 9,
            flags: flags,
            sources: keys.map(Self.source)
        )
        let ticket = queues.add(order, from: NodeID(1))
        orders.append((ticket, keys))
        return ticket
    }

    func act() {
        let key = random.below(3)
        switch random.below(12) {
        case 0, 1:
            let flags: [WaitOrder.Flags] = [.isFirst, .isFirst, [], .signals, .isRenewed]
            let keys: [Int] = (0...random.below(3)).map { _ in random.below(3) }
            _ = block(on: keys, flags[random.below(flags.count)])
        case 2, 3:
            let id = WaitQueues.QueueID(key: [UInt8(key)], probe: Self.source(key).probe)
            guard random.chance(0.5), let ticket = queues.reserve(in: id, count: lengths[key] + 1)?.ticket else {
                return change(key, by: 1)
            }
            let (isLogged, element) = (random.chance(0.7), OwnedReply(.result, value: [5, 0]))
            jobs.append { isLogged ? self.queues.taken(ticket, .success(element)) : self.queues.release(ticket) }
        case 4: if lengths[key] > 0 { change(key, by: -1) }
        case 5:
            guard let ticket = random.pick(orders)?.ticket, endedTickets.insert(ticket).inserted else { return }
            queues.end(ticket, with: .nothing, isTimeUp: random.chance(0.7))
        default: _ = runJob()
        }
    }

    /// Returns false if nothing is left to do.
    func runJob() -> Bool {
        for effect in queues.takeEffects() { jobs.append { self.carryOut(effect) } }
        guard !jobs.isEmpty else { return false }
        let job = jobs.remove(at: random.below(jobs.count))
        job()
        return true
    }

    private func change(_ key: Int, by count: Int) {
        lengths[key] += count
        queues.keyChanged([UInt8(key)])
    }

    private func carryOut(_ effect: WaitQueues.Effect) {
        // Byte 5 of a request is its key.
        switch effect {
        case .look(let ticket, let sources):
            let counts: [Result<Int, ServiceError>] = sources.map { .success(lengths[Int($0.key[0])]) }
            jobs.append { self.queues.looked(ticket, counts) }
        case .probe(let id):
            let (count, hasLocks) = (lengths[Int(id.key[0])], random.chance(0.2))
            jobs.append { self.queues.probed(id, .success(count), hasLocks: hasLocks) }
        case .take(let ticket, let request, _):
            let key = Int(request[5])
            let reply = OwnedReply(.result, value: lengths[key] > 0 ? [5, 0] : [1])
            if lengths[key] > 0 { change(key, by: -1) }
            jobs.append { self.queues.taken(ticket, .success(reply)) }
        case .answer(let ticket, _): orders.removeAll { $0.ticket == ticket }
        case .keepPlace(let ticket): queues.end(ticket, with: .nothing)
        }
    }
}

@Suite struct `races of blocked clients` {
    private static let empty = OwnedReply(.result, value: [1])

    @Test(arguments: [1, 256])
    func `no waiter spins, outlasts its timeout, or sleeps while its key has an element`(takersMax: Int) throws {
        for seed: UInt64 in 0..<1_000 {
            let leader = RandomLeader(seed: seed)
            leader.queues.takersMax = takersMax
            for _ in 0..<5 {
                for _ in 0..<40 { leader.act() }
                var jobCount = 0
                while jobCount < 5_000, leader.runJob() { jobCount += 1 }
                try #require(jobCount < 5_000, "a waiter spins with seed \(seed)")
                for (ticket, keys) in leader.orders {
                    let mayWait = !leader.endedTickets.contains(ticket) && keys.allSatisfy { leader.lengths[$0] == 0 }
                    try #require(mayWait, "seed \(seed): a client waits for \(keys) of \(leader.lengths)")
                }
            }
        }
    }

    @Test func `a client whose time is up does not pop from its second key while the first has an element`() {
        let leader = RandomLeader(seed: 0)
        let ticket = leader.block(on: [0, 1])
        leader.queues.looked(ticket, [.success(1), .success(0)])
        leader.queues.end(ticket, with: .nothing, isTimeUp: true)
        _ = leader.queues.takeEffects()
        leader.queues.taken(ticket, .success(Self.empty))
        leader.lengths = [1, 1, 0]
        leader.queues.allKeysChanged()
        for _ in 0..<100 { _ = leader.runJob() }
        #expect(leader.lengths[1] == 1)
    }

    @Test func `a timeout does not start another pop for a client that was dismissed`() {
        let leader = RandomLeader(seed: 0)
        let ticket = leader.block(on: [0, 1])
        leader.queues.looked(ticket, [.success(1), .success(1)])
        leader.queues.end(ticket, with: .elsewhere)
        leader.queues.end(ticket, with: .nothing, isTimeUp: true)
        _ = leader.queues.takeEffects()
        leader.lengths = [0, 1, 0]
        leader.queues.taken(ticket, .success(Self.empty))
        for _ in 0..<100 { _ = leader.runJob() }
        #expect(leader.lengths[1] == 1)
    }
}
