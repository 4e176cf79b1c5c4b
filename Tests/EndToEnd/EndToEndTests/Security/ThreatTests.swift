import Foundation
import KVTestSupport
import Testing

@testable import KVPeer

extension EndToEnd {
    /// Tests the rows of docs/design/threats.md that need a whole node.
    ///
    /// Under attack, a node must limit its memory and descriptors, and keep serving other clients. The limits are
    /// several times the usage of a debug build, and far below unbounded growth.
    @Suite struct `who means harm` {
        private static let quick = [
            "resp.idle_timeout=4s", "resp.command_timeout=2s", "resp.write_timeout=2s", "http.idle_timeout=4s",
            "http.body_timeout=2s", "http.write_timeout=2s", "grpc.idle_timeout=4s", "grpc.message_timeout=2s",
            "grpc.write_timeout=2s",
        ]

        /// Waits until the node's descriptor count is almost back to `before`.
        private func expectLetGo(_ cluster: TestCluster, _ before: ProcessReading, within seconds: Double) throws {
            let isFree = try Poll.until(seconds) { try cluster.reading(1).descriptors <= before.descriptors + 10 }
            let now = try cluster.reading(1)
            #expect(isFree, "before \(before), now \(now)")
        }

        @Test(.long)
        func `ten thousand connections that say nothing or half a word hold little and are let go`() throws {
            // The timeouts are long enough for all connections to be open together, even on a busy machine.
            let limits = ["resp.idle_timeout", "resp.command_timeout", "http.idle_timeout", "grpc.idle_timeout"]
            let settings =
                limits.map { "\($0)=\($0.hasPrefix("grpc") ? 30 : 12)s" } + ["limits.connections=10000"]
            try TestCluster.run(nodes: 1, settings: settings) { cluster in
                let node = cluster.nodes[0]
                let friend = try RESPConnection(port: node.resp, within: 20)
                #expect(try friend.ask("SET", "k", "v") == .ok)
                for (name, port, half, bound) in [
                    ("resp", node.resp, "*2\r\n$3\r\nGE", 300 << 20),
                    ("http", node.http, "GET /v1/kv/k HTTP/1.1\r\nHost: x\r\nX-Sl", 700 << 20),
                    ("grpc", node.grpc, "PRI * HTTP/2.0\r\n\r\nS", 900 << 20),
                ] {
                    let before = try cluster.reading(1)
                    let crowd = ConnectionCrowd(10_000, port: port) { $0.isMultiple(of: 2) ? Array(half.utf8) : [] }
                    #expect(crowd.count == 10_000, "\(name)")
                    // Connections up to the limit are accepted; the rest are refused or wait in the listen queue.
                    _ = try Poll.until(10) { try cluster.reading(1).descriptors > before.descriptors + 9_000 }
                    let during = try cluster.reading(1)
                    #expect(during.descriptors <= before.descriptors + 10_050, "\(name): \(during)")
                    #expect(during.residentBytes - before.residentBytes < bound, "\(name): \(before), then \(during)")
                    // An existing client is still served.
                    #expect(try reconnected(friend, port: node.resp).ask("PING") == .simple("PONG"))
                    print("\(name): \(before), with \(crowd.count) connections \(during)")
                    try expectLetGo(cluster, before, within: 90)
                    #expect(crowd.answeredCount >= 9_000, "\(name)")
                }
                #expect(try RESPConnection(port: node.resp, within: 20).ask("GET", "k") == .text("v"))
                #expect(try HTTPExchange.send("GET", "/v1/kv/k", port: node.http).text == "v")
            }
        }

