import Foundation
import Testing

/// Third-party clients that check protocol compatibility.
enum ForeignClients {
    /// The interpreter that scripts/python-environment installs; nil if it is missing.
    static let python: String? = {
        let path = Programs.root.appending(path: ".build/python/bin/python3").path
        return FileManager.default.isExecutableFile(atPath: path) ? path : nil
    }()

    /// Whether the Python environment has grpcio and its stub generator.
    static let hasGRPC = canImport("grpc, grpc_tools, grpc_health, grpc_reflection, grpc_status")

    static let hasJobQueues = canImport("celery, rq")

    private static func canImport(_ modules: String) -> Bool {
        guard let python else { return false }
        // If Python fails to run, treat the modules as missing.
        return (try? Command.run(python, ["-c", "import \(modules)"]))?.code == 0
    }

    static let systemPython = Programs.installed("python3")
    static let redisServer = Programs.installed("redis-server")
    static let redisCLI = Programs.installed("redis-cli")
    static let redisBenchmark = Programs.installed("redis-benchmark")

    /// The script that runs the Redis examples, and the fixture with their commands and expected replies.
    static let exampleFiles = ["scripts/lib/redis_examples.py", "Tests/Fixtures/redis-examples.txt"].map {
        Programs.root.appending(path: $0).path
    }

    /// Checks that the example script's output matches the fixture.
    static func expectExamples(_ command: Command) throws {
        try #require(command.code == 0, "\(command.everything)")
        #expect(try command.text == String(contentsOf: URL(filePath: exampleFiles[1]), encoding: .utf8))
    }
}

extension TestCluster {
    /// Waits until all nodes are connected to each other, and returns each node's Redis Cluster port.
    func clusterPorts() throws -> [Int: Int] {
        let areConnected = Poll.until(30) {
            nodes.allSatisfy { node in
                // A node that does not answer yet is not connected.
                let status = try? HTTPExchange.send("GET", "/status", port: node.http, within: 2)
                let peers = status?.object["peers"] as? [[String: Any]] ?? []
                return peers.count == nodes.count - 1 && peers.allSatisfy { $0["connected"] as? Bool == true }
            }
        }
        try #require(areConnected)
        return Dictionary(uniqueKeysWithValues: nodes.map { ($0.id, $0.respCluster) })
    }
}
