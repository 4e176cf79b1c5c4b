import KVBase
import KVEnvironment
import KVSimulation
import Testing

@testable import KVBackup
@testable import KVRestore

@Suite struct `choosing the sources of a backup` {
    /// Builds each group's replicas.
    ///
    /// The first node listed is the leader, and the last node has the highest applied index.
    private func replicas(_ groups: [UInt32: [String]], term: UInt64 = 1) -> [BackupSources.Replica] {
        groups.flatMap { group, nodes in
            nodes.enumerated().map {
                .init(node: $1, group: group, isLeader: $0 == 0, term: term, appliedIndex: UInt64($0))
            }
        }
    }

    private var spread: [BackupSources.Replica] {
        replicas([1: ["1", "2", "3"], 2: ["1", "2", "3"], 3: ["4", "5", "6"]])
    }

    @Test func `the standby supplies a group only if it is wanted or has the last replica`() {
        let standby = [1, 2].map {
            BackupSources.Replica(node: "9", group: $0, isLeader: false, term: 1, appliedIndex: 9, isStandby: true)
        }
        let all = replicas([1: ["1"]]) + standby
        #expect(BackupSources(preferring: .followers).choose(among: all) == ["1": [1], "9": [2]])
        #expect(BackupSources(preferring: .followers, node: "9").choose(among: all) == ["9": [1, 2]])
    }

    @Test(arguments: [(BackupSources.Preference.followers, "2"), (.leaders, "1"), (.newest, "3")])
    func `one node supplies everything if it can`(preference: BackupSources.Preference, node: String) {
        let everywhere = replicas([1: ["1", "2", "3"], 2: ["1", "2", "3"]])
        #expect(BackupSources(preferring: preference).choose(among: everywhere) == [node: [1, 2]])
    }

    @Test func `reads are spread over followers`() {
        #expect(BackupSources(preferring: .followers).choose(among: spread) == ["2": [1], "3": [2], "5": [3]])
    }

    @Test func `the previous source is kept until it fails, and the named node always`() {
        var sources = BackupSources(preferring: .followers, node: "1")
        #expect(sources.choose(among: spread, earlier: [3: "4"]) == ["1": [1, 2], "4": [3]])
        for node in ["1", "4"] { sources.noteFailure(of: node) }
        #expect(sources.choose(among: spread, earlier: [3: "4"]) == ["1": [1, 2], "5": [3]])
    }

    @Test func `replicas from before a recovery are never read`() {
        let all = replicas([1: ["1", "2"]]) + replicas([1: ["3"]], term: 1_000_000_001)
        #expect(BackupSources(preferring: .newest, node: "2").choose(among: all) == ["3": [1]])
    }

    @Test func `a shard that moved between two captures comes from its new group, or is missing`() {
        let coverage = ShardCoverage(copies: [
            .init(shard: 0, slots: 0..<8192, epoch: 2, group: 7), .init(shard: 0, slots: 0..<8192, epoch: 1, group: 1),
        ])
        #expect(coverage.group(of: 0) == 7 && coverage.missing == "slots 8192-16383" && coverage.outdated == nil)
    }
}

@Suite struct `restoring a backup of a placed cluster` {
    private func saved(hasMoved: Bool = true) throws -> (SavedBackup, BackupManifest) {
        let saved = try SavedBackup(hasLog: false, hasMoved: hasMoved)
        var manifest = try BackupFolder(saved.disk, SavedBackup.path).manifest()
        manifest.replicas = 3
        try saved.disk.replace(SavedBackup.path + "/manifest.json", with: manifest.encoded())
        return (saved, manifest)
    }

    private func plan(members: UInt64) -> RestorePlan {
        var plan = SavedBackup.plan
        for node in 1...members { plan.members[NodeID(node)] = .init(peer: "host:\(node)", directory: "/new\(node)") }
        return plan
    }

    @Test func `a member needs only its own folders of the backup`() throws {
        let ((saved, _), plan) = (try saved(), plan(members: 6))
        let foreign = try BackupRestore(saved.environment, from: SavedBackup.path).folders(for: NodeID(1), of: plan)
        #expect(foreign.count == 1)
        for folder in foreign { try saved.disk.removeTree(SavedBackup.path + "/" + folder.path.dropLast()) }
        #expect(throws: BackupError.self) { try saved.restore(1, plan: plan) }
        _ = try saved.restore(4, plan: plan)
        saved.disk.crash(.loseAll)
        #expect(try saved.disk.list("/new4/groups").sorted() == ["0", "2"])
    }

    @Test func `three members get everything`() throws {
        let (saved, _) = try saved()
        _ = try saved.restore(plan: plan(members: 3))
        #expect(try saved.keys(in: "/new1") == SavedBackup.keys(through: SavedBackup.index))
    }

    @Test func `a single group stays whole until the operator agrees`() throws {
        let plan = plan(members: 6)
        let layout = RestoreLayout(try saved(hasMoved: false).1, members: plan.members.keys.sorted())
        let state = try #require(try layout.controllerState(plan, owners: [0, 1].map(layout.owner(of:)), cuts: []))
        #expect(state.dataGroups == [GroupID(1)] && state.lastMultiSlotUse[GroupID(1)] == 1_766_000_000_000)
    }

    @Test(arguments: [4, 6, 8, 12] as [UInt64])
    func `equal shards are spread evenly, three times each`(count: UInt64) throws {
        var manifest = try saved().1
        let model = manifest.groups[0].tablets[0]
        manifest.shardCount = 48
        manifest.groups[1].tablets = Array(repeating: model, count: 47)
        for index in 0..<47 { manifest.groups[1].tablets[index].shard = UInt32(index + 1) }
        let members = (1...count).map { NodeID($0) }
        let layout = RestoreLayout(manifest, members: members)
        for node in members { #expect((0..<48).count { layout.holds(node, shard: $0) } == 144 / Int(count)) }
        for shard: UInt32 in 0..<48 { #expect(members.count { layout.holds($0, shard: shard) } == 3) }
    }

    @Test func `an order about a shard that comes from another group does not end the replay`() throws {
        let (saved, _) = try saved()
        try saved.addLog(11...16, freeze: 11)
        try saved.addLog(11...16, group: 2)
        _ = try saved.restore(until: .committed)
        #expect(try saved.keys(in: "/new1") == SavedBackup.keys(through: 16))
    }
}
