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

    init(_ plan: MemoryPlan, _ node: Node, workers: any WorkerPool) {
        self.plan = plan
        self.node = node
        self.workers = workers
        buffers = ByteBudget(bytesMax: plan.bufferBytes)
    }

    /// Makes the allocator return large freed blocks to the system.
    ///
    /// By default, each thread's heap keeps blocks of up to 32 MiB for reuse, which is too much for a small memory
    /// limit. But a block that was returned costs a page fault for every 4 KiB, so most blocks are kept until memory is short.
    static func fitAllocator(toLimit bytes: Int, isShort: Bool = false) {
        kv_malloc_map_from(Int32(min(bytes / (isShort ? 1024 : 64), 32 << 20)))
    }

    var replies: ReplyBudget? { node.replyBudget }

    /// How much of `buffers` the clients use.
    var bufferedBytes: Int { max(0, buffers.bytes - withheldBytes.load(ordering: .relaxed)) }

    /// Measures resident memory; a worker resizes the cache if needed.
    func look() {
        let (resident, cached) = (Int(clamping: HostProcess.residentBytes), node.blockCacheBytes)
        resizeBuffers(to: plan.bufferCapacity(uncachedBytes: resident - cached, bufferedBytes: bufferedBytes))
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
        let before = withheldBytes.exchange(withheld, ordering: .relaxed)
        _ = buffers.add(withheld - before)
        if (before > 0) != (withheld > 0) { Self.fitAllocator(toLimit: plan.limitBytes, isShort: withheld > 0) }
    }
}
