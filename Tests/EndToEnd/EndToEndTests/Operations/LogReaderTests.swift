import Foundation
import KVTestSupport
import Testing

extension EndToEnd {
    @Suite struct `who reads a node's log` {
        @Test(.thorough) func `keeps no client waiting by stopping to, and is told how many lines it missed`() throws {
            try TestCluster.run(nodes: 1) { cluster in
                let node = cluster.nodes[0]
                try cluster.script("stop", "1")
                let log = Pipe()
                let process = Process()
                process.executableURL = URL(filePath: Programs.kvnode)
                process.arguments = ["--config", node.config, "--set", "logging.level=trace"]
                process.standardError = log
                try process.run()
                defer { if process.isRunning { process.terminate() } }
                #expect(try cluster.askUntilServed(1, ["SET", "k", "v"]) == .ok)
                // The HTTP listener opens after the one for Redis clients.
                try #require(Poll.until(30) { cluster.appliedIndex(node) != nil })

                // Produce far more log lines than the pipe and the node's queue can hold.
                let request = "GET /v1/kv/k HTTP/1.1\r\nHost: x\r\n"
                let batch = Array(
                    (String(repeating: request + "\r\n", count: 199) + request + "Connection: close\r\n\r\n").utf8
                )
                let isDropping = try Poll.eagerly(60) {
                    let socket = try Socket(port: node.http, within: 30)
                    try socket.send(batch)
                    let answers = String(decoding: try socket.readToEnd(), as: UTF8.self)
                    try #require(answers.split(separator: "HTTP/1.1 200 ").count == 200)
                    let metrics = try HTTPExchange.send("GET", "/metrics", port: node.http).text
                    return metrics.contains(/kv_log_lines_dropped_total [1-9]/)
                }
                #expect(isDropping)

                process.terminate()
                let text = String(decoding: try log.fileHandleForReading.readToEnd() ?? Data(), as: UTF8.self)
                process.waitUntilExit()
                #expect(process.terminationStatus == 0)
                #expect(text.contains("log lines were dropped") && text.contains("stopped"))
            }
        }
    }
}
