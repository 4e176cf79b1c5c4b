import KVBase
import KVClient
import KVRedisFormat

/// The cluster's limits on the total amount of data, and whether an import would fit below them.
struct ClusterRoom: Sendable {
    /// The data that an import would add to one database.
    struct Demand {
        /// Rough allowances for what the cluster stores next to the names and the elements.
        private static let (keyOverheadBytes, elementOverheadBytes) = (16, 4)

        private(set) var bytes: UInt64 = 0
        /// The part of `bytes` that has no expiry.
        private(set) var lastingBytes: UInt64 = 0
        private(set) var longestElementBytes = 0

        mutating func addKey(bytes: Int, elements: Int, longestElementBytes longest: Int, expires: Bool) {
            let stored = UInt64(bytes + Self.keyOverheadBytes + elements * Self.elementOverheadBytes)
            self.bytes += stored
            if !expires { lastingBytes += stored }
            longestElementBytes = max(longestElementBytes, longest)
        }
    }

    struct Findings {
        /// The reasons why an import would stop.
        var obstacles: [String] = []
        var notes: [String] = []
    }

    /// Each node's `INFO memory`.
    var nodes: [(address: String, memory: ServerInfo)] = []
    var placement: ClusterPlacement?
    /// The findings that do not depend on the data.
    var known = Findings()

    func judge(_ demands: [Database: Demand]) -> Findings {
        var findings = known
        let total = demands.values.reduce(0) { $0 + $1.bytes }
        guard total > 0 else { return findings }
        let holders = placement?.nodes.filter { !$0.isDraining && $0.replicas > 0 } ?? []
        let copies = placement?.groups.map(\.nodes.count).max() ?? 1
        let share = holders.count > copies ? total * UInt64(copies) / UInt64(holders.count) : total
        for (address, memory) in nodes where Rule(.general, in: memory) == nil {
            let (limit, used) = (memory.number("maxmemory") ?? 0, memory.number("data_bytes") ?? 0)
            guard let text = Self.excess(share, over: "maxmemory at \(address)", limit, used: used) else { continue }
            findings.obstacles.append("\(text); raise it with CONFIG SET")
        }
        // With more nodes than copies, the cluster moves data away from a full node, so only the sum counts.
        for part in holders.count > copies ? [holders] : holders.map({ [$0] })
        where part.allSatisfy({ $0.capacityBytes > 0 }) {
            let (limit, used) = (part.reduce(0) { $0 + $1.capacityBytes }, part.reduce(0) { $0 + $1.usedBytes })
            let name = "the capacity of " + (part.count == 1 ? "node \(part[0].id)" : "all nodes")
            guard let text = Self.excess(share * UInt64(part.count), over: name, limit, used: used) else { continue }
            findings.obstacles.append("\(text); add disk space or nodes")
        }
        guard let memory = nodes.first?.memory else { return findings }
        let scopes = Dictionary(grouping: demands) {
            Rule(EvictionScope($0.key), in: memory) == nil ? .general : EvictionScope($0.key)
        }
        for (scope, parts) in scopes.ordered(by: { $0.key < $1.key }) {
            Rule(scope, in: memory)?.judge(parts.map(\.value), into: &findings)
        }
        return findings
    }

    /// Describes by how much `bytes` exceed a limit; nil if they fit, or if the limit is 0.
    private static func excess(_ bytes: UInt64, over name: String, _ limit: UInt64, used: UInt64) -> String? {
        guard limit > 0, bytes > limit - min(used, limit) else { return nil }
        return "The keys need about \(sizeText(bytes)) before compression, but \(name) is \(sizeText(limit))"
            + (used > 0 ? ", with \(sizeText(used)) in use" : "")
    }

    /// An eviction rule, from a line such as `maxmemory_db1:policy=noeviction,limit=9,used=3`.
    private struct Rule {
        let setting: String
        let policy: EvictionPolicy
        let limit: UInt64
        let used: UInt64

        init?(_ scope: EvictionScope, in memory: ServerInfo) {
            let line = memory["maxmemory_\(scope)"] ?? ""
            let fields = ServerInfo(line.replacing(",", with: "\n").replacing("=", with: ":"))
            guard let policy = EvictionPolicy(name: fields["policy"] ?? "") else { return nil }
            (self.policy, limit, used) = (policy, fields.number("limit") ?? 0, fields.number("used") ?? 0)
            setting = scope == .general ? "maxmemory" : "maxmemory-\(scope)"
        }

        func judge(_ demands: [Demand], into findings: inout Findings) {
            guard let text = excess(demands.reduce(0) { $0 + $1.bytes }, over: setting, limit, used: used) else {
                return
            }
            let lasting: UInt64 = policy.isVolatile ? demands.reduce(0) { $0 + $1.lastingBytes } : 0
            if !policy.evicts || lasting > limit || demands.contains(where: { $0.longestElementBytes > limit }) {
                findings.obstacles.append("\(text); raise it with CONFIG SET")
            } else {
                findings.notes.append("\(text). The cluster would evict keys by \(policy.name)")
            }
        }
    }
}

extension ClusterRoom {
    /// Asks every endpoint, because each node has its own limits, and an import may write through any of them.
    init(asking session: Session) async {
        self.init()
        placement = try? await session.client.placement()
        if placement == nil {
            known.notes.append("The cluster's disk space was not checked; that needs an administrator and HTTP")
        }
        for endpoint in session.endpoints where (try? await ask(endpoint, session.connectionOptions)) != true {
            known.notes.append("The node at \(endpoint) did not answer INFO, so its maxmemory was not checked")
        }
    }

    /// Returns false if the node hides its limits.
    private mutating func ask(_ endpoint: Endpoint, _ options: RESPConnection.Options) async throws -> Bool {
        let connection = try await RESPConnection.connect(to: endpoint, options: options)
        defer { connection.close() }
        func send(_ words: String...) async throws -> RESPValue {
            try await connection.send(words.map { Array($0.utf8) })
        }
        let memory = try await send("INFO", "memory").text
        if let memory { nodes.append(("\(endpoint)", ServerInfo(memory))) }
        // A node checks its replicas before it checks a write's arguments, so a write without a key is a safe test.
        if case .error("NOREPLICAS", _) = try await send("DEL") {
            known.obstacles.append(
                "The node at \(endpoint) lacks min-replicas-to-write replicas; start the other nodes"
            )
        }
        return memory != nil
    }
}
