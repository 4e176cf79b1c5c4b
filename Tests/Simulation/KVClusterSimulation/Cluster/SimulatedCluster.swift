import KVBase
import KVEnvironment
import KVNode
import KVNodeCore
import KVOperations
import KVReplication
import KVRequests
import KVSimulation
import KVStorage
import KVTransport
import Logging

/// A cluster that runs the real node code without sockets; each node has a simulated disk, schedulers and clock.
// SENDABLE: the simulator runs in one thread.
final class SimulatedCluster: @unchecked Sendable {
    /// A simulated machine, with both its persistent and its volatile state.
    // SENDABLE: the simulator runs in one thread.
    final class Host: @unchecked Sendable {
        static let usualDiskNanosecondsMax = 400_000

        let id: NodeID
        var disk: SimulatedFileSystem
        let clock: SimulatedClock
        var life = 0
        var domain: SimulatedDomain?
        var node: Node?
        var home: SimulatedScheduler?
        var logThread: SimulatedScheduler?
        var tableDisk: SimulatedTableDisk?
        /// How long the next job of the reader pool takes, if it is to be slow.
        var slowReadNanoseconds: UInt64?
        /// The Redis listener of the latest process, if the run has Redis sessions.
        var listener: SimulatedRedisListener?
        /// Whether the host is an initial member, rather than one that joins later.
        var isFounder = true
        /// Whether the node should be running.
        var isWanted = true
        /// Whether `FaultDriver` must not crash this host.
        var isSpared = false
        /// The error, if the node refused to start or stopped itself.
        var refusal: String?
        /// When a member last answered this host's join request.
        var lastAnswer: UInt64 = 0
        /// How long a disk job takes, at most, in nanoseconds.
        var diskNanosecondsMax = Host.usualDiskNanosecondsMax
        /// How long a write of the log takes, at most, in nanoseconds; the log may have a disk of its own.
        var logNanosecondsMax = Host.usualDiskNanosecondsMax

        init(id: NodeID, disk: SimulatedFileSystem, clock: SimulatedClock) {
            self.id = id
            self.disk = disk
            self.clock = clock
        }
    }

    let world: SimulatedWorld
    let network: SimulatedNetwork
    let hosts: [Host]
    let options: SimulationOptions
    let limits: LimitLedger
    /// Follows the rounds of transactions across groups, if the options ask for such transactions.
    let rounds: RoundLedger?
    /// Follows the logged evictions, if the options ask for the `eviction` workload.
    let evictions: EvictionLedger?
    /// Follows one keyspace, if the options ask for the `etcd` workload.
    let etcd: EtcdLedger?
    /// Called for every entry that a node applies.
    var onApply: (NodeID, GroupID, AppliedEntry) -> Void
    /// Called after a replica has applied an entry.
    var onReplicaApplied: ((Host, GroupReplica) -> Void)?
    /// Like `onReplicaApplied`, with the entry's commands.
    var onEntry: ((Host, GroupReplica, _ payload: [UInt8]) -> Void)?
    /// Called after a node has opened its data, before it takes part in the cluster.
    var onOpen: (Host, Node) -> Void = { _, _ in }
    /// Called when a host loses its disk.
    var onWipe: (Host) -> Void = { _ in }
    /// Called for each program that a host's worker runs.
    var onProgram: (Host) -> Void = { _ in }
    /// How many times a node found a torn write at the end of its log when starting.
    private(set) var tornTails = 0
    private let randomness: SeededRandomness
    var settings: [NodeID: NodeSettings]

    init(
        _ world: SimulatedWorld,
        options: SimulationOptions,
        limits: LimitLedger? = nil,
        onApply: @escaping (NodeID, GroupID, AppliedEntry) -> Void
    ) {
        self.world = world
        self.options = options
        self.onApply = onApply
        self.limits = limits ?? LimitLedger(world)
        network = SimulatedNetwork(world)
        network.comparesClocks = options.comparesClocks
        rounds = options.transactions ? RoundLedger(readsRows: options.faults.isDisjoint(with: .disk)) : nil
        evictions = options.eviction ? EvictionLedger() : nil
        network.onEntries = { [rounds, evictions] group, entries in
            rounds?.sent(in: group, entries)
            evictions?.sent(in: group, entries)
        }
        let randomness = world.randomness.split()
        self.randomness = randomness
        let hasFastClocks = options.faults.contains(.clock)
        etcd = options.etcd ? EtcdLedger(keyspace: randomness.below(2), world, hasFastClocks: hasFastClocks) : nil
        let founders = (1...options.nodes).map { NodeID(UInt64($0)) }
        let spares = options.faults.isDisjoint(with: [.membership, .placement]) ? 0 : options.spareNodes
        let ids = (1...(options.nodes + spares)).map { NodeID(UInt64($0)) }
        hosts = ids.map {
            Host(id: $0, disk: SimulatedFileSystem(seed: randomness.next()), clock: SimulatedClock(world))
        }
        for host in hosts { host.disk.faults.capacityBytes = options.diskBytes }
        for host in hosts where !founders.contains(host.id) {
            host.isFounder = false
            host.isWanted = false
        }
        let members = founders.map { NodeSettings.Member(id: $0, peerAddress: Self.address($0)) }
        settings = Dictionary(
            uniqueKeysWithValues: ids.map { id in
                let own = [NodeSettings.Member(id: id, peerAddress: Self.address(id))]
                return (id, Self.settings(for: id, members: founders.contains(id) ? members : own, options: options))
            }
        )
    }

