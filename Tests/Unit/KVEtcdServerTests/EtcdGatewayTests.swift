import Foundation
import KVEtcd
import KVGRPC
import KVTestSupport
import NIOCore
import NIOEmbedded
import SwiftProtobuf
import Testing

@testable import KVEtcdServer

struct EtcdGatewayTests {
    private final class Client {
        let channel = EmbeddedChannel()
        let connection: any TimedConnection

        init(_ bench: EtcdBench, _ input: String) throws {
            connection = try bench.server.serveHTTP1(on: channel)
            try channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).wait()
            send(bytes(input))
        }

        deinit { _ = try? channel.finish() }

        func send(_ input: some Sequence<UInt8>) { channel.pipeline.fireChannelRead(ByteBuffer(bytes: input)) }

        func read() throws -> String {
            channel.embeddedEventLoop.run()
            var text = ""
            while let part = try channel.readOutbound(as: ByteBuffer.self) { text += String(buffer: part) }
            return text
        }
    }

    private let bench = EtcdBench { $0.responseBytesMax = 4_000 }
    private let header = #""header":{"cluster_id":"9","member_id":"1","revision":"7","raft_term":"3"}"#

    private func post(_ path: String, _ body: String, field: String = "Host: a") -> String {
        "POST \(path) HTTP/1.1\r\n\(field)\r\nContent-Length: \(body.utf8.count)\r\n\r\n\(body)"
    }

    @Test func `pipelined requests are answered in turn, in either spelling`() throws {
        let first = post("/v3/kv/range", #"{"key":"YQ==","range_end":"Yg==","unknown":"}\""}"#)
        let client = try Client(bench, first + post("/v3beta/kv/range", #" {"key":"YQ==","rangeEnd":"Yg=="}"#))
        try bench.keyspace.answer(Etcdserverpb_RangeResponse.with { $0.count = 2 })
        #expect(try client.read().hasSuffix("\r\n\r\n{\(header),\"count\":\"2\"}"))
        try bench.keyspace.answer(Etcdserverpb_RangeResponse.with { $0.kvs = [.with { $0.key = Data(count: 1_000) }] })
        #expect(try client.read().contains(#""code":8,"message":"kv: the response is too large"#))
        #expect(bench.keyspace.commands == .init(repeating: .step(.range(.init(.init(prefix: bytes("a"))))), count: 2))
    }

    @Test(arguments: [#"YWI+\nYQ==\n"#, #"YW\r\nI+YQ=\u000a="#, #"YWI\u002BYQ\u003d\u003d"#])
    func `line breaks and escapes in Base64 are accepted`(text: String) throws {
        _ = try Client(bench, post("/v3/kv/put", #"{"other":"\"\\","key":"\#(text)","value":"\#(text)"}"#))
        #expect(bench.keyspace.commands == [.step(.put(EtcdPut(bytes("ab>a"), bytes("ab>a"))))])
    }

    @Test(arguments: [#""lease":"1\n2""#, #""value":"YQ\\n==""#, #""value":"\u0022""#, #""value":"\u4""#])
    func `other escapes are refused`(field: String) throws {
        #expect(try Client(bench, post("/v3/kv/put", #"{"key":"YQ==",\#(field)}"#)).read().hasPrefix("HTTP/1.1 400"))
    }

    @Test(arguments: [true, false]) func `a long range is one object, or else its connection breaks`(
        isWhole: Bool
    ) throws {
        let client = try Client(bench, post("/v3/kv/range", #"{"key":"YQ==","range_end":"eg=="}"#))
        bench.keyspace.answerInPieces()
        try bench.keyspace.supply(
            Etcdserverpb_RangeResponse(textFormatString: "kvs { key: 'a' } count: 3"),
            bytesLeft: 7
        )
        #expect(try client.read().hasSuffix(#"{\#(header),"kvs":[{"key":"YQ=="}"# + "\r\n"))
        if isWhole {
            let last = try Etcdserverpb_RangeResponse(textFormatString: "kvs { key: 'b' } more: true")
            try bench.keyspace.supply(last, bytesLeft: 0)
            #expect(try client.read().hasSuffix(#",{"key":"Yg=="}],"more":true,"count":"3"}"# + "\r\n0\r\n\r\n"))
        } else {
            bench.keyspace.fetches.last?(.failure(.refused(.compacted)))
            #expect(try client.read().isEmpty && !client.channel.isActive)
        }
    }

    @Test func `a transaction's response in pieces is refused with a status`() throws {
        let client = try Client(bench, post("/v3/kv/txn", "{}"))
        bench.keyspace.answerInPieces()
        try bench.keyspace.supply(Etcdserverpb_TxnResponse.with { $0.succeeded = true }, bytesLeft: 7)
        #expect(try client.read().hasPrefix("HTTP/1.1 429") && bench.keyspace.fetches.isEmpty)
    }

    @Test func `a watch outlives its body, and sends one line in each chunk`() throws {
        let client = try Client(bench, "")
        let body = #"{"create_request":{"key":"YQ=="}} {"progress_request":{}}"#
        for byte in bytes(post("/v3/watch", body, field: "Grpc-Metadata-Hasleader: true")) { client.send([byte]) }
        #expect(bench.keyspace.watchRequests == [.create(EtcdWatch(EtcdKeyRange(bytes("a")))), .progress])
        client.connection.look(.now() + .hours(1))
        try bench.keyspace.deliver(Etcdserverpb_WatchResponse.with { $0.created = true })
        #expect(try client.read().hasSuffix("\r\n{\"result\":{\(header),\"created\":true}}\n\r\n"))
        bench.keyspace.sink?.leaderIsMissing()
        #expect(try client.read().hasSuffix("\"code\":14,\"message\":\"etcdserver: no leader\"}}\n\r\n0\r\n\r\n"))
    }

    @Test func `bad requests and probes get their statuses`() throws {
        bench.keyspace.leader = nil
        let deep = String(repeating: #"{"success":[{"request_txn":"#, count: 1_000)
        for (request, status, text) in [
            (post("/v3/kv/put", "{"), 400, "incomplete"), (post("/v3/kv/put", "[]"), 400, "expected an object"),
            (post("/v3/kv/txn", deep), 400, "too many operations"), (post("/v2/keys", ""), 404, "v3"),
            (post("/v3/kv/put", "{}", field: "Origin: null"), 403, "web pages"),
            (post("/v3/auth/user/add", "{}"), 501, "kvctl user"),
            (post("/v3alpha/maintenance/status", ""), 200, "3.6.0"),
            ("GET /health HTTP/1.1\r\n\r\n", 503, "NO LEADER"), ("GET /livez HTTP/1.1\r\n\r\n", 200, "ok"),
            ("OPTIONS /health HTTP/1.1\r\n\r\n", 503, "NO LEADER"), ("OPTIONS /livez HTTP/1.1\r\n\r\n", 200, "ok"),
            ("GET /health?serializable=true HTTP/1.1\r\n\r\n", 200, #""health":"true""#),
        ] {
            let answer = try Client(bench, request).read()
            #expect(answer.hasPrefix("HTTP/1.1 \(status)") && answer.contains(text), "\(answer)")
        }
        #expect(bench.keyspace.commands.isEmpty)
    }

    @Test func `an unfinished request is closed in time`() throws {
        for length in [10, 60] {
            let client = try Client(bench, String(post("/v3/kv/put", #"{"key":"YQ==","value":"YQ=="}"#).prefix(length)))
            client.connection.look(.now() + .hours(1))
            #expect(!client.channel.isActive)
        }
    }

    @Test func `mutated requests leave no memory charged`() throws {
        let body =
            #"{"compare":[{"target":"MOD","mod_revision":"5"}],"success":[{"request_put":{"key":"YQ==","lease":1}}]}"#
        let chunked =
            " HTTP/1.1\r\nExpect: 100-continue\r\nTransfer-Encoding: chunked\r\n\r\n2\r\n{}\r\n1\r\n \r\n0\r\n\r\n"
        let originals =
            [post("/v3/kv/txn", body)]
            + ["kv/put", "lease/keepalive", "auth/status"].map { "POST /v3/\($0)\(chunked)" }
        for seed in 0..<1_000 {
            var (numbers, input) = (Numbers(seed: UInt64(seed)), bytes(originals[seed % 4] + originals[seed % 3]))
            numbers.mutate(&input)
            let (client, cut) = (try Client(bench, ""), numbers.below(input.count))
            for part in [input[..<cut], input[cut...], []] {
                client.send(part)
                try bench.keyspace.answer(Etcdserverpb_TxnResponse())
                _ = try client.read()
            }
            _ = try? client.channel.finish()
            bench.keyspace.fail(.refused(.compacted))
            let budgets = [bench.server.callBudget, bench.server.limits.unfinished, bench.server.limits.unread]
            try #require(budgets.map(\.bytes) == [0, 0, 0], "seed \(seed)")
        }
    }
}
