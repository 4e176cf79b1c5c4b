import KVBase
import KVController

/// Times the shard moves that this node sees, and decides when a move finishes or is aborted.
struct MovingShards {
    /// How far the source group has come with a move.
    enum Progress {
        case notFrozen
        case frozen
        /// A majority of the source group agrees on the frozen data, and the target group has a leader.
        case ready
    }

    /// The next step for the node that judges a move.
    enum Verdict {
        case wait
        case finish
        case abortNotFrozen
        case abortFrozenTooLong
    }

    /// The next step of the flush that precedes a freeze and keeps it short.
    enum FlushStep {
        case begin
        case wait
        case done
    }

    private struct Watch {
        let epoch: Epoch
        let beganAt: UInt64
        var frozenAt: UInt64?
        /// The alarm, if this node asked for an abort.
        var abortText: String?
        var isFinishing = false
    }

    private static let untilFreezeNanosecondsMax: UInt64 = 30_000_000_000
    private static let flushNanosecondsMax: UInt64 = 3_000_000_000
    private static let stragglerNanosecondsMax: UInt64 = 3_000_000_000
    /// How long the alarm for an aborted move lasts.
    private static let alarmNanoseconds: UInt64 = 600_000_000_000

    /// Moves that finished or were aborted by this node's verdict.
    private(set) var finishedCount: UInt64 = 0
    private(set) var givenUpCount: UInt64 = 0
    private let frozenNanosecondsMax: UInt64
    private var watches: [ShardID: Watch] = [:]
    /// When each shard was first seen on a majority of its target group.
    private var majorities: [ShardID: (epoch: Epoch, at: UInt64)] = [:]
    private var flushes: [ShardID: (epoch: Epoch, index: LogIndex, at: UInt64)] = [:]
    private var aborts: [ShardID: (text: String, at: UInt64)] = [:]

    init(frozenNanosecondsMax: UInt64) { self.frozenNanosecondsMax = frozenNanosecondsMax }

    /// Why recent moves were aborted, by shard.
    var alarmTexts: [String] { aborts.ordered { $0.key < $1.key }.map(\.value.text) }

    /// The next step in flushing the writes that were applied before the first call; gives up after
    /// `flushNanosecondsMax`.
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

    /// Judges a move; its time counts from the first call for this shard and epoch.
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

    /// Forgets the times of a move that another node judges now.
    mutating func stopWatching(_ shard: ShardID) { watches[shard] = nil }

    /// Keeps the alarm for an abort until group 0 has logged it.
    mutating func noteAbort(of shard: ShardID, text: String) { watches[shard]?.abortText = text }

    /// Counts and returns the watched moves that group 0 has ended; `abortText` is nil if the move succeeded.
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

    /// Whether a shard that a majority of its new group has stored may be reported as settled.
    ///
    /// Slower replicas get a few seconds, because they need a snapshot once the source is gone from their node.
    mutating func maySettle(_ shard: ShardID, _ epoch: Epoch, hasStragglers: Bool, now: UInt64) -> Bool {
        let since = majorities[shard].flatMap { $0.epoch == epoch ? $0.at : nil } ?? now
        majorities[shard] = (epoch, since)
        return !hasStragglers || now > since + Self.stragglerNanosecondsMax
    }

    mutating func expireAlarms(now: UInt64) { aborts = aborts.filter { now < $0.value.at + Self.alarmNanoseconds } }
}
