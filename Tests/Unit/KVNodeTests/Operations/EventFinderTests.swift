import KVBase
import KVService
import Testing

@testable import KVOperations

struct EventFinderTests {
    private var finder = EventFinder(node: NodeID(1))
    private var facts = ClusterFacts()

    private static func nodes(_ ids: UInt64...) -> Set<NodeID> { Set(ids.map { NodeID($0) }) }

    init() {
        (facts.isReady, facts.reachable) = (true, Self.nodes(1, 2, 3))
        for id in facts.reachable { facts.layout.members[id] = .voter }
        facts.layout.groups = [GroupID(1): ClusterFacts.Holders(complete: facts.reachable)]
        facts.layout.owners = [GroupID(1), GroupID(1)]
        _ = finder.events(in: facts)
    }

    private mutating func expect(
        _ texts: [String],
        sourceLocation: SourceLocation = #_sourceLocation,
        after change: (inout ClusterFacts) -> Void
    ) {
        change(&facts)
        let found = finder.events(in: facts).map(\.event.text)
        #expect(found == texts, sourceLocation: sourceLocation)
    }

    @Test mutating func `a failover names the lost node, and then the new leader`() {
        expect(["Node 3 became unreachable.", "Node 1 was elected leader of groups 0 and 1."]) {
            ($0.reachable, $0.terms) = (Self.nodes(1, 2), [GroupID(1): 2, GroupID(0): 2])
        }
        expect([]) { _ in }
        expect(["Node 1 was elected leader of group 1."]) { $0.terms[GroupID(1)] = 4 }
        expect(["Node 3 became reachable."]) { $0.reachable = Self.nodes(1, 2, 3) }
    }

    @Test mutating func `a node that is cut off does not blame the others`() {
        expect(["Node 1 lost contact with the majority; it cannot reach nodes 2 and 3."]) {
            $0.reachable = Self.nodes(1)
        }
        expect([]) { _ in }
        expect(["Node 1 reaches the majority again."]) { $0.reachable = Self.nodes(1, 2, 3) }
    }

    @Test mutating func `only a lasting alarm is reported`() {
        expect([]) { $0.alarms = ["no_leader": "wait"] }
        expect([]) { $0.alarms = ["disk_low": "free some space"] }
        expect(["Node 1 raised the alarm disk_low: free some space."]) { _ in }
        expect([]) { $0.alarms = ["disk_low": "free more space"] }
        expect(["Node 1 cleared the alarm disk_low."]) { $0.alarms = [:] }
    }

    @Test mutating func `a new member gets a group and an old one leaves`() {
        let (group, new) = (GroupID(1), NodeID(4))
        expect(["Node 4 was added, and the cluster waits for it to start."]) { $0.layout.members[new] = .awaited }
        expect(["Node 4 joined the cluster."]) {
            ($0.layout.members[new], $0.reachable) = (.voter, Self.nodes(1, 2, 3, 4))
        }
        expect(["Node 3 began to leave the cluster.", "Group 1 is being copied to node 4."]) {
            $0.layout.members[NodeID(3)] = .leaving
            $0.layout.groups[group] = .init(complete: Self.nodes(1, 2, 3), arriving: [new], hasLeavingReplica: true)
        }
        expect([]) { $0.layout.groups[group] = .init(complete: Self.nodes(1, 2, 3, 4), hasLeavingReplica: true) }
        expect(["Node 3 left the cluster.", "Group 1 moved from node 3 to node 4."]) {
            ($0.layout.members[NodeID(3)], $0.reachable) = (nil, Self.nodes(1, 2, 4))
            $0.layout.groups[group] = .init(complete: Self.nodes(1, 2, 4))
        }
    }

    @Test mutating func `a shard moves to a new group`() {
        expect(["Group 2 was created on nodes 1, 2 and 3.", "Shard 1 moved from group 1 to group 2."]) {
            $0.layout.groups[GroupID(2)] = $0.layout.groups[GroupID(1)]
            $0.layout.owners[1] = GroupID(2)
        }
    }

    @Test mutating func `a split is told once, and not as a move`() throws {
        let split = try #require(ShardSplit(ShardID(0), 0..<8_192, at: 4_096, upper: ShardID(2)))
        expect(["Shard 0 was split, and shard 2 took slots 4096 to 8191."]) {
            $0.layout.owners.append(GroupID(1))
            $0.layout.splits = [split]
        }
        expect(["Shard 2 moved from group 1 to group 2."]) { $0.layout.owners[2] = GroupID(2) }
    }

    @Test mutating func `the changes that a starting node replays are not events`() {
        finder = EventFinder(node: NodeID(1))
        expect([]) { $0.isReady = false }
        expect([]) { ($0.isReady, $0.layout.members[NodeID(4)]) = (true, .voter) }
    }
}
