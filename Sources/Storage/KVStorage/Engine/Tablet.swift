package import KVBase
import KVEnvironment
import Synchronization

/// One LSM tree in one directory: a sorted map from bytes to bytes.
///
/// After a crash it holds an exact prefix of its writes, identified by `mark`.
///
/// 1. `write` (home scheduler only) inserts a batch into the active memtable and makes it visible atomically.
/// Durability comes from the Raft log or a `TabletLog`. For a large batch, a worker can `build` the memtable.
/// 2. A full memtable is sealed, and workers flush sealed memtables to level 0 in order. The manifest edit that adds
/// the table also records the memtable's mark.
/// 3. Workers compact level 0 into sorted levels, each ten times as large as the one above. Large values are not
/// copied then, because the flush has put them into value files.
/// 4. Reads, on any thread, hold a `ReadView` and never wait for writers. Creating a snapshot or an iterator may wait
/// for one batch.
///
/// It never drops data by time, never sleeps, and never returns bytes that failed their checksum.
///
/// Lock order: `pinned`, `background`, then `viewSlot` or `snapshots`. None is held across I/O or a callback.
// SENDABLE: the writer's fields are used only on the home scheduler, and `manifest` only by the thread that set
// `isInstalling`. All other state is atomic or in a mutex.
package final class Tablet: @unchecked Sendable {
    package let options: TabletOptions
    /// The same as `options.shared.accesses`; reading that from another module can copy all the options.
    package let accessTable: AccessTable
    let environment: SSTableEnvironment
    var picker: CompactionPicker { CompactionPicker(options: options.compaction) }
    let snapshots: SnapshotRegistry
    let visible: Atomic<UInt64>
    /// The highest sequence number at which an iterator was created without a snapshot.
    ///
    /// Rows up to this sequence number must not be overwritten in place. The writer holds this lock while it applies a
    /// batch that may overwrite rows. Creating a snapshot also takes the lock.
    let pinned = Mutex<UInt64>(0)
    let viewSlot: Mutex<ReadView>
    let background: Mutex<BackgroundState>
    let manifest: ManifestStore
    let activeBytes = Atomic<Int>(0)
    /// The size limit of the active memtable: `memtablesBytesMax` minus the size of the sealed memtables.
    ///
    /// There is no limit if no memtable is sealed.
    let activeBytesMax = Atomic<Int>(.max)
    let counters = TabletCounters()
    /// This tablet's namespace in the block cache, for the values that `remember` stores.
    let cacheSpace: Atomic<UInt64>
    /// Set together with `background.state` when writes must stop.
    let refusesWrites = Atomic<Bool>(false)
    /// Whether flushes or compactions were lagging when the read view was last published.
    ///
    /// While this flag is false, `isBehind` can usually answer without taking the lock.
    let mayBeBehind = Atomic<Bool>(true)
    /// Called on any thread when `roomOutlook` may have changed.
    let roomObserver = Mutex<(@Sendable () -> Void)?>(nil)

    // The writer's fields.
    var active: Memtable
    private var isInBudget = true
    /// Whether the next batch's keys have been prefetched.
    var isAnnounced = false
    /// Prefetches the keys of a batch if the caller did not pass the batch to `announce`.
    var prefetch = WritePrefetch()
    var nextMemtableID: UInt64
    /// The active memtable is sealed at this size.
    var sealAt: Int
    /// Used instead of `sealAt` if the keys arrived in ascending order.
    ///
    /// Such memtables produce non-overlapping tables, so they can be sealed earlier. Writing can then continue during a
    /// flush, even if two full-size memtables would exceed the memory limit.
    var sealInOrderAt: Int
    /// The log from `TabletOptions.logProvider`.
    ///
    /// Set once, before any background job runs.
    package internal(set) var log: (any TabletLog)?

    init(
        options: TabletOptions,
        environment: SSTableEnvironment,
        manifest: ManifestStore,
        state: BackgroundState,
        active: Memtable,
        lastSequence: UInt64
    ) {
        self.options = options
        accessTable = options.shared.accesses
        self.environment = environment
        self.manifest = manifest
        self.active = active
        snapshots = SnapshotRegistry(slots: active.mark.slots)
        cacheSpace = Atomic(options.shared.blockCache.makeSpace())
        nextMemtableID = active.id + 1
        sealAt = min(options.firstMemtableBytes, options.memtableBytes)
        sealInOrderAt = min(sealAt, options.memtablesBytesMax / 4)
        visible = Atomic(lastSequence)
        viewSlot = Mutex(
            ReadView(memtables: [active] + state.sealed.reversed(), version: state.version)
        )
        background = Mutex(state)
        options.shared.addTablet(1)
    }

    deinit { leaveBudget() }

    /// Gives up this tablet's share of the memory budget.
    func leaveBudget() {
        if isInBudget { options.shared.addTablet(-1) }
        isInBudget = false
    }

    /// The size of the active memtable.
    ///
    /// Home scheduler only.
    package var activeMemtableBytes: Int { active.used }

    /// The mark of the last batch.
    ///
    /// Home scheduler only.
    package var mark: TabletMark { active.mark }

    /// The mark that the tablet would have if it crashed now and were reopened without replaying the log.
    ///
    /// Thread-safe.
    package var durableMark: TabletMark { background.withLock { $0.durableMark } }

    /// The applied index of the oldest unflushed batch, if any.
    ///
    /// The Raft log must keep all entries from this index on. Home scheduler only.
    package var firstUnflushedIndex: LogIndex? {
        background.withLock { $0.sealed.first { !$0.isClean }?.firstIndex } ?? active.firstIndex
    }

    /// The health of the background work; thread-safe.
    package var state: TabletState { background.withLock { $0.state } }

    /// Whether the tablet is in the state `diskFull`.
    ///
    /// Thread-safe.
    package var isDiskFull: Bool { state == .diskFull }

    /// Whether the disk's reserve has too little left for a compaction to write a table of the largest size.
    package var isReserveLow: Bool {
        (options.shared.reserve?.rules).map { $0.bytesForReclaiming < $0.leastBytes / 2 } ?? false
    }

    /// Whether the disk is full because it has too few free inodes.
    ///
    /// Thread-safe.
    package var isOutOfInodes: Bool { isDiskFull && options.shared.isOutOfInodes }

    /// The tablet's identity, which was chosen at random when the tablet was created.
    ///
    /// Thread-safe.
    package var identity: UInt64 { background.withLock { $0.identity } }

    /// The last sequence that readers see.
    ///
    /// Thread-safe.
    package var lastSequence: UInt64 { visible.load(ordering: .acquiring) }

    /// The backpressure, from 0 (idle) to 1.
    ///
    /// At 1, the caller must stop proposing writes, or they will fail with `memtablesFull`. Thread-safe.
    package var pressure: Double {
        let sealed = background.withLock { $0.sealed.count }
        let fill = min(1, Double(activeBytes.load(ordering: .relaxed)) / Double(options.memtableBytes))
        let memtables = sealed >= options.sealedMax ? 1 : (Double(sealed) + fill) / Double(options.sealedMax + 1)
        return max(memtables, levelZeroPressure, options.shared.pressure)
    }

    /// The part of `pressure` that comes from compactions falling behind; thread-safe.
    package var levelZeroPressure: Double {
        // Ignore level 0 of a damaged tablet. It is never compacted again, so it would block writes forever unless
        // another replica takes over.
        let count = background.withLock { $0.state.isDamaged ? 0 : $0.version.levels[0].files.count }
        let (slow, stop) = (Double(options.levelZero.slowAt), Double(options.levelZero.stopAt))
        return min(1, max(0, (Double(count) - slow) / max(1, stop - slow)))
    }

    /// Publishes a new `ReadView` after the memtables or the set of tables have changed.
    func publishView(_ state: borrowing BackgroundState, active: Memtable) {
        let view = ReadView(memtables: [active] + state.sealed.reversed(), version: state.version)
        let sealedBytes = state.sealed.reduce(0) { $0 + $1.used }
        activeBytesMax.store(sealedBytes == 0 ? .max : options.memtablesBytesMax - sealedBytes, ordering: .releasing)
        mayBeBehind.store(!hasRoom(state), ordering: .releasing)
        // The old view may hold the last references to tables, so release it outside the lock.
        let old = viewSlot.withLock { exchange(&$0, with: view) }
        withExtendedLifetime(old) {}
    }

    var currentView: ReadView { viewSlot.withLock { $0 } }
}

