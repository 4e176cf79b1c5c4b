import Foundation
import KVHistoryClient
import Synchronization
import Testing

/// A cluster in which the keys b, c, d and a, and keys with these tags, belong to four different groups.
struct DividedCluster {
    let cluster: TestCluster
    let client: RESPConnection

    /// Divides a new cluster, and runs each check on an empty keyspace.
    ///
    /// Under load, no request may fail during the moves. On a busy machine, that needs a long `request.timeout`.
    static func run(
        nodes: Int = 3,
        settings: [String] = ["request.timeout=25s"],
        isLoaded: Bool = true,
        beforeDividing: (Self) throws -> Void = { _ in },
        _ checks: [(Self) throws -> Void]
    ) throws {
        let all = ["cluster.shards=4", "placement.replicas=all"] + settings
        try TestCluster.run(nodes: nodes, settings: all) { cluster in
            let divided = Self(cluster: cluster, client: try RESPConnection(port: cluster.node(1).resp, within: 150))
            try beforeDividing(divided)
            if isLoaded { try divided.divideUnderLoad() } else { try divided.divide() }
            for check in checks {
                try divided.client.run("FLUSHALL")
                try check(divided)
            }
        }
    }

    /// Connects to the last node.
    func connect() throws -> RESPConnection {
        try RESPConnection(port: cluster.node(cluster.nodes.count).resp, within: 30)
    }

    private func divideUnderLoad() throws {
        let isDone = Atomic(false)
        let failures = Mutex<[String]>([])
        let workers = DispatchGroup()
        for port in cluster.nodes.map(\.resp) {
            DispatchQueue.global().async(group: workers) {
                do {
                    let worker = try RESPConnection(port: port, within: 30)
                    for count in 1... {
                        let answer = try worker.pipeline("MULTI; INCR {a}\(port); INCR {c}\(port); EXEC").last ?? ""
                        guard answer == "[\(count) \(count)]" else { return failures.withLock { $0.append(answer) } }
                        if isDone.load(ordering: .relaxed) { return }
                    }
                } catch {
                    failures.withLock { $0.append("\(error)") }
                }
            }
        }
        defer {
            isDone.store(true, ordering: .relaxed)
            workers.wait()
            let seen = failures.withLock { $0 }
            #expect(seen.isEmpty)
        }
        try divide()
    }

    private func divide() throws {
        for shard in 1...3 {
            _ = try cluster.kvctl("group", "add").successfulText()
            _ = try cluster.kvctl("shard", "move", "\(shard)", "--to", "\(shard + 1)", "--wait").successfulText()
        }
    }

    /// Pipelines commands, and compares the last answers with `expected`; both are separated by semicolons.
    func expect(_ lines: String, _ expected: String, sourceLocation: SourceLocation = #_sourceLocation) throws {
        let wanted = expected.components(separatedBy: "; ")
        let answers = try client.pipeline(lines)
        #expect(Array(answers.suffix(wanted.count)) == wanted, sourceLocation: sourceLocation)
    }

    func eval(_ script: String, _ keys: String...) throws -> String {
        try client.ask((["EVAL", script, "\(keys.count)"] + keys).map { Array($0.utf8) }).plain
    }
}

extension RESPConnection {
    /// Sends inline commands that are separated by semicolons, and returns their number.
    @discardableResult
    func post(_ lines: String) throws -> Int {
        let commands = lines.components(separatedBy: "; ")
        try socket.send(commands.flatMap { Array(($0 + "\r\n").utf8) })
        return commands.count
    }

    func pipeline(_ lines: String) throws -> [String] { try (0..<post(lines)).map { _ in try answer().plain } }
}

extension RESPConnection.Answer {
    /// The answer without quotes and type marks.
    var plain: String {
        switch self {
        case .number(let number): "\(number)"
        case .bulk(let bytes): String(decoding: bytes, as: UTF8.self)
        case .list(let answers): "[\(answers.map(\.plain).joined(separator: " "))]"
        default: description
        }
    }
}
