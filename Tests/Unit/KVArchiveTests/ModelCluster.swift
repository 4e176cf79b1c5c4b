import KVAdminModel
import KVBase
import KVEnvironment
import KVRaft
import KVRequests
import KVService
import Synchronization

@testable import KVArchive
@testable import KVReplication

/// Three nodes with two groups of one shard each, whose logs, tables and clock a test controls.
final class ModelCluster: Clock {
    struct State {
        var nowMs: UInt64 = 1_800_000_000_000
        var (leader, term): (UInt64, UInt64) = (1, 1)
        var down: Set<UInt64> = []
        var standbyNodes: [String] = []
        var logs: [UInt32: [Entry]] = [1: [], 2: []]
        /// The last index that every replica of a group has deleted.
        var truncated: [UInt32: UInt64] = [:]
        var recoveries: UInt64 = 0
        var tableNumbers = [1]
        var users = SavedClusterState()
        var rulesSinceMs: UInt64?
        var records: [String: [UInt8]] = [:]
        var record: [UInt8] { records["backup-schedule"] ?? [] }
        var snapshots: Set<String> = []
        var snapshotCount = 0
        var observers: [@Sendable ([UInt8]) -> Void] = []
        var handlers: [UInt64: ClusterService.Handler] = [:]
    }

    static let nodes: [UInt64] = [1, 2, 3]

    let id: ClusterID
    let state = Mutex(State())

    init(id: UInt64 = 7) {
        self.id = ClusterID(high: 1, low: id)
        write()
    }

    var wallMilliseconds: UInt64 { state.withLock { $0.nowMs } }
    var monotonicNanoseconds: UInt64 { wallMilliseconds * 1_000_000 }

    func advance(seconds: UInt64) { state.withLock { $0.nowMs += seconds * 1_000 } }

    /// Appends an entry to each group's log, at a time strictly between the clock's readings before and after the call.
    func write() {
        state.withLock { state in
            let time = state.nowMs + 1
            for (group, log) in state.logs {
                let checksum = Entry.checksum(group: GroupID(group), kind: .empty, time: time, payload: [])
                let entry = Entry(
                    index: UInt64(log.count + 1),
                    term: 1,
                    kind: .empty,
                    time: time,
                    checksum: checksum,
                    payload: []
                )
                state.logs[group]?.append(entry)
            }
            state.nowMs += 2
        }
    }

    /// Adds a table to each shard, and deletes the oldest if there are more than three.
    func flush() {
        state.withLock { $0.tableNumbers = ($0.tableNumbers + [($0.tableNumbers.last ?? 0) + 1]).suffix(3) }
    }

    func truncate(_ group: UInt32) { state.withLock { $0.truncated[group] = UInt64($0.logs[group]?.count ?? 0) } }

    func elect(_ node: UInt64) { state.withLock { ($0.leader, $0.term) = (node, $0.term + 1) } }

    /// The last index that a restore to a time must have.
    func lastIndex(of group: UInt32, at timeMs: UInt64) -> UInt64 {
        state.withLock { $0.logs[group]?.last { $0.time <= timeMs }?.index ?? 0 }
    }

    /// The bytes of a snapshot's file, which follow from its path `GROUP/SHARD/NAME`.
    static func bytes(of path: String) -> [UInt8] { Array(String(repeating: path, count: 20).utf8) }
}

/// One node of a `ModelCluster`.
final class ModelNode: BackupService, ClusterService {
    private typealias Answers = [NodeID: Result<[UInt8], ServiceError>]

    let model: ModelCluster
    let id: UInt64

    init(_ model: ModelCluster, _ id: UInt64) { (self.model, self.id) = (model, id) }

    var status: NodeStatus {
        let (leader, term, down) = model.state.withLock { ($0.leader, $0.term, $0.down) }
        let dataTerm = model.state.withLock { $0.recoveries } * RecoveryTerms.first(after: 0) + 1
        let groups = [0, 1, 2].map { group in
            NodeStatus.Group(
                id: GroupID(group),
                replica: ReplicaID(id),
                role: leader == id ? .leader : .follower,
                term: group == 0 ? term : dataTerm,
                leader: NodeID(leader),
                commitIndex: 0,
                appliedIndex: 0,
                firstIndex: 0,
                lastIndex: 0,
                logBytes: 0,
                lag: [:],
                shards: []
            )
        }
        var status = NodeStatus(
            node: NodeID(id),
            cluster: model.id,
            incarnation: Incarnation(id),
            softwareVersion: "",
            isReady: true,
            alarms: [],
            groups: groups,
            peers: ModelCluster.nodes.map { .init(id: NodeID($0), isConnected: !down.contains($0), addresses: [:]) },
            storage: .init()
        )
        let nodes = ModelCluster.nodes.map { NodeID($0) }
        status.locations = [1, 2].map {
            .init(id: GroupID($0), leader: NodeID(leader), term: 1, nodes: nodes, voterCount: 3)
        }
        status.standbyNodes = model.state.withLock { $0.standbyNodes }
        status.evictionRulesSinceMs = model.state.withLock { $0.rulesSinceMs }
        return status
    }

