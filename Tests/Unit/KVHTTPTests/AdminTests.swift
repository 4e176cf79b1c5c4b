import HTTPTypes
import KVAdminModel
import KVBase
import KVRequests
import KVService
import Synchronization
import Testing

@testable import KVHTTP

/// Records requests, and returns canned replies.
final class FakeAdmin: Sendable {
    private let asked = Mutex<[String]>([])
    let refusal: ServiceError?

    init(refusal: ServiceError? = nil) {
        self.refusal = refusal
    }

    var calls: [String] { asked.withLock { $0 } }

    func note(_ text: String) { asked.withLock { $0.append(text) } }

    /// Records a request, and returns `reply` unless there is a refusal.
    func answer<Reply>(_ text: String, with reply: Reply) throws -> Reply {
        note(text)
        if let refusal { throw refusal }
        return reply
    }

    var handlers: [AdminHandler] {
        placementHandlers + [
            AdminHandler(\.members.list) { _ in Self.members },
            AdminHandler(\.members.add) { body, _ in try self.change(body.parsed()) },
            AdminHandler(\.members.remove) { try self.change(.remove($0.member())) },
            AdminHandler(\.members.promote) { try self.change(.promote($0.member())) },
            AdminHandler(\.members.replace) { body, call in try self.change(body.parsed(replacing: call.member())) },
            AdminHandler(\.members.transferLeadership) { body, _ in
                let (group, node) = try body.parsed()
                self.note("transfer \(group?.description ?? "-") \(node?.description ?? "-")")
                return [LeadershipTransfer(group: GroupID(1), target: NodeID(2), leader: NodeID(2))]
            },
            AdminHandler(\.members.stop) { body, _ in try self.answer("stop \(body.force == true)", with: true) },
            AdminHandler(\.shards.list) { _ in Self.shards },
            AdminHandler(\.shards.addGroup) { body, _ in try self.answer("group \(body.group ?? "-")", with: "2") },
            AdminHandler(\.shards.move) { body, _ in
                let (move, isDryRun) = (
                    ShardMove(shard: ShardID(3), from: GroupID(1), to: GroupID(2)), body.dryRun == true
                )
                return try self.answer(
                    "\(body.parsed()) \(isDryRun)",
                    with: ShardMoveReceipt([move], isDryRun: isDryRun)
                )
            },
        ]
    }

    private func change(_ change: MemberChange) throws -> MemberReceipt {
        try answer("\(change)", with: MemberReceipt(changed: true))
    }

    private static var members: ClusterMembers {
        let member = ClusterMembers.Member(
            id: NodeID(4),
            incarnation: nil,
            addresses: ["peer": "h:1"],
            isReachable: false,
            isVoter: true,
            state: .awaited,
            replicas: [.init(group: .controller, replica: ReplicaID(7), role: "learner", lag: 3)]
        )
        return ClusterMembers(cluster: ClusterID(high: 0, low: 1), leader: NodeID(1), members: [member])
    }

    private static var shards: ClusterShards {
        let shards = (0..<2).map { number in
            ClusterShards.Shard(
                id: ShardID(UInt32(number)),
                slots: number * 8_192..<(number + 1) * 8_192,
                group: GroupID(1),
                epoch: Epoch(3),
                target: number == 0 ? nil : GroupID(2)
            )
        }
        return ClusterShards(leader: NodeID(1), groups: [GroupID(1), GroupID(2)], shards: shards)
    }
}

struct AdminTests {
    @Test func `members are shown with text ids`() async throws {
        try await HTTPHarness.run(admin: FakeAdmin()) { harness async throws in
            let answer = try await harness.send(.get, "/admin/v1/members")
            #expect(answer.status == 200)
            #expect(answer.body.contains("\"id\":\"4\",\"incarnation\":null,\"role\":\"voter\",\"state\":\"awaited\""))
            #expect(answer.body.contains("{\"group\":\"0\",\"replica\":\"7\",\"role\":\"learner\",\"lag\":3}"))
        }
    }

