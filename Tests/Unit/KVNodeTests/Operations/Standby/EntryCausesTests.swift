import KVBase
import KVController
import KVRequests
import KVShard
import Testing

@testable import KVOperations

struct EntryCausesTests {
    private let one = GroupID(1)
    private let two = GroupID(2)
    private let shard = ShardID(1)
    private let round = RoundID(generation: 3, counter: 7)
    private let writes = WriteSet(time: 1, revision: 1, secret: 1)

    private func entry(_ payload: [UInt8]) -> Entry {
        Entry(index: 5, term: 1, kind: .commands, time: 0, checksum: 0, payload: payload)
    }

    private func causes(_ steps: RoundCommand.Step..., bugs: PlantedBugs = []) -> [Cause] {
        var builder = EntryBuilder()
        for step in steps {
            let batch = RoundCommand(round, step).batch(in: Slot(rawValue: 0))
            builder.append(batch.items[0], of: batch, shard: ShardID(0), epoch: Epoch(1))
        }
        return EntryCauses(entry(builder.take()), of: one, bugs: bugs).all
    }

    @Test func `a decision with writes waits for the locks in all other groups`() {
        let read = RoundCommand.Share(shard: shard, group: two, index: 9, writes: nil)
        let written = RoundCommand.Share(shard: ShardID(0), group: one, index: 4, writes: writes)
        #expect(causes(.decide([read, written])) == [.entry(two, 9)])
        #expect(causes(.decide([read])) == [])
    }

    @Test func `only a finish with writes waits for the decision`() {
        #expect(causes(.begin, .finish(writes), .resolve(shard)) == [.decision(round)])
        #expect(causes(.finish(nil), .part(number: 0, [1])) == [])
        #expect(causes(.finish(writes), bugs: [.finishesBeforeDecision]) == [])
    }

    /// Two groups on one node; group 1 owns both shards.
    private func makeState() throws -> ControllerState {
        let replicas = [ReplicaID(1): NodeID(1)]
        var plan = ControllerCommand.Plan(
            cluster: ClusterID(high: 1, low: 1),
            featureLevel: 13,
            nodes: [NodeID(1): [:]],
            groups: [.controller: replicas, one: replicas],
            shardMap: try ShardMap(shardCount: 2, group: one)
        )
        plan.placedReplicas = 3
        var state = ControllerState()
        try #require(state.apply(.initialize(plan)) == .applied && state.apply(.groupAdded(two)) == .applied)
        return state
    }

    /// Whether the standby may apply an order, if it has this state of group 0 and all that data groups could give.
    private func permits(_ order: ShardOrder, epoch: UInt64, _ state: ControllerState) -> Bool {
        var builder = EntryBuilder()
        builder.append(order, shard: shard, epoch: Epoch(epoch))
        let stages = AppliedPrefix(through: 1, of: state).stages
        return EntryCauses(entry(builder.take()), of: one).all.allSatisfy {
            guard case .stage(.controller, let shard, let stage) = $0 else { return true }
            return stages[shard].map { $0 >= stage } == true
        }
    }

    @Test func `the steps of a move and of group 0 wait for each other in turn`() throws {
        var state = try makeState()
        let orders: [ShardOrder] = [.freeze, .adopt(from: one, revision: 0, chainedHash: 0), .release(to: two)]
        let commands: [(ControllerCommand, [Cause])] = [
            (.movesPlanned([.init(shard, to: two)]), []),
            (
                .shardMoved(shard, Epoch(2), revision: 0, chainedHash: 0),
                [.stage(one, shard, .init(Epoch(2), .changing))]
            ),
            (.shardSettled(shard, Epoch(2)), [.stage(two, shard, .init(Epoch(2), .settled))]),
        ]
        for (done, (command, expected)) in commands.enumerated() {
            #expect(orders.map { permits($0, epoch: 2, state) } == (0..<3).map { $0 < done })
            #expect(EntryCauses(entry(command.encoded), after: state).all == expected)
            try #require(state.apply(command) == .applied)
            #expect(EntryCauses(entry(command.encoded), after: state).all == [], "a repeat changes nothing")
        }
        #expect(orders.allSatisfy { permits($0, epoch: 2, state) })
    }

    @Test func `a shard resumes only after group 0 has given up its move`() throws {
        var state = try makeState()
        try #require(state.apply(.movesPlanned([.init(shard, to: two)])) == .applied)
        #expect(!permits(.resume(since: Epoch(1)), epoch: 3, state))
        try #require(state.apply(.moveGivenUp(shard, Epoch(2))) == .applied)
        #expect(permits(.resume(since: Epoch(1)), epoch: 3, state) && permits(.freeze, epoch: 2, state))
    }

    @Test func `a split waits for its plan, and group 0 records it only afterwards`() throws {
        var state = try makeState()
        let split = try #require(state.middleSplit(of: shard))
        #expect(!permits(.split(split, isRepeat: false), epoch: 2, state))
        try #require(state.apply(.splitPlanned(shard, cut: split.cut)) == .applied)
        #expect(permits(.split(split, isRepeat: false), epoch: 2, state))
        let record = entry(ControllerCommand.shardSplit(cut: split.cut).encoded)
        #expect(EntryCauses(record, after: state).all == [.stage(one, shard, .init(Epoch(2), .settled))])
    }

    @Test func `a prefix is announced only once its commit index is synced, however long that takes`() {
        var prefix = SyncedPrefix()
        for index in 1...1_000 as ClosedRange<LogIndex> { prefix.add(AppliedPrefix(index: index)) }
        let grown = [0, 10, 10, 999, 1_000].map { prefix.advance(syncedCommit: $0) ? prefix.announced.index : nil }
        #expect(grown == [nil, 10, nil, 63, 1_000])
    }
}
