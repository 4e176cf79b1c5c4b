import KVEnvironment
import Synchronization

/// What all tablets of a node share: block cache, open tables, and how much memory their memtables may take together.
package final class SharedResources: Sendable {
    /// The blocks in memory.
    package let blockCache: BlockCache
    /// The open tables.
    package let tableCache: SSTableCache
    /// How many bytes all memtables may take before the larger ones are sealed early.
    package let memtableBytesMax: Int
    /// Room on the disk for what makes room there; nil: none is kept.
    package let reserve: DiskReserve?
    /// Whether the log's disk is full, too, or first.
    private let isLogFull = Atomic<Bool>(false)
    private let isDiscarding = Atomic<Bool>(false)
    let scratches = ReadScratchPool()
    let memory: MemoryLedger
    private let tabletCount = Atomic<Int>(0)

    /// So much the indexes and filters of open tables may take, however small the cache of blocks is.
    private static let tableBytesMin = 64 << 20

    /// Resources with these bounds.
    ///
    /// Without `indexBytesMax`, the indexes and filters of open tables may take half as much as the blocks, or 64 MiB.
    package init(
        blockCacheBytes: Int = 256 << 20,
        tablesOpenMax: Int = 512,
        indexBytesMax: Int? = nil,
        memtableBytesMax: Int = 512 << 20,
        reserve: DiskReserve? = nil
    ) {
        blockCache = BlockCache(bytesMax: blockCacheBytes)
        tableCache = SSTableCache(
            openMax: tablesOpenMax,
            bytesMax: indexBytesMax ?? max(Self.tableBytesMin, blockCacheBytes / 2)
        )
        self.memtableBytesMax = memtableBytesMax
        self.reserve = reserve
        memory = MemoryLedger(memtableBytesMax: memtableBytesMax)
    }

    /// The bytes in all memtables, sealed ones included.
    package var memtableBytes: Int { memory.memtableBytes }

    /// How much room on the disk memtables need to become tables, at most and beyond the reserve.
    package var roomForMemtables: UInt64 {
        let held = reserve?.rules.heldBytes ?? 0
        let needed = UInt64(max(0, memtableBytes))
        return needed > held ? needed - held : 0
    }

    /// Whether the disk counts as full because it has too few free inodes.
    package var isOutOfInodes: Bool { reserve?.rules.isOutOfInodes ?? false }

    /// Whether deletions are to free their space soon, since writes wait for it.
    var isRoomWanted: Bool { isLogFull.load(ordering: .relaxed) || reserve?.isShort ?? false }

    /// Says whether the log has no room for its next file.
    package func noteLogFull(_ isFull: Bool) { isLogFull.store(isFull, ordering: .relaxed) }

    /// Whether released tablets drop their tables unread, instead of compacting them.
    package var discardsReleased: Bool {
        get { isDiscarding.load(ordering: .relaxed) }
        set { isDiscarding.store(newValue, ordering: .relaxed) }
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

    /// Takes the blocks of removed tables out of the cache.
    func forgetBlocks(of uids: Set<UInt64>) { memory.noteFreed(blockCache.removeAll(of: uids)) }

    /// Whether a tablet whose active memtable holds `bytes` should seal it for the budget's sake: three quarters are
    /// used and it holds at least an average share.
    ///
    /// If all is used, a quarter of a share is enough. Readers may keep flushed memtables, so that no active one has a whole share.
    func shouldSeal(_ bytes: Int) -> Bool {
        let used = memtableBytes
        guard used > memtableBytesMax / 4 * 3 else { return false }
        let share = used / max(1, tabletCount.load(ordering: .relaxed))
        return bytes >= (used >= memtableBytesMax ? share / 4 : share)
    }

    /// 0 up to half the budget, 1 where it is all used.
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
