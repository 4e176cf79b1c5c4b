import KVBase
import KVNode
import KVRequests
import KVSimulation

/// Redis clients that talk to real sessions, and the checks of what they were told.
///
/// The clients send in waves, so that their requests meet each other and the faults although there are few of them.
// SENDABLE: the simulator runs in one thread.
final class SessionWorkload: @unchecked Sendable {
    /// How long a node may leave a command unanswered, in nanoseconds; this allows for several timeouts in a row.
    private static let patience: UInt64 = 25_000_000_000
    static let probeNanoseconds: UInt64 = 25_000_000

    /// Injects a random fault.
    var strike: () -> Void = {}
    private let stage: SessionStage
    private let clients: [SessionClient]
    private let subscriber: SessionSubscriber?
    private var marks = AppliedMarks()
    private var sentAtCompaction = 0
    private var isStopped = false

    init(_ cluster: SimulatedCluster, _ plan: SessionPlan, report: @escaping (String, String) -> Void) {
        let stage = SessionStage(cluster, plan, report: report)
        self.stage = stage
        cluster.network.reportsLossFirst = true
        let clientCount = plan.focus?.favourite != nil ? 5 : 2 + stage.random.below(4)
        clients = (0..<clientCount).map { _ in SessionClient(stage) }
        subscriber = plan.usesPlainKeys ? nil : SessionSubscriber(stage)
        cluster.onReplicaApplied = { [unowned self] host, replica in
            if let difference = marks.compare(replica, on: host.id) { stage.report(.applied, difference) }
        }
        if plan.pageSize != nil {
            cluster.onEntry = { _, _, payload in
                if payload.firstRange(of: UploadAudit.mark.utf8) != nil { stage.count(.uploadEntry) }
            }
        }
        if cluster.options.faults.contains(.partition) {
            let fault = LostSequenceAnswer(stage)
            cluster.network.intercepts = { [unowned self] message, from, to in
                if !isStopped { fault.observe(message, from: from, to: to) }
                return false
            }
        }
        wave()
        probe()
    }

    var sentCount: Int { clients.reduce(0) { $0 + $1.sentCount } }
    var isIdle: Bool { clients.allSatisfy(\.isIdle) }

    func end() {
        isStopped = true
        for client in clients { client.stop() }
    }

    /// Breaks the cycles of references; call it after the cluster has ended.
    func dispose() {
        strike = {}
        stage.dispose()
    }

    private func after(_ nanoseconds: Range<Int>, _ body: @escaping () -> Void) {
        stage.world.after(UInt64(nanoseconds.lowerBound + stage.random.below(nanoseconds.count))) { [self] in
            if !isStopped { body() }
        }
    }

    private func wave() {
        let (random, cluster) = (stage.random, stage.cluster)
        subscriber?.wake()
        for client in clients { after(0..<1_500_000, client.wake) }
        if stage.plan.hasFaults, random.chance(0.1) { after(0..<5_000_000, strike) }
        if stage.plan.hasFaults || stage.plan.shrinksLimits, random.chance(0.1) {
            after(0..<3_000_000) {
                random.pick(cluster.live)?.node?.transferLeadership(of: nil, to: random.pick(cluster.live)?.id) { _ in }
            }
        }
        if stage.plan.compacts, random.chance(stage.plan.shrinksLimits ? 0.2 : 0.6),
            exchange(&sentAtCompaction, with: sentCount) != sentCount
        {
            after(8_000_000..<12_000_000) { for host in cluster.live { host.node?.compact(nil) { _ in } } }
        }
        // Moves and splits need time to happen.
        let isSlow = stage.plan.movesShards || stage.plan.splitsShards
        after(15_000_000..<(isSlow ? 200_000_000 : stage.plan.hasFaults ? 120_000_000 : 30_000_000), wave)
    }

    private func probe() {
        stage.causes.probe()
        for connection in stage.connections where connection.isOpen {
            connection.probe()
            guard let exchange = connection.oldestAwaited, stage.world.now > connection.activeAt + Self.patience else {
                continue
            }
            stage.history.printAll(if: stage.cluster.options.logsEvents)
            stage.report(.wire, "the node has been silent for too long: \(stage.history.describe(exchange))")
        }
        stage.world.after(Self.probeNanoseconds, probe)
    }

    // MARK: The end of a run

    /// Reads all data for the model to judge, and checks that the collections of every replica are whole.
    func audit(_ hosts: @escaping () -> [SimulatedCluster.Host], _ wait: ApplicationWorkload.Wait) throws {
        // The reads come last, so that they notice if the collector has removed a page that is in use.
        if stage.plan.pageSize != nil { try UploadAudit(stage: stage, hosts: hosts).run(wait) }
        let keys = stage.plan.keys
        for database in 0..<keys.databaseCount {
            let own = keys.keys(of: database)
            let types = try ask(own.map { .step(.command(ModelCommand(.type, [$0]))) }, in: database, wait)
            let reads = zip(own, types).flatMap { stage.maker.inspection(of: $0, type: String("\($1)".dropFirst())) }
            _ = try ask(reads + [.step(.command(ModelCommand(.dbsize, own)))], in: database, wait)
        }
        stage.count(.spreadCollection, times: try CollectionAudit.verify(on: hosts()))
    }

