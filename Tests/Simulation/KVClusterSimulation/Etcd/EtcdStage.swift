import KVBase
import KVController
import KVEtcd
import KVEtcdSnapshot
import KVFakeService
import KVNode
import KVReplication
import KVRequests
import KVService

/// A calm cluster with one data group, on which the scenarios of `EtcdScenario` run.
struct EtcdStage {
    let ledger: EtcdLedger
    private let placed: ScriptedCluster
    private let group = GroupID(1)
    private let leader: NodeID
    private let followers: [NodeID]
    /// The node that the clients use; it has no replica if the cluster has more than three nodes.
    private let edge: NodeID

    init(_ scenario: EtcdScenario, seed: UInt64, _ given: SimulationOptions) throws {
        var options = given
        options.useEtcd()
        (options.faults, options.spareNodes) = ([], 0)
        options.nodes =
            scenario.rawValue.hasPrefix("recovery") ? 5 : [.failover, .snapshots].contains(scenario) ? 4 : 3
        let placed = try ScriptedCluster(seed: seed, options) {
            ($0.shardCount, $0.sleepingGroupsMin, $0.placement.divide) = (2, 1, .never)
            if options.nodes == 3 { $0.placement.replicas = .all }
            if scenario == .retention { $0.etcdRetentionNanoseconds = 2_000_000_000 }
        }
        if options.nodes > 3 {
            try placed.waitForRest()
            try placed.order { $0.changePlacement(.pause, isDryRun: false, completion: $1) }
        }
        guard let ledger = placed.cluster.etcd else { preconditionFailure("the options ask for a ledger") }
        let (holders, leader) = (placed.state.nodes(of: group), try placed.leader(of: group))
        let followers = holders.filter { $0 != leader }
        (self.placed, self.ledger, self.leader, self.followers) = (placed, ledger, leader, followers)
        edge = placed.running.first { !holders.contains($0) } ?? followers[0]
    }

    private func attempt(_ command: EtcdCommand, at id: NodeID? = nil) throws -> EtcdLedger.Outcome {
        let host = placed.cluster.host(id ?? edge)
        let outcome = try placed.ask(host.id) { [ledger] in ledger.run(command, at: host, completion: $1) }
        try ledger.check()
        return outcome
    }

    @discardableResult
    private func call(_ command: EtcdCommand, at id: NodeID? = nil) throws -> EtcdReply {
        try attempt(command, at: id).mapError { SimulationViolation("liveness", "\(command) failed: \($0)") }.get()
    }

    /// Calls without the ledger, whose model knows neither recoveries nor the compactions that nodes make.
    private func callUnchecked(_ command: EtcdCommand) throws -> EtcdLedger.Outcome {
        try placed.ask(edge) { [ledger] in $0.etcdKeyspace(ledger.keyspace).run(command, completion: $1) }
    }

    private func run(_ steps: EtcdStep...) throws { for step in steps { try call(.step(step)) } }

    private func watch(from start: Int64, at id: NodeID? = nil) -> EtcdWatcher {
        let watcher = EtcdWatcher(ledger)
        var watch = EtcdWatch(.everything, from: start)
        watch.wantsPrevious = true
        watcher.connect(to: placed.cluster.host(id ?? edge))
        watcher.add(watch)
        return watcher
    }

    private func expect(
        _ invariant: EtcdInvariant,
        _ goal: String,
        within milliseconds: Int,
        _ holds: () -> Bool
    ) throws {
        for _ in 0..<milliseconds / 5 where !holds() { try placed.run(for: .milliseconds(5)) }
        try ledger.check()
        try invariant.require(holds(), "not within \(milliseconds) ms: \(goal)")
    }

    private func catchUp(_ watcher: EtcdWatcher, within milliseconds: Int = 20) throws {
        try expect(.exactEvents, "a watch catches up", within: milliseconds) {
            watcher.read()
            return watcher.isUpToDate
        }
    }

    private func compactAndCheckRows() throws {
        try call(.compact(revision: ledger.model.revision, isPhysical: true))
        let faults = ledger.faultsInRows(of: placed.cluster)
        try EtcdInvariant.rows.require(faults.isEmpty, "\(faults)")
    }

    private var survivor: NodeID { followers[1] }

