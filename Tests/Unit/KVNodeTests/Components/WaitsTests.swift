import KVBase
import KVController
import KVRaft
import KVRequests
import KVService
import Testing

@testable import KVRouting

struct WaitsTests {
    private let bench: ComponentBench
    private let waits: Waits

    init() throws {
        bench = try ComponentBench()
        let voters = [ReplicaID(1): NodeID(1)]
        let plan = ControllerCommand.Plan(
            cluster: bench.core.identity.cluster,
            featureLevel: FeatureLevel.floor,
            nodes: [NodeID(1): ["peer": "node1:7400"]],
            groups: [.controller: voters, GroupID(1): voters],
            shardMap: bench.core.cluster.shardMap
        )
        let entry = Entry(
            index: 1,
            term: 1,
            kind: .commands,
            time: 0,
            checksum: 0,
            payload: ControllerCommand.initialize(plan).encoded
        )
        _ = try bench.core.controller.apply(entry, wantsReplies: false) { _, _ in }
        bench.core.cluster.noteFeatureLevel()
        waits = Waits(bench.core, bench.router)
    }

    private func block(milliseconds: UInt64? = nil) -> Captured<OwnedReply?, ServiceError> {
        let reply = Captured<OwnedReply?, ServiceError>()
        let source = BlockingRequest.Source(key: Array("jobs".utf8), probe: [], take: [])
        let request = BlockingRequest(
            claim: ClaimStamp(client: 7, sequence: 0),
            sources: [source],
            timeoutMilliseconds: milliseconds
        )
        waits.block(request, completion: reply.take)
        bench.run()
        return reply
    }

    @Test func `a client without a timeout outlasts a long election and follows the leader`() {
        let reply = block()
        bench.run(for: .seconds(5))
        bench.elect(NodeID(2))
        bench.run(for: .milliseconds(60))
        bench.elect(NodeID(3), term: 2)
        bench.answer(WaitAnswer.elsewhere.encoded)
        bench.run(for: .milliseconds(60))
        bench.answer(WaitAnswer.reply(.success(OwnedReply(copying: Reply(.done)))).encoded)
        #expect(bench.transport.sent.map(\.node) == [NodeID(2), NodeID(3)])
        #expect(reply.value??.outcome == .done)
    }

    @Test func `a client with a short timeout still waits a second for a leader`() {
        let reply = block(milliseconds: 10)
        bench.run(for: .milliseconds(900))
        #expect(reply.error == nil)
        bench.run(for: .milliseconds(200))
        #expect(reply.error?.code == .noLeader)
    }

    @Test func `a client cannot block twice`() {
        #expect([block(), block()].map(\.error?.code) == [nil, .badRequest])
    }
}
