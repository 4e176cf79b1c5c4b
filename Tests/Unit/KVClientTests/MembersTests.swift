import Foundation
import KVBase
import Synchronization
import Testing

@testable import KVClient

/// Fake nodes that serve member lists.
private struct Nodes {
    private(set) var servers: [FakeHTTPServer] = []

    /// Starts a node with scripted responses.
    mutating func start(_ answer: @escaping @Sendable (String) -> (Int, String)?) async throws -> Endpoint {
        let server = try await FakeHTTPServer.start(answer)
        servers.append(server)
        return server.endpoint
    }

    func stop() async throws {
        for server in servers { try await server.stop() }
    }

    static func members(leader: Int, at endpoint: Endpoint, further: String = "") -> String {
        """
        {"cluster":"c","leader":"\(leader)","members":[{"id":"\(leader)","role":"voter","state":"steady","reachable":true,
        "addresses":{"http":"\(endpoint)"},"replicas":[]}\(further)]}
        """
    }
}

struct MembersTests {
    private static let removed =
        "{\"code\":\"unavailable\",\"message\":\"node 1 was removed from the cluster; ask another\"}"

    /// A client with timeouts long enough for a busy machine.
    private static func client(_ endpoints: [Endpoint]) -> KVClient {
        KVClient(
            .init(
                endpoints: [],
                httpEndpoints: endpoints,
                requestTimeout: .seconds(600),
                connectTimeout: .seconds(300)
            )
        )
    }

