import KVBase
import KVRequests
import KVSimulation

/// Producers, and consumers that block on one or several queues.
///
/// On a busy queue, the next push hides a missed wake-up. So the workload also runs pairs of one wait and one push on a
/// private key.
// SENDABLE: the simulator runs in one thread.
final class QueueWorkload: @unchecked Sendable {
    private struct Blocked {
        let wait: QueueLedger.Wait
        let host: SimulatedCluster.Host
        let life: Int
        /// The earliest virtual time at which the wait may time out, in nanoseconds; nil if it has no timeout.
        let earliestTimeout: UInt64?
        var isWithdrawn = false
        let next: (_ isConnected: Bool) -> Void

        var isAlive: Bool { host.node != nil && host.life == life }
    }

    private static let shared = [ValueType.list, .list, .list, .list, .sortedSet, .sortedSet, .stream, .stream]
        .enumerated().map { JobQueue("{queue-\($0.offset)}", $0.element) }
    private static let targets = (0..<3).map { JobQueue("{done-\($0)}") }

    private let caller: Caller
    /// If set, all consumers use this host and it is exempt from random crashes, so a crash cannot hide a lost element.
    private let sparedHost: SimulatedCluster.Host?
    private var queues = shared + targets
    private var ledger = QueueLedger()
    private var blocked: [ClaimStamp: Blocked] = [:]

    private var random: SeededRandomness { caller.random }
    private var world: SimulatedWorld { caller.cluster.world }
    private var sortedBlocked: [(key: ClaimStamp, value: Blocked)] { blocked.sorted { $0.key.client < $1.key.client } }

    init(_ caller: Caller) {
        self.caller = caller
        sparedHost = caller.random.chance(0.6) ? caller.random.pick(caller.cluster.live) : nil
        sparedHost?.isSpared = true
    }

    func begin() {
        for _ in 0..<2 { produce() }
        for _ in 0..<6 { consume(after: nil) }
        couple()
        noticeDeaths()
    }

    // MARK: Producers

    private func produce() {
        caller.pause(times: 2) { [self] in push(to: Self.shared[random.below(Self.shared.count)], then: produce) }
    }

    private func push(to queue: JobQueue, then next: @escaping () -> Void) {
        let elements = (0...random.below(3)).map { _ in caller.newElement() }
        var batch = queue.push(elements)
        if queue.type == .list, random.chance(0.3) {
            // Move the elements in from another slot, so that they are logged as raw rows instead of a push.
            let aside = JobQueue("{aside-\(random.below(8))}")
            batch = aside.push(elements)
            for _ in elements {
                aside.move(to: queue).append(to: &batch, packedElementsMax: caller.packedElementsMax)
                batch.makeLastSpanSlots()
            }
            batch.joinAcrossSlots(from: 0, tag: 0)
        }
        caller.send(batch) { [self] outcome in
            defer { next() }
            if case .refused = outcome { return }
            for element in elements { ledger.push(element, to: queue, isCertain: outcome.reply != nil) }
        }
    }

    private func couple() {
        caller.pause(times: 8) { [self] in
            let queue = JobQueue("{couple-\(queues.count)}")
            queues.append(queue)
            world.after(UInt64(random.below(3_000_000))) { [self] in push(to: queue) {} }
            world.after(UInt64(random.below(3_000_000))) { [self] in
                block(QueueLedger.Wait([queue]), ClaimStamp(client: random.next(), sequence: 0), nil) { _ in }
            }
            couple()
        }
    }

    // MARK: Consumers

    /// Runs a consumer; like a connection, it keeps its client id until its node dies or an outcome is unknown.
    private func consume(after previous: ClaimStamp?) {
        caller.pause { [self] in
            var claim = previous ?? ClaimStamp(client: random.next(), sequence: 0)
            claim.sequence += ClaimStamp.attemptsMax
            let first = Self.shared[random.below(Self.shared.count)]
            let others = Self.shared.filter { $0 != first && $0.type == first.type && random.chance(0.5) }
            let isMove = first.type == .list && random.chance(0.3)
            let wait = QueueLedger.Wait(
                isMove ? [first] : [first] + others,
                target: isMove ? random.pick(Self.targets) : nil
            )
            let timeout = random.chance(0.5) ? UInt64(1 + random.below(200)) : nil
            block(wait, claim, timeout) { [self, claim] isConnected in consume(after: isConnected ? claim : nil) }
            guard random.chance(0.2) else { return }
            world.after(UInt64(random.below(random.chance(0.5) ? 3_000_000 : 100_000_000))) { [self, claim] in
                withdraw(claim)
            }
        }
    }

