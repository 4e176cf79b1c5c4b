import KVBase
import KVRaft

/// Three Raft replicas on one thread, with in-memory logs and a queue as their network.
///
/// This measures only the consensus logic, without sockets, system calls or other threads.
struct RaftTrio {
    private struct Host {
        var core: RaftCore
        var effects = Effects()
        /// The entries after the truncation point.
        var log: [Entry] = []
        var truncatedIndex: LogIndex
        /// The count and a hash of the applied commands.
        var appliedCommands: UInt64 = 0
        var digest: UInt64 = 0
        var outbox: [Message] = []

        mutating func write(_ effects: Effects) {
            if let first = effects.entries.first?.index {
                log.removeLast(Int(truncatedIndex + LogIndex(log.count) + 1 - first))
                log += effects.entries
            }
            if effects.ticket > 0 { core.persisted(ticket: effects.ticket) }
        }

        mutating func apply(_ entries: [Entry]) {
            guard let last = entries.last else { return }
            for entry in entries where entry.kind == .commands {
                appliedCommands += 1
                digest = digest &* 31 &+ UInt64(entry.checksum) &+ entry.index
            }
            core.applied(through: last.index)
            truncateLog()
        }

        private mutating func truncateLog() {
            guard core.applied > truncatedIndex + RaftTrio.truncateEvery + RaftTrio.kept else { return }
            let last = core.applied - RaftTrio.kept
            core.truncateLog(through: last)
            log.removeFirst(Int(last - truncatedIndex))
            truncatedIndex = last
        }
    }

    /// The number of applied entries that a truncation keeps.
    private static let kept: LogIndex = 4_096
    /// The number of applied entries between truncations.
    private static let truncateEvery: LogIndex = 16_384
    private static let rounds = 1_000

    private let group = GroupID(1)
    private var hosts: [Host] = []

    /// Creates three replicas, and elects the first.
    /// - Throws: `BenchmarkError` if the election fails, or an error of the Raft core.
    init() throws {
        let replicas = (1...3).map { ReplicaID($0) }
        let configuration = Configuration(voters: replicas)
        var settings = RaftSettings()
        settings.group = group
        settings.tellsCommitAtTicks = true
        for replica in replicas {
            let state = RestoredState.founding(replica, configuration: configuration)
            hosts.append(Host(core: try RaftCore(settings, restored: state, seed: replica.rawValue), truncatedIndex: 1))
        }
        hosts[0].core.campaign()
        for _ in 0..<Self.rounds where hosts[0].core.role != .leader { try turn() }
        guard hosts[0].core.role == .leader else { throw BenchmarkError("the first replica was not elected") }
    }

    /// How many commands the leader has applied.
    var committed: UInt64 { hosts[0].appliedCommands }

    /// Proposes `count` entries with distinct payloads.
    mutating func propose(_ count: Int, bytes: Int, from first: UInt64) throws {
        let entries = (0..<count).map { index in
            var payload = [UInt8](repeating: UInt8(truncatingIfNeeded: index), count: bytes)
            for (byte, shift) in zip(0..<min(8, bytes), stride(from: 0, to: 64, by: 8)) {
                payload[byte] = UInt8(truncatingIfNeeded: (first + UInt64(index)) >> UInt64(shift))
            }
            return ProposedEntry(kind: .commands, time: 1, payload: payload, group: group)
        }
        _ = try hosts[0].core.propose(entries)
    }

    /// Carries out each replica's effects, and then delivers the messages.
    mutating func turn() throws {
        for index in hosts.indices { try work(index) }
        for index in hosts.indices {
            let messages = hosts[index].outbox
            hosts[index].outbox.removeAll(keepingCapacity: true)
            for message in messages { try hosts[Int(message.to.rawValue) - 1].core.step(message) }
        }
    }

    /// Runs until all replicas have caught up with the leader.
    /// - Throws: `BenchmarkError` if they do not catch up, or diverge.
    mutating func settle() throws {
        for _ in 0..<Self.rounds where !isLevel {
            for index in hosts.indices { hosts[index].core.tick() }
            try turn()
        }
        guard isLevel, hosts.allSatisfy({ $0.digest == hosts[0].digest }) else {
            throw BenchmarkError("the replicas differ: applied \(hosts.map(\.appliedCommands))")
        }
    }

    private var isLevel: Bool { hosts.allSatisfy { $0.appliedCommands == hosts[0].appliedCommands } }

    private mutating func work(_ index: Int) throws {
        var effects = Effects()
        swap(&effects, &hosts[index].effects)
        defer { swap(&effects, &hosts[index].effects) }
        while hosts[index].core.takeEffects(into: &effects) {
            hosts[index].write(effects)
            hosts[index].outbox += effects.messagesNow
            hosts[index].outbox += effects.messagesAfterPersist
            guard effects.snapshotsToSend.isEmpty, effects.entriesNeeded.isEmpty else {
                throw BenchmarkError("a replica fell behind the retained log")
            }
            hosts[index].apply(effects.entriesToApply)
        }
    }
}
