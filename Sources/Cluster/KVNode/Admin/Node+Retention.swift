import KVAdminModel
import KVBase
import KVController
import KVEnvironment
package import KVRequests
import KVShard
import Logging
import Synchronization

// The retention of the change stream is stored in group 0. The leader of each data group makes its shards follow it.

extension Node {
    private static let retentionRetryNanoseconds: UInt64 = 20_000_000
    /// How long a node may take to report, and how long an order waits for replicas that lag.
    private static let historyReportNanoseconds: UInt64 = 1_000_000_000

    package var keepsChanges: Bool { isKeepingChanges.load(ordering: .relaxed) }

    /// The retention in this node's view of group 0; nil while the stream is off.
    ///
    /// Home scheduler only.
    var retention: ChangeRetention? {
        let setting = controller.state.retention
        return setting.isOn ? ChangeRetention(milliseconds: setting.milliseconds, bytes: setting.bytes) : nil
    }

    /// Called at the start, and after each change of group 0's state.
    func noteRetention() {
        isKeepingChanges.store(controller.state.retention.isOn, ordering: .relaxed)
        host.reportsHistory = controller.state.retention.generation > 0
    }

    /// Has the leaders on this node turn their histories on or off, and with `trims`, trim them.
    func pursueRetention(trims: Bool) {
        let generation = controller.state.retention.generation
        guard generation > 0 else { return }
        let policy = HistoryPolicy(generation: generation, retention: retention, shardCount: shardMap.shardCount)
        for group in groups.data {
            group.follow(policy)
            if trims { group.trimHistory(policy, on: environment.scanners) }
        }
    }

    // MARK: Orders

    package func keepChanges(_ retention: ChangeRetention?, completion: @escaping ChangeStatusCompletion) {
        let limits = retention.map { [$0.milliseconds, $0.bytes] }
        guard limits?.allSatisfy((1...RetentionSetting.limitMax).contains) ?? true else {
            let text =
                "the time and the bytes of a retention must be from 1 to 2^60; to keep nothing, run 'kvctl changes off'"
            return completion(.failure(ServiceError(.badRequest, text)))
        }
        var order: [UInt8] = []
        for limit in limits ?? [0, 0] { order.append(varint: limit) }
        onHome { [self, order] in
            sendRetention(
                order,
                until: clock.monotonicNanoseconds + settings.group.requestTimeoutNanoseconds,
                completion
            )
        }
    }

    private func sendRetention(_ order: [UInt8], until deadline: UInt64, _ completion: @escaping ChangeStatusCompletion)
    {
        if let retirement { return completion(.failure(retirement)) }
        call(controllerLeader ?? settings.node, .retention, order) { [self] answer in
            do {
                let generation = try ByteReader.decode(answer.get()) { reader throws(DecodingError) in
                    try reader.readVarint()
                }
                awaitRetention(generation, since: clock.monotonicNanoseconds, completion)
            } catch {
                let failure = error as? ServiceError ?? ServiceError(.internalError, "an unreadable answer: \(error)")
                guard failure.isRetryable, clock.monotonicNanoseconds < deadline, !isStopping else {
                    return completion(.failure(failure))
                }
                retryRetention { [self] in sendRetention(order, until: deadline, completion) }
            }
        }
    }

    /// As leader of group 0, logs a retention, and answers with the generation that is then in force.
    func orderRetention(_ payload: [UInt8], reply: @escaping CallCompletion) throws {
        let (milliseconds, bytes) = try ByteReader.decode(payload) { reader throws(DecodingError) in
            (try reader.readVarint(), try reader.readVarint())
        }
        let control = try controllerForOrders()
        let answer: @Sendable () -> Void = { [self] in
            var generation: [UInt8] = []
            generation.append(varint: controller.state.retention.generation)
            reply(.success(generation))
        }
        // Turning off a stream that was never on must not raise the feature level.
        guard milliseconds > 0 || controller.state.retention.generation > 0 else { return answer() }
        if controller.state.featureLevel < FeatureLevel.changes {
            control.proposeControl(try rise(to: UInt32(FeatureLevel.changes), for: "the change stream").encoded)
        }
        log.notice(
            "setting the retention of changes",
            metadata: ["milliseconds": "\(milliseconds)", "bytes": "\(bytes)"]
        )
        let time = host.clock.wallMilliseconds
        order(.retentionSet(milliseconds: milliseconds, bytes: bytes, atMilliseconds: time), control) { [self] error in
            if let error { reply(.failure(error)) } else { onHome(answer) }
        }
    }

