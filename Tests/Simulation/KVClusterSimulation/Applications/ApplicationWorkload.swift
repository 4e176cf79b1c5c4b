import KVBase
import KVService
import KVSimulation

/// Runs the clients of the `applications` workload, and disturbs them with slow scripts and keyspace subscriptions.
final class ApplicationWorkload {
    /// Lets time pass until a condition holds, or throws after some seconds.
    typealias Wait = (_ goal: String, _ seconds: UInt64, _ condition: () -> Bool) throws -> Void

    let caller: Caller
    private let transactions: TransactionWorkload
    private let queues: QueueWorkload
    /// The earliest time at which `prolongRound` may slow down another script.
    private var nextLongRound: UInt64 = 0

    private var random: SeededRandomness { caller.random }
    private var world: SimulatedWorld { caller.cluster.world }

    init(_ cluster: SimulatedCluster, report: @escaping (String, String) -> Void) {
        caller = Caller(cluster, report: report)
        transactions = TransactionWorkload(caller)
        queues = QueueWorkload(caller)
        for process in 0..<5 { transactions.work(as: process) }
        for _ in 0..<2 { SpanningClient(caller).work() }
        queues.begin()
        listen()
        if let rounds = cluster.rounds {
            HotSlotClients(caller, rounds).begin()
            StepDisorder(caller, rounds).begin()
        }
        cluster.onProgram = { [weak self] in self?.prolongRound(at: $0) }
    }

    /// Checks the results; call it when the clients are stopped and the faults have ended.
    func audit(on hosts: @escaping () -> [SimulatedCluster.Host], wait: Wait) throws {
        caller.hosts = hosts
        try wait("the requests of applications end", 20) { caller.isIdle }
        try caller.cluster.requireUnlocked(wait)
        for _ in 0..<2 { try transactions.readAll(wait) }
        try transactions.checkHistory()
        try queues.audit(wait)
        try caller.cluster.requireUnlocked(wait)
    }

    /// Sometimes lets a program run for half a second, during which its node loses the leadership and gets it back.
    private func prolongRound(at host: SimulatedCluster.Host) {
        let others = caller.cluster.live.filter { $0 !== host }
        guard !caller.isStopped, world.now >= nextLongRound, random.chance(0.02), let other = random.pick(others)
        else { return }
        nextLongRound = world.now + 2_000_000_000
        caller.count(.longRound)
        // The home scheduler's next job is the worker's completion callback, so delay that job.
        host.home?.delayNextJob(byNanoseconds: 500_000_000)
        world.after(1_000_000) { host.node?.transferLeadership(of: nil, to: other.id) { _ in } }
        world.after(350_000_000) { other.node?.transferLeadership(of: nil, to: host.id) { _ in } }
    }

    /// Subscribes to all keyspace notifications now and then, so that leaders record events and their followers do not.
    private func listen() {
        caller.pause(times: 40) { [self] in
            guard let hub = random.pick(caller.cluster.live)?.node?.messageHub else { return listen() }
            let (outlet, everything) = (hub.attach(isPeer: false) {}, [Subscription(.pattern, Array("__key*".utf8))])
            hub.setKeyspaceFlags([.keyspace, .usual, .new], now: 0)
            guard (try? hub.subscribe(everything, at: outlet)) != nil else { return listen() }
            world.after(UInt64(random.below(800_000_000))) { [self] in
                hub.unsubscribe(everything, at: outlet)
                while let batch = hub.take(from: outlet) {
                    hub.settle(outlet, through: batch.end)
                    caller.count(.notified)
                }
                listen()
            }
        }
    }
}
