import KVBase
import KVController
import KVRaft
import KVReplication
import Testing

@testable import KVNodeCore

struct MembershipPartsTests {
    @Test func `a stamp is appended to the bytes of the earlier release, and outlasts a change without one`() throws {
        let configuration = Configuration(voters: [ReplicaID(1)])
        let plain = GroupMembership(configuration: configuration, nodes: [ReplicaID(1): NodeID(2)])
        #expect(plain.encoded == [7, 1, 0, 1, 1, 0, 0, 0, 1, 1, 2])
        #expect(GroupMembership.Context(newcomers: [:], stamp: nil).encoded == [0])
        let sealed = plain.changed(to: configuration, try .init(decoding: [0, 1, 9, 1]))
        #expect(sealed.encoded == plain.encoded + [1, 9, 1])
        #expect(try GroupMembership(decoding: sealed.encoded).stamp == .init(controllerIndex: 9, isSeal: true))
        #expect(sealed.changed(to: configuration, try .init(decoding: [])).stamp == .init(controllerIndex: 9))
    }

    @Test(arguments: [[0, 2, 9, 1], [0, 1, 9], [0, 1, 9, 2], [0, 1, 9, 1, 0]] as [[UInt8]])
    func `a malformed stamp is refused`(bytes: [UInt8]) {
        #expect(throws: (any Error).self) { try GroupMembership.Context(decoding: bytes) }
    }

    @Test func `a fact passes once per period, and the filter is bounded`() {
        var filter = RepeatFilter()
        let times = [0, 1, RepeatFilter.periodNanoseconds]
        #expect(times.map { filter.admits([1], now: $0) } == [true, false, true])
        let admitted = (0..<5_000).count { filter.admits(Array("\($0)".utf8), now: 1_000_000_000) }
        #expect(admitted == RepeatFilter.countMax)
    }

    @Test func `a group with a dead voter can move another voter, but can neither stop nor drop it`() {
        let quorum = GroupQuorum(
            group: GroupID(4),
            voters: [(NodeID(1), .fit), (NodeID(2), .fit), (NodeID(3), .unreachable)]
        )
        #expect(quorum.refusal(of: .moved, NodeID(1)) == nil)
        #expect(quorum.refusal(of: .stopped, NodeID(9)) == nil)
        #expect(quorum.refusal(of: .stopped, NodeID(1)) != nil)
        #expect(
            quorum.refusal(of: .removed, NodeID(1))
                == "without node 1, group 4 has 2 voters, of which 1 (2) can be reached; a majority is 2"
        )
    }

    @Test func `an introduction names a demoted voter until the demotion is confirmed`() throws {
        let demoting = try ControllerState.fiveNodes().applying([.voteChanged(NodeID(2), isVoter: false)])
        let introduction = Introduction(demoting, controllerIndex: 7)
        #expect(introduction.members[NodeID(2)] == .init(incarnation: Incarnation(2), address: "n2:1"))
        #expect(try Introduction(decoding: introduction.encoded) == introduction)
        let done = demoting.applying([
            .replicasConfirmed(ready: [.init(.controller, ReplicaID(2))], gone: [], reversals: 1)
        ])
        #expect(Introduction(done, controllerIndex: 8).members.keys.map(\.rawValue).sorted() == [1, 3, 4, 5])
    }
}
