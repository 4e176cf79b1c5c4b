import KVBase
import KVEtcd
import KVRequests
import KVTestSupport
import SwiftProtobuf
import Testing

@testable import KVEtcdServer

struct EtcdRequestTests {
    private static let transaction = """
        compare { key: "a" range_end: "b" target: MOD result: LESS mod_revision: -5 }
        compare { key: "a" target: LEASE version: 4 }
        compare { key: "a" target: VALUE result: NOT_EQUAL value: "v" }
        success { request_put { key: "a" value: "v" lease: 3 prev_kv: true ignore_lease: true } }
        success { request_txn { success { request_delete_range { key: "a" range_end: "b" prev_kv: true } } } }
        failure { request_range {
            key: "a" range_end: "b" limit: 1 revision: 2 sort_order: DESCEND sort_target: MOD keys_only: true
            min_mod_revision: 3 max_mod_revision: 4 min_create_revision: 5 max_create_revision: 6 } }
        """

    @Test func `a transaction becomes a command, and its reply gets a header`() throws {
        let (bench, key, keys) = (EtcdBench(), EtcdKeyRange(bytes("a")), EtcdKeyRange(prefix: bytes("a")))
        let call = try bench.call("kv/txn", Self.transaction)
        var (put, range) = (EtcdPut(bytes("a"), bytes("v"), lease: 3), EtcdRange(keys))
        (put.returnsPrevious, put.keepsLease, range.isKeysOnly) = (true, true, true)
        (range.limit, range.revision, range.order, range.target) = (1, 2, .descending, .modRevision)
        (range.modRevisionMin, range.modRevisionMax, range.createRevisionMin, range.createRevisionMax) = (3, 4, 5, 6)
        let expected = EtcdTransaction(
            if: [
                .init(keys, .modRevision, .less, -5), .init(key, .lease, .equal, 0),
                .init(key, .value, .notEqual, 0, value: bytes("v")),
            ],
            then: [.put(put), .transaction(.init(if: [], then: [.delete(keys, returnsPrevious: true)]))],
            else: [.range(range)]
        )
        #expect(bench.keyspace.commands == [.step(.transaction(expected))])
        try bench.keyspace.answer(Etcdserverpb_TxnResponse.with { $0.succeeded = true })
        let (messages, status) = try call.read()
        let text = "header { cluster_id: 9 member_id: 1 revision: 7 raft_term: 3 } succeeded: true"
        #expect(try messages.map { try .init($0) } == [Etcdserverpb_TxnResponse(textFormatString: text)])
        #expect(status == "0" && bench.server.callBudget.bytes == 0)
    }

    @Test(arguments: [
        (ServiceError.Code.noLeader, "14 etcdserver: no leader"), (.unknownOutcome, "14 etcdserver: request timed out"),
        (.diskFull, "8 etcdserver: mvcc: database space exceeded"), (.overloaded, "8 etcdserver: too many requests"),
    ]) func `the node's errors get etcd's codes and texts`(_ code: ServiceError.Code, _ status: String) throws {
        let bench = EtcdBench()
        let call = try bench.call("kv/put", "key: 'a'")
        bench.keyspace.fail(.failed(ServiceError(code, "")))
        #expect(try call.status == status)
    }

    @Test func `oversized, deep, wide and invalid requests do not reach the keyspace`() throws {
        let bench = EtcdBench { $0.requestBytesMax = 4 }
        func status(_ message: [UInt8]) throws -> String? {
            try BenchCall(bench.server, "/etcdserverpb.KV/Txn", [message]).status
        }
        var deep: [UInt8] = []
        for level in 0..<2_000 {
            deep.append(lengthPrefixed: exchange(&deep, with: [level.isMultiple(of: 2) ? 0x22 : 0x12]))
        }
        for message in [deep, Array(repeatElement([0x0a, 0], count: 50_001).joined())] {
            #expect(try status(message) == "3 etcdserver: too many operations in txn request")
        }
        #expect(
            try status(.init(repeating: 0, count: 600_000))
                == "8 grpc: received message larger than max (600000 vs. 524292)"
        )
        #expect(try bench.call("kv/put", "key: 'abc'").status == "3 etcdserver: request is too large")
        #expect(try bench.call("kv/range", "sort_order: 9").status == "3 etcdserver: invalid sort option")
        #expect(try bench.call("/etcdserverpb.Cluster/MemberAdd").status?.hasSuffix("use 'kvctl member'") == true)
        #expect(bench.keyspace.commands.isEmpty)
    }

    @Test(arguments: [
        ("success {}", "key not found"), ("success {} success { request_range {} }", "key not found"),
        ("success { request_range {} } success {}", "key is not provided"),
        ("compare {} success {}", "key is not provided"),
        ("success { request_txn { failure {} } } failure { request_put {} }", "key not found"),
        ("success {} success {} success {}", "too many operations in txn request"),
        ("success { request_put { key: 'a' } } success { request_put { key: 'a' } } failure {}", "key not found"),
        ("success {} failure { request_range { key: 'a' sort_order: 9 } }", "key not found"),
        ("success { request_range { key: 'a' sort_order: 9 } } failure {}", "invalid sort option"),
    ]) func `an empty operation is reported in etcd's order of faults`(_ request: String, _ error: String) throws {
        let bench = EtcdBench { ($0.operationsMax, $0.requestBytesMax) = (2, 4) }
        #expect(try bench.call("kv/txn", request).status == "3 etcdserver: \(error)")
    }

    @Test func `mutated messages leave no memory charged`() throws {
        let original: [UInt8] = try Etcdserverpb_TxnRequest(textFormatString: Self.transaction).serializedBytes()
        let (bench, others) = (
            EtcdBench(), EtcdMethod.byGatewayPath.filter { $0.key != "cluster/member/list" }.map(\.value.path).sorted()
        )
        for seed in 0..<600 {
            var (numbers, message) = (Numbers(seed: UInt64(seed)), original)
            numbers.mutate(&message)
            let path = seed < 400 ? "/etcdserverpb.KV/Txn" : others[seed % others.count]
            _ = try BenchCall(bench.server, path, [message]).read()
            bench.keyspace.fail(.refused(.compacted))
            try #require(bench.server.callBudget.bytes == 0, "seed \(seed)")
        }
    }
}
