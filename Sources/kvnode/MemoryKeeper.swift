import CMalloc
import KVConfiguration
import KVEnvironment
import KVNode
import KVPosix
import KVRequests
import NIOCore
import Synchronization

/// Keeps the process within its memory limit by measuring resident memory and resizing the cache and buffers.
///
/// Resident memory includes allocations that no budget tracks, such as scripts and allocator overhead. A large cache
/// also shrinks if the machine runs short of memory.
final class MemoryKeeper: Sendable {
    static let interval = TimeAmount.milliseconds(250)
    /// A bound on how much the cache can grow in one interval.
    private static let growthBytesMax = 1 << 30

    let plan: MemoryPlan
    /// The memory for the buffers of all listeners.
    let buffers: ByteBudget
    private let node: Node
    private let workers: any WorkerPool
    private let isLooking = Atomic(false)
    private let hasShrunk = Atomic(false)
    /// The part of the `buffers` budget that is held back from clients while memory is short.
    private let withheldBytes = Atomic(0)
    /// The size from which the allocator returns freed blocks.
    private let returnedBytes: Atomic<Int>

    init(_ plan: MemoryPlan, _ node: Node, workers: any WorkerPool) {
        self.plan = plan
        self.node = node
        self.workers = workers
        buffers = ByteBudget(bytesMax: plan.bufferBytes)
        returnedBytes = Atomic(plan.returnedBlockBytes(uncachedBytes: 0))
    }

    /// Tells the allocator which freed blocks to return to the system.
    static func fitAllocator(returning bytes: Int) { kv_malloc_map_from(Int32(bytes)) }

    var replies: ReplyBudget? { node.replyBudget }

    /// How much of `buffers` the clients use.
    var bufferedBytes: Int { max(0, buffers.bytes - withheldBytes.load(ordering: .relaxed)) }

    /// Measures resident memory; a worker resizes the cache if needed.
    func look() {
        let (resident, cached) = (Int(clamping: HostProcess.residentBytes), node.blockCacheBytes)
        resizeBuffers(to: plan.bufferCapacity(uncachedBytes: resident - cached, bufferedBytes: bufferedBytes))
        refitAllocator(returning: plan.returnedBlockBytes(uncachedBytes: resident - cached))
        let withinLimit = plan.cacheCapacity(residentBytes: resident, cachedBytes: cached)
        let isOverLimit = resident > plan.targetBytes
        let mayOutgrow = withinLimit < min(plan.blockCacheBytes, cached + Self.growthBytesMax)
        guard isOverLimit || mayOutgrow || cached > MemoryPlan.keptCacheBytes || hasShrunk.load(ordering: .relaxed),
            !isLooking.exchange(true, ordering: .acquiring)
        else { return }
        workers.submit { [self] in
            let isLarge = cached > MemoryPlan.keptCacheBytes / 2
            let available = isLarge ? Int(clamping: ProcessLimits.current.availableBytes) : .max
            let capacity = min(withinLimit, plan.cacheCapacity(availableBytes: available, cachedBytes: cached))
            hasShrunk.store(capacity < plan.blockCacheBytes, ordering: .relaxed)
            node.resizeBlockCache(to: capacity, isShort: isOverLimit || capacity < cached)
            isLooking.store(false, ordering: .releasing)
        }
    }

    private func resizeBuffers(to capacity: Int) {
        let withheld = buffers.bytesMax - capacity
        _ = buffers.add(withheld - withheldBytes.exchange(withheld, ordering: .relaxed))
    }

    private func refitAllocator(returning bytes: Int) {
        if returnedBytes.exchange(bytes, ordering: .relaxed) != bytes { Self.fitAllocator(returning: bytes) }
    }
}
