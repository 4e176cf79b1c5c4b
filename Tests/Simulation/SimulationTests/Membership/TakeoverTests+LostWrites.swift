import KVAdminModel
import KVBase
import KVController
import KVEnvironment
import KVNode
import KVNodeCore
import KVReplication
import KVRequests
import KVService
import KVSimulation
import KVStorage
import KVTestSupport
import Testing

@testable import KVClusterSimulation
@testable import KVOperations

// The main site returns from older disk images, and so has lost writes that the standby has.

extension TakeoverTests {
    @Test(arguments: [false, true])
    func `a main site from older images freezes the standby, which then takes over`(hasOutrunIt: Bool) throws {
        let key = try key(in: try group(on: standby[0]))
        let images = try coldImages()
        for number in 1...5 { try cluster.put(key, "\(number)", at: main[0]) }
        try cluster.run(for: .seconds(3))
        cluster.lose(main)
        let point = status(at: standby[1])?.recoveryPointMs
        if hasOutrunIt { cluster.isolate(standby) }
        try cluster.startAgain(main, from: images)
        try cluster.run(for: .seconds(3))
        for _ in 0..<10 { try cluster.put(key, "other", at: main[0]) }
        cluster.heal()
        try cluster.run(for: .seconds(5))
        #expect((main + standby).allSatisfy { has(.clusterDiverged, at: $0) })
        #expect(status(at: main[0])?.recoveryPointMs ?? .max <= (point ?? 0) + 1_000)
        try takeOver()
        #expect(try cluster.get(key, at: standby[0]) == "5")
    }

    @Test(arguments: [0, 4])
    func `writes that the main site lost survive the replacement of their only replica`(lostTerms: Int) throws {
        let group = try group(on: standby[1])
        let key = try key(in: group)
        let images = try coldImages()
        for _ in 0..<lostTerms {
            try cluster.node(cluster.leader(of: group)).transferLeadership(of: group, to: nil) { _ in }
            try cluster.run(for: .seconds(1))
        }
        for number in 1...5 { try cluster.put(key, "\(number)", at: main[0]) }
        try cluster.run(for: .seconds(3))
        cluster.lose(main + [standby[1]])
        let point = try #require(status(at: standby[0])?.recoveryPointMs)
        for id in main { cluster.cluster.settings[id]?.placement.repairAfterNanoseconds = 5_000_000_000 }
        try cluster.startAgain(main, from: images)
        try cluster.run(for: .seconds(3))
        for _ in 0..<10 { try cluster.put(key, "other", at: main[0]) }
        try cluster.order { $0.changePlacement(.resume, isDryRun: false, completion: $1) }
        try cluster.run(for: .seconds(40))
        try #require(status(at: standby[0])?.recoveryPointMs ?? 0 > point + 10_000, "\(cluster.watch.summary)")
        cluster.start(standby[1])
        try cluster.run(for: .seconds(5))
        #expect((main + standby).allSatisfy { has(.clusterDiverged, at: $0) })
        #expect((main + standby).allSatisfy { status(at: $0)?.recoveryPointMs ?? 0 <= point + 1_000 })
        cluster.lose(main)
        let preview = try cluster.previewRecovery(at: standby[0])
        #expect(preview.recoveryPointMs ?? 0 <= point + 1_000 && preview.standbyInconsistency != nil)
        #expect(try cluster.finishRecovery(preview, at: standby).stage == .serving)
        #expect(try cluster.get(key, at: standby[0]) == "5")
        try cluster.verify(keys: 40)
    }

    @Test(arguments: [0, 120])
    func `lost writes are noticed after the main site's log has dropped that index`(secondsBehind: Int) throws {
        let group = try group(on: standby[1])
        let key = try loseWrites(of: group, secondsBehind: secondsBehind)
        try cluster.put(key, "other", at: main[0])
        try outrunLog(of: group, on: standby[1])
        for id in main { cluster.restart(id) }
        cluster.heal()
        try cluster.run(for: .seconds(8))
        #expect(standby.allSatisfy { has(.clusterDiverged, at: $0) })
        try takeOver()
        #expect(try cluster.get(key, at: standby[0]) == "5")
    }