    @Test func `shards are shown with their slots, and changes of groups and shards are asked for`() async throws {
        let admin = FakeAdmin()
        try await HTTPHarness.run(admin: admin) { harness async throws in
            let answer = try await harness.send(.get, "/admin/v1/shards")
            #expect(answer.status == 200)
            let second =
                "{\"shard\":\"1\",\"firstSlot\":8192,\"lastSlot\":16383,\"group\":\"1\",\"epoch\":3,\"movingTo\":\"2\"}"
            #expect(answer.body.contains(second), "\(answer.body)")
            #expect(try await harness.send(.post, "/admin/v1/groups").body == "{\"group\":\"2\"}\n")
            #expect(try await harness.send(.post, "/admin/v1/groups", body: "{\"group\":\"2\"}").status == 202)
            let path = "/admin/v1/shards/moves"
            let move = "{\"change\":\"move\",\"shard\":\"3\",\"group\":2}"
            let moved = try await harness.send(.post, path, body: move)
            #expect(moved.status == 202)
            #expect(moved.body == "{\"changed\":true,\"moves\":[{\"shard\":\"3\",\"from\":\"1\",\"to\":\"2\"}]}\n")
            for change in ["join", "leave"] {
                let body = "{\"change\":\"\(change)\",\"group\":2}"
                #expect(try await harness.send(.post, path, body: body).status == 202)
            }
            let plan = "{\"change\":\"rebalance\",\"dryRun\":true}"
            #expect(try await harness.send(.post, path, body: plan).body.hasPrefix("{\"changed\":false"))
            for wrong in ["{}", "{\"change\":\"split\"}", "{\"change\":\"move\",\"group\":2}", "{\"change\":\"join\"}"]
            {
                #expect(try await harness.send(.post, path, body: wrong).status == 400, "\(wrong)")
            }
        }
        #expect(
            admin.calls == [
                "group -", "group 2", "\(ParsedShardChange.move(ShardID(3), to: GroupID(2))) false",
                "\(ParsedShardChange.join(GroupID(2))) false",
                "\(ParsedShardChange.leave(GroupID(2))) false", "rebalance true",
            ]
        )
    }

    @Test func `each route asks for its change`() async throws {
        let admin = FakeAdmin()
        try await HTTPHarness.run(admin: admin) { harness async throws in
            let add = "{\"id\":\"4\",\"peer\":\"h:1\",\"role\":\"learner\"}"
            #expect(try await harness.send(.post, "/admin/v1/members", body: add).status == 202)
            #expect(try await harness.send(.post, "/admin/v1/members/4/promote").status == 202)
            #expect(try await harness.send(.delete, "/admin/v1/members/4").status == 202)
            let replace = "{\"by\":6,\"peer\":\"h:2\"}"
            #expect(try await harness.send(.post, "/admin/v1/members/2/replace", body: replace).status == 202)
            #expect(try await harness.send(.post, "/admin/v1/leadership", body: "{\"to\":\"2\"}").status == 200)
            #expect(try await harness.send(.post, "/admin/v1/stop", body: "{\"force\":true}").status == 202)
        }
        #expect(
            admin.calls == [
                "\(MemberChange.add(NodeID(4), peerAddress: "h:1", staysLearner: true))",
                "\(MemberChange.promote(NodeID(4)))", "\(MemberChange.remove(NodeID(4)))",
                "\(MemberChange.replace(NodeID(2), by: NodeID(6), peerAddress: "h:2", isKnownLost: false))",
                "transfer - 2", "stop true",
            ]
        )
    }

    @Test(arguments: [
        "{\"id\":\"0\",\"peer\":\"h:1\"}", "{\"id\":\"x\",\"peer\":\"h:1\"}", "{\"id\":\"4\"}", "{\"peer\":\"h:1\"}",
        "{\"id\":\"4\",\"peer\":\"h:1\",\"role\":\"king\"}", "{\"id\":\"4\",\"pear\":\"h:1\"}", "[]", "{",
        "{\"id\":\"4\",\"peer\":\"h:1\",\"role\":null}",
    ])
    func `a body that makes no sense is refused`(body: String) async throws {
        let admin = FakeAdmin()
        try await HTTPHarness.run(admin: admin) { harness async throws in
            #expect(try await harness.send(.post, "/admin/v1/members", body: body).status == 400)
        }
        #expect(admin.calls.isEmpty)
    }

    @Test(arguments: [
        (HTTPRequest.Method.put, "members", "GET, HEAD, POST"), (.post, "shards", "GET, HEAD"),
        (.get, "shards/moves", "POST"),
        (.delete, "groups", "POST"), (.get, "stop", "POST"), (.get, "members/2", "DELETE"),
        (.get, "members/2/promote", "POST"),
    ])
    func `a method that a route does not take is 405 with Allow`(
        method: HTTPRequest.Method,
        route: String,
        allow: String
    ) async throws {
        let admin = FakeAdmin()
        try await HTTPHarness.run(admin: admin) { harness async throws in
            let answer = try await harness.send(method, "/admin/v1/" + route)
            #expect(answer.status == 405)
            #expect(answer.headers[.allow] == allow)
        }
        #expect(admin.calls.isEmpty)
    }

    @Test(arguments: [
        (HTTPRequest.Method.put, "members?x=1", 400, "unknown parameter 'x'"),
        (.put, "members/0", 400, "not a node id"),
        (.post, "members/2/demote", 404, #"unknown path '/admin/v1/members/2/demote'""#),
        (.put, "hot?x=1", 405, "use GET, HEAD"), (.get, "big?scan=1&top=1", 400, #"allowed: scan""#),
        (.get, "users/a%20b/nothing", 400, "bad_request"), (.get, "users/a/tokens", 405, "use PUT, DELETE; see"),
        (.get, "users/a/b/c/d", 404, "keys are at"), (.put, "snapshots/a/b", 405, "use GET, HEAD, DELETE"),
    ])
    func `a request with several faults gets the error of the first check`(
        method: HTTPRequest.Method,
        route: String,
        status: Int,
        text: String
    ) async throws {
        try await HTTPHarness.run(admin: FakeAdmin()) { harness async throws in
            let answer = try await harness.send(method, "/admin/v1/" + route)
            #expect(answer.status == status && answer.body.contains(text), "\(answer.body)")
        }
    }

    @Test func `a request is counted under its path up to the first value`() async throws {
        try await HTTPHarness.run(admin: FakeAdmin()) { harness async throws in
            try await harness.send(.post, "/admin/v1/members/4/promote")
            let line = #"requests_total{transport="http",method="POST",endpoint="/admin/v1/members/{id}",code="202"} 1"#
            #expect(try await harness.send(.get, "/metrics").body.contains(line))
        }
    }

    @Test(arguments: ["leadership", "stop", "groups", "members", "members/2/replace"])
    func `what a route cannot do is refused and not passed over`(route: String) async throws {
        let admin = FakeAdmin()
        try await HTTPHarness.run(admin: admin) { harness async throws in
            let answer = try await harness.send(.post, "/admin/v1/" + route, body: "{\"dryRun\":true}")
            #expect(answer.status == 400)
            #expect(answer.body.contains("unknown field 'dryRun'"), "\(answer.body)")
        }
        #expect(admin.calls.isEmpty)
    }

    @Test func `a dry run is asked for by true or false and nothing else`() async throws {
        let admin = FakeAdmin()
        try await HTTPHarness.run(admin: admin) { harness async throws in
            for (flag, status) in [
                ("true", 202), ("\"true\"", 202), ("false", 202), ("\"false\"", 202), ("\"yes\"", 400),
                ("\"True\"", 400), ("\"\"", 400), ("1", 400), ("[]", 400),
            ] {
                let body = "{\"change\":\"rebalance\",\"dryRun\":\(flag)}"
                #expect(try await harness.send(.post, "/admin/v1/shards/moves", body: body).status == status, "\(flag)")
            }
        }
        #expect(admin.calls == ["rebalance true", "rebalance true", "rebalance false", "rebalance false"])
    }

    @Test func `a refusal keeps its code and message, and says who leads`() async throws {
        let error = ServiceError(.conflict, "a majority is 2", leader: NodeID(3))
        try await HTTPHarness.run(admin: FakeAdmin(refusal: error)) { harness async throws in
            let answer = try await harness.send(.delete, "/admin/v1/members/2")
            #expect(answer.status == 409)
            #expect(answer.body.contains("\"code\":\"conflict\",\"message\":\"a majority is 2\""))
            #expect(answer.body.contains("\"leader\":{\"id\":\"3\"}"))
        }
    }
}
