import KVBase
import KVEtcd
import KVFakeService
import KVSimulation

/// Runs the `etcd` workload: random calls, a paged list, a lease that is renewed at the last moment, and watches.
// SENDABLE: the simulator runs in one thread.
final class EtcdWorkload: @unchecked Sendable {
    let caller: Caller
    let ledger: EtcdLedger
    private let watchers: [EtcdWatcher]
    private var openCount = 0
    private var lastLease: Int64 = 1

    private var random: SeededRandomness { caller.random }
    private var world: SimulatedWorld { caller.cluster.world }
    private var source: EtcdCommandSource { EtcdCommandSource(for: ledger.model, below: random.below) }

    init(_ cluster: SimulatedCluster, _ ledger: EtcdLedger, report: @escaping (String, String) -> Void) {
        (caller, self.ledger) = (Caller(cluster, report: report), ledger)
        watchers = [EtcdWatcher(ledger), EtcdWatcher(ledger), EtcdWatcher(ledger)]
        for _ in 0..<3 { callAtRandom() }
        listPage(EtcdRange(.everything))
        keepLease(nil)
        for (watcher, slowness) in zip(watchers, [3, 10, 60]) { watch(with: watcher, slowness: slowness) }
    }

    private func call(_ command: EtcdCommand, then next: @escaping (EtcdReply?) -> Void) {
        openCount += 1
        caller.ask { node, done in
            for host in caller.cluster.hosts where host.node === node {
                ledger.run(command, at: host, completion: done)
            }
        } then: { [self] (outcome: EtcdLedger.Outcome?) in
            openCount -= 1
            if case .failure(.failed(let error)) = outcome { caller.judge(error, mayBeInvalid: false) }
            next(try? outcome?.get())
        }
    }

    private func newLease() -> Int64 {
        lastLease += 1
        return random.chance(0.2) ? -lastLease : lastLease
    }

    private func callAtRandom() {
        caller.pause(times: 2) { [self] in
            // Commands that are sent together often share a log entry.
            if random.chance(0.3) { for _ in 0..<2 { call(source.command(newLease: newLease())) { _ in } } }
            call(source.command(newLease: newLease())) { [self] _ in callAtRandom() }
        }
    }

    /// Lists all keys as Kubernetes does, so that nodes reuse the counts of earlier pages.
    private func listPage(_ start: EtcdRange) {
        caller.pause(times: 4) { [self] in
            var range = start
            range.limit = 2
            call(.step(.range(range))) { [self] reply in
                guard let reply, let last = ProtobufFields(reply.message).messages(2).last?.strings(1).first else {
                    return listPage(EtcdRange(.everything))
                }
                (range.keys.key, range.revision) = (last + [0], range.revision == 0 ? reply.revision : range.revision)
                listPage(range)
            }
        }
    }

    private func keepLease(_ held: Int64?) {
        let id = held ?? newLease()
        call(held == nil ? .grant(lease: id, seconds: 2) : .renew(lease: id)) { [self] reply in
            let isHeld = reply.map { ProtobufFields($0.message).number(3) > 0 } ?? false
            world.after(isHeld ? 1_900_000_000 : 0) { [self] in
                caller.pause(nanosecondsMax: 500_000_000) { [self] in keepLease(isHeld ? id : nil) }
            }
        }
    }

    private func watch(with watcher: EtcdWatcher, slowness: Int) {
        caller.pause(nanosecondsMax: slowness * 20_000_000) { [self] in
            if random.chance(0.03) { watcher.disconnect() }
            tend(watcher)
            if random.chance(0.1), let id = random.pick(watcher.watches.keys.ordered()) { watcher.cancel(id) }
            while watcher.watches.count < 3 { watcher.add(source.watch()) }
            if random.chance(0.2) { watcher.requestProgress() }
            watch(with: watcher, slowness: slowness)
        }
    }

    private func tend(_ watcher: EtcdWatcher) {
        if !watcher.isConnected, let host = random.pick(caller.hosts()) { watcher.connect(to: host) }
        watcher.read()
    }

    // MARK: The end of a run

    /// Checks that leases end, watches catch up and garbage goes; call it when the faults have ended.
    func audit(on hosts: @escaping () -> [SimulatedCluster.Host], wait: ApplicationWorkload.Wait) throws {
        caller.hosts = hosts
        /// Calls `attempt` five times a second, until it finds no fault.
        func reach(_ invariant: EtcdInvariant, _ attempt: () -> String?) throws {
            for _ in 0..<200 {
                if attempt() == nil { return }
                let end = world.now + 200_000_000
                try wait("time passes", 2) { world.now >= end }
            }
            try invariant.require(false, "after 40 calm seconds, \(attempt() ?? "the goal was only just reached")")
        }
        try reach(.linearizable) { openCount == 0 ? nil : "\(openCount) calls have no answer" }
        // A watch that starts in the future would hold up the reports of progress.
        let last = max(ledger.model.revision + 1, watchers.flatMap(\.watches.values).map(\.startRevision).max() ?? 0)
        try reach(.linearizable) {
            guard ledger.model.revision < last else { return nil }
            call(.step(.set("last"))) { _ in }
            return "no write succeeds"
        }
        try reach(.leases) { ledger.model.leases.isEmpty ? nil : "these leases remain: \(ledger.model.leases)" }
        try reach(.exactEvents) {
            let behind = watchers.filter { !$0.isUpToDate }
            for watcher in behind {
                tend(watcher)
                watcher.requestProgress()
            }
            return behind.first.map { "these watches are behind revision \(ledger.model.revision): \($0.watches)" }
        }
        for watcher in watchers { watcher.disconnect() }
        try reach(.rows) { ledger.faultsInRows(of: caller.cluster).first }
        try ledger.check()
    }
}