    @Test func `lost writes are noticed although their group has since logged only elections`() throws {
        let group = try group(on: standby[1])
        let filler = try self.key(in: try self.group(on: standby[0]))
        let key = try loseWrites(of: group)
        let end = try #require(try cluster.node(standby[1]).hostedReplica(of: group)?.lastIndex)
        for _ in 0..<12 {
            try cluster.node(cluster.leader(of: group)).transferLeadership(of: group, to: nil) { _ in }
            try cluster.run(for: .seconds(1))
        }
        for number in 0..<400 {
            try cluster.put("\(filler)\(number % 10)", String(repeating: "x", count: 500), at: main[0])
            try cluster.run(for: .milliseconds(20))
        }
        try #require(try cluster.node(cluster.leader(of: group)).hostedReplica(of: group)?.firstIndex ?? 0 > end + 1)
        // The other group has lost an election, and must not be the one that names the conflict.
        cluster.lose([standby[0]])
        cluster.heal()
        cluster.deafen(standby[1], to: .controller, for: .seconds(8))
        try cluster.run(for: .seconds(8))
        #expect(has(.clusterDiverged, at: standby[1]))
        cluster.start(standby[0])
        try cluster.run(for: .seconds(5))
        #expect(try valueAfterTakeover(of: key) == "5")
    }

    @Test func `lost writes survive although the main site has since moved their shard`() throws {
        let key = try loseWritesAndMoveTheirShard(from: group(on: standby[1]), to: group(on: standby[0]))
        cluster.lose([standby[1]])
        cluster.heal()
        try cluster.run(for: .seconds(10))
        cluster.start(standby[1])
        try cluster.run(for: .seconds(5))
        #expect(try valueAfterTakeover(of: key) == "5")
    }

    @Test func `lost writes survive on a node that also has their shard from the new history`() throws {
        let single = try Self(standby: [NodeID(4)])
        let key = try single.loseWritesAndMoveTheirShard(from: GroupID(1), to: GroupID(2))
        single.cluster.heal()
        single.cluster.deafen(NodeID(4), to: GroupID(1), for: .seconds(10))
        try single.cluster.run(for: .seconds(15))
        #expect(try single.valueAfterTakeover(of: key) == "5")
    }

    /// Adds entries to the log of group 0.
    private func toggle(times: Int) throws {
        for _ in 0..<times {
            try cluster.order { $0.changePlacement(.resume, isDryRun: false, completion: $1) }
            try cluster.order { $0.changePlacement(.pause, isDryRun: false, completion: $1) }
        }
    }

    @Test(arguments: [(3, 0), (1, 15)])
    func `a takeover continues group 0 from before the loss, although another node has followed the main site`(
        lostToggles: Int,
        laterToggles: Int
    ) throws {
        let key = try key(in: try group(on: standby[1]))
        cluster.lose([standby[0]])
        let images = try coldImages()
        try toggle(times: lostToggles)
        try cluster.run(for: .seconds(3))
        cluster.lose(main + [standby[1]])
        try cluster.startAgain(main, from: images)
        cluster.start(standby[0])
        try cluster.run(for: .seconds(3))
        try toggle(times: laterToggles)
        try cluster.put(key, "other", at: main[0])
        try cluster.run(for: .seconds(3))
        cluster.start(standby[1])
        try cluster.run(for: .seconds(5))
        cluster.lose(main)
        let preview = try cluster.previewRecovery(at: standby[0])
        try #require(preview.stage == .preview && preview.groups[0].survivor == standby[1].description, "\(preview)")
        #expect(try cluster.finishRecovery(preview, at: standby).stage == .serving)
        try cluster.verify(keys: 40)
    }

