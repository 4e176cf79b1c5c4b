import Foundation
import KVTestSupport
import Synchronization
import Testing

extension EndToEnd {
    @Suite struct `what an operator sees` {
        @Test func `a slow write is kept with the time of each stage, counted and logged`() throws {
            let settings = ["logging.slow_request=1ms", "logging.format=json"]
            try TestCluster.run(settings: settings) { cluster in
                let leader = try #require(try cluster.leader())
                let node = try cluster.node(leader)
                // A write of this size should take over a millisecond on any machine; retry if one is faster.
                let value = [UInt8](repeating: 7, count: 4 << 20)
                let isKept = Poll.until(30) {
                    _ = try? HTTPExchange.send("PUT", "/v1/kv/large", port: node.http, body: value)
                    let kept = try? HTTPExchange.send("GET", "/admin/v1/slow-requests", port: node.http)
                    return !((kept?.object["slowRequests"] as? [Any]) ?? []).isEmpty
                }
                #expect(isKept)
                let kept = try HTTPExchange.send("GET", "/admin/v1/slow-requests?limit=1", port: node.http)
                let slow = try #require((kept.object["slowRequests"] as? [[String: Any]])?.first)
                #expect(slow["key"] as? String == "large")
                #expect(slow["operation"] as? String == "put")
                let stages = try #require(slow["stagesUs"] as? [String: Int])
                #expect(Set(stages.keys) == ["queue", "propose", "sync", "replicate", "apply"])
                let total = try #require(slow["totalUs"] as? Int)
                #expect(abs(stages.values.reduce(0, +) - total) < 10)
                let isShown = Poll.until(10) { metric("kv_slow_requests_total", of: node).map { $0 > 0 } ?? false }
                #expect(isShown)
                #expect(Poll.until(10) { cluster.log(leader, bytes: 100_000).contains("slow request") })
            }
        }

