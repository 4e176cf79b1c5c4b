import HTTPTypes
import KVAdminModel
import KVBase
import KVRequests
import KVService
import Testing

@testable import KVHTTP

extension FakeAdmin {
    var placementHandlers: [AdminHandler] {
        var placement = ClusterPlacement()
        placement.groups = [.init(id: GroupID(2))]
        placement.groups[0].nodes = ["4", "5"]
        placement.waiting = [.init(.drain, isBlocked: true, "zone \"a\" is full")]
        var plan = PlacementPlan()
        plan.steps = [PlacementStep(.drop, GroupID(2), from: NodeID(4)).report]
        return [
            AdminHandler(\.placement.status) { [placement] _ in placement },
            AdminHandler(\.placement.plan) { [plan] _ in plan },
            AdminHandler(\.placement.change) { [plan] body, _ in
                try self.answer("\(body.parsed()) \(body.dryRun == true)", with: plan)
            },
            AdminHandler(\.zones.standby) { [plan] body, _ in try self.answer("\(body.parsed())", with: plan) },
            AdminHandler(\.zones.switchSites) { [plan] body, _ in try self.answer("\(body.parsed())", with: plan) },
            AdminHandler(\.zones.prefer) { [plan] body, _ in try self.answer("\(body.parsed())", with: plan) },
        ]
    }
}

struct PlacementRouteTests {
    private static let path = "/admin/v1/placement"
    private static let orders: [(String, ParsedPlacementChange)] = [
        (#""on""#, .turnOn(replicas: nil)), (#""on","replicas":5"#, .turnOn(replicas: 5)), (#""pause""#, .pause),
        (#""resume""#, .resume), (#""divide""#, .agreeToDivide),
        (#""move","group":2,"from":"3","to":4"#, .move(GroupID(2), from: NodeID(3), to: NodeID(4))),
        (#""pin","group":2"#, .pin(GroupID(2))), (#""unpin","group":2"#, .unpin(GroupID(2))),
        (#""addGroup","like":2"#, .addGroup(like: GroupID(2))), (#""removeGroup","group":2"#, .removeGroup(GroupID(2))),
        (#""drain","node":3"#, .drain(NodeID(3))), (#""cancelDrain","node":3"#, .cancelDrain(NodeID(3))),
    ]

    @Test func `placement and plan have text ids, and null for unknown values`() async throws {
        try await HTTPHarness.run(admin: FakeAdmin()) { http async throws in
            let placement = try await http.send(.get, Self.path).body
            #expect(
                placement.contains(
                    #"{"id":"2","leader":null,"nodes":["4","5"],"shards":[],"bytes":0,"pinned":false,"standbyNodes":[]}"#
                )
            )
            #expect(placement.contains(#""waiting":[{"goal":"drain","blocked":true,"text":"zone \"a\" is full"}]"#))
            let plan = try await http.send(.get, Self.path + "/plan").body
            #expect(plan.contains(#"{"kind":"drop","goal":null,"group":"2","from":"4","to":null,"#))
            _ = try JSONValue(Array(plan.utf8))
        }
    }

    @Test(arguments: [false, true]) func `each order reaches the node`(isDryRun: Bool) async throws {
        let admin = FakeAdmin()
        try await HTTPHarness.run(admin: admin) { http async throws in
            for (fields, _) in Self.orders {
                let body = #"{"change":\#(fields),"dryRun":\#(isDryRun)}"#
                #expect(try await http.send(.post, Self.path, body: body).status == 202, "\(body)")
            }
        }
        #expect(admin.calls == Self.orders.map { "\($0.1) \(isDryRun)" })
    }

    @Test(arguments: [
        (#""off""#, "expected one of on, pause"), (#""on","replicas":4"#, "expected 3 or 5"),
        (#""pause","group":2"#, "does not take 'group'"), (#""move","group":2,"to":4"#, "'from' is missing"),
        (#""addGroup""#, "'like' is missing"), (#""drain","node":0"#, "not a node id"),
        (#""drain","node":3,"dry_run":true"#, "unknown field 'dry_run'"),
    ])
    func `a malformed order is explained and does not reach the node`(fields: String, reason: String) async throws {
        let admin = FakeAdmin()
        try await HTTPHarness.run(admin: admin) { http async throws in
            let answer = try await http.send(.post, Self.path, body: #"{"change":\#(fields)}"#)
            #expect(answer.status == 400 && answer.body.contains(reason), "\(answer.body)")
        }
        #expect(admin.calls.isEmpty)
    }

    @Test func `a change of roles reaches the node only with valid names of zones`() async throws {
        let admin = FakeAdmin()
        try await HTTPHarness.run(admin: admin) { http async throws in
            for (path, body, status) in [
                ("standby", #"{"zones":"dr","cancel":true}"#, 202), ("switch", #"{"zones":"dr"}"#, 202),
                ("preference", #"{"zones":""}"#, 202), ("preference", "{}", 400), ("switch", #"{"zones":""}"#, 400),
                ("standby", #"{"zones":"a,,b"}"#, 400),
            ] {
                #expect(try await http.send(.post, "/admin/v1/zones/" + path, body: body).status == status, "\(body)")
            }
        }
        let changes: [ZoneChange] = [
            .cancelStandby(["dr"]), .switchSites(to: ["dr"], acceptsFewerReplicas: false), .prefer([]),
        ]
        #expect(admin.calls == changes.map { "\($0)" })
    }

    @Test func `a refused order is 409 with the reason`() async throws {
        try await HTTPHarness.run(admin: FakeAdmin(refusal: ServiceError(.conflict, "node 4 is full"))) {
            http async throws in
            let answer = try await http.send(.post, Self.path, body: #"{"change":"drain","node":3}"#)
            #expect(answer.status == 409 && answer.body.contains("node 4 is full"))
        }
    }
}