    static func address(_ id: NodeID) -> String { "node\(id):7400" }

    /// Tiny limits, so that a short run flushes, compacts and truncates the log.
    private static func settings(
        for id: NodeID,
        members: [NodeSettings.Member],
        options: SimulationOptions
    ) -> NodeSettings {
        var settings = NodeSettings(node: id, members: members, dataDirectory: options.dataDirectory)
        settings.shardCount = 4
        // Relaying would add calls between nodes, so the recorded seeds might no longer expose their planted bugs.
        settings.relaysMessages = !options.applications
        settings.logSegmentBytes = 32 * 1024
        settings.group.retainedLogBytes = 48 * 1024
        settings.group.entryBytesMax = 2_048
        settings.group.appendBytesMax = 4_096
        // Small chunks make transfers long enough for leaders to change during them.
        settings.group.snapshotChunkBytes = 1_024
        if let bytes = options.snapshotLogBytesMax { settings.group.snapshotLogBytesMax = bytes }
        if let ticks = options.electionTicks { settings.group.electionTicks = ticks }
        if let wait = options.leaderWaitNanoseconds { settings.leaderWaitNanoseconds = wait }
        settings.group.leases = options.leases
        settings.group.followerReads = options.readsAtFollowers
        settings.group.followersApplyInRuns = options.appliesInRuns
        settings.tablet.memtableBytes = 8 * 1024
        if let bytes = options.tableBytes { settings.tablet.tableBytes = bytes }
        // Nodes 1 and 2 keep most strings in value files, and node 3 few, so that replicas differ in that.
        if settings.node != NodeID(3) { settings.tablet.separatedBytesMin = 4 }
        (settings.tablet.wholeIndexBytesMax, settings.tablet.partitionBytes) = (0, 64)
        settings.blockCacheBytes = options.usesLoops ? 0 : 256 * 1024
        settings.loopWorkMin = 1
        // Simulated turns are small, so only one node keeps the threshold of kvnode.
        if !options.sessions || settings.node != NodeID(3) { settings.directReadsMin = 1 }
        if options.usesLoops { (settings.sleepingGroupsMin, settings.group.ticksBeforeSleep) = (1, 5) }
        settings.group.asksQuickestForReads = options.usesLoops
        settings.group.overlapsReadRounds = options.usesLoops || options.sessions
        (settings.etcdLimits.fragmentBytes, settings.etcdLimits.unreadBytesMax) = (200, 512)
        if options.transactions {
            (settings.group.atomicLimits.entryBytesMax, settings.group.atomicLimits.partBytes) = (600, 100)
        }
        options.sessionPlan?.shrink(&settings)
        if options.buggyNode.map({ $0 == id }) ?? true { settings.group.plantedBugs = options.bugs }
        if !options.callsRoll { settings.group.plantedBugs.insert(.skipsRollCall) }
        return settings
    }

    /// Changes a host's settings; takes effect at its next start.
    func configure(_ host: Host, _ change: (inout NodeSettings) -> Void) {
        if var changed = settings[host.id] {
            change(&changed)
            settings[host.id] = changed
        }
    }

    func host(_ id: NodeID) -> Host { hosts[Int(id.rawValue) - 1] }

    var live: [Host] { hosts.filter { $0.node != nil } }

    /// The host that leads a group in the highest term.
    func leader(of group: GroupID) -> Host? {
        hosts.compactMap { host in
            host.node?.hostedReplica(of: group).flatMap { $0.isLeader ? (host, $0.term) : nil }
        }.max { $0.1 < $1.1 }?.0
    }

    /// Starts a node from its disk; a joining node keeps asking members until it is admitted.
    func start(_ host: Host) {
        guard host.isWanted, host.node == nil, host.domain == nil, let settings = settings[host.id] else { return }
        let environment = makeEnvironment(for: host)
        guard !host.isFounder else { return open(host, settings, environment) }
        do {
            switch try DataDirectory.joinProgress(settings, host.disk) {
            case .done: open(host, settings, environment)
            case .begun(let identity): ask(host, settings, environment, identity, life: host.life)
            case .fresh: ask(host, settings, environment, nil, life: host.life)
            }
        } catch {
            refuse(host, error)
        }
    }

