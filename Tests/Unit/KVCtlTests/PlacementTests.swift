import KVBase
import Testing

@testable import KVClient
@testable import kvctl

struct PlacementTests {
    /// Four nodes, of which node 1 is being drained, and one group.
    private func cluster(groupOn holders: [String]) -> ClusterPlacement {
        var placement = ClusterPlacement()
        (placement.isEnabled, placement.replicas, placement.driver) = (true, 3, "2")
        placement.nodes = (1...4).map { .init(id: NodeID($0)) }
        placement.nodes[0].isDraining = true
        placement.groups = [.init(id: GroupID(1))]
        placement.groups[0].nodes = holders
        return placement
    }

    /// A move of 99 MiB, which counts as 100 MiB of work.
    private func move(_ group: String, from: String = "1", arrivedMiB: UInt64 = 0) -> ClusterPlacement.Step {
        var step = ClusterPlacement.Step(
            kind: "move",
            group: GroupID(reported: group),
            from: NodeID(reported: from),
            to: NodeID(4)
        )
        (step.bytes, step.arrivedBytes, step.text) = (99 << 20, arrivedMiB << 20, "move \(group)")
        return step
    }

    @Test func `a move is done when the old replica is gone, and failed when the new replica is`() {
        let target = PlacementTarget.moved(group: "1", from: "1", to: "4")
        #expect(target.verdict(cluster(groupOn: ["1", "2", "3", "4"])) == .pending)
        #expect(target.verdict(cluster(groupOn: ["2", "3", "4"])) == .reached)
        #expect(![.pending, .reached].contains(target.verdict(cluster(groupOn: ["1", "2", "3"]))))
    }

    @Test func `a removal names each zone that a majority depends on`() {
        func warnings(_ zones: [String], on holders: [String], learners: Set<String> = []) -> [String] {
            var placement = cluster(groupOn: holders)
            for (index, zone) in zones.enumerated() { placement.nodes[index].zone = zone }
            return ZoneWarnings.texts(placement, learners: learners)
        }
        let zones = ["a", "b", "c", "a"]
        #expect(warnings(zones, on: ["1", "3", "4"]).joined().contains("zone a, which would stop group 1."))
        #expect(warnings(zones, on: ["2", "3"]).count == 2)
        #expect(warnings(zones, on: ["1", "2", "3", "4"], learners: ["4"]).isEmpty)
        #expect(warnings(["a", "a", "a", "a"], on: ["1", "2", "3"]).isEmpty)
        #expect(warnings(["", "", "c", ""], on: ["1", "2", "3"]).isEmpty)
    }

    @Test func `a main site in one zone gets no warnings because of its standby`() {
        var placement = cluster(groupOn: ["1", "2", "3", "4"])
        for (index, zone) in ["dr", "dr", "dr", "a"].enumerated() { placement.nodes[index].zone = zone }
        (placement.standbyZones, placement.groups[0].standbyNodes) = (["a"], ["4"])
        #expect(ZoneWarnings.texts(placement, learners: []).isEmpty)
    }

    @Test func `a change of roles waits only for its own goals`() {
        var zones = ClusterZones()
        #expect(ZoneWatch(goals: ["leaders"]).verdict(zones) == .pending)
        (zones.driver, zones.remaining) = ("1", [.init(goal: "standby", isBlocked: true, text: "away")])
        #expect(ZoneWatch(goals: ["leaders"]).verdict(zones) == .reached)
        #expect(ZoneWatch(goals: ["standby"]).verdict(zones) == .blocked("away"))
    }

    @Test func `a replacement warns if the new node is or may be in a zone that is taken`() {
        func warning(_ zones: [String], replacing zone: String = "c") -> String {
            var placement = cluster(groupOn: ["1", "2", "3"])
            placement.nodes.removeLast(placement.nodes.count - zones.count)
            for (index, zone) in zones.enumerated() { placement.nodes[index].zone = zone }
            return ZoneWarnings.texts(placement, learners: ["3"], replacing: zone, by: "3").joined()
        }
        #expect(
            warning(["a", "b", "a"]).hasPrefix("With node 3 in zone a, the cluster will not survive the loss of zone a")
        )
        #expect(!warning(["a", "b", "a"]).contains("zone b"))
        #expect(warning(["a", "b", ""]).contains("If it is in zone a or b"))
        for zones in [["a", "b", "c"], ["a", "b", "d"], ["a", "b", "", "c"]] { #expect(warning(zones).isEmpty) }
        #expect(warning(["", "", ""], replacing: "").isEmpty)
    }

    @Test func `a node that cannot reach the driver does not end a wait`() {
        var placement = cluster(groupOn: ["2", "3", "4"])
        #expect(PlacementTarget.emptied(node: "1").verdict(placement) == .reached)
        placement.driver = nil
        #expect(PlacementTarget.emptied(node: "1").verdict(placement) == .pending)
    }

    @Test func `a drain is blocked only by its own goal, and only at rest`() {
        let target = PlacementTarget.emptied(node: "1")
        var placement = cluster(groupOn: ["1", "2", "3"])
        placement.waiting = [.init(goal: "drain", isBlocked: true, text: "node 4 is full")]
        #expect(target.verdict(placement) == .pending)
        placement.isAtRest = true
        #expect(target.verdict(placement) == .blocked("node 4 is full"))
        placement.waiting[0].goal = "zones"
        #expect(target.verdict(placement) == .pending)
    }