    var shards: ClusterShards {
        let shards: [ClusterShards.Shard] = [0, 1].map {
            .init(id: ShardID($0), slots: 0..<1, group: GroupID($0 + 1), epoch: Epoch(1), target: nil)
        }
        return ClusterShards(leader: nil, groups: [GroupID(1), GroupID(2)], shards: shards)
    }

    // MARK: BackupService

    func beginBackup(
        _: BackupConsistency,
        of groups: [GroupID]?,
        completion: @escaping ArchiveHost.Completion<HeldSnapshot>
    ) {
        let held = model.state.withLock { state in
            state.snapshotCount += 1
            state.snapshots.insert("\(state.snapshotCount)")
            let names = state.tableNumbers.map { "\($0).sst" } + ["CURRENT"]
            let captured = (groups ?? []).map { group in
                let (shard, last) = (group.rawValue - 1, state.logs[group.rawValue]?.last)
                let tablet = HeldSnapshot.Tablet(
                    shard: ShardID(shard),
                    epoch: Epoch(1),
                    directory: "\(shard)-1-1@\(id)",
                    appliedIndex: 0,
                    revision: 0,
                    loggedTime: last?.time ?? 0,
                    chainedHash: 0,
                    files: names.map {
                        .init(name: $0, size: UInt64(ModelCluster.bytes(of: "\(group)/\(shard)/\($0)").count))
                    },
                    lastRound: nil
                )
                return HeldSnapshot.Group(id: group, index: last?.index ?? 0, term: 1, tablets: [tablet])
            }
            return HeldSnapshot(
                id: "\(state.snapshotCount)",
                cluster: model.id,
                node: NodeID(id),
                incarnation: Incarnation(id),
                shardCount: 2,
                isFenced: false,
                groups: captured,
                replicas: 3
            )
        }
        completion(.success(held))
    }

    func readBackup(_ id: String, path: String, offset: UInt64, count: Int, completion: @escaping Completion) {
        guard model.state.withLock({ $0.snapshots.contains(id) }) else {
            return completion(.failure(ServiceError(.notFound, "no snapshot \(id)")))
        }
        completion(.success(Array(ModelCluster.bytes(of: path).dropFirst(Int(offset)).prefix(min(count, 100)))))
    }

    func endBackup(_ id: String, completion: @escaping @Sendable (ServiceError?) -> Void) {
        model.state.withLock { _ = $0.snapshots.remove(id) }
        completion(nil)
    }

    /// A page has three entries at most.
    func readLog(
        _ group: GroupID,
        from index: UInt64,
        bytesMax: Int,
        completion: @escaping ArchiveHost.Completion<LogPiece>
    ) {
        let (log, truncated) = model.state.withLock {
            ($0.logs[group.rawValue] ?? [], $0.truncated[group.rawValue] ?? 0)
        }
        guard index > truncated else { return completion(.failure(ServiceError(.notFound, "truncated"))) }
        let (entries, applied) = (Array(log.dropFirst(Int(clamping: index - 1)).prefix(3)), UInt64(log.count))
        let bytes = NodeLogFormat.encodeRun(group, entries)
        completion(.success(LogPiece(last: entries.last?.index ?? applied, applied: applied, bytes: bytes)))
    }

    func readClusterState(isStale: Bool, completion: @escaping Completion) {
        completion(.success(model.state.withLock { $0.users.encoded }))
    }

    // MARK: ClusterService

    func observe(record name: String, _ observer: @escaping @Sendable ([UInt8]) -> Void) {
        model.state.withLock { $0.observers.append(observer) }
    }

    func change(
        record name: String,
        _ edit: @escaping @Sendable ([UInt8]) throws -> [UInt8],
        completion: @escaping @Sendable (ServiceError?) -> Void
    ) {
        do {
            let bytes = try edit(model.state.withLock { $0.records[name] ?? [] })
            model.state.withLock { $0.records[name] = bytes }
            let (observers, schedule) = model.state.withLock { ($0.observers, $0.record) }
            for observer in observers { observer(schedule) }
            completion(nil)
        } catch { completion(error as? ServiceError ?? ServiceError(.badRequest, "\(error)")) }
    }

    func serve(_ service: String, with handler: @escaping Handler) {
        model.state.withLock { $0.handlers[id] = handler }
    }

    func call(_ service: String, on node: NodeID, _ question: [UInt8], completion: @escaping Completion) {
        guard let handler = model.state.withLock({ $0.down.contains(node.rawValue) ? nil : $0.handlers[node.rawValue] })
        else { return completion(.failure(ServiceError(.unavailable, "not connected"))) }
        handler(question, NodeID(id), completion)
    }

    func callAll(
        _ service: String,
        _ question: [UInt8],
        completion: @escaping @Sendable ([NodeID: Result<[UInt8], ServiceError>]) -> Void
    ) {
        let answers = Mutex(Answers())
        for node in ModelCluster.nodes.map({ NodeID($0) }) {
            call(service, on: node, question) { answer in
                let all = answers.withLock { answers in
                    answers[node] = answer
                    return answers
                }
                if all.count == ModelCluster.nodes.count { completion(all) }
            }
        }
    }
}