    private func refuse(_ host: Host, _ error: any Error) {
        host.refusal = "\(error)"
        host.domain?.kill()
        host.domain = nil
    }

    /// Sends join requests to members periodically.
    private func ask(
        _ host: Host,
        _ settings: NodeSettings,
        _ environment: NodeEnvironment,
        _ identity: NodeIdentity?,
        life: Int
    ) {
        world.after(20_000_000 + UInt64(randomness.below(100_000_000))) { [self] in
            guard host.life == life, host.domain != nil, host.node == nil else { return }
            let others = live.filter { $0 !== host }
            guard !others.isEmpty else { return ask(host, settings, environment, identity, life: life) }
            let other = others[randomness.below(others.count)]
            guard let member = other.node else { return }
            other.home?.execute { [self] in
                member.join(DataDirectory.joinHello(settings, identity)) { [self] answer in
                    world.after(200_000) { [self] in
                        guard host.life == life, host.domain != nil, host.node == nil else { return }
                        take(answer, host, settings, environment, identity, life: life)
                    }
                }
            }
            // Retry if there is no answer, because the member may be down or partitioned.
            world.after(400_000_000) { [self] in
                guard host.life == life, host.node == nil, host.domain != nil, host.lastAnswer < world.now - 300_000_000
                else { return }
                ask(host, settings, environment, identity, life: life)
            }
        }
    }

    private func take(
        _ answer: JoinAnswer,
        _ host: Host,
        _ settings: NodeSettings,
        _ environment: NodeEnvironment,
        _ identity: NodeIdentity?,
        life: Int
    ) {
        host.lastAnswer = world.now
        do {
            let identity = try identity ?? DataDirectory.beginJoin(settings, cluster: answer.cluster, environment)
            switch answer.state {
            case .unknown: ask(host, settings, environment, identity, life: life)
            case .refused: refuse(host, NodeError(answer.text))
            case .placed:
                var joining = settings
                joining.join = answer
                open(host, joining, environment)
            }
        } catch {
            refuse(host, error)
        }
    }

    /// Turns a stopped host into a single-node cluster, as `kvnode --recover` does; returns the error, if any.
    func recover(
        _ host: Host,
        following ticket: RecoveryTicket? = nil,
        onTicket: @escaping @Sendable (RecoveryTicket) -> Void = { _ in }
    ) -> (any Error)? {
        guard let settings = settings[host.id] else { return nil }
        let environment = makeEnvironment(for: host)
        defer {
            host.domain?.kill()
            host.domain = nil
            host.disk.endProcess()
        }
        final class Box: @unchecked Sendable {  // SENDABLE: one thread.
            var result: (any Error)?? = .none
        }
        let box = Box()
        do {
            try Node.recover(settings, following: ticket, environment: environment, log: logger(of: host)) {
                if case .success(let ticket) = $0 { onTicket(ticket) }
                if case .failure(let error) = $0 { box.result = error } else { box.result = .some(nil) }
            }
        } catch { return error }
        for _ in 0..<1_000 where box.result == nil { world.run(for: .milliseconds(10)) }
        return box.result ?? NodeError("it did not end")
    }

    private func makeEnvironment(for host: Host) -> NodeEnvironment {
        host.life += 1
        let domain = SimulatedDomain("n\(host.id).\(host.life)")
        let random = randomness.split()
        let home = world.makeScheduler("home", in: domain)
        let logThread = world.makeScheduler("log", in: domain)
        let readers = world.makeWorkerPool("readers", in: domain)
        let background = world.makeWorkerPool("background", in: domain)
        home.jobCost = { UInt64(random.below(20_000)) }
        logThread.jobCost = { UInt64(50_000 + random.below(host.logNanosecondsMax)) }
        readers.jobCost = { host.slowReadNanoseconds.take() ?? UInt64(20_000 + random.below(host.diskNanosecondsMax)) }
        background.jobCost = { UInt64(50_000 + random.below(host.diskNanosecondsMax)) }
        var environment = NodeEnvironment(
            fileSystem: host.disk,
            home: home,
            logThread: logThread,
            readers: readers,
            background: background,
            flushers: background,
            clock: host.clock,
            randomness: random
        )
        if options.usesLoops {
            environment.groupLoops = SimulatedLoops(count: 2, randomness.split())
            host.disk.faults.cachedReadProbability = 0.7
        }
        host.domain = domain
        host.home = home
        host.logThread = logThread
        host.tableDisk = SimulatedTableDisk(
            host.disk,
            options.dataDirectory,
            environment.diskActivity,
            readers: readers,
            writers: background
        )
        return environment
    }