    /// Loses all replicas but the survivor's, and checks that the keyspace continues beyond the revision `last`.
    private func recover(_ group: GroupID, after last: Int64) throws {
        placed.permitDataLoss()
        for id in [leader, followers[0]] { placed.crash(id) }
        try placed.run(for: .seconds(4))
        try placed.order { $0.recoverGroup(group, isDryRun: false, completion: $1) }
        try placed.wait("the survivor leads") { placed.state.recoveringReplica(of: group) == nil }
        let (next, past) = (try callUnchecked(.step(.set("b"))).get(), try callUnchecked(.step(.list(at: last))))
        try EtcdInvariant.nextRevision.require(
            next.revision > last && past == .failure(.refused(.compacted)),
            "revision \(next.revision) follows the lost revision \(last)"
        )
    }

    /// Starts moving the keyspace to a new group, and waits until the survivor has frozen it.
    ///
    /// The messages of both groups to the survivor are then dropped for two seconds.
    private func startMove() throws -> GroupID {
        let (cluster, target) = (placed.cluster, GroupID(2))
        try placed.order { $0.addGroup(target, completion: $1) }
        _ = try placed.leader(of: target)
        try placed.run(for: .seconds(1))
        _ = try placed.ask(leader) { [leader] in $0.transferLeadership(of: target, to: leader, completion: $1) }
        try cluster.insist("the survivor freezes the shard", placed.wait(_:seconds:until:)) {
            cluster.host(survivor).node?.hostedReplica(of: group)?.tablet(of: ledger.shard)?.isFrozen == true
        } order: {
            cluster.move(ledger.shard, to: target)
        }
        for id in [group, target] { placed.deafen(survivor, to: id, for: .seconds(2)) }
        return target
    }

    // MARK: Scenarios

    /// Transactions change several keys or none, and read their own writes; a limited read counts an old revision's
    /// keys.
    func transactions() throws {
        try run(.all([.set("a"), .set("b"), .set("c"), .set("d")]), .remove("x"), .all([.set("e"), .list()]))
        try run(.set("f"), .list(at: 2, limit: 1))
    }

    /// Watches start in the future, in the past with a request for progress, and before the compacted revision.
    func watches() throws {
        let early = watch(from: 4)
        try placed.run(for: .milliseconds(10))
        try run(.set("a"), .set("b"), .remove("a"))
        try catchUp(early)
        let late = watch(from: 2)
        late.requestProgress()
        try catchUp(late)
        try call(.compact(revision: 4, isPhysical: false))
        try catchUp(watch(from: 2))
    }

    /// A key changes its lease, and the keyspace is compacted at a deletion.
    func collection() throws {
        for id: Int64 in [1, 2] { try call(.grant(lease: id, seconds: 60)) }
        try run(.set("a", lease: 1), .set("a", lease: 2), .set("b"), .remove("b"))
        try compactAndCheckRows()
        try catchUp(watch(from: ledger.model.revision))
    }

    /// A renewal overtakes an expiry, all clocks jump ahead, and the lease then ends in a sleeping group.
    func leases() throws {
        try call(.grant(lease: 1, seconds: 4))
        try call(.renew(lease: 1))
        try call(.expire(lease: 1, renewal: 1))
        try call(.timeToLive(lease: 1, withKeys: true))
        try placed.run(for: .milliseconds(600))
        for host in placed.cluster.hosts { host.clock.wallOffsetMilliseconds += 60_000 }
        try placed.run(for: .milliseconds(1_500))
        try run(.set("a", lease: 1))
        try expect(.leases, "the lease ends", within: 2_600) { ledger.model.leases.isEmpty }
    }

    /// The group loses its majority for longer than a lease lasts, while a node without a replica serves the clients.
    func failover() throws {
        try call(.grant(lease: 1, seconds: 3))
        let (watcher, before) = (watch(from: 1), try call(.step(.set("a", lease: 1))))
        try catchUp(watcher)
        for id in [leader, followers[0]] { placed.crash(id) }
        try expect(.exactEvents, "the stream hears of the outage", within: 5_000) { !watcher.isConnected }
        placed.start(followers[0])
        _ = try placed.leader(of: group)
        watcher.connect(to: placed.cluster.host(edge))
        try placed.run(for: .seconds(2))
        try EtcdInvariant.leases.require(ledger.model.leases[1] != nil, "the client had no time to renew")
        let after = try call(.leases)
        try EtcdInvariant.neverBack.require(after.term > before.term, "the election raised no term")
        try expect(.leases, "the lease ends", within: 2_000) { ledger.model.leases.isEmpty }
        try catchUp(watcher)
    }