    @Test(arguments: [0, 120])
    func `a stale replica with a conflict does not replace a newer one that no leader has checked`(
        secondsBehind: Int
    ) throws {
        let (key, images) = (try key(in: try group(on: standby[1])), try coldImages())
        try cluster.put(key, "stale", at: main[0])
        try cluster.run(for: .seconds(3))
        cluster.lose([standby[1]])
        try repairStandby()
        try cluster.put(key, "newest", at: main[0])
        try cluster.run(for: .seconds(5))
        let point = try #require(status(at: standby[0])?.recoveryPointMs)
        cluster.lose(main + [standby[0]])
        setMainClocksBack(seconds: secondsBehind)
        try cluster.startAgain(main, from: images)
        cluster.start(standby[1])
        try cluster.wait("the conflict is named") { has(.clusterDiverged, at: standby[1]) }
        try cluster.run(for: .seconds(3))
        cluster.lose(main)
        cluster.start(standby[0])
        try cluster.run(for: .seconds(3))
        #expect(try cluster.previewRecovery(at: standby[0]).recoveryPointMs ?? 0 >= point - 3_000 || secondsBehind > 0)
        #expect(try valueAfterTakeover(of: key) == "newest")
    }

    private func holder(of group: GroupID) throws -> NodeID {
        try #require(standby.first { state.replica(of: group, on: $0) != nil })
    }

    /// Stops the standby node with a group's replica until another node has one, and returns the stopped node.
    private func replaceHolder(of group: GroupID) throws -> NodeID {
        let replaced = try holder(of: group)
        cluster.lose([replaced])
        try repairStandby()
        return replaced
    }

    enum Succession: CaseIterable { case sameGroup, movedShard, removedGroup }

    @Test(arguments: Succession.allCases)
    func `a replica that was replaced before the images does not win over its successor`(succession: Succession) throws
    {
        let wide = try Self(standby: [4, 5, 6].map { NodeID($0) })
        let (cluster, groups) = (wide.cluster, wide.state.dataGroups)
        let (shared, lost) = (try wide.key(in: groups[0]), try wide.key(in: groups[1]))
        let (replaced, absent) = (try wide.replaceHolder(of: groups[0]), try wide.holder(of: groups[1]))
        try #require(try wide.holder(of: groups[0]) != absent)
        if succession != .sameGroup {
            let (shard, added) = (try wide.move(of: shared, SeededRandomness(seed: 1)).shard, wide.state.nextGroup)
            try cluster.order { $0.changePlacement(.pause, isDryRun: false, completion: $1) }
            try cluster.order { $0.changePlacement(.addGroup(like: groups[0]), isDryRun: false, completion: $1) }
            try cluster.run(for: .seconds(3))
            try wide.move(shard, to: added)
            if succession == .removedGroup {
                while wide.state.shardMap?.shards(of: groups[0]).isEmpty == false {
                    try wide.move(firstShardOf: groups[0], to: added)
                }
                try cluster.order { $0.changePlacement(.resume, isDryRun: false, completion: $1) }
                try cluster.run(for: .seconds(1))
                try cluster.order { $0.changePlacement(.removeGroup(groups[0]), isDryRun: false, completion: $1) }
                try cluster.wait("the group is removed") { wide.state.groups[groups[0]] == nil }
            }
        }
        try cluster.put(shared, "shared", at: main[0])
        let images = try wide.coldImages()
        try cluster.put(lost, "lost", at: main[0])
        try cluster.run(for: .seconds(3))
        cluster.lose(main + [absent])
        for id in main { cluster.cluster.settings[id]?.placement.repairAfterNanoseconds = 600_000_000_000 }
        try cluster.startAgain(main, from: images)
        try cluster.run(for: .seconds(3))
        try cluster.put(shared + "2", "later", at: main[0])
        try cluster.run(for: .seconds(10))
        cluster.start(absent)
        try cluster.wait("the conflict is named") { wide.has(.clusterDiverged, at: absent) }
        try cluster.run(for: .seconds(3))
        cluster.lose(main)
        cluster.start(replaced)
        try cluster.run(for: .seconds(3))
        #expect(try wide.valueAfterTakeover(of: shared) == "shared")
        #expect(try cluster.get(lost, at: absent) == "lost")
    }