    private func open(_ host: Host, _ settings: NodeSettings, _ environment: NodeEnvironment) {
        do {
            let node = try Node.open(
                settings,
                environment: environment,
                log: logger(of: host)
            )
            let apply = onApply
            node.onApply = { [weak self, rounds, evictions, etcd] group, entry, payload in
                apply(host.id, group, entry)
                if let check = self?.onReplicaApplied, let replica = host.node?.hostedReplica(of: group) {
                    check(host, replica)
                }
                if let record = self?.onEntry, let replica = host.node?.hostedReplica(of: group) {
                    record(host, replica, entry.hasCommands ? payload : [])
                }
                evictions?.applied(entry, in: group)
                if let etcd, let replica = host.node?.hostedReplica(of: group) {
                    etcd.applied(entry, payload, by: replica)
                }
                if let rounds, let replica = host.node?.hostedReplica(of: group) {
                    rounds.applied(entry, by: replica, on: host)
                }
            }
            host.node = node
            host.refusal = nil
            if node.hasTruncatedTornTail { tornTails += 1 }
            onOpen(host, node)
            if let plan = options.sessionPlan {
                host.listener = SimulatedRedisListener(on: host, of: self, plan, logger(of: host))
            }
            let life = host.life
            guard let home = host.home else { return }
            home.execute { [self] in
                if options.collections {
                    node.setProgramRunner(TestProgramRunner { [weak self] in self?.onProgram(host) })
                }
                node.control.recoveryParticipant.onRestartDue { [weak self] in self?.runAgain(host, life: life) }
                node.start(SimulatedTransport(network, host.id))
                world.after(0) { [self] in
                    guard host.life == life, host.node != nil else { return }
                    network.attach(host.id, life: life, receiver: node, home: home)
                }
            }
        } catch {
            refuse(host, error)
        }
    }

    func logger(of host: Host) -> Logger {
        Logger(label: "sim") { _ -> any LogHandler in
            if options.logsEvents { SimulationLog(host.id, world) } else { SwiftLogNoOpLogHandler() }
        }
    }

    /// Cuts a node's power: its queued jobs are dropped, and unsynced data may be lost.
    func crash(_ host: Host, _ survival: CrashSurvival) {
        guard host.domain != nil else { return }
        if options.logsEvents { print("\(world.now / 1_000_000) ms node \(host.id): CRASH \(survival)") }
        host.domain?.kill()
        host.domain = nil
        host.node = nil
        network.detach(host.id)
        host.disk.crash(survival)
    }

    /// Cuts a node's power during the `number`th modifying disk operation from now.
    ///
    /// `completion` runs after the crash. An earlier crash cancels this one.
    func losePower(_ host: Host, inOperation number: Int, then completion: @escaping () -> Void) {
        let disk = host.disk
        disk.faults.crashAt = disk.operationCount + number
        disk.observer = { [self] operation, _, _ in
            guard operation == disk.faults.crashAt else { return }
            // The running job gets I/O errors, but its results are never delivered.
            host.domain?.kill()
            world.after(0) { [self] in
                disk.observer = nil
                // If a supervisor has already tried and failed to restart the node, no process is running. Only the
                // disk is then left to crash.
                if host.domain == nil { disk.crash(.random) } else { crash(host, .random) }
                completion()
            }
        }
    }

    /// Kills and restarts a node's process, without losing unsynced writes.
    func restart(_ host: Host) {
        host.domain?.kill()
        host.domain = nil
        host.node = nil
        network.detach(host.id)
        host.disk.endProcess()
        start(host)
    }

    /// Stops a node and starts it again, as kvnode does when it enters a recovered cluster.
    private func runAgain(_ host: Host, life: Int) {
        host.node?.stop { [self] in
            world.after(0) { [self] in if host.life == life, host.node != nil { restart(host) } }
        }
    }

    /// Ends every node, so that the run leaves nothing in memory.
    func end() {
        for host in hosts {
            host.domain?.kill()
            host.domain = nil
            host.node = nil
            host.home = nil
            host.logThread = nil
            host.tableDisk = nil
            host.listener = nil
            host.disk.observer = nil
            network.detach(host.id)
        }
        network.intercepts = { _, _, _ in false }
        rounds?.onStep = { _ in }
        world.end()
    }

    /// Crashes a host and erases its data directory.
    func wipe(_ host: Host) {
        crash(host, .loseAll)
        onWipe(host)
        // Retry after disk errors, as an operator would, because a half-erased node refuses to start.
        for _ in 0..<100 where host.disk.exists(options.dataDirectory) {
            try? host.disk.removeTree(options.dataDirectory)
        }
        try? host.disk.synchronizeDirectory("/")
    }
}
