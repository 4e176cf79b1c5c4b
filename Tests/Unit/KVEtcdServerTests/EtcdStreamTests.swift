import Foundation
import KVEtcd
import KVRequests
import NIOCore
import NIOEmbedded
import NIOHTTP2
import SwiftProtobuf
import Testing

@testable import KVEtcdServer
@testable import KVGRPC

struct EtcdStreamTests {
    private let bench = EtcdBench { $0.callBytesMax = 100_000 }
    private var keyspace: ScriptedKeyspace { bench.keyspace }

    @Test func `a half-closed watch goes on, and reports only the bytes that the client has read`() throws {
        let creation = "create_request { key: 'a' start_revision: 2 filters: NODELETE prev_kv: true watch_id: 4 }"
        let call = try bench.call("watch", creation, "", "progress_request {}", "cancel_request { watch_id: 5 }")
        var watch = EtcdWatch(EtcdKeyRange(bytes("a")), from: 2)
        (watch.omitsDeletions, watch.wantsPrevious, watch.id) = (true, true, 4)
        #expect(keyspace.watchRequests == [.create(watch), .progress, .cancel(id: 5)])
        try keyspace.deliver(
            Etcdserverpb_WatchResponse.with { $0.events = [.with { $0.kv.value = Data(count: 70_000) }] }
        )
        keyspace.sink?.leaderIsMissing()
        #expect(keyspace.readBytes == 0)
        #expect(try call.status == nil)
        #expect(keyspace.readBytes == 70_012)
        call.table.stop()
        #expect(try call.status == "14 etcdserver: server stopped")
        #expect(keyspace.sink == nil)
    }

    @Test func `a watch ends at its deadline, or without a leader if it asks for one`() throws {
        let strict = try bench.call("watch", metadata: ["hasleader": "true"])
        keyspace.sink?.leaderIsMissing()
        #expect(try strict.status == "14 etcdserver: no leader")
        let timed = try bench.call("watch", metadata: ["grpc-timeout": "5S"])
        timed.table.look(.now() + .seconds(6))
        #expect(try timed.status == "4 context deadline exceeded")
        #expect(keyspace.sink == nil)
    }

    @Test func `a watcher that does not read is reset with a code after which clients resume`() throws {
        let call = try bench.call("watch")
        try keyspace.deliver(Etcdserverpb_WatchResponse())
        // This task runs after the response is written, and before it is flushed.
        call.channel.eventLoop.assumeIsolated().execute { call.table.look(.now() + .seconds(61)) }
        call.channel.embeddedEventLoop.run()
        var codes: [HTTP2ErrorCode] = []
        while let frame = try call.channel.readOutbound(as: HTTP2Frame.self) {
            if case .rstStream(let code) = frame.payload { codes.append(code) }
        }
        #expect(codes == [.internalError])
    }

    @Test(arguments: [true, false]) func `a watch without memory ends as UNAVAILABLE`(isInNode: Bool) throws {
        let bench = EtcdBench { $0.transport.unreadBytesMax = 1 }
        let call = try bench.call("watch")
        if isInNode { bench.keyspace.sink?.streamFailed(ServiceError(.overloaded, "")) }
        try bench.keyspace.deliver(Etcdserverpb_WatchResponse())
        #expect(try call.status?.hasPrefix("14 ") == true)
    }

    @Test func `a long range is one message, whose pieces are fetched as the client reads`() throws {
        let call = try bench.call("kv/range", "key: 'a' range_end: 'z'")
        keyspace.answerInPieces()
        try keyspace.supply(Etcdserverpb_RangeResponse(textFormatString: "kvs { key: 'a' } count: 2"), bytesLeft: 5)
        #expect(keyspace.fetches.isEmpty)
        call.channel.embeddedEventLoop.run()
        try keyspace.supply(Etcdserverpb_RangeResponse(textFormatString: "kvs { key: 'b' }"), bytesLeft: 0)
        let (messages, status) = try call.read()
        #expect(try messages.map { try Etcdserverpb_RangeResponse($0).kvs.flatMap(\.key) } == [bytes("ab")])
        #expect(status == "0" && keyspace.fetches.isEmpty && bench.server.limits.unread.bytes == 0)
    }

    @Test func `renewals are answered in order, and their number is limited`() throws {
        let call = try bench.call("lease/keepalive", "ID: 1", "ID: 2")
        for id: Int64 in [2, 1] { try keyspace.answer(Etcdserverpb_LeaseKeepAliveResponse.with { $0.id = id }) }
        let (messages, status) = try call.read()
        #expect(try messages.map { try Etcdserverpb_LeaseKeepAliveResponse($0).id } == [1, 2])
        #expect(status == "0")
        let flood = try BenchCall(
            bench.server,
            "/etcdserverpb.Lease/LeaseKeepAlive",
            .init(repeating: [], count: 1_000)
        )
        #expect(try flood.status?.hasPrefix("14 kv: the node has no memory") == true)
        #expect(keyspace.pending.count == 256)
    }

    @Test(arguments: [true, false])
    func `a lock is granted after the older key is gone, if its own key still exists`(_ exists: Bool) throws {
        let call = try bench.call("lock/lock", "name: 'l' lease: 255")
        try answer("succeeded: true")
        try answer("succeeded: true responses { response_range { kvs { key: 'l/1' } } }")
        var watch = EtcdWatch(EtcdKeyRange(bytes("l/1")), from: 8)
        watch.omitsPuts = true
        #expect(keyspace.watchRequests == [.create(watch)])
        try keyspace.deliver(Etcdserverpb_WatchResponse(textFormatString: "events { type: DELETE }"))
        #expect(try call.status == nil)
        try answer("succeeded: \(exists)")
        if !exists { try answer("") }
        let (messages, status) = try call.read()
        #expect(try messages.map { try V3lockpb_LockResponse($0).key } == (exists ? [Data("l/ff".utf8)] : []))
        #expect(status == (exists ? "0" : "2 mutex: session is expired"))
        #expect(keyspace.pending.isEmpty && bench.server.callBudget.bytes == 0)
    }

    @Test(arguments: [true, false]) func `a cancelled lock deletes its key only if it created it`(_ isNew: Bool) throws
    {
        try bench.call("lock/lock", "name: 'l' lease: 255").table.reset(1, .cancel)
        try answer("succeeded: \(isNew)")
        let deletion = QueueEntry(key: bytes("l/ff"), lease: 255, createRevision: 7).deletion
        #expect(keyspace.commands.dropFirst() == (isNew ? [deletion] : []))
    }

    @Test func `a refusal inside a lock has the code UNKNOWN`() throws {
        let call = try bench.call("lock/lock", "name: 'l' lease: 255")
        keyspace.fail(.refused(.leaseNotFound))
        #expect(try call.status == "2 etcdserver: requested lease not found")
    }

    private func answer(_ text: String) throws { try keyspace.answer(Etcdserverpb_TxnResponse(textFormatString: text)) }
}