        @Test(.thorough)
        func `with leases on a leader serves reads that ask for it by lease, and its successor sees every write`()
            throws
        {
            try TestCluster.run(settings: ["raft.leases=true"]) { cluster in
                /// Sends a request, and retries only after a 5xx status, such as when there is no leader.
                ///
                /// A response with a stale value is returned as it is.
                func ask(
                    _ method: String,
                    _ path: String,
                    _ node: TestCluster.Node,
                    _ body: [UInt8]? = nil
                ) throws
                    -> HTTPExchange
                {
                    var answer = try HTTPExchange.send(method, path, port: node.http, body: body)
                    _ = try Poll.until(20) {
                        guard answer.status >= 500 else { return true }
                        answer = try HTTPExchange.send(method, path, port: node.http, body: body)
                        return answer.status < 500
                    }
                    return answer
                }
                func read(_ node: TestCluster.Node) throws -> String {
                    try ask("GET", "/v1/kv/counted?consistency=lease", node).text
                }
                for round in 1...3 {
                    let leader = try cluster.node(#require(try cluster.leader()))
                    for value in 1...20 {
                        let text = "\(round)-\(value)"
                        let put = try ask("PUT", "/v1/kv/counted", leader, Array(text.utf8))
                        #expect(put.status < 300)
                        for node in cluster.nodes { #expect(try read(node) == text) }
                    }
                    let isCounted = Poll.until(10) {
                        _ = try? read(leader)
                        return cluster.nodes.contains { metric("raft_lease_reads_total{group=\"1\"}", of: $0) ?? 0 > 0 }
                    }
                    #expect(isCounted)
                    let killed = try cluster.killLeader()
                    #expect(Poll.until(30) { (try? cluster.leader()) != nil })
                    _ = try cluster.script("start")
                    try cluster.waitCaughtUp()
                    let killedNode = try cluster.node(killed)
                    #expect(Poll.until(30) { (try? read(killedNode)) == "\(round)-20" })
                }
            }
        }

        @Test func `a request's id is in its answer and in the log`() throws {
            try TestCluster.run(nodes: 1) { cluster in
                let node = try cluster.node(1)
                let changed = try HTTPExchange.send("PUT", "/admin/v1/log-level?level=debug", port: node.http)
                #expect(changed.status == 200)
                let answer = try HTTPExchange.send(
                    "GET",
                    "/v1/kv/nothing",
                    port: node.http,
                    headers: ["X-Request-Id": "find-me-41"]
                )
                #expect(answer.headers["x-request-id"] == "find-me-41")
                #expect(Poll.until(10) { cluster.log(1).contains("find-me-41") })
                #expect(try HTTPExchange.send("PUT", "/admin/v1/log-level?level=info", port: node.http).status == 200)
                let wrong = try HTTPExchange.send("PUT", "/admin/v1/log-level?level=loud", port: node.http)
                #expect(wrong.status == 400)
                #expect(wrong.text.contains("debug"))
                #expect(try HTTPExchange.send("GET", "/admin/v1/log-level", port: node.http).text.contains("info"))
            }
        }

        @Test func `a probe answers for a node that runs, and says why where none does`() throws {
            try TestCluster.run(nodes: 1) { cluster in
                let node = try cluster.node(1)
                let probe = { (name: String) in
                    try Command.run(Programs.kvnode, ["--config", node.config, "--probe", name])
                }
                #expect(try probe("livez").code == 0)
                #expect(try probe("readyz").code == 0)
                try cluster.script("kill", "1")
                let dead = try probe("livez")
                #expect(dead.code == 1)
                #expect(dead.errors.contains("nothing listens"))
            }
        }

        @Test(.thorough)
        func `what is more than a leader takes on is refused at once by name, and taken when there is room`()
            throws
        {
            // The followers are paused for less than the election timeout, so the leader stays in office.
            let settings = ["raft.uncommitted_bytes_max=1MiB", "limits.value_bytes=512KiB", "raft.election_timeout=5s"]
            try TestCluster.run(settings: settings) { cluster in
                let leader = try cluster.node(#require(try cluster.leader()))
                let followers = cluster.nodes.filter { $0.id != leader.id }
                let write = { (key: String) in
                    [Array("SET".utf8), Array(key.utf8), [UInt8](repeating: 7, count: 400 << 10)]
                }
                for node in followers { try cluster.signal(node.id, SIGSTOP) }
                let waiting = try (0..<3).map { number in
                    let connection = try RESPConnection(port: leader.resp, within: 60)
                    try connection.send(write("waiting\(number)"))
                    return connection
                }
                // Wait until one of the three writes is refused, which shows that the limit is reached.
                let isFull = Poll.until(4) {
                    metric("kv_rejected_total{transport=\"resp\",reason=\"overloaded\"}", of: leader) ?? 0 > 0
                }
                let refused = try RESPConnection(port: leader.resp).ask(write("more"))
                let put = try HTTPExchange.send("PUT", "/v1/kv/more", port: leader.http, body: write("")[2])
                for node in followers { try cluster.signal(node.id, SIGCONT) }

                #expect(isFull)
                #expect("\(refused)".hasPrefix("-OVERLOADED "), "\(refused)")
                #expect(put.status == 429, "\(put.text)")
                #expect(put.headers["retry-after"] != nil && put.object["retryable"] as? Bool == true, "\(put.text)")
                let answers = try waiting.map { try $0.answer() }
                #expect(answers.filter { $0 == .ok }.count == 2, "\(answers)")
                #expect(try RESPConnection(port: leader.resp, within: 30).ask(write("more")) == .ok)
            }
        }

        @Test(.thorough) func `a storm of scrapes is answered, and keeps nobody from writing`() throws {
            try TestCluster.run(nodes: 1, settings: ["cluster.shards=64"]) { cluster in
                let node = try cluster.node(1)
                // A node's metrics can be up to a second old.
                #expect(Poll.until(20) { metric("raft_node_health", of: node) == 1 })
                let storm = ScrapeStorm(port: node.http, clients: 32)
                #expect(Poll.until(30) { storm.answered > 100 })
                let connection = try RESPConnection(port: node.resp, within: 20)
                for number in 0..<200 { #expect(try connection.ask("SET", "key\(number)", "v") == .ok) }
                #expect(try HTTPExchange.send("GET", "/readyz", port: node.http).status == 200)
                #expect(storm.stop() == [])
            }
        }

        @Test(.thorough) func `file descriptors that run short raise an alarm, which clears itself`() throws {
            // A threshold of 50 % leaves enough descriptors for the test's own requests.
            try TestCluster.run(nodes: 1, settings: ["alarms.descriptors_percent=50"]) { cluster in
                let node = try cluster.node(1)
                let alarm = { metric("kv_alarm{alarm=\"descriptors_low\"}", of: node) }
                let open = { metric("process_open_fds", of: node) ?? 0 }
                #expect(Poll.until(20) { alarm() == 0 && open() > 0 })
                // The number of open descriptors varies just after startup, so measure it for each attempt.
                let isRaised = try Poll.until(20) {
                    try cluster.limitDescriptors(1, to: max(64, Int(open() * 1.6)))
                    return alarm() == 1
                }
                #expect(isRaised)
                #expect(try HTTPExchange.send("GET", "/readyz", port: node.http).text.contains("raise the limit"))
                try cluster.limitDescriptors(1, to: 1_000)
                #expect(Poll.until(20) { alarm() == 0 })
            }
        }

        @Test(.thorough, .enabled(if: SmallDisk.canBeMade, "only the superuser can mount a small disk"))
        func `a disk that runs full raises an alarm, which clears itself`() throws {
            try TestCluster.run(
                nodes: 1,
                settings: ["log.segment_bytes=1MiB", "log.retain.bytes=2MiB"],
                diskBytes: 48 << 20
            ) { cluster in
                let node = try cluster.node(1)
                let alarm = { metric("kv_alarm{alarm=\"disk_low\"}", of: node) }
                #expect(Poll.until(20) { alarm() == 0 })
                let ballast = node.data + "/ballast"
                #expect(FileManager.default.createFile(atPath: ballast, contents: Data(repeating: 1, count: 41 << 20)))
                #expect(Poll.until(20) { alarm() == 1 })
                #expect(try HTTPExchange.send("GET", "/readyz", port: node.http).text.contains("on the data disk"))
                #expect(try cluster.kvctl("alarm").code == 6)
                // Lowering the threshold at run time clears the alarm, and restoring it raises the alarm again.
                #expect(try cluster.kvctl("config", "set", "alarms.disk_free", "0B").code == 0)
                let cleared = try cluster.kvctl("alarm", "clear", "--timeout", "30s")
                #expect(cleared.code == 0, "\(cleared.everything)")
                #expect(try cluster.kvctl("config", "set", "alarms.disk_free", "1GiB").code == 0)
                #expect(Poll.until(20) { alarm() == 1 })
                try FileManager.default.removeItem(atPath: ballast)
                #expect(Poll.until(20) { alarm() == 0 })
            }
        }
    }
}

/// Clients that ask a node for its metrics again and again, each time over a new connection.
private final class ScrapeStorm: Sendable {
    private struct State {
        var isStopped = false
        var answered = 0
        var failures: [String] = []
    }

    private let state = Mutex(State())
    private let clients = DispatchGroup()

    init(port: Int, clients count: Int) {
        for _ in 0..<count {
            clients.enter()
            Thread.detachNewThread { [self] in
                defer { clients.leave() }
                while !state.withLock(\.isStopped) { scrape(port) }
            }
        }
    }

    var answered: Int { state.withLock(\.answered) }

    /// Waits until all clients have ended; returns what went wrong.
    func stop() -> [String] {
        state.withLock { $0.isStopped = true }
        clients.wait()
        return state.withLock(\.failures)
    }

    private func scrape(_ port: Int) {
        do {
            let answer = try HTTPExchange.send("GET", "/metrics", port: port, within: 20)
            let isWhole = answer.status == 200 && answer.text.contains("\nraft_node_health 1\n")
            state.withLock { state in
                state.answered += 1
                if !isWhole { state.failures.append("\(answer.status), \(answer.body.count) bytes") }
            }
        } catch {
            state.withLock { $0.failures.append("\(error)") }
        }
    }
}