    private func block(
        _ wait: QueueLedger.Wait,
        _ claim: ClaimStamp,
        _ timeout: UInt64?,
        next: @escaping (Bool) -> Void
    ) {
        let usable = sparedHost?.node == nil ? random.pick(caller.hosts()) : sparedHost
        guard let host = usable, let node = host.node else { return next(false) }
        // Allow the timeout to fire early, because a node's clock may run up to 10% fast.
        let earliest = timeout.map { world.now + $0 * 900_000 }
        blocked[claim] = Blocked(wait: wait, host: host, life: host.life, earliestTimeout: earliest, next: next)
        let sources = wait.queues.map { $0.source(movingTo: wait.target) }
        node.block(BlockingRequest(claim: claim, sources: sources, timeoutMilliseconds: timeout)) { [self] in
            end(claim, $0)
        }
    }

    private func withdraw(_ claim: ClaimStamp) {
        guard let client = blocked[claim], client.isAlive else { return }
        blocked[claim]?.isWithdrawn = true
        client.host.node?.withdraw(claim.client)
    }

    private func end(_ claim: ClaimStamp, _ result: Result<OwnedReply?, ServiceError>) {
        guard let client = blocked.removeValue(forKey: claim) else {
            return caller.report("one answer for each request", "the wait \(claim) has two")
        }
        switch result {
        case .success(let reply?):
            // As in Redis, the COUNT of XREADGROUP applies to each stream that has entries.
            let streamCount = client.wait.readsStreams ? (try? CollectionResult(reply))?.values?.count : nil
            if reply.elements.count != max(1, streamCount ?? 1) {
                caller.report("a wait gets one element", "\(client.wait): \(reply)")
            }
            for element in reply.elements { ledger.deliver(element, to: client.wait) }
            caller.count(client.wait.target == nil ? .popped : .moved)
        case .success(nil):
            caller.count(client.isWithdrawn ? .withdrawn : .timedOut)
            if !client.isWithdrawn, world.now < client.earliestTimeout ?? .max {
                caller.report("no wait ends before its time", "\(client.wait)")
            }
        case .failure(let error):
            // A request for a stream may be rejected as invalid, because its consumer group does not exist before the
            // first push.
            caller.judge(error, mayBeInvalid: client.wait.readsStreams)
            if error.code == .unknownOutcome {
                excuse(client)
                return client.next(false)
            }
        }
        client.next(true)
    }

    private func excuse(_ client: Blocked) {
        ledger.excuse(client.wait)
        caller.count(.excused)
    }

    private func noticeDeaths() {
        for (claim, client) in sortedBlocked where !client.isAlive {
            blocked[claim] = nil
            excuse(client)
            client.next(false)
        }
        world.after(200_000_000) { [self] in noticeDeaths() }
    }

    // MARK: At rest

    /// Checks that no client is blocked on a non-empty queue, withdraws all waits, and accounts for every element.
    func audit(_ wait: ApplicationWorkload.Wait) throws {
        func ofMembers() -> [Blocked] {
            let hosts = caller.hosts()
            return sortedBlocked.map(\.value).filter { client in client.isAlive && hosts.contains { $0 === client.host }
            }
        }
        try wait("each wait with a time limit ends", 15) { ofMembers().allSatisfy { $0.earliestTimeout == nil } }
        // Allow only five seconds. A wait is renewed every minute, so a longer limit could hide a missed wake-up.
        for second in 0... {
            let contents = try readQueues(wait)
            guard let sleeper = ofMembers().first(where: { $0.wait.queues.contains { contents[$0] != [] } }) else {
                break
            }
            guard second < 5 else {
                let details = "at node \(sleeper.host.id): \(sleeper.wait.queues.map { ($0.name, contents[$0] ?? []) })"
                throw SimulationViolation("nobody sleeps while its queue has elements", details)
            }
            let end = world.now + 1_000_000_000
            try wait("time passes", 2) { world.now >= end }
        }
        for (claim, _) in sortedBlocked { withdraw(claim) }
        try wait("each wait that is withdrawn ends", 15) { ofMembers().isEmpty }
        for (_, client) in sortedBlocked { excuse(client) }
        let contents = try readQueues(wait)
        try ledger.check(contents)
    }

    private func readQueues(_ wait: ApplicationWorkload.Wait) throws -> [JobQueue: [Int]] {
        var contents: [JobQueue: [Int]] = [:]
        for queue in queues {
            caller.insist(on: queue.contents) { contents[queue] = (try? $0.parts[0].get())?.elements ?? [] }
        }
        try wait("every queue can be read", 20) { contents.count == queues.count }
        return contents
    }
}