        @Test(.thorough) func `clients that take all descriptors leave some to the log, and cost no processor time`()
            throws
        {
            try TestCluster.run(nodes: 1, settings: ["log.segment_bytes=1MiB"]) { cluster in
                let node = cluster.nodes[0]
                let friend = try RESPConnection(port: node.resp, within: 20)
                #expect(try friend.ask("SET", "k", "v") == .ok)
                // Each listener may accept four more connections after checking for free descriptors, so leave ample
                // headroom.
                try cluster.limitDescriptors(1, to: cluster.reading(1).descriptors + 160)
                let crowds = [node.resp, node.http, node.grpc].map { ConnectionCrowd(200, port: $0) }
                #expect(Poll.until(20) { cluster.log(1).contains("accepting connections is paused") })
                // Write enough that the log must open new segment files.
                let value = [UInt8](repeating: 7, count: 256 << 10)
                for number in 0..<20 {
                    #expect(try friend.ask([Array("SET".utf8), Array("large\(number)".utf8), value]) == .ok)
                }
                let before = try cluster.reading(1).processorSeconds
                Thread.sleep(forTimeInterval: 2)
                // A busy accept loop would use two seconds of CPU time.
                #expect(try cluster.reading(1).processorSeconds - before < 1)
                #expect(cluster.log(1, bytes: 1 << 20).split(separator: "accepting connections is paused").count <= 5)
                withExtendedLifetime(crowds) {}
            }
        }

        @Test(.thorough)
        func `one connection more than there may be is told so, and the port for nodes takes few unknown callers`()
            throws
        {
            try TestCluster.run(nodes: 1, settings: Self.quick + ["limits.connections=50"]) { cluster in
                let node = cluster.nodes[0]
                let before = try cluster.reading(1)
                let crowd = ConnectionCrowd(50, port: node.resp)
                #expect(
                    Poll.until(30) {
                        // A connection that is admitted gets no answer, so try another one soon.
                        let answer = try? RESPConnection(port: node.resp, within: 5).answer()
                        return answer == .error("ERR max number of clients reached")
                    }
                )
                #expect(crowd.answeredCount == 0)
                // Unauthenticated connections that send part of the peer greeting, or nothing.
                let callers = ConnectionCrowd(2_000, port: node.peer) {
                    $0.isMultiple(of: 2) ? Array(PeerFrameFormat.magic.prefix(3)) : []
                }
                #expect(try cluster.reading(1).descriptors <= before.descriptors + 50 + 300)
                #expect(Poll.until(20) { callers.answeredCount == callers.count })
                #expect(try HTTPExchange.send("GET", "/readyz", port: node.http).status == 200)
                try expectLetGo(cluster, before, within: 20)
            }
        }

