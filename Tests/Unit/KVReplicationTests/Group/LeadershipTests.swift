import KVBase
import KVRaft
import Testing

@testable import KVReplication

struct LeadershipTests {
    @Test func `the successor is healthy if possible, and not the target of a failed transfer`() {
        let candidates: [Leadership.Candidate] = [
            .init(node: NodeID(2), match: 9, hasWrongClock: true), .init(node: NodeID(3), match: 8, isDiskFull: true),
            .init(node: NodeID(4), match: 7),
        ]
        #expect(Leadership.successor(among: candidates, lastTarget: nil) == NodeID(4))
        #expect(Leadership.successor(among: candidates, lastTarget: NodeID(4)) == NodeID(3))
        #expect(Leadership.successor(among: [candidates[2]], lastTarget: NodeID(4)) == NodeID(4))
    }

    @Test func `the successor is in a preferred zone, unless that node is unhealthy`() {
        var candidates: [Leadership.Candidate] = [
            .init(node: NodeID(2), match: 9), .init(node: NodeID(3), match: 8, zoneRank: -1),
        ]
        #expect(Leadership.successor(among: candidates, lastTarget: nil) == NodeID(3))
        candidates[1].isDiskFull = true
        #expect(Leadership.successor(among: candidates, lastTarget: nil) == NodeID(2))
    }

    @Test func `a leader that is heard from again is not counted as a change`() {
        var leadership = Leadership()
        let leaders = [ReplicaID(2), ReplicaID(2), nil, ReplicaID(2)]
        #expect(leaders.map { leadership.observe(role: .follower, term: 1, leader: $0) } == [true, false, true, true])
        #expect(leadership.leaderChanges == 1)
    }
}
