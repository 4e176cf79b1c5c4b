import KVBase
import KVEnvironment
import KVEtcd
import KVNodeCore
import KVReplication
import KVShard
import KVStorage

/// Keeps the lease timers of one replica of a keyspace; on the leader, it expires leases and deletes old versions.
///
/// A restart, a snapshot, a move or a recovery gives the shard a new keeper, whose timers start again.
///
/// SENDABLE: touched on the home scheduler only.
final class KeyspaceKeeper: @unchecked Sendable {
    private static let expiriesMax = 512
    private static let collectionPauseNanoseconds: UInt64 = 4_000_000
    /// The range for the number of versions that one command deletes.
    ///
    /// The number grows with the write rate, so that garbage collection keeps up with the writes.
    private static let pieceCounts: ClosedRange<Int64> = 100...4_000

    let part: ShardEtcd
    private let link: KeyspaceLink
    private var timers = LeaseTimers()
    private var ages = RevisionAges()
    private var loadedState: EtcdState?
    /// The term in which this replica leads and accepts lease renewals, and the time at which it began to accept them.
    private var serving: (term: Term, since: UInt64)?
    private var hold = CollectionHold()
    /// The revision below which old versions may be deleted.
    private var collectable: Int64 = 0
    private var isReading = false
    private var pendingCommands = 0

    init(_ link: KeyspaceLink, _ part: ShardEtcd) { (self.link, self.part) = (link, part) }

    func stop() { part.leaseChanges = nil }

    private var state: EtcdState? { loadedState.map { part.state ?? $0 } }

    private var now: UInt64 {
        guard link.settings.plantedBugs.contains(.leaseByLoggedTime) else { return link.now }
        return (link.machine?.mark.loggedTime ?? 0) * 1_000_000
    }

    func tick(_ keepers: KeyspaceKeepers) {
        assert(link.home.isCurrentOrIdle)
        guard let state else { return load() }
        startTimers()
        hold.note(compacted: state.compacted, at: link.now)
        let aged = link.settings.etcdRetentionNanoseconds.flatMap {
            ages.note(state.revision, at: link.now, period: $0)
        }
        guard let replica = link.replica, replica.isLeader, !state.isImporting else {
            serving = nil
            return
        }
        if serving?.term != replica.term || replica.refusesWrites { serving = (replica.term, now) }
        if pendingCommands == 0, let serving {
            timers.expiries(at: now, servingSince: serving.since, countMax: Self.expiriesMax).forEach(submit)
            if let aged, aged > state.compacted { submit(.compact(revision: aged, isPhysical: false)) }
        }
        guard state.hasGarbage else { return }
        if replica.refusesWrites { hurry(below: state.compacted) }
        findCollectable(upTo: state.compacted, keepers)
        collect(writtenSince: state.revision)
    }

    func hurry(below revision: Int64) { hold.hurry(below: revision) }

    func secondsLeft(of id: Int64, renewal: Int64) -> Int64? {
        assert(link.home.isCurrentOrIdle)
        guard loadedState != nil else { return nil }
        startTimers()
        return timers.secondsLeft(of: id, renewal: renewal, at: now)
    }

    private func startTimers() {
        let now = now
        for change in exchange(&part.leaseChanges, with: []) ?? [] { timers.note(change, at: now) }
    }

    private func submit(_ command: EtcdCommand) {
        pendingCommands += 1
        // Ignore a failure, because a later tick finds the same work and submits it again.
        link.submit(command) { [weak self] _ in self?.pendingCommands -= 1 }
    }

    private func load() {
        guard !isReading else { return }
        part.leaseChanges = []
        read { [now] view in
            var timers = LeaseTimers()
            for (id, lease) in try view.leases() { timers.note(.renewed(id, lease), at: now) }
            return (view.state, timers)
        } then: { keeper, loaded in
            (keeper.loadedState, keeper.timers, keeper.isReading) = (loaded.0, loaded.1, false)
        }
    }

    private func findCollectable(upTo compacted: Int64, _ keepers: KeyspaceKeepers) {
        let members = link.router.core.cluster.members.keys.ordered()
        let silent = link.router.core.cluster.silentStandbyNodes
        let reachable = members.filter { link.router.core.cluster.isReachable($0) && !silent.contains($0) }
        for node in reachable where hold.startAsking(node) {
            keepers.askToRelease(compacted, on: node, link) { [weak self] in self?.hold.finishAsking(node, released: $0)
            }
        }
        collectable = hold.limit(members: members, reachable: reachable)
    }

    private func collect(writtenSince revision: Int64) {
        guard !isReading, let state, state.hasGarbage, state.collected.revision < collectable,
            link.replica?.isLeader == true
        else { return }
        let count = min(Self.pieceCounts.lowerBound + 2 * (state.revision - revision), Self.pieceCounts.upperBound)
        read { [collectable] view in
            try EtcdGarbage(in: view, below: collectable, count: Int(count))
        } then: { [link] keeper, garbage in
            link.submit(.collect(garbage)) { [weak keeper] result in
                link.after(nanoseconds: Self.collectionPauseNanoseconds) { [weak keeper] in
                    keeper?.isReading = false
                    if case .success = result { keeper?.collect(writtenSince: state.revision) }
                }
            }
        }
    }

    /// Reads the keyspace as it is now, on a worker; `completion` must clear `isReading`.
    private func read<Value: Sendable>(
        _ work: @escaping @Sendable (EtcdView) throws -> Value,
        then completion: @escaping @Sendable (KeyspaceKeeper, Value) -> Void
    ) {
        guard let slot = link.slot, let reader = link.machine?.readerOfNow else { return }
        isReading = true
        link.router.core.environment.sweepers.submit { [weak self, home = link.home] in
            // Ignore a read error: the next tick tries again, and the tablet itself reports permanent damage.
            let value = try? work(reader.etcdView(in: slot))
            home.execute { [weak self] in
                guard let self else { return }
                if let value { completion(self, value) } else { isReading = false }
            }
        }
    }
}
