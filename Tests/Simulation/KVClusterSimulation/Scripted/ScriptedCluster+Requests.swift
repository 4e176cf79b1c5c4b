package import KVBase
import KVController
import KVLinearizability
package import KVNode
import KVReplication
package import KVRequests
import KVService

// Requests from clients and operators. A method that can throw advances simulated time until the answer arrives.

extension ScriptedCluster {
    // SENDABLE: the simulator runs in one thread.
    private final class Answer<Value>: @unchecked Sendable { var value: Value? }

    /// Calls a node on its home scheduler and returns the answer: `try placed.ask(id) { $0.status(completion: $1) }`.
    package func ask<Value>(
        _ id: NodeID,
        _ request: @escaping @Sendable (Node, @escaping @Sendable (Value) -> Void) -> Void
    ) throws -> Value {
        let (node, answer) = (try node(id), Answer<Value>())
        cluster.host(id).home?.execute { request(node) { answer.value = $0 } }
        return try waitFor("node \(id) answers", seconds: 30) { answer.value }
    }

    /// Calls a node on its home scheduler, without letting time pass; does nothing if the node is down.
    func tell(_ id: NodeID, _ order: @escaping @Sendable (Node) -> Void) {
        guard let node = cluster.host(id).node else { return }
        cluster.host(id).home?.execute { order(node) }
    }

    /// Has the leader of group 0 propose a command without checking it first.
    func propose(_ command: ControllerCommand) {
        guard let host = cluster.leader(of: .controller) else { return }
        tell(host.id) { _ = $0.hostedReplica(of: .controller)?.proposeControl(command.encoded) }
    }

    /// Sends a request to the leader of group 0, and throws if the leader refuses it.
    ///
    /// Example: `try placed.order { $0.change(.remove(id), completion: $1) }`.
    @discardableResult
    package func order<Value>(
        _ request: @escaping @Sendable (Node, @escaping @Sendable (Result<Value, ServiceError>) -> Void) -> Void
    ) throws -> Value {
        for _ in 0..<20 {
            let result = try ask(leader(of: .controller), request)
            guard case .failure(let error) = result, error.code == .notLeader else { return try result.get() }
            try run(for: .milliseconds(50))
        }
        throw SimulationViolation("liveness", "no leader of group 0 accepts an order\n\(watch.summary)")
    }

    /// The address at which peers reach a node.
    package static func address(_ id: NodeID) -> String { SimulatedCluster.address(id) }

    /// Adds a spare host as a member, starts it, and waits until it is ready.
    package func add(_ id: NodeID, staysLearner: Bool = false) throws {
        try order { $0.change(.add(id, peerAddress: Self.address(id), staysLearner: staysLearner), completion: $1) }
        start(id)
        try wait("node \(id) joins") { cluster.host(id).node?.isReady == true }
    }

    /// Transfers the leadership of a group to a node, and repeats the order until that node leads.
    func lead(_ group: GroupID, at node: NodeID) throws {
        let cluster = cluster
        try cluster.insist("node \(node) leads group \(group)", wait) {
            cluster.leader(of: group)?.id == node
        } order: {
            cluster.leader(of: group)?.node?.transferLeadership(of: group, to: node) { _ in }
        }
    }

    // MARK: Keys

    /// Submits a batch whose tags are 0, 1, 2, …, and returns the replies in that order.
    package func submit(_ batch: RequestBatch, at id: NodeID) throws -> [Result<OwnedReply, ServiceError>] {
        try ask(id) { $0.submit(batch, to: GatheringSink(count: batch.items.count, $1)) }
    }

    /// Submits a batch, without letting time pass.
    func send(_ batch: RequestBatch, at id: NodeID, to sink: any ReplySink) { tell(id) { $0.submit(batch, to: sink) } }

    package func put(_ key: String, _ value: String, at id: NodeID) throws {
        var batch = RequestBatch()
        Array(key.utf8).withUnsafeBytes { key in Array(value.utf8).withUnsafeBytes { batch.put(key, $0, tag: 0) } }
        _ = try submit(batch, at: id)[0].get()
    }

    package func get(_ key: String, at id: NodeID, _ consistency: Consistency = .linearizable) throws -> String? {
        var batch = RequestBatch()
        Array(key.utf8).withUnsafeBytes { batch.get($0, tag: 0, consistency: consistency) }
        return try submit(batch, at: id)[0].get().value.map { String(decoding: $0, as: UTF8.self) }
    }

    /// Writes the keys `data-0`, `data-1`, …, at the ready nodes in turn.
    package func write(keys: Int, valueBytes: Int = 200) throws {
        for number in 0..<keys {
            try put("data-\(number)", "\(number):" + String(repeating: "x", count: valueBytes), at: readyNode(number))
        }
    }

    /// Checks that the keys written by `write(keys:valueBytes:)` still have their values.
    package func verify(keys: Int) throws {
        for number in 0..<keys {
            let id = try readyNode(number + 1)
            let value = try get("data-\(number)", at: id)
            guard value?.hasPrefix("\(number):") == true else {
                throw SimulationViolation(
                    "no write is lost",
                    "node \(id) reads \(value ?? "nothing") in data-\(number)"
                )
            }
        }
    }

    private func readyNode(_ turn: Int) throws -> NodeID {
        try waitFor("a node is ready", seconds: 10) {
            let ready = cluster.live.filter { $0.domain?.isPaused == false && $0.node?.isReady == true }
            return ready.isEmpty ? nil : ready[turn % ready.count].id
        }
    }

    // MARK: Background clients

    /// Starts clients that send random requests to random nodes; call it once.
    package func startClients() {
        workload.begin(cluster) { [unowned watch] in watch.invariants.report($0, $1) }
    }

    /// Stops the clients, checks that their history is linearizable, and returns their counts.
    @discardableResult
    package func stopClients() throws -> SimulationTotals {
        workload.end()
        try wait("each request that reached a node has an answer", seconds: 15) {
            workload.isAnswered
        }
        // The last answers are still on their way to the clients.
        try run(for: .milliseconds(1))
        try workload.checkHistory()
        for audit in workload.audits {
            try audit({ [unowned self] in runningMembers }, { try wait($0, seconds: $1, until: $2) })
            try waitForRest()
        }
        return workload.totals
    }

    /// Starts only clients of strings, which the caller can count and stop one by one; it may be called repeatedly.
    @discardableResult
    func startStringClients(_ count: Int) -> [SimulatedClient] {
        let shared = SimulatedClient.Shared(
            world: world,
            cluster: cluster,
            recorder: recorder,
            keys: cluster.options.keys,
            usesLeases: false
        )
        let clients = (0..<count).map { SimulatedClient($0, of: count, shared) }
        for client in clients { client.next() }
        return clients
    }

    /// Throws if the history of the clients of `startStringClients` is proven not to be linearizable.
    func checkStringClients() throws {
        if case .violation(let report) = LinearizabilityChecker(KeyValueModel()).check(recorder.operations) {
            throw SimulationViolation("linearizability", report.description)
        }
    }
}
