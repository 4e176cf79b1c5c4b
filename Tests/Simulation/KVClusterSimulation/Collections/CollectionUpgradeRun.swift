import KVBase
import KVNode
import KVRaft
import KVRequests
import KVService
import KVShard
import KVSimulation

/// A cluster whose clients ask for collections while one member, chosen by the seed, does not support them yet.
///
/// 1. Every node must refuse writes to collections and name that member. Strings must work, and no entry may use
///    collections.
/// 2. The member is upgraded. Every node must then accept writes to collections.
///
/// SENDABLE: the simulator runs in one thread.
final class CollectionUpgradeRun: @unchecked Sendable {
    private static let hash = "upgraded"
    private let plain: ScriptedCluster
    private let old: SimulatedCluster.Host
    private var isUpgraded = false
    private var workload = Workload()
    private var answer: Result<OwnedReply, ServiceError>?

    private var cluster: SimulatedCluster { plain.cluster }

    init(seed: UInt64, _ given: SimulationOptions) throws {
        plain = try ScriptedCluster.plain(seed: seed, isStarted: false) { options in
            (options.nodes, options.bugs, options.logsEvents) = (given.nodes, given.bugs, given.logsEvents)
            options.collections = true
        }
        old = plain.cluster.hosts[Int(seed % UInt64(given.nodes))]
    }

    func run() throws -> SimulationTotals {
        // Unanswered requests refer to this run, and so would keep its cluster alive.
        defer { cluster.end() }
        cluster.network.onSend = { [unowned self] in inspect($2, of: $1, from: $0) }
        cluster.configure(old) { $0.featureLevel = UInt32(FeatureLevel.collections) - 1 }
        for host in cluster.hosts { cluster.start(host) }
        try plain.run(for: .seconds(3))
        try plain.requireReady()
        workload.begin(cluster) { [unowned self] in plain.watch.invariants.report($0, $1) }
        for host in cluster.hosts { try expectOnlyStrings(at: host) }

        isUpgraded = true
        cluster.configure(old) { $0.featureLevel = UInt32(FeatureLevel.applications) }
        cluster.restart(old)
        try plain.run(for: .seconds(2))
        for (index, host) in cluster.hosts.enumerated() { try expectCollections(at: host, sum: index + 1) }

        workload.end()
        try plain.run(for: .seconds(1))
        try workload.checkHistory()
        var totals = workload.totals
        totals.runs = 1
        totals.add(try CollectionAudit.run(on: { cluster.hosts }, passSecond: { try plain.run(for: .seconds(1)) }))
        return totals
    }

    private func expectOnlyStrings(at host: SimulatedCluster.Host) throws {
        let refusal = try ask(host, .collection(.hincrby, [Self.hash, "field", "1"]))
        guard case .failure(let error) = refusal, error.code == .conflict,
            error.message.hasPrefix("node \(old.id) runs a version that does not support hashes")
        else { throw SimulationViolation("a refusal names the old member", "node \(host.id) answers \(refusal)") }
        if case .failure(let error) = try ask(host, .put("string")) {
            throw SimulationViolation("strings work during an upgrade", "node \(host.id) answers \(error)")
        }
    }

    /// Increments a hash field, and checks that its new value equals `sum`.
    ///
    /// This proves that none of the refused increments took effect.
    private func expectCollections(at host: SimulatedCluster.Host, sum: Int) throws {
        let reply = try ask(host, .collection(.hincrby, [Self.hash, "field", "1"]))
        guard (try? CollectionResult(reply.get())) == .integer(Int64(sum)) else {
            throw SimulationViolation("collections work after an upgrade", "node \(host.id) answers \(reply)")
        }
    }

    private func inspect(_ message: Message, of group: GroupID, from node: NodeID) {
        guard !isUpgraded, group != .controller, case .append(let append) = message.payload else { return }
        for entry in append.entries where entry.kind == .commands && Self.usesCollections(entry) {
            plain.watch.invariants.report(
                "no collection is logged before all members support them",
                "node \(node) sends entry \(entry.index) of group \(group) while node \(old.id) is too old"
            )
        }
    }

    private static func usesCollections(_ entry: Entry) -> Bool {
        var batch = RequestBatch()
        entry.payload.withUnsafeBytes { payload in
            var reader = EntryReader(payload)
            while let command = try? reader.next() {
                // The leader's own commands, such as sweeps, are not requests of clients and are skipped.
                try? batch.append(
                    encoded: command.request(in: payload),
                    tag: 0,
                    consistency: .stale,
                    joinsPrevious: false
                )
            }
        }
        return batch.featureLevel >= FeatureLevel.collections
    }

    private func ask(_ host: SimulatedCluster.Host, _ command: KeyCommand) throws -> Result<OwnedReply, ServiceError> {
        var batch = RequestBatch()
        command.append(to: &batch)
        answer = nil
        plain.send(batch, at: host.id, to: GatheringSink(count: 1) { [self] in answer = $0[0] })
        for _ in 0..<1_000 {
            try plain.run(for: .milliseconds(10))
            if let answer { return answer }
        }
        throw SimulationViolation("liveness", "node \(host.id) does not answer \(command) within 10 s")
    }
}