    /// Sends reads until they all succeed.
    private func ask(
        _ reads: [ClientRequest],
        in database: Int,
        _ wait: ApplicationWorkload.Wait
    ) throws -> [RedisReply] {
        if stage.plan.shrinksLimits, reads.count > 1 {
            // A pipeline could overfill a shrunk queue every time.
            return try reads.flatMap { try ask([$0], in: database, wait) }
        }
        var replies: [RedisReply] = []
        for _ in 0..<10 {
            guard let connection = stage.connect() else { break }
            let exchanges = ([.other(["select", String(database)])] + reads).map {
                Exchange($0, sessionWrite: nil, connection: connection.id)
            }
            connection.write(exchanges.map { ($0, $0.request.words(stage.plan.keys)) })
            try wait("the final reads are answered", 30) { connection.isIdle || !connection.isOpen }
            replies = exchanges.dropFirst().compactMap(\.reply)
            if replies.count == reads.count, !replies.contains(where: \.isRefusal) { return replies }
            // `RefusalAudit` checks that the read does exceed the limit.
            let named = replies.compactMap(\.errorLine).flatMap(Limit.named)
            if named.contains(where: { $0.value < $0.builtIn }) { return replies }
        }
        throw SimulationViolation("liveness", "the final reads keep failing: \(replies)")
    }

    /// The coordinator serves no blocked clients, and neither does a round whose writes are logged in parts.
    private var servesBlockedClientsInRounds: Bool {
        stage.plan.isCalm && !stage.plan.isDivided
            && stage.cluster.settings.values.allSatisfy { $0.group.atomicLimits.entryBytesMax == Limits.batchBytesMax }
    }

    func checkHistory() throws {
        try subscriber?.check()
        if servesBlockedClientsInRounds { try WakeupAudit(history: stage.history).run() }
        let unexplained = RefusalAudit(history: stage.history, causes: stage.causes).run()
        let isExplained = try stage.history.check(printsAll: stage.cluster.options.logsEvents) { span in
            stage.plan.movesShards || stage.plan.splitsShards || stage.causes.hasFault(during: span)
        }
        stage.count(isExplained ? .explained : .undecided)
        if let unexplained { throw unexplained }
    }

    /// Adds the run's counts to `totals`.
    func addCounts(to totals: inout SimulationTotals) {
        var applied: Set<Int> = []
        for exchange in stage.history.exchanges {
            guard let reply = exchange.reply, !reply.isUnknownOutcome else {
                totals.unknown += 1
                stage.count(.unknownOutcome)
                continue
            }
            guard !reply.isRefusal else {
                totals.refused += 1
                stage.count(reply.isAtLimit ? .refusedAtLimit : .refusedByCluster)
                continue
            }
            totals.ok += 1
            if let write = exchange.sessionWrite, !applied.insert(write).inserted { stage.count(.retry) }
            count(exchange.request, reply)
            if let pageSize = stage.plan.pageSize { countLongValues(exchange.request, reply, pageSize) }
        }
        for measurements in stage.cluster.live.compactMap({ $0.node?.measurements }) {
            stage.count(.parts, times: measurements.groups.reduce(0) { $0 + Int($1.writeParts) })
            stage.count(.diskRead, times: Int(measurements.storage.cacheMisses))
            stage.count(.acrossGroups, times: Int(measurements.transactions.jobs))
            stage.count(.optionalSequence, times: Int(measurements.transactions.committedOptionalSequences))
            stage.count(.writeInRound, times: measurements.groups.reduce(0) { $0 + Int($1.plainWritesInRounds) })
        }
        for reads in stage.cluster.live.compactMap({ $0.node?.directReads }) {
            stage.count(stage.plan.hasOwnLoop ? .directReadOnLoop : .directReadAtHome, times: Int(reads.answered))
            stage.count(stage.plan.hasOwnLoop ? .handedBackOnLoop : .handedBackAtHome, times: Int(reads.returned))
        }
        totals.sessions = stage.counts
        if stage.plan.pageSize != nil { totals.strings = stage.stringCounts }
        guard stage.plan.shrinksLimits else { return }
        totals.clients = stage.clientCounts
        for limit in stage.causes.limits.met { totals.limits[limit] = 1 }
    }

    private func countLongValues(_ request: ClientRequest, _ reply: RedisReply, _ pageSize: StringPageSize) {
        func isLong(_ text: String) -> Bool { ShortForm.bytes(of: text).count > pageSize.wholeTransferBytesMax }
        let commands = request.commands
        if commands.first?.verb.isReadOnly == true, reply.text.map(isLong) == true { stage.count(.longRead) }
        guard reply.errorLine == nil, reply != .null, commands.flatMap(\.arguments).contains(where: isLong) else {
            return
        }
        stage.count(.longWrite)
        if case .transaction = request { stage.count(.longTransaction) }
        if request.steps.contains(where: \.isScript) { stage.count(.longScript) }
        if stage.history.spansGroups(request) { stage.count(.longAcrossGroups) }
    }

    private func count(_ request: ClientRequest, _ reply: RedisReply) {
        if let key = request.commands.first?.keys.first, stage.plan.keys.database(of: key) > 0 {
            stage.count(.otherDatabase)
        }
        switch request {
        case .transaction: stage.count(reply == .null ? .watchFailed : .transaction)
        case .step(.script): stage.count(reply.errorLine == nil ? .script : .scriptFailed)
        case .step(.command(let command)) where command.verb == .flushdb: stage.count(.flush)
        case .step(.command(let command)) where command.verb == .pexpire && reply == .integer(1): stage.count(.expiry)
        case .step(.command(let command)) where command.verb == .dbsize: stage.count(.keyCount)
        case .step(.command(let command)) where command.verb.isBlocking && reply != .null: stage.count(.blockingPop)
        default: break
        }
    }
}
