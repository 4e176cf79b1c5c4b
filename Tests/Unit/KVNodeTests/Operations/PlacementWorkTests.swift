import KVAdminModel
import KVBase
import KVPlacement
import KVService
import Testing

@testable import KVOperations

@Suite struct PlacementWorkTests {
    private let second: UInt64 = 1_000_000_000

    @Test func `a caller that arrives during a poll of reports waits for the next poll`() {
        var polls = ReportPolls()
        let members = [NodeID(1), NodeID(2)]
        _ = polls.enqueue {}
        let first = polls.begin()
        let accepted = (0..<2_000).count { _ in polls.enqueue {} }
        let early = polls.begin()
        let reports = [members[0]: NodeReport(), members[1]: NodeReport()]
        let called = polls.end(with: reports, asked: members, ranges: nil, now: 0)
        let next = polls.begin()
        #expect([first, early, next] == [true, false, true])
        #expect(called.count == 1 && accepted == 1_024)
        #expect([14, 15].map { polls.observations(now: $0 * second).nodes.count } == [2, 0])
    }

    @Test(arguments: [(true, 2), (false, 28)])
    func `the driver runs rarely at rest, and slows down while it waits`(isAtRest: Bool, runsInTenSeconds: Int) {
        var pace = DriverPace()
        var runs = 0
        for now in stride(from: 0, to: 10 * second, by: 50_000_000) where pace.begin(.init(appliedIndex: 1), now: now) {
            pace.finish(isAtRest: isAtRest, tookNanoseconds: 0, now: now)
            runs += 1
        }
        #expect(runs == runsInTenSeconds)
    }

    @Test func `a report has the documented bytes, and no part of them decodes`() throws {
        var replica = GroupReport.Replica(id: ReplicaID(11), node: NodeID(12), role: .learner)
        (replica.lag, replica.arrivedBytes, replica.needsSnapshot) = (13, 14, true)
        var group = GroupReport(id: GroupID(7), leader: NodeID(8), term: 9)
        (group.logTime, group.replicas, group.shardBytes) = (10, [replica], [ShardID(15): 16])
        var report = NodeReport()
        (report.zone, report.capacityBytes, report.usedBytes, report.isLogFull) = ("a", 30, 3, true)
        (report.multiSlotAgeSeconds, report.stoppedGroups, report.handedGroups) = (4, [GroupID(5)], [GroupID(6)])
        report.groups = [group]
        let bytes: [UInt8] = [1, 97, 30, 3, 2, 1, 4, 1, 5, 1, 6, 1, 7, 8, 9, 10, 1, 1, 11, 12, 1, 13, 14, 5, 1, 15, 16]
        #expect(report.encoded == bytes)
        #expect(try NodeReport(decoding: bytes) == report)
        for count in bytes.indices { #expect((try? NodeReport(decoding: Array(bytes[..<count]))) == nil) }
        (report.foreignBytes, report.groups[0].servedCost) = ([ShardID(17): 18], 19)
        #expect(report.encoded(version: 0) == bytes)
        #expect(report.encoded == bytes + [1, 17, 18, 19])
        #expect(try NodeReport(decoding: report.encoded) == report)
        report.groups[0].keyspaceBytes = [ShardID(15): 20]
        #expect(report.encoded == bytes + [1, 17, 18, 19, 1, 15, 20])
        #expect(try NodeReport(decoding: report.encoded) == report)
    }

    @Test func `the status arrives as it was sent`() throws {
        var node = ClusterPlacement.Node(id: NodeID(1))
        (node.zone, node.isDraining, node.bytes, node.usedBytes, node.capacityBytes) = ("a", true, 2, 3, 4)
        (node.replicas, node.leaders) = (5, 6)
        var group = ClusterPlacement.Group(id: GroupID(7))
        (group.leader, group.nodes, group.shards) = ("8", ["9"], ["10"])
        (group.bytes, group.isPinned) = (11, true)
        var step = PlacementStep(.move, GroupID(12), from: NodeID(13), to: NodeID(14))
        (step.goal, step.bytes, step.arrivedBytes, step.text) = (.zones, 16, 15, "step")
        var status = ClusterPlacement()
        (status.isPaused, status.replicas, status.driver, status.controllers) = (true, 3, "17", ["18"])
        (status.nodes, status.groups) = ([node], [group])
        status.steps = [step.report, PlacementStep(.divide, GroupID(1)).report]
        status.goals = [.init(.disks, isMet: true, "goal")]
        status.waiting = [.init(.bytes, isBlocked: true, "wait")]
        #expect(try ClusterPlacement(decoding: status.encoded) == status)
    }
}
