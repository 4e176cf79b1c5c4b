import KVBase
import KVController
import KVPlacement
import KVService
import Testing

@Suite struct DividingTests {
    @Test(arguments: [(4, 4), (5, 16), (6, 8)])
    func `16 shards form as few groups as balance needs`(nodes: Int, groups: Int) throws {
        var cluster = try ModelCluster(String(repeating: "-", count: nodes), shards: 16)
        cluster.settle()
        #expect(cluster.status.groups.count == groups)
    }

    private func grownAfterTransaction(_ divide: PlacementSettings.Divide) throws -> ModelCluster {
        var cluster = try ModelCluster("---", shards: 16)
        cluster.settings.divide = divide
        cluster[2].multiSlotAgeSeconds = 0
        cluster.settle()
        // Simulate a restart, after which only group 0's state records the multi-slot request.
        cluster[2].multiSlotAgeSeconds = nil
        cluster.restartDriver()
        cluster.add("-")
        cluster.settle()
        return cluster
    }

    @Test func `a group that served several slots is divided only after the operator agrees`() throws {
        var cluster = try grownAfterTransaction(.ask)
        #expect(cluster.replicaCounts == [1, 1, 1, 0])
        #expect(cluster.status.waiting.map(\.isBlocked) == [true])
        #expect(cluster.situation.noteOnDividing?.contains("kvctl placement divide") == true)
        try cluster.order(.agreeToDivide)
        cluster.settle()
        #expect(cluster.replicaCounts == [3, 3, 3, 3])
    }

    @Test func `the question omits the costs`() throws {
        let situation = try grownAfterTransaction(.ask).situation
        let question = try #require(situation.noteOnDividing)
        #expect(!question.contains(DividingCosts.text))
    }

    @Test func `a request over several slots counts for a week`() throws {
        var cluster = try grownAfterTransaction(.ask)
        cluster.settle(every: 167 * 3_600 * second)
        #expect(cluster.status.groups.count == 1)
        cluster.settle(every: 3_600 * second)
        #expect(cluster.status.groups.count == 4)
    }

    @Test func `auto and never do not ask`() throws {
        #expect(try grownAfterTransaction(.auto).status.groups.count == 4)
        #expect(try grownAfterTransaction(.never).explanations.contains("placement.divide is never"))
    }

    @Test func `requests over several slots are logged once an hour`() throws {
        var cluster = try ModelCluster("---")
        cluster[1].multiSlotAgeSeconds = 0
        var count = 0
        for _ in 0..<18 {
            cluster.cycle(after: 600 * second)
            count += cluster.last.commands.count
        }
        #expect(count == 3)
    }

    @Test func `an aborted division is completed without further groups`() throws {
        var cluster = try ModelCluster("abc", perGroup: 2)
        for _ in 0..<2 { cluster.cycle() }
        try #require(cluster.state.moves.count == 46)
        for (shard, move) in cluster.state.moves where shard.rawValue % 3 == 0 {
            cluster.apply(.moveGivenUp(shard, move.epoch))
        }
        cluster.restartDriver()
        cluster.settle()
        #expect(cluster.status.groups.map(\.shards.count) == Array(repeating: 2, count: 24))
    }

    @Test func `the driver removes its own empty groups, but not those of an operator`() throws {
        var cluster = try ModelCluster("abc")
        cluster.apply(.colocatedGroupAdded(GroupID(2), like: GroupID(1), isManual: false))
        try cluster.order(.addGroup(like: GroupID(1)))
        cluster.settle()
        #expect(cluster.state.dataGroups == [GroupID(1), GroupID(3)])
    }
}