    /// The keyspace's shard is split, and moves to a group with a lower term; a lease and a watch must survive both.
    func travel() throws {
        try call(.grant(lease: 1, seconds: 3))
        _ = try placed.ask(leader) { [group, edge] in $0.transferLeadership(of: group, to: edge, completion: $1) }
        let (watcher, before) = (watch(from: 1), try call(.step(.set("a", lease: 1))))
        let (cluster, target) = (placed.cluster, GroupID(2))
        try placed.splitNow(ledger.shard)
        try run(.set("b"))
        try placed.order { $0.addGroup(target, completion: $1) }
        try cluster.insist("the shard moves", placed.wait(_:seconds:until:)) {
            cluster.shardMap?.owner(of: ledger.shard).group == target
        } order: {
            cluster.move(ledger.shard, to: target)
        }
        try expect(.leases, "the lease ends", within: 5_000) { ledger.model.leases.isEmpty }
        // This node has not answered before, so it remembers no term.
        let after = try call(.step(.list(at: 3)), at: followers[1])
        try EtcdInvariant.neverBack.require(after.term > before.term, "term \(after.term) follows \(before.term)")
        try catchUp(watcher)
        try compactAndCheckRows()
    }

    /// A group is recovered from a replica that lacks a write and a renewal.
    func recovery() throws {
        try call(.grant(lease: 1, seconds: 60))
        try placed.run(for: .seconds(3))
        placed.deafen(survivor, to: group, for: .milliseconds(100))
        let (renewed, last) = (placed.world.now, try call(.step(.set("a"))).revision)
        try call(.renew(lease: 1))
        try recover(group, after: last)
        try placed.run(for: .milliseconds(500))
        let left = ProtobufFields(try callUnchecked(.timeToLive(lease: 1, withKeys: false)).get().message).number(3)
        let passed = Int64((placed.world.now - renewed) / 1_000_000_000)
        try EtcdInvariant.leases.require(passed + left >= 59, "\(left) s are left, \(passed) s after a renewal")
    }

    /// A group is recovered while the keyspace is frozen for a move, which is then given up.
    func recoveryWhileFrozen() throws {
        let last = try call(.step(.set("a"))).revision
        _ = try startMove()
        try recover(group, after: last)
    }

    /// A group is recovered from a replica that has missed the keyspace's arrival, and a later write.
    func recoveryBeforeAdoption() throws {
        try run(.set("a"))
        try recover(startMove(), after: call(.step(.set("a"))).revision)
    }

    /// A group is recovered from a replica that has missed the keyspace's first write.
    func recoveryBeforeUse() throws {
        // A recovered keyspace derives its revision from the time since 2026, so move the clocks well past that date.
        for host in placed.cluster.hosts { host.clock.wallOffsetMilliseconds += 100_000_000_000 }
        placed.deafen(survivor, to: group, for: .seconds(2))
        try recover(group, after: call(.step(.set("a"))).revision)
    }

    /// The leader compacts a revision two seconds after it was replaced.
    func retention() throws {
        placed.permitDataLoss()
        try run(.set("a"), .set("a"))
        for (milliseconds, isCompacted) in [(1_900, false), (1_100, true)] {
            try placed.run(for: .milliseconds(milliseconds))
            let outcome = try callUnchecked(.step(.list(at: 2)))
            try EtcdInvariant.pastReads.require(
                (outcome == .failure(.refused(.compacted))) == isCompacted,
                "\(outcome)"
            )
        }
    }

    /// A node's replica gets no entries, while its clients write, read serializably and watch.
    func laggingReplica() throws {
        try run(.set("a"))
        let watcher = watch(from: 1)
        placed.deafen(edge, to: group, for: .milliseconds(300))
        try run(.set("b"), .list(isSerializable: true))
        watcher.requestProgress()
        try catchUp(watcher, within: 2_000)
    }