/// The state shared by background jobs; guarded by `Tablet.background`.
struct BackgroundState: Sendable {
    var version: Version
    /// The sealed memtables that are waiting to be flushed, oldest first.
    var sealed: [Memtable] = []
    /// The memtable that receives writes.
    var active: Memtable
    var durableMark: TabletMark
    var durableSequence: UInt64
    var nextFileNumber: UInt64
    var nextJob: UInt64 = 1
    var identity: UInt64
    var logNumber: UInt64 = 0
    var isFlushing = false
    /// No file of the running flush has a lower number.
    var firstFlushedNumber: UInt64 = 0
    /// The trails that record the files of each flush.
    var trails: [FlushTrail.Weak] = []
    var isCompacting = false
    var isInstalling = false
    var installs: [PendingInstall] = []
    var state = TabletState.healthy
    /// No flush or manifest write is attempted before this time.
    var retryAt: UInt64 = 0
    var compactionRetryAt: UInt64 = 0
    /// Whether writes are stalled because a compaction that they depend on has failed or cannot run.
    var isStoppedByCompaction = false
    /// The time of each table's first read error, keyed by path.
    var readRefusals: [String: UInt64] = [:]
    /// The number of consecutive background failures.
    ///
    /// Flushes and manifest writes always count; compactions count only if they block writers.
    var failuresInRow = 0
    /// The disk's free bytes when a job last failed for lack of space.
    var freeAtFailure: UInt64 = 0
    /// When a memtable was last sealed.
    var sealedAtNanoseconds: UInt64 = 0
    /// Whether the tablet is still being opened; background jobs do not start until this is false.
    var isRecovering = true
    var isClosing = false
    var isClosed = false
    var closeCompletion: (@Sendable () -> Void)?
    var flushWaiters: [FlushWaiter] = []
    var compactsAll = false
    /// Whether the current `compactAll` has freed any space.
    var hasReclaimed = false
    /// Maps each table's file number to a sequence number.
    ///
    /// Deletions up to that sequence number have already been checked against the table.
    var judgedThrough: [UInt64: UInt64] = [:]
    var garbage = GarbageLedger()
    var cleaning = CleaningState()
    var compactAllWaiters: [@Sendable (Result<Void, StorageError>) -> Void] = []

