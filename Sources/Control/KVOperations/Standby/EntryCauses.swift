import KVBase
import KVController
import KVReplication
import KVRequests
import KVShard

/// Something that was committed in one group's log before an entry of another log was proposed.
enum Cause: Sendable, Equatable {
    case entry(GroupID, LogIndex)
    /// Shard 0 has closed the round, in whichever group held that shard.
    case decision(RoundID)
    case stage(GroupID, ShardID, ShardStage)
    /// The standby stores all writes that were acknowledged before this logged time, in milliseconds since 1970.
    case time(UInt64)
}

/// The causes that the standby must have applied before it applies an entry; see docs/design/recovery-point.md.
///
/// List only what the proposer of the entry must have seen. Any other wait could form a cycle.
struct EntryCauses: Equatable {
    private(set) var all: [Cause] = []
    /// Whether the entry may change more of an `AppliedPrefix` than its index.
    private(set) var mayBeCause = false

    /// Finds the causes of an entry of a data group.
    init(_ entry: Entry, of group: GroupID, bugs: PlantedBugs = []) {
        guard entry.kind == .commands else { return }
        if let order = ShardOrderEntry(entry.payload) {
            (all, mayBeCause) = (Self.causes(of: order), true)
            return
        }
        for (_, command) in entry.roundSteps {
            switch command.step {
            case .begin, .resolve: mayBeCause = true
            case .decide(let shares):
                mayBeCause = true
                // Wait also for the shards that the round only read, because the round's writes depend on their data.
                guard shares.contains(where: { $0.writes != nil }) else { continue }
                all += shares.filter { $0.group != group }.map { .entry($0.group, $0.index) }
            case .finish(.some) where !bugs.contains(.finishesBeforeDecision): all.append(.decision(command.round))
            case .finish, .lock, .fetch, .part: break
            }
        }
    }

    /// Finds the causes of the entry of group 0 that follows `state`.
    init(_ entry: Entry, after state: ControllerState) {
        guard entry.kind == .commands, let command = try? entry.payload.withUnsafeBytes({ try ControllerCommand($0) })
        else { return }
        mayBeCause = true
        guard let map = state.shardMap else { return }
        // A command that changes nothing has no cause, and `state` could name the wrong group for it.
        switch command {
        case .shardMoved(let shard, let epoch, _, _) where state.moves[shard]?.epoch == epoch:
            all = [.stage(map.owner(of: shard).group, shard, ShardStage(epoch, .changing))]
        case .shardSettled(let shard, let epoch)
        where state.unsettledShards.contains(shard) && state.arrivals[shard]?.epoch == epoch:
            all = [.stage(map.owner(of: shard).group, shard, ShardStage(epoch, .settled))]
        case .shardSplit(let cut):
            guard let split = state.plannedSplit, split.cut == cut else { return }
            let owner = map.owner(of: split.shard)
            all = [.stage(owner.group, split.shard, ShardStage(owner.epoch.next, .settled))]
        default: break
        }
    }

    private static func causes(of step: ShardOrderEntry) -> [Cause] {
        let (shard, epoch) = (step.shard, step.epoch)
        let verdict = Cause.stage(.controller, shard, ShardStage(epoch, .changing))
        return switch step.order {
        case .freeze, .split: [.stage(.controller, shard, ShardStage(Epoch(max(epoch.rawValue, 1) - 1), .planned))]
        case .adopt(let source, _, _): [verdict, .stage(source, shard, ShardStage(epoch, .changing))]
        case .resume: [verdict]
        // The order names the shard's latest owner, which may adopt the shard only later. So wait for group 0 instead.
        case .release: [.stage(.controller, shard, ShardStage(epoch, .settled))]
        case .continueRevisions: []
        }
    }
}