    @Test func `nodes that were removed or cut off are passed over until a leader answers for itself`() async throws {
        var nodes = Nodes()
        // The leader's address is known only after its server has started.
        let place = Box()
        let leader = try await nodes.start { _ in (200, Nodes.members(leader: 3, at: place.endpoint)) }
        place.set(leader)
        let removed = try await nodes.start { _ in (503, Self.removed) }
        let dead = try await deadEndpoint()
        let stale = try await nodes.start { _ in (200, Nodes.members(leader: 9, at: dead)) }
        let hop = try await nodes.start { _ in (200, Nodes.members(leader: 3, at: leader)) }
        let far = try await nodes.start { _ in (200, Nodes.members(leader: 2, at: hop)) }
        let client = Self.client([removed, stale, far])
        #expect(try await client.members().leader == "3")
        // Without a reachable leader, the client falls back to another node's view.
        let poor = Self.client([removed, stale])
        #expect(try await poor.members().leader == "9")
        let none = Self.client([removed])
        await #expect(
            throws: ClientError.httpStatus(
                503,
                message: "unavailable: node 1 was removed from the cluster; ask another"
            )
        ) {
            try await none.members()
        }
        for client in [client, poor, none] { await client.shutdown() }
        try await nodes.stop()
    }

    @Test func `a change goes past a removed node, and says whether there was anything to change`() async throws {
        var nodes = Nodes()
        let place = Box()
        let leader = try await nodes.start { path in
            path == "/admin/v1/members"
                ? (200, Nodes.members(leader: 3, at: place.endpoint))
                : (202, "{\"accepted\":true,\"changed\":\(!path.contains("/1/"))}")
        }
        place.set(leader)
        let removed = try await nodes.start { _ in (503, Self.removed) }
        let client = Self.client([removed, leader])
        #expect(try await client.promoteMember("1") == false)
        #expect(try await client.promoteMember("2") == true)
        await client.shutdown()
        try await nodes.stop()
    }

    @Test func `a shard change with an unknown earlier outcome is reported as changed`() async throws {
        var nodes = Nodes()
        let tries = Mutex(0)
        let node = try await nodes.start { path in
            guard path == "/admin/v1/shards/moves" else { return (503, Self.removed) }
            let number = tries.withLock { tries in
                tries += 1
                return tries
            }
            return number == 1
                ? (504, "{\"code\":\"timeout\",\"message\":\"no answer in time\"}")
                : (202, "{\"changed\":false,\"moves\":[]}")
        }
        let client = Self.client([node])
        let retried = try await client.moveShards(.rebalance)
        #expect(retried.moves.isEmpty && retried.isChanged)
        let again = try await client.moveShards(.rebalance)
        #expect(again.moves.isEmpty && !again.isChanged)
        await client.shutdown()
        try await nodes.stop()
    }

    @Test func `a shard has arrived once the leader of its new group shows it`() async throws {
        var nodes = Nodes()
        let groups = [
            "{\"id\":\"1\",\"role\":\"leader\",\"term\":3,\"shards\":[\"0\"]}",
            "{\"id\":\"2\",\"role\":\"follower\",\"term\":3,\"shards\":[\"1\"]}",
            "{\"id\":\"3\",\"role\":\"leader\",\"term\":3,\"shards\":[]}",
        ]
        let node = try await nodes.start { _ in
            (200, "{\"node\":\"1\",\"groups\":[\(groups.joined(separator: ","))]}")
        }
        let client = Self.client([node])
        for (shard, group, expected) in [("0", "1", true), ("1", "2", false), ("2", "3", false)] {
            #expect(
                await client.haveArrived([
                    ShardMove(shard: ShardID(reported: shard), from: GroupID(4), to: GroupID(reported: group))
                ]) == expected
            )
        }
        await client.shutdown()
        try await nodes.stop()
    }

    @Test func `without a majority a change says so, and not that the dead leader cannot be reached`() {
        let verdict = ClientError.httpStatus(503, message: "no_leader: 1 of 2 voters")
        let others: [ClientError] = [
            .cannotConnect("dead"), .connectionLost("dead"), .timedOut("dead"),
            .httpStatus(503, message: "not_leader: ask node 9"),
            .httpStatus(503, message: "unavailable: it is stopping"),
        ]
        for other in others {
            for order in [[verdict, other], [other, verdict], [other, verdict, other]] {
                var failure = KVClient.ChangeFailure()
                for error in order {
                    let mayAnotherTakeIt = failure.note(error)
                    #expect(mayAnotherTakeIt)
                }
                #expect(failure.error == verdict, "\(order)")
            }
        }
        var failure = KVClient.ChangeFailure()
        let mayAnotherTakeIt = failure.note(.httpStatus(409, message: "conflict"))
        #expect(!mayAnotherTakeIt)
    }

    @Test func `a refused change is not retried just before the deadline`() {
        var failure = KVClient.ChangeFailure()
        #expect(failure.leavesTime(.milliseconds(1), of: .seconds(5)))
        _ = failure.note(.httpStatus(503, message: "no_leader: group 0 has no leader"))
        #expect(failure.leavesTime(.milliseconds(300), of: .seconds(5)))
        #expect(!failure.leavesTime(.milliseconds(200), of: .seconds(5)))
        #expect(failure.leavesTime(.milliseconds(200), of: .seconds(1)))
        #expect(!failure.mayHaveBeenDone)
    }

    @Test func `transferring the leadership of an unknown or leaderless group fails`() async throws {
        var nodes = Nodes()
        let node = try await nodes.start { _ in
            (
                200,
                "{\"node\":\"1\",\"groups\":[{\"id\":\"0\",\"role\":\"leader\"},{\"id\":\"1\",\"role\":\"follower\"}]}"
            )
        }
        let client = Self.client([node])
        await #expect(throws: ClientError.httpStatus(404, message: "not_found: there is no group 77; groups are 0, 1"))
        {
            try await client.transferLeadership(of: "77", to: "1")
        }
        for target in [nil, "1"] {
            await #expect(
                throws: ClientError.unavailable(
                    "group 1 has no leader to transfer from: 1 of 1 members answer; see 'kvctl status'"
                )
            ) { try await client.transferLeadership(to: target) }
        }
        #expect(try await client.transferLeadership(of: "0", to: "1").isEmpty)
        await client.shutdown()
        try await nodes.stop()
    }

    @Test(arguments: [("3", true), ("300", false), ("900", false)])
    func `a learner has caught up once its leader says that it lacks little`(lag: String, expected: Bool) async throws {
        var nodes = Nodes()
        let node = try await nodes.start { _ in
            (
                200,
                "{\"node\":\"1\",\"groups\":[{\"id\":\"1\",\"role\":\"leader\",\"lastIndex\":900,\"lag\":{\"4\":\(lag)}}]}"
            )
        }
        let client = Self.client([node])
        var member = try JSONDecoder().decode(
            ClusterMembers.Member.self,
            from: Data("{\"id\":\"4\",\"reachable\":true,\"replicas\":[{\"group\":\"1\",\"role\":\"learner\"}]}".utf8)
        )
        #expect(await client.hasCaughtUp(member) == expected)
        member.isReachable = false
        #expect(await client.hasCaughtUp(member) == false)
        await client.shutdown()
        try await nodes.stop()
    }

    @Test func `an empty replica of a short log has not caught up`() async throws {
        var nodes = Nodes()
        let node = try await nodes.start { _ in
            (200, "{\"node\":\"1\",\"groups\":[{\"id\":\"1\",\"role\":\"leader\",\"lastIndex\":9,\"lag\":{\"4\":9}}]}")
        }
        let client = Self.client([node])
        let member = try JSONDecoder().decode(
            ClusterMembers.Member.self,
            from: Data("{\"id\":\"4\",\"reachable\":true,\"replicas\":[{\"group\":\"1\",\"role\":\"learner\"}]}".utf8)
        )
        #expect(await client.hasCaughtUp(member) == false)
        await client.shutdown()
        try await nodes.stop()
    }

    @Test func `a request skips a removed node without a backoff`() async throws {
        let removed = try await FakeServer.start { _, _ in
            .reply("-LOADING node 1 was removed from the cluster; ask another\r\n")
        }
        let other = try await FakeServer.start { _, _ in .reply("$1\r\nv\r\n") }
        // Any backoff would outlast the deadline, so success proves that there was none.
        let endpoints = [removed.endpoint, other.endpoint]
        let client = KVClient(
            .init(
                endpoints: endpoints,
                requestTimeout: .seconds(600),
                connectTimeout: .seconds(300),
                backOffMin: .seconds(3_600)
            )
        )
        #expect(try await client.get("k") == bytes("v"))
        await client.shutdown()
        try await removed.stop()
        try await other.stop()
    }
}