    @Test func `a kept tablet on a replaced node does not win over the shard's new owner`() throws {
        let wide = try Self(standby: [4, 5, 6].map { NodeID($0) }, groups: 3)
        let (cluster, groups) = (wide.cluster, wide.state.dataGroups)
        let (source, target) = (groups[2], groups[1])
        let (moved, lost) = (try wide.key(in: source), try wide.key(in: groups[0]))
        let (replaced, heir) = (try wide.holder(of: source), try wide.holder(of: target))
        let witness = try wide.holder(of: groups[0])
        try #require(Set([replaced, heir, witness]).count == 3)
        cluster.lose([heir])
        cluster.isolate([replaced])
        try wide.outrunLog(of: source, on: replaced)
        while wide.state.shardMap?.shards(of: source).isEmpty == false {
            try wide.move(firstShardOf: source, to: target)
        }
        cluster.heal()
        try cluster.wait("a tablet is kept") { (try? cluster.node(replaced).control.standby.keptTabletCount) ?? 0 > 0 }
        try cluster.run(for: .seconds(3))
        cluster.lose([replaced])
        cluster.start(heir)
        try wide.repairStandby()
        try cluster.order { $0.changePlacement(.pause, isDryRun: false, completion: $1) }
        try cluster.put(moved, "shared", at: main[0])
        let images = try wide.coldImages()
        try cluster.put(lost, "lost", at: main[0])
        try cluster.run(for: .seconds(3))
        cluster.lose(main + [witness])
        try cluster.startAgain(main, from: images)
        try cluster.run(for: .seconds(3))
        try cluster.put(moved + "2", "later", at: main[0])
        try cluster.run(for: .seconds(10))
        cluster.start(witness)
        try cluster.wait("the conflict is named") { wide.has(.clusterDiverged, at: witness) }
        cluster.lose(main)
        cluster.start(replaced)
        try cluster.run(for: .seconds(3))
        #expect(try wide.valueAfterTakeover(of: moved) == "shared")
    }

    /// An idle group has the conflict; no leader checks the successor, which is past the point if it is busy.
    @Test(arguments: [false, true])
    func `a replaced replica does not win after a return with slow clocks that has lost elections`(isBusy: Bool) throws
    {
        let wide = try Self(standby: [4, 5, 6].map { NodeID($0) })
        let (cluster, groups) = (wide.cluster, wide.state.dataGroups)
        let (key, replaced) = (try wide.key(in: groups[0]), try wide.replaceHolder(of: groups[0]))
        let (heir, witness) = (try wide.holder(of: groups[0]), try wide.holder(of: groups[1]))
        try cluster.order { $0.changePlacement(.pause, isDryRun: false, completion: $1) }
        let images = try wide.coldImages()
        for _ in 0..<4 {
            try cluster.node(cluster.leader(of: groups[1])).transferLeadership(of: groups[1], to: nil) { _ in }
            try cluster.run(for: .seconds(1))
        }
        try cluster.put(key, "kept", at: main[0])
        try cluster.run(for: .seconds(3))
        if isBusy {
            cluster.lose([witness])
            try cluster.put(key + "2", "after the point", at: main[0])
            try cluster.run(for: .seconds(1))
        }
        cluster.lose(main + [heir])
        wide.setMainClocksBack(seconds: 60)
        try cluster.startAgain(main, from: images)
        cluster.start(witness)
        try cluster.wait("the conflict is named") { wide.has(.clusterDiverged, at: witness) }
        cluster.lose(main)
        for id in [heir, replaced] { cluster.start(id) }
        try cluster.run(for: .seconds(3))
        #expect(try wide.valueAfterTakeover(of: key) == "kept")
    }