        @Test func `probes and administrators get past a stored limit on connections, while clients wait`() throws {
            try TestCluster.run(nodes: 1) { cluster in
                let node = cluster.nodes[0]
                let stored = try cluster.kvctl("config", "set", "--persist", "limits.connections", "1")
                #expect(stored.code == 0)
                let silent = [ConnectionCrowd(2, port: node.resp), ConnectionCrowd(300, port: node.http)]
                let clients = ConnectionCrowd(5, port: node.http) { _ in
                    Array("GET /v1/kv/k HTTP/1.1\r\nHost: x\r\n\r\n".utf8)
                }
                for path in ["/livez", "/readyz", "/metrics", "/status"] {
                    #expect(try HTTPExchange.send("GET", path, port: node.http).status == 200)
                }
                #expect(clients.answeredCount == 0)
                #expect(try cluster.kvctl("config", "unset", "limits.connections").code == 0)
                withExtendedLifetime(silent) { #expect(Poll.until(20) { clients.answeredCount == clients.count }) }
            }
        }

        @Test(.thorough) func `a byte now and then does not keep a connection, on any listener`() throws {
            try TestCluster.run(nodes: 1, settings: Self.quick + ["http.idle_timeout=2s"]) { cluster in
                let node = cluster.nodes[0]
                let value = String(repeating: "v", count: 4_000)
                let slow: [(String, Int, [UInt8])] = [
                    ("resp", node.resp, Array("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$4000\r\n\(value)".utf8)),
                    ("inline", node.resp, Array("SET k \(value)".utf8)),
                    ("http head", node.http, Array("GET /v1/kv/k HTTP/1.1\r\nHost: x\r\nX-Slow: \(value)".utf8)),
                    (
                        "http body", node.http,
                        Array("PUT /v1/kv/k HTTP/1.1\r\nHost: x\r\nContent-Length: 4000\r\n\r\n\(value)".utf8)
                    ),
                    (
                        "http chunks", node.http,
                        Array(
                            "PUT /v1/kv/k HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\nfa0\r\n\(value)".utf8
                        )
                    ),
                    (
                        "grpc", node.grpc,
                        Array("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".utf8) + [UInt8](repeating: 0, count: 4_000)
                    ),
                    ("peer", node.peer, PeerFrameFormat.magic + [UInt8](repeating: 1, count: 4_000)),
                ]
                // All sockets send one byte every 50 ms, so a whole request would take 200 s.
                let sockets = try slow.map { try Socket(port: $0.1, within: 1) }
                var closedAt: [Int: ContinuousClock.Instant] = [:]
                let start = ContinuousClock.now
                var place = 0
                while closedAt.count < slow.count, ContinuousClock.now - start < .seconds(15) {
                    for (number, socket) in sockets.enumerated() where closedAt[number] == nil {
                        guard place < slow[number].2.count else { continue }
                        let isOpen = (try? socket.send([slow[number].2[place]])) != nil && !socket.isClosedByOther
                        if !isOpen { closedAt[number] = .now }
                    }
                    place += 1
                    usleep(50_000)
                }
                for (number, (name, _, _)) in slow.enumerated() {
                    #expect(closedAt[number] != nil, "\(name) is still open after \(place) bytes")
                }
                #expect(try RESPConnection(port: node.resp).ask("EXISTS", "k") == .number(0))
            }
        }

        @Test(.thorough) func `what follows a wish for another protocol is not kept`() throws {
            try TestCluster.run(nodes: 1, settings: Self.quick) { cluster in
                let node = cluster.nodes[0]
                let before = try cluster.reading(1)
                for head in [
                    "GET /v1/kv/k HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: h2c\r\n\r\n",
                    "CONNECT a:1 HTTP/1.1\r\nHost: a:1\r\n\r\n",
                ] {
                    let socket = try Socket(port: node.http, within: 2)
                    try socket.send(Array(head.utf8))
                    let more = [UInt8](repeating: 0x78, count: 1 << 20)
                    let taken = (0..<200).first { _ in (try? socket.send(more)) == nil }
                    #expect(taken != nil, "200 MiB were taken")
                }
                #expect(try cluster.reading(1).residentBytes - before.residentBytes < 32 << 20)
            }
        }

        @Test func `a declared length of a gigabyte is refused at once and nothing is set aside for it`() throws {
            try TestCluster.run(nodes: 1, settings: Self.quick + ["limits.value_bytes=4MiB"]) { cluster in
                let node = cluster.nodes[0]
                let before = try cluster.reading(1)
                let declared: [(String, Int, String, String)] = [
                    ("value", node.resp, "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1073741824\r\n", "-ERR Protocol error"),
                    ("arguments", node.resp, "*1073741824\r\n", "-ERR Protocol error"),
                    (
                        "body", node.http, "PUT /v1/kv/k HTTP/1.1\r\nHost: x\r\nContent-Length: 1073741824\r\n\r\n",
                        "HTTP/1.1 413"
                    ),
                    (
                        "expected body", node.http,
                        "PUT /v1/kv/k HTTP/1.1\r\nHost: x\r\nExpect: 100-continue\r\nContent-Length: 1073741824\r\n\r\n",
                        "HTTP/1.1 413"
                    ),
                    (
                        "batch", node.http, "POST /v1/batch HTTP/1.1\r\nHost: x\r\nContent-Length: 1073741824\r\n\r\n",
                        "HTTP/1.1 413"
                    ),
                    (
                        "administration", node.http,
                        "POST /admin/v1/members HTTP/1.1\r\nHost: x\r\nContent-Length: 1073741824\r\n\r\n",
                        "HTTP/1.1 413"
                    ),
                ]
                for (name, port, text, answer) in declared {
                    for _ in 0..<20 {
                        let socket = try Socket(port: port, within: 10)
                        try socket.send(Array(text.utf8))
                        let line = String(decoding: try socket.readLine(), as: UTF8.self)
                        #expect(line.hasPrefix(answer), "\(name): \(line)")
                    }
                }
                // On the peer port, send the magic number and then a frame header that declares 1 GiB.
                for _ in 0..<20 {
                    let socket = try Socket(port: node.peer, within: 10)
                    try socket.send(PeerFrameFormat.magic + [0, 0, 0, 64, 0, 0, 0, 64])
                    #expect((try? socket.readToEnd())?.count ?? 0 < 4_096)
                }
                // An endless chunked body is refused once it exceeds the value size limit.
                let socket = try Socket(port: node.http, within: 10)
                try socket.send(Array("PUT /v1/kv/k HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n".utf8))
                let chunk = Array("100000\r\n".utf8) + [UInt8](repeating: 0x76, count: 1 << 20) + Array("\r\n".utf8)
                for _ in 0..<64 { guard (try? socket.send(chunk)) != nil else { break } }
                let line = (try? socket.readLine()).map { String(decoding: $0, as: UTF8.self) }
                #expect(line?.hasPrefix("HTTP/1.1 413") ?? true, "\(line ?? "")")
                let after = try cluster.reading(1)
                print("declared lengths: \(before), then \(after)")
                #expect(after.residentBytes - before.residentBytes < 100 << 20, "\(before), then \(after)")
                #expect(try RESPConnection(port: node.resp).ask("EXISTS", "k") == .number(0))
            }
        }

        @Test(.thorough) func `answers that nobody reads fill a bound and no more, and end the connection`() throws {
            try TestCluster.run(nodes: 1, settings: Self.quick) { cluster in
                let node = cluster.nodes[0]
                let friend = try RESPConnection(port: node.resp, within: 20)
                #expect(
                    try friend.ask([Array("SET".utf8), Array("big".utf8), [UInt8](repeating: 1, count: 256 << 10)])
                        == .ok
                )
                let before = try cluster.reading(1)
                let asked: [(String, Int, String)] = [
                    ("resp", node.resp, "*2\r\n$3\r\nGET\r\n$3\r\nbig\r\n"),
                    ("http", node.http, "GET /v1/kv/big HTTP/1.1\r\nHost: x\r\n\r\n"),
                ]
                for (name, port, request) in asked {
                    let sockets = try (0..<4).map { _ in try Socket(port: port, within: 1) }
                    #expect(try establishedConnections(to: port) > 0)
                    let burst = Array(String(repeating: request, count: 2_000).utf8)
                    // Each client requests 500 MB of replies, or as much as it can send.
                    for socket in sockets { try? socket.send(burst) }
                    var most = try cluster.reading(1).residentBytes
                    let isOver = try Poll.eagerly(20) {
                        most = max(most, try cluster.reading(1).residentBytes)
                        // Descriptors cannot be compared, because a loop opens a pair when it is first busy.
                        return try establishedConnections(to: port) == 0
                    }
                    let now = try cluster.reading(1)
                    #expect(isOver, "\(name): \(now)")
                    print("\(name): \(before), at most \(most >> 20) MiB")
                    #expect(most - before.residentBytes < 1_200 << 20, "\(name): \(before), then \(most >> 20) MiB")
                    #expect(try RESPConnection(port: node.resp, within: 20).ask("PING") == .simple("PONG"))
                    withExtendedLifetime(sockets) {}
                }
            }
        }
    }
}

/// Returns the given connection if it still works, or a new connection if the server has timed it out.
private func reconnected(_ friend: RESPConnection, port: Int) throws -> RESPConnection {
    if (try? friend.ask("PING")) == .simple("PONG") { return friend }
    return try RESPConnection(port: port, within: 20)
}