extension MembersTests {
    private static func answer(_ port: Int, _ json: String?) throws -> NodeAnswer<NodeStatus> {
        let endpoint = Endpoint(host: "h", port: port)
        guard let json else {
            return NodeAnswer(endpoint: endpoint, result: .failure(.cannotConnect("refused")), elapsed: .zero)
        }
        let status = try JSONDecoder().decode(NodeStatus.self, from: Data(json.utf8))
        return NodeAnswer(endpoint: endpoint, result: .success(status), elapsed: .zero)
    }

    private static func member(_ id: Int, peers: String) -> String {
        "{\"node\":\"\(id)\",\"ready\":true,\"groups\":[{\"id\":\"1\",\"role\":\"leader\"}],\"peers\":[\(peers)]}"
    }

    @Test func `non-members and removed nodes are noted, but do not affect the verdict`() throws {
        let peer = "{\"id\":\"2\",\"connected\":true,\"addresses\":{\"http\":\"h:2\"}}"
        let two = "{\"node\":\"2\",\"ready\":true,\"groups\":[],\"peers\":[]}"
        let removed = "{\"node\":\"3\",\"ready\":false,\"removed\":true,\"alarms\":[\"x\"],\"groups\":[],\"peers\":[]}"
        let answers = [try Self.answer(1, Self.member(1, peers: peer)), try Self.answer(2, two)]
        let verdict = ClusterVerdict(answers + [try Self.answer(3, removed), try Self.answer(4, nil)])
        #expect(verdict.isHealthy, "\(verdict.reasons)")
        #expect(verdict.notes.count == 2)
        #expect(
            verdict.notes.last
                == "h:4 does not answer and is not a member's address; unless its host will join, remove it from the endpoints"
        )
    }

    @Test func `a hot slot is noted, but leaves the cluster healthy`() throws {
        let hot = #"{"node":"1","ready":true,"alarms":["hot_slot: 7"],"groups":[{"id":"1","role":"leader"}]}"#
        let verdict = ClusterVerdict([try Self.answer(1, hot)])
        #expect(verdict.isHealthy && verdict.notes == ["node 1: hot_slot: 7"])
    }

    @Test(arguments: [(14, 14, nil), (14, 15, "'kvctl cluster finish-upgrade'"), (3, 14, "release 1.0.0")])
    func `an unfinished upgrade is noted`(level: Int, newest: Int, advice: String?) throws {
        let status = #"{"node":"1","ready":true,"featureLevel":\#(level),"featureLevelMax":\#(newest)}"#
        let notes = ClusterVerdict([try Self.answer(1, status), try Self.answer(2, #"{"node":"2"}"#)]).notes
        #expect(notes.map { $0.contains(advice ?? "none") } == (advice == nil ? [] : [true]))
    }

    @Test func `a user who lacks a grant cannot make the cluster unhealthy`() throws {
        let denying = #"{"node":"1","ready":true,"alarms":["etcd_grant_missing: app"],"groups":[]}"#
        #expect(ClusterVerdict([try Self.answer(1, denying)]).isHealthy)
    }

    @Test func `the peer list of a node that lost its data is ignored`() throws {
        let peer = "{\"id\":\"2\",\"connected\":false,\"addresses\":{\"http\":\"h:2\"}}"
        let founder = "{\"id\":\"3\",\"connected\":false,\"addresses\":{\"http\":\"h:3\"}}"
        let wiped = "{\"node\":\"2\",\"ready\":false,\"alarms\":[\"refused\"],\"groups\":[],\"peers\":[\(founder)]}"
        let answers = [
            try Self.answer(1, Self.member(1, peers: peer)), try Self.answer(2, wiped), try Self.answer(3, nil),
        ]
        let verdict = ClusterVerdict(answers)
        #expect(verdict.reasons == ["node 2 is not ready", "node 2: refused"])
        #expect(
            verdict.notes == [
                "h:3 does not answer and is not a member's address; unless its host will join, remove it from the endpoints"
            ]
        )
    }

    @Test func `an unreachable member makes the cluster unhealthy`() throws {
        let known = "{\"id\":\"2\",\"connected\":false,\"addresses\":{\"http\":\"h:2\"}}"
        let unknown = "{\"id\":\"2\",\"connected\":false,\"addresses\":{}}"
        let down = try Self.answer(2, nil)
        for peer in [known, unknown] {
            let verdict = ClusterVerdict([try Self.answer(1, Self.member(1, peers: peer)), down])
            #expect(verdict.reasons == ["h:2 does not answer (cannot connect: refused)"])
        }
        // An unreachable endpoint can be ruled out as a member only if the missing member's address is known.
        let nonMember = try Self.answer(4, nil)
        #expect(ClusterVerdict([try Self.answer(1, Self.member(1, peers: known)), down, nonMember]).reasons.count == 1)
        #expect(
            ClusterVerdict([try Self.answer(1, Self.member(1, peers: unknown)), down, nonMember]).reasons.count == 2
        )
        #expect(!ClusterVerdict([down, nonMember]).isHealthy)
    }
}

/// Holds an endpoint that is set after its server starts.
private final class Box: @unchecked Sendable {
    // SENDABLE: set before the first request.
    private(set) var endpoint = Endpoint(host: "127.0.0.1", port: 1)

    func set(_ endpoint: Endpoint) { self.endpoint = endpoint }
}