    /// Answers once every shard follows the setting of this generation; nodes and replicas that lag get a second.
    private func awaitRetention(_ generation: UInt64, since: UInt64, _ completion: @escaping ChangeStatusCompletion) {
        guard generation > 0 else { return completion(.success(ChangeStatus())) }
        collectHistories { [self] reports in
            let waited = clock.monotonicNanoseconds - since
            let shards = HistoryReport.furthest(of: reports, shardCount: shardMap.shardCount)
            let isInForce =
                controller.state.retention.generation >= generation
                && shards.allSatisfy { $0?.generation ?? 0 >= generation }
            let isEverywhere = reports.allSatisfy {
                $0.generation >= generation && $0.shards.allSatisfy { $0.generation >= generation }
            }
            if isInForce, isEverywhere || waited >= Self.historyReportNanoseconds {
                completion(changeStatus(from: reports))
            } else if waited < settings.group.requestTimeoutNanoseconds, !isStopping {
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
        _ = home.schedule(afterNanoseconds: Self.retentionRetryNanoseconds, body)
    }

    // MARK: Status

    package func changeStatus(completion: @escaping ChangeStatusCompletion) {
        onHome { [self] in
            if let retirement { return completion(.failure(retirement)) }
            guard retention != nil else { return completion(changeStatus(from: [])) }
            collectHistories { [self] in completion(changeStatus(from: $0)) }
        }
    }

    var historyReport: HistoryReport {
        HistoryReport(
            generation: controller.state.retention.generation,
            shards: groups.data.flatMap(\.histories).map(HistoryReport.Shard.init)
        )
    }

    private func changeStatus(from reports: [HistoryReport]) -> Result<ChangeStatus, ServiceError> {
        var status = ChangeStatus(retention: retention?.report)
        guard retention != nil else { return .success(status) }
        let found = HistoryReport.furthest(of: reports, shardCount: shardMap.shardCount)
        if let lacking = found.firstIndex(of: nil) {
            let text = "no node that holds shard \(lacking) has reported its history; see 'kvctl status'"
            return .failure(ServiceError(.unavailable, text))
        }
        let shards = found.compactMap { $0 }
        status.watches = changeFeed.queries.count
        status.keptBytes = shards.reduce(0) { $0 &+ $1.keptBytes }
        status.oldestTime = shards.map(\.oldestTime).filter { $0 > 0 }.min()
        status.oldest = ChangePosition(cluster: identity.cluster, revisions: shards.map(\.oldest)).text
        status.newest = ChangePosition(cluster: identity.cluster, revisions: shards.map(\.revision)).text
        return .success(status)
    }

    /// Asks this node and its connected peers; those that do not answer in time are left out.
    private func collectHistories(_ completion: @escaping @Sendable ([HistoryReport]) -> Void) {
        let nodes = [settings.node] + connected.filter { $0.value.featureLevel >= FeatureLevel.changes }.keys.ordered()
        let answers = Mutex<[HistoryReport?]>([])
        for node in nodes {
            call(node, .histories, [], timeoutNanoseconds: Self.historyReportNanoseconds) { answer in
                let all = answers.withLock {
                    $0.append(try? HistoryReport(decoding: answer.get()))
                    return $0
                }
                if all.count == nodes.count { completion(all.compactMap { $0 }) }
            }
        }
    }
}