    @Test(arguments: [false, true])
    func `a replay over newer tablets notes when each term ended`(replaysAdoption: Bool) throws {
        let (group, node) = (GroupID(2), main[0])
        let (unflushed, adopted) = (try key(in: group), try key(in: GroupID(1)))
        let shard = try #require(state.shardMap?.locate(Slot(key: Array(adopted.utf8))).shard)
        if !replaysAdoption { try move(shard, to: group) }
        // A snapshot for the standby, or a short log, would flush all tablets.
        cluster.lose(standby)
        cluster.cluster.settings[node]?.group.retainedLogBytes = 1 << 20
        cluster.restart(node)
        try cluster.run(for: .seconds(3))
        let replica = try #require(try cluster.node(node).hostedReplica(of: group))
        cluster.cluster.host(node).home?.execute { replica.flush(through: replica.appliedIndex) }
        try cluster.run(for: .seconds(1))
        // This write keeps all later entries in the log.
        try cluster.put(unflushed, "first", at: node)
        let firstKept = replica.lastIndex
        if replaysAdoption { try move(shard, to: group) }
        try cluster.node(cluster.leader(of: group)).transferLeadership(of: group, to: nil) { _ in }
        try cluster.run(for: .seconds(1))
        try cluster.put(adopted, "later", at: node)
        try cluster.run(for: .seconds(1))
        let tablet = try #require(replica.tablet(of: shard)?.tablet)
        cluster.cluster.host(node).home?.execute { tablet.flush(through: replica.appliedIndex) }
        try cluster.run(for: .seconds(1))
        try #require(tablet.firstUnflushedIndex == nil)
        try #require(replica.durableTruncatedIndex <= firstKept)
        let before = replica.termStarts.previousTimes
        cluster.restart(node)
        try cluster.run(for: .seconds(2))
        let after = try #require(try cluster.node(node).hostedReplica(of: group)).termStarts.previousTimes
        #expect(after.starts(with: before))
    }

    @Test func `a successor in a later history with slow clocks does not win over lost writes`() throws {
        let group = try group(on: standby[1])
        let (key, images) = (try key(in: group), try coldImages())
        try cluster.put(key, "lost", at: main[0])
        try cluster.run(for: .seconds(90))
        cluster.lose(main + [standby[1]])
        setMainClocksBack(seconds: 80)
        try cluster.startAgain(main, from: images)
        try repairStandby()
        try cluster.put(key, "later", at: main[0])
        try cluster.run(for: .seconds(3))
        cluster.start(standby[1])
        try cluster.wait("the conflict is named") { has(.clusterDiverged, at: standby[1]) }
        #expect(try valueAfterTakeover(of: key) == "lost")
    }

    @Test func `a leader that has caught up from a snapshot knows when the histories parted`() throws {
        let group = try group(on: standby[1])
        let key = try loseWrites(of: group)
        cluster.lose([standby[1], main[2]])
        cluster.heal()
        try repairStandby(without: main[2])
        try cluster.put(key, "later", at: main[0])
        try outrunLog(of: group, on: standby[0])
        try cluster.run(for: .seconds(3))
        cluster.start(main[2])
        try cluster.run(for: .seconds(10))
        try cluster.order { $0.changePlacement(.pause, isDryRun: false, completion: $1) }
        try cluster.lead(group, at: main[2])
        cluster.start(standby[1])
        try cluster.wait("the conflict is named") { has(.clusterDiverged, at: standby[1]) }
        #expect(try valueAfterTakeover(of: key) == "5")
    }

