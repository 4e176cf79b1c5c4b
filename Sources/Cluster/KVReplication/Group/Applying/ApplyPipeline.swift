import DequeModule
import KVBase
import KVRaft
import KVRequests
import KVShard
import KVStorage

/// The queue of committed entries that are not applied yet.
///
/// It also tracks the progress of the oldest entry. That entry may need several attempts, because it can block on the
/// disk or on another group.
struct ApplyPipeline {
    /// The replica's next step after it has failed to apply an entry.
    enum Recovery: Equatable {
        /// The failure may be transient: try again after `retryNanoseconds`.
        case retry
        /// This replica's data is wrong, and must be replaced with a copy from the leader.
        case quarantine
        /// The data is intact, but the disk fails: ask for a copy, and try again if none has arrived after the delay.
        case quarantineAndRetry(afterNanoseconds: UInt64)
        /// This node cannot decode the entry, so a snapshot from the leader would not help.
        case stop
    }

    static let retryNanoseconds: UInt64 = 1_000_000_000
    private static let retriesMax = 30
    private static let quarantineNanosecondsMin: UInt64 = 5_000_000_000
    private static let quarantineNanosecondsMax: UInt64 = 320_000_000_000

    private(set) var queue: Deque<Entry> = []
    private var isBlocked = false
    /// Identifies the current wait.
    ///
    /// Installing a snapshot increments it, so that callbacks of earlier waits are ignored.
    private var wait: UInt64 = 0
    private var retries = 0
    /// How long the next quarantine for a disk error lasts.
    ///
    /// The duration doubles each time, so that a snapshot has time to arrive if the disk keeps failing.
    private var quarantineNanoseconds = quarantineNanosecondsMin
    /// Whether a snapshot is being installed.
    private(set) var isInstalling = false
    /// The callers that wait for the oldest entry; nil until applying that entry has begun.
    private(set) var origins: OriginList?
    /// The requests, one for each element of `origins` and in the same order.
    private(set) var items: [RequestBatch.Item] = []
    /// The bytes of entries that `GroupLoops` has already applied in this turn.
    var bytesInRounds = 0
    private var unapplied: UnappliedChanges?
    var brake = ApplyBrake()
    var deferral = ApplyDeferral()

    // MARK: Entries

    var count: Int { queue.count }
    /// The oldest entry, whether or not it can be applied now.
    var first: Entry? { queue.first }
    var isPaused: Bool { isBlocked || isInstalling }

    mutating func append(_ entries: [Entry]) {
        for entry in entries {
            queue.append(entry)
            deferral.add(entry)
        }
    }

    mutating func removeFirst() {
        queue.removeFirst()
        if queue.isEmpty { deferral.endRun() }
    }

    /// Stores the callers that wait for the next entry, so that they can be answered once the entry is applied.
    ///
    /// `waiter` is nil if none of the entry's callers is on this node.
    mutating func beginCommands(for waiter: LoggedWrites.Waiter?) {
        origins = waiter?.origins ?? OriginList()
        items = waiter?.items ?? []
    }

    mutating func commandsApplied() {
        origins = nil
        retries = 0
    }

    /// Removes and returns the callers that wait for the oldest entry; used when this replica will not apply that
    /// entry.
    mutating func takeOrigins() -> OriginList? { origins.take() }

    // MARK: Waits and failures

    /// Pauses until `unblock` is called with the returned number.
    mutating func block() -> UInt64 {
        isBlocked = true
        wait += 1
        return wait
    }

    /// Unblocks the pipeline if `number` identifies the current wait; returns false if it identifies an earlier one.
    mutating func unblock(_ number: UInt64) -> Bool {
        guard number == wait else { return false }
        isBlocked = false
        return true
    }

    /// Describes the queued entries if the oldest one has kept reads waiting for `patience` nanoseconds; nil otherwise.
    mutating func changesOfSlowEntries(in group: GroupID, patience: UInt64, now: UInt64) -> UnappliedChanges? {
        guard isBlocked, !isInstalling, let first = queue.first?.index else { return nil }
        if unapplied?.first != first { unapplied = UnappliedChanges(from: first, since: now) }
        guard let since = unapplied?.since, now >= since + patience else { return nil }
        unapplied?.extend(over: queue, of: group)
        return unapplied
    }

    mutating func failed(with error: any Error) -> Recovery {
        switch error {
        // The system was out of file descriptors or memory, or the disk did not respond.
        case StorageError.file, ApplyError.storage(_, .file):
            guard retries < Self.retriesMax else { return quarantineForDiskError() }
            retries += 1
            return .retry
        case StorageError.readOnly, ApplyError.storage(_, .readOnly):
            return quarantineForDiskError()
        case ApplyError.unreadableEntry, ApplyError.unreadableCommand, ApplyError.newerFeatureLevel, is DecodingError:
            return .stop
        default:
            return .quarantine
        }
    }

    private mutating func quarantineForDiskError() -> Recovery {
        defer { quarantineNanoseconds = min(2 * quarantineNanoseconds, Self.quarantineNanosecondsMax) }
        return .quarantineAndRetry(afterNanoseconds: quarantineNanoseconds)
    }

    // MARK: Snapshots

    mutating func beginInstalling() { isInstalling = true }

    mutating func endInstalling() { isInstalling = false }

    /// Drops the queued entries and unblocks the pipeline; called after a snapshot has replaced the state.
    mutating func discardEntries() {
        queue.removeAll()
        deferral.endRun()
        isBlocked = false
        wait += 1
        retries = 0
        quarantineNanoseconds = Self.quarantineNanosecondsMin
    }
}