    @Test func `rest with a blocked goal is a failure, which the progress does not repeat`() {
        var placement = cluster(groupOn: ["1", "2", "3"])
        (placement.isAtRest, placement.waiting) = (true, [.init(goal: "bytes", isBlocked: true, text: "agree first")])
        #expect(PlacementTarget.rest.verdict(placement) == .blocked("agree first"))
        var progress = PlacementProgress(.rest)
        #expect(progress.news(placement) == "")
        placement.waiting[0].isBlocked = false
        #expect(PlacementTarget.rest.verdict(placement) == .reached)
    }

    @Test func `a standby node that is down does not hold up the wait for rest`() {
        var placement = cluster(groupOn: ["1", "2", "3"])
        placement.waiting = [.init(goal: "standby", isBlocked: false, text: "node 4 is down")]
        for node in 0..<4 { placement.nodes[node].isReachable = true }
        placement.nodes[3].isStandby = true
        #expect(PlacementTarget.rest.verdict(placement) == .pending)
        placement.nodes[3].isReachable = false
        #expect(PlacementTarget.rest.verdict(placement) == .reached)
        placement.steps = [move("1")]
        #expect(PlacementTarget.rest.verdict(placement) == .pending)
    }

    @Test func `dividing is done only when several groups own shards`() {
        var placement = cluster(groupOn: ["2", "3", "4"])
        placement.groups.append(.init(id: GroupID(2)))
        (placement.isAtRest, placement.groups[0].shards) = (true, ["0"])
        #expect("\(PlacementTarget.divided.verdict(placement))".contains("only with more than 3 nodes"))
        placement.groups[1].shards = ["1"]
        #expect(PlacementTarget.divided.verdict(placement) == .reached)
    }

    @Test func `the removal of the standby's last node is warned of`() {
        var placement = cluster(groupOn: ["1", "2", "3"])
        #expect(ZoneWarnings.textOnEmptyStandby(placement) == nil)
        (placement.standbyZones, placement.nodes) = (["west"], [.init(id: NodeID(4))])
        placement.nodes[0].isStandby = true
        #expect(ZoneWarnings.textOnEmptyStandby(placement) == nil)
        placement.nodes[0].isDraining = true
        #expect(ZoneWarnings.textOnEmptyStandby(placement)?.contains("add a node in zone west") == true)
    }

    @Test func `a growth by three nodes names the costs of dividing once`() {
        var placement = cluster(groupOn: ["1", "2", "3"])
        for count in UInt64(4)...6 {
            placement.nodes = (1...count).map { .init(id: NodeID($0)) }
            let text = MemberChanges.notes(on: .filling, placement, warnings: [], hasWaited: true)
            #expect(text.contains("With several groups") == (count == 4))
        }
    }

    @Test func `a pause blocks a wait once the running steps have finished`() {
        var placement = cluster(groupOn: ["1", "2", "3"])
        (placement.isPaused, placement.steps) = (true, [move("1")])
        #expect(PlacementTarget.rest.verdict(placement) == .pending)
        placement.steps = []
        #expect(
            PlacementTarget.rest.verdict(placement) == .blocked("placement is paused; run 'kvctl placement resume'")
        )
    }

    @Test func `progress counts each of its own steps once, and does not fall if the plan grows`() {
        var progress = PlacementProgress(.emptied(node: "1"))
        progress.update(running: [move("1")], planned: [move("1"), move("2"), move("9", from: "2")])
        #expect(progress.text == "2 steps and 198 MiB left")
        progress.update(running: [move("2", arrivedMiB: 50)], planned: [])
        #expect(progress.share == 0.75)
        progress.update(running: [move("3")], planned: [move("4")])
        #expect(progress.share == 0.75)
        progress.update(running: [move("4")], planned: [])
        #expect(progress.share == 0.875)
    }

    @Test func `a step or a countdown is announced once`() {
        var (progress, placement) = (PlacementProgress(.rest), cluster(groupOn: []))
        placement.waiting = [.init(goal: "replicas", isBlocked: false, text: "repair in 9 s")]
        for _ in 1..<PlacementProgress.idlePollsMin { #expect(progress.news(placement).isEmpty) }
        #expect(progress.news(placement) == "waiting: repair in 9 s\n")
        placement.waiting[0].text = "repair in 8 s"
        #expect(progress.news(placement).isEmpty)
        placement.steps = [move("1")]
        #expect(progress.news(placement) == "move 1\n")
        placement.steps = [move("1", arrivedMiB: 5), move("2")]
        #expect(progress.news(placement) == "move 2\n")
    }

    @Test func `runs of three or more numbers are shortened`() {
        #expect(PlacementText.ranges(["0", "1", "2", "4", "5", "9"]) == "0-2,4,5,9")
        #expect(PlacementText.ranges([]) == "-")
    }

    @Test func `a cluster without data or known disks is shown`() {
        #expect(
            PlacementText.status(cluster(groupOn: [])).contains(
                "   1  -     drained       0      0       0     ?   0 B\n"
            )
        )
    }
}
