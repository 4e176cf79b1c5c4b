import KVBase
import KVController

/// Times the shard moves that this node sees, and decides when a move finishes or is aborted.
struct MovingShards {
    enum Progress {
        case notFrozen
        case frozen
        /// A majority of the source group agrees on the frozen data, and the target group has a leader.
        case ready
    }

    enum Verdict {
        case wait
        case finish
        case abortNotFrozen
        case abortFrozenTooLong
    }

    /// The next step in flushing a shard before it is frozen; flushing first keeps the freeze short.
    enum FlushStep {
        case begin
        case wait
        case done
    }

    private struct Watch {
        let epoch: Epoch
        let beganAt: UInt64
        var frozenAt: UInt64?
        /// The alarm text, if this node requested an abort.
        var abortText: String?
        var isFinishing = false
    }

    private static let untilFreezeNanosecondsMax: UInt64 = 30_000_000_000
    private static let flushNanosecondsMax: UInt64 = 3_000_000_000
    private static let stragglerNanosecondsMax: UInt64 = 3_000_000_000
    /// How long the alarm for an aborted move lasts.
    private static let alarmNanoseconds: UInt64 = 600_000_000_000

    /// The number of moves that this node finished; `givenUpCount` counts the moves that it aborted.
    private(set) var finishedCount: UInt64 = 0
    private(set) var givenUpCount: UInt64 = 0
    private let frozenNanosecondsMax: UInt64
    private var watches: [ShardID: Watch] = [:]
    /// For each moving shard, the time at which this node learned that a majority of the target group had stored the
    /// shard.
    private var majorities: [ShardID: (epoch: Epoch, at: UInt64)] = [:]
    private var flushes: [ShardID: (epoch: Epoch, index: LogIndex, at: UInt64)] = [:]
    private var aborts: [ShardID: (text: String, at: UInt64)] = [:]

    init(frozenNanosecondsMax: UInt64) { self.frozenNanosecondsMax = frozenNanosecondsMax }

    /// Why recent moves were aborted, by shard.
    var alarmTexts: [String] { aborts.ordered { $0.key < $1.key }.map(\.value.text) }

    /// Returns the next step of the flush before a freeze.
    ///
    /// The flush is done when the writes applied before the first call are on disk, or after `flushNanosecondsMax`.
    mutating func flushStep(
        _ shard: ShardID,
        _ epoch: Epoch,
        applied: LogIndex,
        firstUnflushed: LogIndex?,
        now: UInt64
    ) -> FlushStep {
        guard let begun = flushes[shard], begun.epoch == epoch else {
            flushes[shard] = (epoch, applied, now)
            return .begin
        }
        return (firstUnflushed ?? .max) > begun.index || now > begun.at + Self.flushNanosecondsMax ? .done : .wait
    }

    /// Decides whether a move finishes, aborts or continues.
    ///
    /// The move's timeout starts when this method is first called for the shard and epoch.
    mutating func judge(_ shard: ShardID, _ epoch: Epoch, _ progress: Progress, now: UInt64) -> Verdict {
        let known = watches[shard].flatMap { $0.epoch == epoch ? $0 : nil }
        var current = known ?? Watch(epoch: epoch, beganAt: now)
        defer { watches[shard] = current }
        aborts[shard] = nil
        guard progress != .notFrozen else {
            return now > current.beganAt + Self.untilFreezeNanosecondsMax ? .abortNotFrozen : .wait
        }
        let frozenAt = current.frozenAt ?? now
        current.frozenAt = frozenAt
        guard progress == .ready else { return now > frozenAt + frozenNanosecondsMax ? .abortFrozenTooLong : .wait }
        current.isFinishing = true
        return .finish
    }

    /// Stops timing a move, because another node now decides its outcome.
    mutating func stopWatching(_ shard: ShardID) { watches[shard] = nil }

    /// Stores the text of the alarm that is raised once group 0 has logged the abort.
    mutating func noteAbort(of shard: ShardID, text: String) { watches[shard]?.abortText = text }

    /// Returns the tracked moves that group 0 has ended, and adds them to the counters.
    ///
    /// For a move that succeeded, `abortText` is nil.
    mutating func conclude(by state: ControllerState, now: UInt64) -> [(shard: ShardID, abortText: String?)] {
        var ended: [(shard: ShardID, abortText: String?)] = []
        for (shard, watch) in watches.ordered(by: { $0.key < $1.key }) where state.moves[shard]?.epoch != watch.epoch {
            watches[shard] = nil
            if state.arrivals[shard]?.epoch == watch.epoch {
                guard watch.isFinishing else { continue }
                finishedCount += 1
                ended.append((shard, nil))
            } else if let text = watch.abortText {
                givenUpCount += 1
                aborts[shard] = (text, now)
                ended.append((shard, text))
            }
        }
        return ended
    }

    /// Whether a move may be reported as settled, given that a majority of the new group has stored the shard.
    ///
    /// Slower replicas get a few more seconds, because they would need a snapshot once their node deletes the old
    /// tablet.
    mutating func maySettle(_ shard: ShardID, _ epoch: Epoch, hasStragglers: Bool, now: UInt64) -> Bool {
        let since = majorities[shard].flatMap { $0.epoch == epoch ? $0.at : nil } ?? now
        majorities[shard] = (epoch, since)
        return !hasStragglers || now > since + Self.stragglerNanosecondsMax
    }

    mutating func expireAlarms(now: UInt64) { aborts = aborts.filter { now < $0.value.at + Self.alarmNanoseconds } }
}
