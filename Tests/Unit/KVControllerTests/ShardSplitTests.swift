import KVBase
import KVController
import Testing

/// Group 1 has all four shards, and group 2 has none.
struct ShardSplitTests {
    private var state: ControllerState
    private let shard = ShardID(1)
    private let upper = ShardID(4)
    private let owner = GroupID(1)
    private let other = GroupID(2)
    private let plan = ControllerCommand.splitPlanned(ShardID(1), cut: 6_144)
    private let report = ControllerCommand.shardSplit(cut: 6_144)

    init() throws {
        state = try ShardMoveTests.cluster()
        _ = state.apply(.levelRaised(UInt32(FeatureLevel.splits)))
    }

    private mutating func apply(_ commands: ControllerCommand...) -> [ControllerState.Outcome] {
        commands.map { state.apply($0) }
    }

    private func refusal(_ command: ControllerCommand) -> String {
        var next = state
        guard case .refused(let reason) = next.apply(command), next == state else { return "" }
        return reason
    }

    private func course(atEpoch epoch: UInt64) -> ShardCourse? {
        let holding = ShardHolding(epoch: Epoch(epoch), isFrozen: false, isReleased: false)
        return state.course(of: shard, in: owner, holding: holding, isSafe: true)
    }

    @Test mutating func `only the report of the planned split changes the map, and only once`() {
        let early = apply(report, plan, plan, .shardSplit(cut: 100))
        #expect(early == [.unchanged, .applied, .unchanged, .unchanged] && state.shardMap?.shardCount == 4)
        let late = apply(report, report, plan)
        #expect(late == [.applied, .unchanged, .unchanged] && state.plannedSplit == nil)
        #expect(state.shardMap?.owners.map(\.epoch.rawValue) == [1, 2, 1, 1, 2])
        #expect(state.shardMap?.slots(of: upper) == 6_144..<8_192 && state.parent(of: upper, in: owner) == shard)
    }

    @Test mutating func `an impossible plan is refused with its reason`() throws {
        #expect(refusal(.splitPlanned(upper, cut: 9)) == "there is no shard 4")
        for cut in [0, 4_095, 4_096, 8_192] { #expect(refusal(.splitPlanned(shard, cut: cut)).contains("not divide")) }
        _ = apply(.splitPlanned(shard, cut: 4_097), .shardSplit(cut: 4_097))
        #expect(refusal(plan).contains("only one slot"))
        state = try ShardMoveTests.cluster()
        #expect(refusal(plan).contains("feature level"))
        state = try ShardMoveTests.cluster(shards: 4_096)
        #expect(refusal(.splitPlanned(shard, cut: 6)).contains("already has 4096 shards"))
    }

    @Test mutating func `a moving shard is not split`() {
        _ = apply(.movesPlanned([.init(shard, to: other)]))
        #expect(refusal(plan).contains("shard 1 is moving"))
        let outcomes = apply(.moveGivenUp(shard, Epoch(2)), plan)
        #expect(outcomes == [.applied, .applied] && course(atEpoch: 1) == .resume(Epoch(3), since: Epoch(1)))
    }

    @Test mutating func `a plan holds up other splits, and the moves of its own shard`() {
        _ = apply(plan)
        #expect(refusal(.splitPlanned(ShardID(0), cut: 9)).contains("shard 1 is being split"))
        #expect(refusal(.movesPlanned([.init(shard, to: other)])).contains("shard 1 is being split"))
        #expect(refusal(.movesPlanned([.init(ShardID(0), to: other)])).isEmpty)
    }

    @Test mutating func `the owner logs a planned split, and repeats a lost one`() throws {
        let split = try #require(ShardSplit(shard, 4_096..<8_192, at: 6_144, upper: upper))
        for (command, isRepeat) in [(plan, false), (report, true)] {
            _ = apply(command)
            #expect(course(atEpoch: 1) == .split(split, Epoch(2), isRepeat: isRepeat) && course(atEpoch: 2) == nil)
        }
    }

    @Test mutating func `the commands and the rows survive encoding`() throws {
        for command in [plan, report, .splitPlanned(upper, cut: 8_191)] {
            #expect(try command.encoded.withUnsafeBytes { try ControllerCommand($0) } == command)
            _ = apply(command)
            let rows = Dictionary(uniqueKeysWithValues: state.rows.map { ($0.row, $0.bytes) })
            var decoded = try state.encoded.withUnsafeBytes { try ControllerState($0) }
            try rows[.splits]?.withUnsafeBytes { try decoded.takeSplits($0) }
            try rows[.shards]?.withUnsafeBytes { try decoded.takeShards($0) }
            #expect(decoded == state)
        }
    }

    @Test(arguments: [[2, 0, 0], [1, 1, 0, 1, 2, 0], [1, 1, 9, 1, 2, 9], [1, 2, 9, 1, 2, 9, 1, 3, 0]] as [[UInt8]])
    func `a row with an unknown version or an impossible cut is refused`(row: [UInt8]) {
        var decoded = state
        #expect(throws: KVBase.DecodingError.self) { try row.withUnsafeBytes { try decoded.takeSplits($0) } }
    }
}
