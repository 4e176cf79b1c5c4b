import KVBase
import KVEtcd
import KVFakeService
import KVNode
import KVReplication
import KVRequests
import KVShard
import KVSimulation
import KVStorage

/// Applies a keyspace's committed commands to a model, and checks what clients hear against that model.
///
/// The log supplies the order of the writes, so no search is needed. A call must have the model's answer at some
/// position that was current while the call was open.
// SENDABLE: the simulator runs in one thread.
final class EtcdLedger: @unchecked Sendable {
    typealias Outcome = Result<EtcdReply, EtcdFailure>

    private struct Record {
        let command: EtcdCommand
        let answer: EtcdModel.Answer
        let state: EtcdModel
    }

    private struct Call {
        let command: EtcdCommand
        let position: Int
        let time: UInt64
        /// The lowest revision that the call's answer may have.
        let revision: Int64
    }

    private struct Process: Hashable {
        let node: NodeID
        let life: Int
    }

    let keyspace: Int
    private(set) var model = EtcdModel()
    /// All revisions from 2 on, including the compacted ones.
    private(set) var history: [EtcdRevision] = []
    private(set) var violation: SimulationViolation?
    var counts: [EtcdCount: Int] = [:]
    private let world: SimulatedWorld
    /// How many virtual nanoseconds the fastest clock takes for one second.
    private let secondNanoseconds: UInt64
    private var records: [Record] = []
    private var appliedIndexes: [GroupID: LogIndex] = [:]
    private var checks: [(EtcdLedger) throws -> Void] = []
    /// How many more times each encoded command may be logged.
    private var credits: [[UInt8]: Int] = [:]
    private var shown: [Process: (revision: Int64, term: UInt64)] = [:]
    /// When each lease expired; no client uses an id twice.
    private var expiries: [Int64: UInt64] = [:]
    private var promises: [Int64: UInt64] = [:]

    init(keyspace: Int, _ world: SimulatedWorld, hasFastClocks: Bool) {
        (self.keyspace, self.world) = (keyspace, world)
        secondNanoseconds = hasFastClocks ? 909_000_000 : 1_000_000_000
        record(.leases)
    }

    var shard: ShardID { ShardID(UInt32(keyspace)) }

    /// Defers a check until after the next entry.
    ///
    /// A replica can serve an entry's rows before it has applied the entry to its other shards, and so before the
    /// ledger learns of the entry.
    func later(_ check: @escaping (EtcdLedger) throws -> Void) { checks.append(check) }

    /// Runs the waiting checks, and throws the first violation of the run.
    func check() throws {
        for check in exchange(&checks, with: []) where violation == nil {
            do { try check(self) } catch let found as SimulationViolation { violation = found }
        }
        if let violation { throw violation }
    }

    private func require(_ invariant: EtcdInvariant, _ holds: Bool, _ details: @autoclosure () -> String) {
        do { try invariant.require(holds, details()) } catch { violation = violation ?? error }
    }

    // MARK: The log

    func applied(_ entry: AppliedEntry, _ payload: [UInt8], by replica: GroupReplica) {
        guard replica.id != .controller, entry.hasCommands, entry.index > appliedIndexes[replica.id] ?? 0 else {
            return
        }
        appliedIndexes[replica.id] = entry.index
        guard let hosted = replica.tablets.first(where: { $0.shard == shard && !$0.isFrozen }) else { return }
        payload.withUnsafeBytes { payload in
            var reader = EntryReader(payload)
            while let logged = try? reader.next() {
                guard logged.shard == shard, logged.epoch == hosted.presentEpoch,
                    case .etcd(_, let bytes) = try? Request(logged.request(in: payload), from: .logged).body,
                    let command = try? EtcdCommand(decoding: bytes)
                else { continue }
                record(command)
            }
        }
        try? check()
    }

    private func record(_ command: EtcdCommand) {
        let before = model
        records.append(Record(command: command, answer: model.apply(command), state: model))
        if model.revision > before.revision { history.append(model.present) }
        credit(command, -1)
        if case .collect = command { counts[.collected, default: 0] += 1 }
        guard case .expire(let id, _) = command, model.leases.count < before.leases.count else { return }
        counts[.expired, default: 0] += 1
        expiries[id] = world.now
        checkLease(id)
    }

    private func credit(_ command: EtcdCommand, _ count: Int) {
        switch command {
        // Nodes make or repeat these commands themselves.
        case .renew, .expire, .collect: return
        case _ where !command.isWrite: return
        default:
            var bytes: [UInt8] = []
            command.encode(into: &bytes)
            credits[bytes, default: 0] += count
            require(.linearizable, credits[bytes, default: 0] >= 0, "\(command) ran twice, or although it failed")
        }
    }

