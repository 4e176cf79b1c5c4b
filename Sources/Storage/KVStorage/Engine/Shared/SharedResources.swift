import KVEnvironment
import Synchronization

/// The resources that all tablets of a node share: block cache, table cache and memtable budget.
package final class SharedResources: Sendable {
    package let blockCache: BlockCache
    package let tableCache: SSTableCache
    /// The recent uses of keys; it takes memory only once an eviction policy needs it.
    package let accesses: AccessTable
    /// How many bytes all memtables may take before the larger ones are sealed early.
    package let memtableBytesMax: Int
    /// The optional disk reserve for flushes and compactions.
    package let reserve: DiskReserve?
    /// Whether the disk that holds the log is full; the data may be on a different disk.
    private let isLogFull = Atomic<Bool>(false)
    private let isDiscarding = Atomic<Bool>(false)
    private let isExtended = Atomic<Bool>(false)
    private let isSavingSpace = Atomic<Bool>(false)
    private let levelZero = Atomic<UInt64>(0)
    let scratches = ReadScratchPool()
    let cleaning = CleaningQueue()
    let memory: MemoryLedger
    private let tabletCount = Atomic<Int>(0)

    /// The minimum default budget for the indexes and filters of open tables.
    private static let tableBytesMin = 64 << 20

    /// Creates the shared resources.
    ///
    /// `indexBytesMax` defaults to half of the block cache's size, but at least 64 MiB. `accessBytesMax` defaults to a
    /// quarter of the block cache's size.
    package init(
        blockCacheBytes: Int = 256 << 20,
        tablesOpenMax: Int = SSTableCache.reservedOpenCount,
        indexBytesMax: Int? = nil,
        accessBytesMax: Int? = nil,
        memtableBytesMax: Int = 512 << 20,
        reserve: DiskReserve? = nil,
        hasSpareDescriptors: @escaping @Sendable () -> Bool = { true }
    ) {
        blockCache = BlockCache(bytesMax: blockCacheBytes)
        accesses = AccessTable(bytesMax: accessBytesMax ?? blockCacheBytes / 4)
        tableCache = SSTableCache(
            openMax: tablesOpenMax,
            bytesMax: indexBytesMax ?? max(Self.tableBytesMin, blockCacheBytes / 2),
            hasSpareDescriptors: hasSpareDescriptors
        )
        self.memtableBytesMax = memtableBytesMax
        self.reserve = reserve
        memory = MemoryLedger(memtableBytesMax: memtableBytesMax)
    }

    /// The bytes in all memtables, sealed ones included.
    package var memtableBytes: Int { memory.memtableBytes }

    /// How much disk space is needed, in addition to the reserve, to flush all memtables in the worst case.
    package var roomForMemtables: UInt64 {
        let held = reserve?.rules.heldBytes ?? 0
        let needed = UInt64(max(0, memtableBytes))
        return needed > held ? needed - held : 0
    }

    /// Whether the disk counts as full because it has too few free inodes.
    package var isOutOfInodes: Bool { reserve?.rules.isOutOfInodes ?? false }

    /// Whether writes are blocked by a full disk, so that deleted data should be reclaimed soon.
    var isRoomWanted: Bool { isLogFull.load(ordering: .relaxed) || reserve?.isShort ?? false }

    /// Records whether the log lacks disk space for its next segment.
    package func noteLogFull(_ isFull: Bool) { isLogFull.store(isFull, ordering: .relaxed) }

    /// Whether to delete a tablet's tables directly, instead of compacting them, once its shard has moved to another
    /// group.
    package var discardsReleased: Bool {
        get { isDiscarding.load(ordering: .relaxed) }
        set { isDiscarding.store(newValue, ordering: .relaxed) }
    }

    /// Whether tablets may write value files and partitioned indexes; false while the cluster is below the floor of the
    /// feature levels.
    package var writesExtendedTables: Bool {
        get { isExtended.load(ordering: .relaxed) }
        set { isExtended.store(newValue, ordering: .relaxed) }
    }

    /// Whether tablets compact more often to stay near the size of their live data; meant for use as a cache.
    package var savesSpace: Bool {
        get { isSavingSpace.load(ordering: .relaxed) }
        set { isSavingSpace.store(newValue, ordering: .relaxed) }
    }

    /// If set, these limits override the level-0 limits with which the tablets were opened.
    package var levelZeroLimits: LevelZeroLimits? {
        get { LevelZeroLimits(packed: levelZero.load(ordering: .relaxed)) }
        set { levelZero.store(newValue?.packed ?? 0, ordering: .relaxed) }
    }

    /// Changes the capacity of the block cache.
    ///
    /// Evicting many blocks takes milliseconds, so call it on a worker.
    package func resizeBlockCache(to bytesMax: Int) { memory.noteFreed(blockCache.resize(to: bytesMax)) }

    /// Returns unused memory to the system now; blocks while the allocator walks its heaps.
    package func releaseIdleMemory() {
        memory.arenas.removeAll()
        MemoryLedger.trim()
    }

    func addTablet(_ count: Int) { tabletCount.add(count, ordering: .relaxed) }

    /// The number of tablets that share these resources; at least 1.
    var sharerCount: Int { max(1, tabletCount.load(ordering: .relaxed)) }

    /// Takes the blocks of removed tables out of the cache.
    func forgetBlocks(of uids: Set<UInt64>) { memory.noteFreed(blockCache.removeAll(of: uids)) }

    /// Whether an active memtable of `bytes` must be sealed to stay within the shared budget.
    ///
    /// Once three quarters of the budget are used, memtables of at least average size are sealed. Once the whole budget
    /// is used, the threshold drops to a quarter of the average. The reason is that readers may keep flushed memtables
    /// alive, which inflates the average.
    ///
    /// A tablet that `awaitsFlush` seals only once the budget is well exceeded. A further sealed memtable would free
    /// nothing sooner, and a few of them would stall the group until that tablet's turn.
    func shouldSeal(_ bytes: Int, awaitsFlush: @autoclosure () -> Bool = false) -> Bool {
        let used = memtableBytes
        guard used > memtableBytesMax / 4 * 3, used - memtableBytesMax > memtableBytesMax / 4 || !awaitsFlush()
        else { return false }
        let share = used / sharerCount
        return bytes >= (used >= memtableBytesMax ? share / 4 : share)
    }

    /// The backpressure from memtable memory.
    ///
    /// It rises from 0 when half of the budget is used to 1 when all of it is used.
    var pressure: Double {
        let half = Double(memtableBytesMax) / 2
        return min(1, max(0, (Double(memtableBytes) - half) / half))
    }
}

extension SSTableEnvironment {
    convenience init(fileSystem: any FileSystem, directory: String, shared: SharedResources) {
        self.init(
            fileSystem: fileSystem,
            directory: directory,
            blockCache: shared.blockCache,
            tableCache: shared.tableCache,
            scratches: shared.scratches
        )
    }
}
