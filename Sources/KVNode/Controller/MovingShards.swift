import KVBase

/// Times the shard moves that this node sees, and decides when a move finishes or is aborted.
struct MovingShards {
    /// How far the source group has come with a move.
    enum Progress {
        case notFrozen
        case frozen
        /// A majority of the source group agrees on the frozen data, and the target group has a leader.
        case ready
    }

    /// The next step for the leader of group 0.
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
        let shard: ShardID
        let epoch: Epoch
        let beganAt: UInt64
        var frozenAt: UInt64?
    }

    private static let untilFreezeNanosecondsMax: UInt64 = 30_000_000_000
    private static let flushNanosecondsMax: UInt64 = 3_000_000_000
    /// How long the alarm for an aborted move lasts.
    private static let alarmNanoseconds: UInt64 = 600_000_000_000

    /// Whether a move may have work left; while this is false, ticks and requests skip their checks for moves.
    var isBusy = true
    /// Moves that this node finished or aborted as leader of group 0.
    private(set) var finishedCount: UInt64 = 0
    private(set) var givenUpCount: UInt64 = 0
    private let frozenNanosecondsMax: UInt64
    private var watch: Watch?
    private var flushes: [ShardID: (epoch: Epoch, index: LogIndex, at: UInt64)] = [:]
    private var aborts: [ShardID: (text: String, at: UInt64)] = [:]

    init(frozenNanosecondsMax: UInt64) { self.frozenNanosecondsMax = frozenNanosecondsMax }

    /// Why recent moves were aborted, by shard.
    var alarmTexts: [String] { aborts.sorted { $0.key < $1.key }.map(\.value.text) }

    /// Waits until the writes that were applied at the first call are flushed, but not for long.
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

    /// Judges the current move; its time counts from the first call for this shard and epoch.
    mutating func judge(_ shard: ShardID, _ epoch: Epoch, _ progress: Progress, now: UInt64) -> Verdict {
        let known = watch.flatMap { $0.shard == shard && $0.epoch == epoch ? $0 : nil }
        var current = known ?? Watch(shard: shard, epoch: epoch, beganAt: now)
        defer { watch = current }
        aborts[shard] = nil
        guard progress != .notFrozen else {
            return now > current.beganAt + Self.untilFreezeNanosecondsMax ? .abortNotFrozen : .wait
        }
        let frozenAt = current.frozenAt ?? now
        current.frozenAt = frozenAt
        guard progress == .ready else { return now > frozenAt + frozenNanosecondsMax ? .abortFrozenTooLong : .wait }
        finishedCount += 1
        return .finish
    }

    mutating func stopWatching() { watch = nil }

    mutating func noteAbort(of shard: ShardID, text: String, now: UInt64) {
        givenUpCount += 1
        aborts[shard] = (text, now)
    }

    mutating func expireAlarms(now: UInt64) { aborts = aborts.filter { now < $0.value.at + Self.alarmNanoseconds } }
}