    /// The later writes may go on until their clock has passed the lost ones.
    @Test(arguments: [(0, false), (300, false), (300, true)])
    func `lost writes survive a return with clocks that are behind`(pause: Int, writesKeyAgain: Bool) throws {
        let (source, target) = (try group(on: standby[1]), try group(on: standby[0]))
        let (key, other, images) = (try key(in: source), try key(in: target), try coldImages())
        try cluster.run(for: .seconds(30))
        try cluster.put(key, "lost", at: main[0])
        try cluster.run(for: .seconds(3))
        cluster.lose(main + [standby[1]])
        setMainClocksBack(seconds: 300)
        try cluster.startAgain(main, from: images)
        try repairStandby()
        try cluster.order { $0.changePlacement(.pause, isDryRun: false, completion: $1) }
        try move(try #require(state.shardMap?.locate(Slot(key: Array(key.utf8))).shard), to: target)
        try cluster.put(key, "later", at: main[0])
        try cluster.run(for: .seconds(pause))
        try cluster.put(writesKeyAgain ? key : other, "later", at: main[0])
        try cluster.run(for: .seconds(3))
        cluster.start(standby[1])
        try cluster.wait("the conflict is named") { has(.clusterDiverged, at: standby[1]) }
        #expect(try valueAfterTakeover(of: key) == "lost")
    }

    @Test func `a main node from older images cannot make the standby forget a node`() throws {
        let (first, added) = (NodeID(4), NodeID(5))
        let small = try Self(standby: [first], spares: 1)
        let (cluster, images) = (small.cluster, try small.coldImages())
        try cluster.order { $0.changePlacement(.resume, isDryRun: false, completion: $1) }
        try cluster.add(added)
        try cluster.waitForRoles()
        try cluster.run(for: .seconds(3))
        cluster.lose(main + [first, added])
        try cluster.startAgain(main, from: images)
        try cluster.run(for: .seconds(3))
        try small.toggle(times: 30)
        cluster.lose([main[1], main[2]])
        try cluster.run(for: .seconds(3))
        cluster.start(first)
        try cluster.run(for: .seconds(3))
        #expect(try cluster.node(first).control.standby.nodes == [first, added])
    }

    @Test func `a surviving main node must stop before lost writes are recovered`() throws {
        let key = try loseWrites(of: group(on: standby[1]))
        cluster.heal()
        try cluster.run(for: .seconds(5))
        cluster.lose([main[1], main[2]])
        let refusal = try cluster.previewRecovery(at: standby[0])
        #expect(refusal.stage == .blocked && refusal.detail.contains("to keep them, stop node 1."), "\(refusal)")
        #expect(try valueAfterTakeover(of: key) == "5")
    }

    @Test func `a takeover claims no point that a node reached before it heard of lost writes`() throws {
        let key = try key(in: try group(on: standby[1]))
        let images = try coldImages()
        cluster.isolate([standby[0]])
        for number in 1...20 { try cluster.put(key, "\(number)", at: main[0]) }
        try cluster.run(for: .seconds(3))
        cluster.lose(main + [standby[1]])
        let lostAt = try cluster.node(standby[0]).steadyClock.wallMilliseconds
        try cluster.startAgain(main, from: images)
        try cluster.run(for: .seconds(3))
        try cluster.put(key, "other", at: main[0])
        cluster.heal()
        try cluster.run(for: .seconds(8))
        cluster.start(standby[1])
        try cluster.run(for: .seconds(5))
        cluster.lose(main)
        #expect(try cluster.previewRecovery(at: standby[0]).recoveryPointMs ?? 0 <= lostAt)
    }

    // MARK: Random histories

    /// In the last seed, the later history's entries reach the indexes of a poll from before the loss.
    @Test(.thorough, arguments: [1, 2, 3, 4, 5, 6, 7, 21_823_070])
    func `lost writes survive the moves and splits of both histories`(
        seed: UInt64
    ) throws {
        try Self.runTwoHistories(seed)
    }

    @Test(.long, arguments: Seeds.new(200)) func `lost writes survive both histories for many seeds`(
        seed: UInt64
    ) throws {
        try Self.runTwoHistories(seed)
    }

    private static func runTwoHistories(_ seed: UInt64) throws {
        let random = SeededRandomness(seed: seed)
        try Self(standby: random.chance(0.3) ? [NodeID(4)] : [NodeID(4), NodeID(5)], seed: seed).runTwoHistories(random)
    }

    private func runTwoHistories(_ random: SeededRandomness) throws {
        let (key, images) = (try key(in: GroupID(1 + UInt32(random.below(2)))), try coldImages())
        for _ in 0..<random.below(4) { try reshape(around: key, random) }
        try cluster.put(key, "lost", at: main[0])
        let writtenAt = try cluster.node(standby[0]).steadyClock.wallMilliseconds
        try cluster.wait("the point passes") {
            standby.allSatisfy { status(at: $0)?.recoveryPointMs ?? 0 > writtenAt + 100 }
        }
        if random.chance(0.5) { try endDuringMove(of: key, random) }
        let first = try returnAndReshape(from: images, around: key, random)
        // The replicas that hear their leaders first may follow the later history before a conflict is known.
        for id in standby {
            for group in first where random.chance(0.6) { cluster.deafen(id, to: group, for: .seconds(4)) }
        }
        cluster.heal()
        try cluster.run(for: .seconds(12))
        #expect(standby.allSatisfy { has(.clusterDiverged, at: $0) })
        #expect(try valueAfterTakeover(of: key) == "lost")
        try cluster.verify(keys: 40)
    }

    /// Starts to move the key's shard, whose new copy then does not reach the standby.
    private func endDuringMove(of key: String, _ random: SeededRandomness) throws {
        let (shard, target) = try move(of: key, random)
        for id in standby { cluster.deafen(id, to: target, for: .seconds(3)) }
        try cluster.order { $0.place(.move(shard, to: target), isDryRun: false, completion: $1) }
        try cluster.run(for: .milliseconds(random.below(2_000)))
    }

    /// Returns the groups of the lost history.
    private func returnAndReshape(
        from images: [NodeID: SimulatedFileSystem],
        around key: String,
        _ random: SeededRandomness
    ) throws -> [GroupID] {
        let groups = state.groups.keys.ordered()
        try returnUnseen(from: images)
        for _ in 0..<random.below(5) { try reshape(around: key, random) }
        try cluster.put(key, "later", at: main[0])
        for group in state.dataGroups where random.chance(0.7) {
            let holder = standby.first { (try? cluster.node($0).hostedReplica(of: group)) != nil }
            if let holder, state.shardMap?.shards(of: group).isEmpty == false {
                try outrunLog(of: group, on: holder)
            }
        }
        return groups
    }

    /// The key's shard, and another group than its owner.
    private func move(of key: String, _ random: SeededRandomness) throws -> (shard: ShardID, target: GroupID) {
        let place = try #require(state.shardMap?.locate(Slot(key: Array(key.utf8))))
        return (place.shard, try #require(random.pick(state.dataGroups.filter { $0 != place.group })))
    }

    /// Splits any shard, or moves the key's shard to an old or a new group.
    private func reshape(around key: String, _ random: SeededRandomness) throws {
        guard random.chance(0.6) else {
            let ranges = try #require(state.shardMap?.ranges)
            let shard = ShardID(UInt32(random.below(ranges.count)))
            // A shard that has just been split cannot be split again yet.
            while (try? cluster.order { $0.split(shard, isDryRun: false, completion: $1) }) == nil {
                try #require(cluster.world.now < 600_000_000_000)
                try cluster.run(for: .seconds(1))
            }
            return try cluster.wait("the shard is split") { state.shardMap?.shardCount != ranges.count }
        }
        var (shard, target) = try move(of: key, random)
        if random.chance(0.3) {
            target = state.nextGroup
            try cluster.order { $0.changePlacement(.addGroup(like: GroupID(1)), isDryRun: false, completion: $1) }
            try cluster.run(for: .seconds(3))
        }
        try move(shard, to: target)
    }
}