    /// Whether no job is running.
    ///
    /// A job that only waits to retry its manifest write does not count as running.
    var isIdle: Bool {
        !isInstalling && (!isFlushing || installs.contains { $0.memtable != nil })
            && (!isCompacting || installs.contains { $0.memtable == nil })
    }
}

/// A caller that waits until a memtable and all earlier ones are flushed.
struct FlushWaiter: Sendable {
    let memtableID: UInt64
    /// Whether to keep waiting on a full disk, instead of failing.
    let waitsForRoom: Bool
    /// Called outside the lock, with the tablet's state right after the memtable was flushed.
    let completion: @Sendable (Result<FlushedState, StorageError>) -> Void
}

/// A tablet's durable state at one moment.
struct FlushedState: Sendable {
    let version: Version
    let mark: TabletMark
    let lastSequence: UInt64
}

/// An edit that is queued for the manifest.
struct PendingInstall: Sendable {
    let edit: VersionEdit
    let added: [(level: Int, file: SSTableFile)]
    /// The memtable whose content the edit makes durable.
    let memtable: Memtable?
    let completion: @Sendable (Result<Void, StorageError>) -> Void

    /// The version that results from this edit.
    func applied(to version: Version) -> Version {
        version.applying(removed: Set(edit.removed), added: added, released: edit.released)
    }
}