    /// A follower and then the leader stall with a watch that is up to date, while a client writes and compacts.
    func stalledNode() throws {
        for stalled in [edge, leader] {
            let watcher = watch(from: try call(.step(.set("a"))).revision, at: stalled)
            try catchUp(watcher, within: 2_000)
            placed.pause(stalled)
            try placed.run(for: .seconds(4))
            for _ in 0..<3 { try call(.step(.set("a")), at: survivor) }
            try call(.compact(revision: ledger.model.revision, isPhysical: false), at: survivor)
            try placed.run(for: .seconds(4))
            placed.resume(stalled)
            try catchUp(watcher, within: 3_000)
            try EtcdInvariant.exactEvents.require(ledger.counts[.compacted] == nil, "the watch lost its events")
            try expect(.rows, "old versions are deleted", within: 6_000) {
                ledger.faultsInRows(of: placed.cluster).isEmpty
            }
            watcher.disconnect()
        }
    }

    /// Clients that never read use up the memory for events, and must be disconnected so that another client is served.
    func stalledClients() throws {
        let stalled = (0..<2).map { _ in watch(from: 1) }
        try run(.set("a", String(repeating: "x", count: 40_000)))
        try placed.run(for: .milliseconds(20))
        try catchUp(watch(from: 1), within: 10_000)
        try EtcdInvariant.exactEvents.require(stalled.contains { !$0.isConnected }, "no stalled stream was closed")
    }
}

extension EtcdStage {
    /// A snapshot file that a client is saving.
    private struct Download {
        let file: EtcdLongMessage
        let node: NodeID
    }

    private func fetch(_ download: Download) throws -> Result<EtcdLongMessage.Step, EtcdFailure> {
        try placed.ask(download.node) { [file = download.file] in file.fetch($1) }
    }

    /// Begins a download, which fixes its revision.
    private func beginSaving(at id: NodeID) throws -> Download {
        let download = Download(file: try placed.node(id).etcdKeyspace(ledger.keyspace).snapshot(), node: id)
        _ = try fetch(download).get()
        return download
    }

    private func finish(_ download: Download, expecting revision: Int64, keys expected: String) throws {
        var (bytes, bytesLeft): ([UInt8], Int) = ([], .max)
        while bytesLeft > 0 {
            guard case .piece(let piece, let left) = try fetch(download).get() else { continue }
            bytes += piece.message
            bytesLeft = left
        }
        let reader = try EtcdSnapshotReader(SnapshotFile(bytes))
        var (keys, names) = (try reader.keys(), [UInt8]())
        while let key = try keys.next() { names += key.put.key }
        try EtcdInvariant.snapshots.require(
            reader.hasHash && reader.revision == revision && names.elementsEqual(expected.utf8),
            "revision \(reader.revision) with the keys \(names), instead of \(revision) with \(expected)"
        )
    }

    private func expectFailure(_ code: ServiceError.Code, _ body: () throws -> Void) throws {
        do { try body() } catch EtcdFailure.failed(let error) where error.code == code { return }
        try EtcdInvariant.snapshots.require(false, "a save went on, instead of failing with \(code)")
    }

    /// Files are saved during writes, compactions, elections and crashes, also at a node without a replica.
    func snapshots() throws {
        try run(.set("a"), .set("b"))
        // This follower lacks the last write when its client begins.
        placed.deafen(survivor, to: group, for: .milliseconds(300))
        try run(.set("c"))
        let early = try [survivor, edge].map(beginSaving)
        try run(.remove("a"), .set("b"))
        try compactAndCheckRows()
        try placed.lead(group, at: followers[0])
        for download in early { try finish(download, expecting: 4, keys: "abc") }

        // Clients that leave free their places, and so do clients that never read.
        var held = try (0..<4).map { _ in try beginSaving(at: edge) }
        try expectFailure(.overloaded) { _ = try beginSaving(at: edge) }
        held.removeLast()
        try finish(beginSaving(at: edge), expecting: 6, keys: "cb")
        try placed.run(for: .seconds(122))
        try expectFailure(.unavailable) { try finish(held[0], expecting: 6, keys: "cb") }

        let interrupted = try beginSaving(at: edge)
        placed.crash(try placed.leader(of: group))
        try placed.run(for: .milliseconds(100))
        try expectFailure(.unavailable) { try finish(interrupted, expecting: 6, keys: "cb") }
        try finish(beginSaving(at: edge), expecting: 6, keys: "cb")
    }
}
