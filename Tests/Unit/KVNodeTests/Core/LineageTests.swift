import KVBase
import KVController
import KVReplication
import KVTransport
import Testing

@testable import KVNodeCore

struct LineageTests {
    private let old = ClusterID(high: 0x1234_5678_9abc_def0, low: 0x0fed_cba9_8765_4321)
    private let unrelated = ClusterID(high: 5, low: 0x1111_1111_2222_2222)
    private let second: UInt64 = 1_000_000_000

    /// The identity of node 2, which has recorded node 1's incarnation.
    private func identity(in cluster: ClusterID) -> NodeIdentity {
        var identity = NodeIdentity(cluster: cluster, node: NodeID(2), incarnation: Incarnation(22))
        identity.peers[NodeID(1)] = Incarnation(11)
        return identity
    }

    private func hello(in cluster: ClusterID, incarnation: UInt64 = 11) -> PeerHello {
        PeerHello(
            cluster: cluster,
            node: NodeID(1),
            incarnation: Incarnation(incarnation),
            protocolRange: 1...1,
            featureLevel: 1,
            addresses: [:],
            isBlank: false
        )
    }

    @Test func `ids show how clusters are related over two recoveries`() {
        func lineage(of other: ClusterID, from own: ClusterID) -> Lineage? {
            Lineage.of(hello(in: other, incarnation: 99), identity(in: own), ControllerState())
        }
        let child = old.successor(random: 10, sharedUntilMs: 1_772_366_400_123)
        #expect(child.sharedUntilMs == 1_772_366_400_000 && old.successor(random: 10).sharedUntilMs == nil)
        for descendant in [child, child.successor(random: 20)] {
            #expect(lineage(of: descendant, from: old) == .successor)
            #expect(lineage(of: old, from: descendant) == .predecessor)
            #expect(lineage(of: old.successor(random: 30), from: descendant) == .sibling)
            #expect(lineage(of: unrelated, from: descendant) == nil)
        }
        #expect(lineage(of: child.successor(random: 20), from: child) == .successor)
    }

    @Test func `a recovery by the first release is recognized by the member's incarnation`() throws {
        var state = ControllerState()
        let replicas = [ReplicaID(1): NodeID(1)]
        let plan = ControllerCommand.Plan(
            cluster: old,
            featureLevel: 1,
            nodes: [NodeID(1): ["peer": "one:1"]],
            groups: [.controller: replicas, GroupID(1): replicas],
            shardMap: try ShardMap(shardCount: 1, group: GroupID(1))
        )
        _ = state.apply(.initialize(plan))
        _ = state.apply(.nodeAnnounced(NodeID(1), Incarnation(11), addresses: ["peer": "one:1"]))
        #expect(Lineage.of(hello(in: unrelated), identity(in: old), state) == .successor)
        #expect(Lineage.of(hello(in: unrelated, incarnation: 99), identity(in: old), state) == nil)
        let recovered = NodeIdentity(cluster: ClusterID(high: 7, low: 7), node: NodeID(2), incarnation: Incarnation(22))
        #expect(Lineage.of(hello(in: unrelated), recovered, state) == .sibling)
        #expect(Lineage.of(hello(in: old), recovered, state) == .predecessor)
    }

    @Test(arguments: [Lineage.successor, .predecessor, .sibling])
    func `only a successor supersedes by answering at a member's address`(lineage: Lineage) {
        let peers = Peers(idleNanoseconds: second)
        let supersedes = peers.noteRelated(
            hello(in: unrelated),
            lineage,
            dialedAs: NodeID(1),
            own: identity(in: old),
            now: 0
        )
        #expect(supersedes == (lineage == .successor))
    }

    @Test func `a caller supersedes only as a member that has been missing since the start`() {
        func secondsUntilSuperseded(incarnation: UInt64, wasRunning: Bool) -> UInt64? {
            let peers = Peers(idleNanoseconds: second)
            if wasRunning { peers.noteConnected(hello(in: old)) }
            _ = peers.noteDisconnected(NodeID(1))
            let caller = hello(in: old.successor(random: 10), incarnation: incarnation)
            return (0..<100).first {
                peers.noteRelated(caller, .successor, dialedAs: nil, own: identity(in: old), now: $0 * second)
            }
        }
        #expect(secondsUntilSuperseded(incarnation: 11, wasRunning: false) == 5)
        #expect(secondsUntilSuperseded(incarnation: 11, wasRunning: true) == nil)
        #expect(secondsUntilSuperseded(incarnation: 99, wasRunning: false) == nil)
    }

    @Test func `a related node is forgotten once it has entered this cluster`() {
        var related = RelatedClusters()
        _ = related.note(hello(in: old), .predecessor, now: 0)
        related.forget(hello(in: old.successor(random: 2)))
        #expect(related.alarmTexts(now: second).isEmpty)
    }

    @Test func `related nodes are remembered for half a minute, and only 64 of them`() {
        var related = RelatedClusters()
        for number in 0..<UInt64(100) {
            _ = related.note(hello(in: old.successor(random: 2 * number)), .successor, now: 0)
        }
        #expect(related.alarmTexts(now: 29 * second).count == 64)
        #expect(related.alarmTexts(now: 30 * second).isEmpty)
    }
}