    private func checkLease(_ id: Int64) {
        guard let ended = expiries[id], let promised = promises[id] else { return }
        require(.leases, ended >= promised, "lease \(id) ended \((promised - ended) / 1_000_000) ms early")
    }

    // MARK: Calls

    /// Sends a command to a running node, and checks the outcome.
    func run(_ command: EtcdCommand, at host: SimulatedCluster.Host, completion: @escaping @Sendable (Outcome) -> Void)
    {
        let process = Process(node: host.id, life: host.life)
        let known = command.isSerializable ? shown[process]?.revision : shown.values.map(\.revision).max()
        let call = Call(command: command, position: records.count - 1, time: world.now, revision: known ?? 0)
        credit(command, 1)
        host.node?.etcdKeyspace(keyspace).run(command) { [self] outcome in
            switch outcome {
            case .success(let reply): finish(call, reply, at: process)
            case .failure(.refused(let refusal)): later { try $0.compare(call, .failure(refusal), at: nil) }
            case .failure(.failed(let error)):
                if error.code == .unknownOutcome { counts[.unknown, default: 0] += 1 } else { credit(command, -1) }
            }
            completion(outcome)
        }
    }

    private func finish(_ call: Call, _ reply: EtcdReply, at process: Process) {
        let (revision, term) = shown[process] ?? (0, 0)
        require(.neverBack, reply.term >= term, "\(process) shows term \(reply.term) after \(term)")
        require(
            call.command.isSerializable ? .neverBack : .linearizable,
            reply.revision >= call.revision,
            "\(process) answers \(call.command) at revision \(reply.revision), after \(call.revision)"
        )
        shown[process] = (max(revision, reply.revision), reply.term)
        var (message, exactRevision) = (ProtobufFields(reply.message), Optional(reply.revision))
        switch call.command {
        case .grant(let id, _), .renew(let id):
            guard message.number(3) > 0 else { break }
            promises[id] = max(promises[id] ?? 0, call.time + UInt64(message.number(3)) * secondNanoseconds)
            checkLease(id)
        case .timeToLive:
            let (left, granted) = (message.number(3), message.number(4))
            require(.leases, granted == 0 ? left == -1 : left >= 0 && left < granted, "the time left is in \(message)")
            message = message.with(3, 0)
        case .compact(_, isPhysical: true): exactRevision = nil
        default: break
        }
        later { [message, exactRevision] in try $0.compare(call, .success(message), at: exactRevision) }
    }

    private func compare(_ call: Call, _ found: Result<ProtobufFields, EtcdRefusal>, at revision: Int64?) throws {
        let command = call.command
        counts[command.isWrite ? .write : .read, default: 0] += 1
        var open = records[(command.isSerializable && revision != nil ? 0 : call.position)...]
        if command.isWrite { open = open.dropFirst().filter { $0.command == command } }
        var (expected, invariant): (EtcdModel.Answer?, EtcdInvariant) = (nil, .linearizable)
        for record in open where revision ?? record.answer.revision == record.answer.revision {
            var state = record.state
            expected = command.isWrite ? record.answer : state.apply(command)
            if expected?.matches(found) == true { return }
        }
        switch command {
        case _ where expected == nil: if command.isWrite, !open.isEmpty { invariant = .nextRevision }
        case .step(.range(let range)) where range.revision > 0: invariant = .pastReads
        case .renew, .timeToLive, .leases: invariant = .leases
        default: break
        }
        let wanted = expected.map { "\($0)" } ?? "one of the revisions \(open.suffix(20).map(\.answer.revision))"
        try invariant.require(false, "\(command)\ngot \(found) at revision \(revision ?? 0)\nexpected \(wanted)")
    }

    // MARK: Rows

    /// Describes the errors in the leader's rows; garbage that is not collected yet counts as an error.
    func faultsInRows(of cluster: SimulatedCluster) -> [String] {
        guard let group = cluster.shardMap?.owner(of: shard).group,
            let hosted = cluster.leader(of: group)?.node?.hostedReplica(of: group)?.tablets.first(where: {
                $0.shard == shard
            })
        else { return ["the keyspace has no leader"] }
        do {
            var rows: [EtcdRow] = []
            let cursor = try hosted.tablet.makeCursor(at: nil)
            try cursor.seek(to: [EtcdRowFormat.prefix])
            while cursor.isValid {
                rows.append(try EtcdRow(key: cursor.key, value: cursor.value))
                try cursor.next()
            }
            return model.faults(in: rows)
        } catch { return ["\(error)"] }
    }
}
