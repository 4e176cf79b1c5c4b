import KVBase
import KVController
import KVNode
import KVReplication
import KVShard
import KVStorage

/// The changes of each committed entry of the old cluster, as seen on the first replica that applied it.
///
/// It shares no code with the standby's table of causes. It records states, and `SiteHistory+Flaws` judges them.
final class SiteHistory {
    /// The last entry of each group in some selection of the logs.
    typealias Cut = [GroupID: LogIndex]

    struct Position: Hashable {
        let group: GroupID
        let index: LogIndex

        func isWithin(_ cut: Cut) -> Bool { index <= cut[group] ?? 0 }
    }

    struct Round {
        let id: RoundID
        /// For each shard, the entries that locked further slots.
        var locks: [ShardID: [(slots: [Slot], at: Position)]] = [:]
        /// The first decision with writes, and the locks of the shards that it writes.
        var decision: (at: Position, locks: [Position])?
        /// The first entry of each shard that stores the round's writes.
        var finishes: [ShardID: Position] = [:]
    }

    /// A value that changes at some entries of one log.
    struct Timeline<Value: Equatable> {
        private var changes: [(index: LogIndex, value: Value)] = []

        var newest: Value? { changes.last?.value }

        /// The entries that have changed the value.
        var indexes: [LogIndex] { changes.map(\.index) }

        /// The first value also stands for the entries from before the recording began.
        func value(at index: LogIndex) -> Value? { (changes.last { $0.index <= index } ?? changes.first)?.value }

        mutating func set(_ value: Value, at index: LogIndex) { if value != newest { changes.append((index, value)) } }
    }

    private(set) var newest: Cut = [:]
    private(set) var controller = Timeline<ControllerState>()
    private(set) var tablets: [GroupID: Timeline<[ShardID: ShardHolding]>] = [:]
    /// The slots of each group's tablets, unless they are released.
    private(set) var slots: [GroupID: Timeline<[Range<Int>]>] = [:]
    private(set) var rounds: [Round] = []
    /// The entry after which a receipt was first found in a tablet.
    private(set) var receipts: [SiteBank.Receipt: Position] = [:]
    /// When each entry was first applied, in virtual nanoseconds.
    private(set) var times: [GroupID: [LogIndex: UInt64]] = [:]
    /// After a return from older images, the standby's later entries of group 0 are not those recorded here.
    var lastControllerIndex = LogIndex.max
    private var loggedTimes: [Position: UInt64] = [:]
    private let bank: SiteBank

    init(_ bank: SiteBank) { self.bank = bank }

    /// The last recorded index that a replica has, given its own last index and the logged time of its last command.
    ///
    /// After a return from older images, a new leader's empty entry may have the index of a lost command.
    func sharedIndex(of group: GroupID, through last: LogIndex, loggedTime: UInt64) -> LogIndex {
        guard lastControllerIndex != .max else { return last }
        let lacked = loggedTimes.filter { $0.key.group == group && $0.value > loggedTime }.map(\.key.index).min()
        return min(last, lacked.map { $0 - 1 } ?? last)
    }

    /// Records the state of a replica that is further than all others so far.
    func record(_ replica: GroupReplica, on node: Node, after payload: [UInt8], at now: UInt64) {
        let position = Position(group: replica.id, index: replica.appliedIndex)
        guard !position.isWithin(newest) else { return }
        newest[replica.id] = position.index
        times[replica.id, default: [:]][position.index] = now
        guard replica.id != .controller else { return controller.set(node.controllerState, at: position.index) }
        loggedTimes[position] = replica.appliedTime
        var held: [ShardID: ShardHolding] = [:]
        for hosted in replica.tablets {
            held[hosted.shard] = ShardHolding(
                epoch: hosted.presentEpoch,
                isFrozen: hosted.isFrozen,
                isReleased: hosted.isReleased
            )
        }
        tablets[replica.id, default: Timeline()].set(held, at: position.index)
        let initialCount = controller.newest?.shardMap?.ranges.initialCount ?? 1
        let ranges = replica.tablets.filter { !$0.isReleased }.compactMap {
            $0.tablet.mark.slots ?? ShardRanges.initialSlots(of: $0.shard, among: initialCount)
        }
        slots[replica.id, default: Timeline()].set(ranges, at: position.index)
        payload.withUnsafeBytes { payload in
            var reader = EntryReader(payload)
            while let logged = try? reader.next() {
                guard held[logged.shard] == ShardHolding(epoch: logged.epoch),
                    let command = RoundCommand(request: logged.request(in: payload))
                else { continue }
                record(command, in: logged.shard, at: position)
            }
        }
        for receipt in bank.receipts(mentionedIn: payload) where receipts[receipt] == nil {
            let row = [TabletRows.userPrefix] + receipt.key.utf8
            // A read fails while the host is losing power. The receipt is then demanded only by its time.
            if replica.tablets.contains(where: { (try? $0.tablet.get(row)) != nil }) { receipts[receipt] = position }
        }
    }

    private func record(_ command: RoundCommand, in shard: ShardID, at position: Position) {
        let number = rounds.lastIndex { $0.id == command.round } ?? rounds.count
        if number == rounds.count { rounds.append(Round(id: command.round)) }
        let round = rounds[number]
        switch command.step {
        case .lock(let slots, _) where !Set(slots).isSubset(of: round.locks[shard]?.flatMap(\.slots) ?? []):
            rounds[number].locks[shard, default: []].append((slots, position))
        case .decide(let shares) where round.decision == nil:
            let written = shares.filter { $0.writes != nil }.map(\.shard)
            guard !written.isEmpty else { return }
            rounds[number].decision = (position, written.flatMap { round.locks[$0] ?? [] }.map(\.at))
        case .finish(.some) where round.finishes[shard] == nil: rounds[number].finishes[shard] = position
        default: break
        }
    }

    /// Extends a cut to the whole logs of the groups that its part of group 0's log has removed.
    func completed(_ cut: Cut) -> Cut {
        guard let state = controller.value(at: cut[.controller] ?? 0) else { return cut }
        return cut.merging(newest.filter { $0.key < state.nextGroup && state.groups[$0.key] == nil }) { $1 }
    }
}
