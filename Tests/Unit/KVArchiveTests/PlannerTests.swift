import Testing

@testable import KVArchive

struct PlannerTests {
    private typealias Answers = [UInt32: (node: String, progress: LogProgress)]

    /// Group 1 owns the only shard, and group 2 is empty; both are shipped through index 10.
    private var picture = ClusterPicture(
        groups: [
            1: .init(nodes: ["1", "2"], leader: "1", isOwner: true),
            2: .init(nodes: ["1", "2"], leader: "1", isOwner: false),
        ],
        nextGroup: 3,
        epochs: [1]
    )
    private var planner = LogPlanner()

    init() throws { try round([1: shipped(10), 2: shipped(10)]) }

    private func shipped(_ last: UInt64, of end: UInt64? = nil, recoveries: UInt64 = 0) -> (String, LogProgress) {
        ("2", .shipped(last: last, end: end ?? last, recoveries: recoveries, entryTimeMs: 0, checksum: nil))
    }

    @discardableResult
    private mutating func round(_ answers: Answers) throws -> LogPlanner.Outcome {
        let outcome = try planner.conclude(answers, picture, nowMs: 0)
        if let position = outcome.position { planner.advance(to: position) }
        return outcome
    }

    private func isGap(nowMs: UInt64 = 0) -> Bool { (try? planner.plan(picture, nowMs: nowMs)) == nil }

    @Test mutating func `a follower ships the log, and a new group's from its first entry`() throws {
        (picture.groups[3], picture.nextGroup) = (picture.groups[2], 4)
        let reads = [LogRead(group: 1, after: 10), LogRead(group: 2, after: 10), LogRead(group: 3, after: 0)]
        #expect(try planner.plan(picture, nowMs: 0) == ["2": reads])
    }

    @Test mutating func `a round with a backlog stores its progress, but proves no time`() throws {
        let outcome = try round([1: shipped(15, of: 20), 2: shipped(10)])
        #expect(!outcome.isWhole && outcome.hasBacklog && outcome.position?.cursors.map(\.index) == [15, 10])
    }

    @Test mutating func `only a group with shards can hold a round back`() throws {
        #expect(try round([1: shipped(11), 2: ("2", .failed("no leader"))]).isWhole)
        let outcome = try round([1: ("2", .failed("no leader")), 2: shipped(10)])
        #expect(!outcome.isWhole && outcome.problem == "node 2 cannot read the log of group 1: no leader")
        picture.groups[2]?.isTarget = true
        #expect(try !round([1: shipped(12)]).isWhole)
    }

    @Test mutating func `a missing entry is asked of every replica, and a stopped one is awaited for a while`() throws {
        try round([1: ("2", .lacking), 2: shipped(10)])
        #expect(try planner.plan(picture, nowMs: 0)["1"]?.contains(LogRead(group: 1, after: 10)) == true)
        picture.disconnected = ["1"]
        #expect(!isGap(nowMs: LogPlanner.patienceMs - 1) && isGap(nowMs: LogPlanner.patienceMs))
        picture.disconnected = []
        try round([1: ("1", .lacking), 2: shipped(10)])
        #expect(isGap())
    }

    @Test func `a recovery is a gap`() {
        for answer in [shipped(12, recoveries: 1), shipped(10, of: 8)] {
            var copy = self
            #expect(throws: LogPlanner.Gap.self) { try copy.round([1: answer, 2: shipped(10)]) }
        }
    }

    @Test mutating func `a group may vanish once its log was shipped after its last shard left`() throws {
        picture.groups[1]?.isOwner = false
        picture.groups[2]?.isOwner = true
        picture.epochs = [2]
        var early = self
        early.picture.groups[1] = nil
        #expect(early.isGap())
        try round([1: shipped(12), 2: shipped(11)])
        picture.groups[1] = nil
        #expect(!isGap())
    }

    @Test mutating func `a group that came and went unseen is a gap only if a shard may have passed through it`() {
        picture.nextGroup = 4
        picture.epochs = [2]
        #expect(!isGap())
        picture.epochs = [3]
        #expect(isGap())
    }

    @Test mutating func `the upper half of a split may pass through an unseen group too`() {
        picture.nextGroup = 4
        picture.epochs = [2, 3]
        #expect(!isGap())
        picture.epochs = [2, 4]
        #expect(isGap())
    }

    @Test func `a director deletes no file that a later backup may share`() {
        let stamps = (1...4).map { Stamp(term: $0, nowMs: 0) }
        func table(_ name: String, _ stamp: Stamp) -> ArchiveName {
            ArchiveName(stamp, .file(tablet: "t", name: name), of: [])
        }
        let (old, shared) = (table("old", stamps[0]), table("shared", stamps[0]))
        let (orphan, unfinished) = (table("orphan", stamps[1]), table("unfinished", stamps[3]))
        var inventory = TableInventory()
        for name in [old, shared, orphan, unfinished] { inventory.add(name, flaw: nil) }
        for (name, user) in [(old, 0), (shared, 0), (shared, 2)] {
            #expect(inventory.use(name, by: stamps[user]) == nil)
        }
        inventory.newestBackup = stamps[2]
        #expect(Set(inventory.sharable.values) == [shared, unfinished])
        #expect(inventory.unused(keeping: stamps[0]) == [orphan])
        #expect(Set(inventory.unused(keeping: stamps[2])) == [old, orphan])
    }

    @Test func `a backup on an abandoned branch of the log keeps its own span, and is not open`() {
        func stamp(_ term: UInt64, _ time: UInt64) -> Stamp { Stamp(term: term, nowMs: time) }
        let backups = [stamp(1, 10), stamp(1, 30)].map {
            Timeline.Backup(name: ArchiveName($0, .backup, of: []), base: $0, fromMs: $0.timeMs + 1)
        }
        var tracer = ChainTracer(backups)
        let links = [
            (stamp(1, 20), stamp(1, 10)), (stamp(1, 30), stamp(1, 20)), (stamp(1, 40), stamp(1, 30)),
            (stamp(2, 35), stamp(1, 20)), (stamp(2, 50), stamp(2, 35)),
        ]
        for (own, previous) in links {
            var round = StoredRound(stamp: own)
            round.add(
                ArchiveName(own, .mark(.init(previous: previous, isWhole: true, objectCount: 0)), of: []),
                flaw: nil
            )
            #expect(tracer.add(round) == nil)
        }
        let timeline = tracer.finish(at: nil)
        #expect(timeline.backups.map(\.span) == [11...50, 31...40] && timeline.backups.map(\.isOpen) == [true, false])
        #expect(timeline.oldestNeeded(since: 45, countMin: 0) == backups[0].stamp)
        #expect(timeline.cause(nowMs: 50, intervalMs: 1_000, request: nil)?.reason == "the log has a gap")
    }
}
