package import KVAdminModel
import KVBase
import KVController
import KVEnvironment
package import KVNodeCore
package import KVReplication
package import KVRequests
import KVService
import KVShard
import Logging
import Synchronization

/// Sets, enforces and reports the retention of the change stream.
///
/// Group 0 stores the retention setting, and each data group's leader enforces the setting on that group's shards.
///
/// SENDABLE: touched on the home scheduler only, except for one atomic flag.
package final class RetentionKeeper: @unchecked Sendable {
    package typealias Completion = @Sendable (Result<ChangeStatus, ServiceError>) -> Void

    private static let retentionRetryNanoseconds: UInt64 = 20_000_000
    /// The timeout for a node's `HistoryReport`.
    ///
    /// This is also how long a request to change the retention waits for lagging replicas.
    private static let historyReportNanoseconds: UInt64 = 1_000_000_000

    private let core: NodeCore
    private let changeServer: ChangeServer

    /// Whether the change stream is on; any thread may read this.
    private let isKeepingChanges = Atomic(false)

    init(_ core: NodeCore, _ changeServer: ChangeServer) {
        self.core = core
        self.changeServer = changeServer
    }

    package var keepsChanges: Bool { isKeepingChanges.load(ordering: .relaxed) }

    /// The change stream's retention, according to this node's copy of the controller state; nil while the stream is
    /// off.
    ///
    /// Use it only on the home scheduler.
    private var retention: ChangeRetention? {
        let setting = core.controller.state.retention
        return setting.isOn ? ChangeRetention(milliseconds: setting.milliseconds, bytes: setting.bytes) : nil
    }

    /// Picks up the change stream's retention setting at startup and whenever group 0's state changes.
    package func noteRetention() {
        assert(core.home.isCurrentOrIdle)
        isKeepingChanges.store(core.controller.state.retention.isOn, ordering: .relaxed)
        core.host.reportsHistory = core.controller.state.retention.generation > 0
    }

    /// Applies the retention setting to the groups that this node leads, and trims their histories if `trims` is set.
    package func pursueRetention(trims: Bool, in visited: [GroupReplica]? = nil) {
        assert(core.home.isCurrentOrIdle)
        let generation = core.controller.state.retention.generation
        guard generation > 0 else { return }
        let policy = HistoryPolicy(
            generation: generation,
            retention: retention,
            initialShardCount: core.cluster.shardMap.ranges.initialCount
        )
        for group in visited ?? core.groups.sorted where group.id != .controller {
            group.follow(policy)
            if trims { group.trimHistory(policy, on: core.environment.scanners) }
        }
    }

    // MARK: Orders

    package func keepChanges(_ retention: ChangeRetention?, completion: @escaping Completion) {
        let limits = retention.map { [$0.milliseconds, $0.bytes] }
        guard limits?.allSatisfy((1...RetentionSetting.limitMax).contains) ?? true else {
            let text =
                "the time and the bytes of a retention must be from 1 to 2^60; to keep nothing, run 'kvctl changes off'"
            return completion(.failure(ServiceError(.badRequest, text)))
        }
        let order = [UInt8](fields: retention?.milliseconds ?? 0, retention?.bytes ?? 0)
        core.home.perform { [self] in
            core.controllerClient.sendToLeader(.retention, .harmless) { [self] in
                ControllerClient.Attempt(order) { [self] in
                    awaitRetention(try ByteReader.decodeVarint($0), since: core.clock.monotonicNanoseconds, completion)
                }
            } failed: {
                completion(.failure($0))
            }
        }
    }

    /// Logs a new retention setting in group 0, which this node must lead, and replies with the setting's generation.
    package func orderRetention(_ payload: [UInt8], reply: @escaping CallCompletion) throws {
        let (milliseconds, bytes) = try ByteReader.decode(payload) { reader throws(DecodingError) in
            (try reader.readVarint(), try reader.readVarint())
        }
        let control = try core.controllerClient.controllerForOrders()
        let answer: @Sendable () -> Void = { [self] in
            reply(.success([UInt8](fields: core.controller.state.retention.generation)))
        }
        guard milliseconds > 0 || core.controller.state.retention.generation > 0 else { return answer() }
        core.log.notice(
            "setting the retention of changes",
            metadata: ["milliseconds": "\(milliseconds)", "bytes": "\(bytes)"]
        )
        let time = core.host.clock.wallMilliseconds
        core.controllerClient.order(
            .retentionSet(milliseconds: milliseconds, bytes: bytes, atMilliseconds: time),
            control
        ) {
            [self] error in
            if let error { reply(.failure(error)) } else { core.home.perform(answer) }
        }
    }

    /// Answers once every shard has applied this generation of the setting; waits up to a second for lagging replicas.
    private func awaitRetention(
        _ generation: UInt64,
        since: UInt64,
        _ completion: @escaping Completion
    ) {
        guard generation > 0 else { return completion(.success(ChangeStatus())) }
        collectHistories { [self] reports in
            let waited = core.clock.monotonicNanoseconds - since
            let shards = HistoryReport.furthest(of: reports, shardCount: core.cluster.shardMap.shardCount)
            let isInForce =
                core.controller.state.retention.generation >= generation
                && shards.allSatisfy { $0?.generation ?? 0 >= generation }
            let isEverywhere = reports.allSatisfy {
                $0.generation >= generation && $0.shards.allSatisfy { $0.generation >= generation }
            }
            if isInForce, isEverywhere || waited >= Self.historyReportNanoseconds {
                completion(changeStatus(from: reports))
            } else if waited < core.settings.group.requestTimeoutNanoseconds, !core.lifecycle.isStopping {
                retryRetention { [self] in awaitRetention(generation, since: since, completion) }
            } else {
                let text =
                    "the retention is stored, but not every shard follows it yet; each will once its group has a leader:"
                    + " see 'kvctl status'"
                completion(.failure(ServiceError(.timeout, text)))
            }
        }
    }

    private func retryRetention(_ body: @escaping @Sendable () -> Void) {
        _ = core.home.schedule(afterNanoseconds: Self.retentionRetryNanoseconds, body)
    }

    // MARK: Status

    package func changeStatus(completion: @escaping Completion) {
        core.home.perform { [self] in
            if let retirement = core.lifecycle.retirement { return completion(.failure(retirement)) }
            guard retention != nil else { return completion(changeStatus(from: [])) }
            collectHistories { [self] in completion(changeStatus(from: $0)) }
        }
    }

    package var historyReport: HistoryReport {
        HistoryReport(
            generation: core.controller.state.retention.generation,
            shards: core.groups.data.flatMap(\.histories).map(HistoryReport.Shard.init)
        )
    }

    private func changeStatus(from reports: [HistoryReport]) -> Result<ChangeStatus, ServiceError> {
        var status = ChangeStatus(retention: retention?.report)
        guard retention != nil else { return .success(status) }
        guard !showsUnknownSplit(reports) else { return .failure(.splitIsUnknown) }
        let found = HistoryReport.furthest(of: reports, shardCount: core.cluster.shardMap.shardCount)
        if let lacking = found.firstIndex(of: nil) {
            let text = "no node that holds shard \(lacking) has reported its history; see 'kvctl status'"
            return .failure(ServiceError(.unavailable, text))
        }
        let shards = found.compactMap { $0 }
        status.watches = changeServer.changeCounts.openQueries
        status.keptBytes = shards.reduce(0) { $0 &+ $1.keptBytes }
        status.oldestTime = shards.map(\.oldestTime).filter { $0 > 0 }.min()
        status.oldest = ChangePosition(cluster: core.identity.cluster, revisions: shards.map(\.oldest)).text
        status.newest = ChangePosition(cluster: core.identity.cluster, revisions: shards.map(\.revision)).text
        return .success(status)
    }

    private func showsUnknownSplit(_ reports: [HistoryReport]) -> Bool {
        reports.contains { $0.shards.contains { $0.shard.rawValue >= core.cluster.shardMap.shardCount } }
    }

    /// Collects the nodes' reports, and retries for a limited time if a split makes them disagree with this node's map.
    private func collectHistories(until end: UInt64? = nil, _ completion: @escaping @Sendable ([HistoryReport]) -> Void)
    {
        let deadline = end ?? core.clock.monotonicNanoseconds + core.settings.shardWaitNanoseconds
        askForHistories { [self, count = core.cluster.shardMap.shardCount] reports in
            let disagrees = count != core.cluster.shardMap.shardCount || showsUnknownSplit(reports)
            guard disagrees, core.clock.monotonicNanoseconds < deadline, !core.lifecycle.isStopping else {
                return completion(reports)
            }
            retryRetention { [self] in collectHistories(until: deadline, completion) }
        }
    }

    /// Collects reports from this node and its connected peers, omitting nodes that do not answer in time.
    private func askForHistories(_ completion: @escaping @Sendable ([HistoryReport]) -> Void) {
        let nodes =
            [core.settings.node]
            + core.cluster.connected.keys.filter(core.cluster.mayDepend).ordered()
        core.calls.callAll(nodes, .histories, [], timeoutNanoseconds: Self.historyReportNanoseconds) { answers in
            completion(answers.compactMap { try? HistoryReport(decoding: $0.answer.get()) })
        }
    }
}
