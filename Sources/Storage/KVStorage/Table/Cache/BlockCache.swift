import Synchronization

/// Identifies a block by its file's uid and its offset, so that all tablets can share one cache.
struct BlockKey: Equatable {
    let uid: UInt64
    let offset: UInt64

    @inline(__always)
    var hash: UInt64 {
        var x = uid ^ (offset &* 0x9e37_79b9_7f4a_7c15)
        x ^= x >> 32
        x = x &* 0xd6e8_feb8_6659_fd93
        x ^= x >> 32
        return x
    }
}

/// A table's block, or a value stored by `Tablet.remember`.
enum CachedValue {
    case block(Block)
    case remembered([UInt8])

    var charge: Int {
        switch self {
        case .block(let block): block.charge
        // Estimate the array's unused capacity. The real `capacity` depends on the allocator, so using it would make
        // simulations nondeterministic.
        case .remembered(let bytes): bytes.count + bytes.count / 4 + Block.overhead
        }
    }
}

/// The thread-safe block cache of all tablets of a node: bounded in bytes, sharded, and approximately LRU.
///
/// Readers hold their own references to blocks, so eviction never waits for them.
package final class BlockCache: Sendable {
    private let shards: [Shard]
    private let negatives = Atomic<UInt64>(0)
    private let falsePositives = Atomic<UInt64>(0)
    private let spaceCount = Atomic<UInt64>(0)
    private let capacity: Atomic<Int>
    private let inlineReadsLeft = Atomic<Int>(0)
    private let inlineReadCount = Atomic<UInt64>(0)
    private let coldReadCount = Atomic<UInt64>(0)

    /// The maximum total size of the cached blocks, in bytes.
    package var bytesMax: Int { capacity.load(ordering: .relaxed) }

    private final class Shard: Sendable {
        let state: Mutex<BlockCacheShard>
        init(bytesMax: Int) { state = Mutex(BlockCacheShard(bytesMax: bytesMax)) }
    }

    package init(bytesMax: Int, shardCount: Int = 16) {
        precondition(
            shardCount > 0 && shardCount & (shardCount - 1) == 0,
            "\(shardCount) shards: a power of two is needed"
        )
        capacity = Atomic(bytesMax)
        shards = (0..<shardCount).map { _ in Shard(bytesMax: bytesMax / shardCount) }
    }

    func find(_ key: BlockKey) -> Block? { if case .block(let block) = value(of: key) { block } else { nil } }

    func insert(_ key: BlockKey, _ block: Block) { set(key, to: .block(block)) }

    @inline(__always)
    func value(of key: BlockKey) -> CachedValue? {
        let hash = key.hash
        return shards[Int(hash >> 56) & (shards.count - 1)].state.withLock { $0.find(key, hash) }
    }

    func set(_ key: BlockKey, to value: CachedValue?) {
        let hash = key.hash
        // Release the evicted blocks outside the lock.
        let evicted = shards[Int(hash >> 56) & (shards.count - 1)].state.withLock { $0.set(key, hash, to: value) }
        withExtendedLifetime(evicted) {}
    }

    /// Returns the start of a new range of ids for cache keys.
    ///
    /// A counter is multiplied by the 64-bit golden ratio constant, which keeps the ranges far apart.
    func makeSpace() -> UInt64 { spaceCount.add(1, ordering: .relaxed).newValue &* 0x9e37_79b9_7f4a_7c15 }

    /// Caches a block if the same block was already offered recently.
    ///
    /// A block that is offered for the first time is cached only if `wasUseful` is true and there is free room. This
    /// keeps random reads over a large data set from evicting frequently read blocks.
    func offer(_ key: BlockKey, _ block: Block, wasUseful: Bool) {
        let hash = key.hash
        let evicted = shards[Int(hash >> 56) & (shards.count - 1)].state.withLock {
            (wasUseful && $0.hasRoom(for: block.charge)) || $0.wasOffered(hash)
                ? $0.set(key, hash, to: .block(block)) : []
        }
        withExtendedLifetime(evicted) {}
    }

    /// Changes the capacity, and returns the number of bytes that were evicted as a result.
    func resize(to bytesMax: Int) -> Int {
        guard capacity.exchange(bytesMax, ordering: .relaxed) != bytesMax else { return 0 }
        return shards.reduce(0) { sum, shard in
            let evicted = shard.state.withLock { $0.resize(to: bytesMax / shards.count) }
            return sum + evicted.reduce(0) { $0 + $1.charge }
        }
    }

    /// Sets how many blocks the event loops may read directly from the page cache; further reads go to workers.
    ///
    /// The limit exists because each block takes a few microseconds to decompress. The caller resets it for each
    /// iteration of the event loop.
    package func allowInlineReads(_ count: Int) { inlineReadsLeft.store(count, ordering: .relaxed) }

    @inline(__always)
    func takeInlineRead() -> Bool { inlineReadsLeft.subtract(1, ordering: .relaxed).oldValue > 0 }

    func countInlineRead() { inlineReadCount.add(1, ordering: .relaxed) }

    /// The number of blocks read directly from the page cache, without a worker.
    package var inlineReads: UInt64 { inlineReadCount.load(ordering: .relaxed) }

    func countColdRead() { coldReadCount.add(1, ordering: .relaxed) }

    /// How often an event loop has found that not even the page cache has a block.
    package var coldReads: UInt64 { coldReadCount.load(ordering: .relaxed) }

    /// Evicts the blocks of these files, and returns their total size.
    func removeAll(of uids: Set<UInt64>) -> Int {
        shards.reduce(0) { sum, shard in
            let evicted = shard.state.withLock { $0.removeAll(of: uids) }
            return sum + evicted.reduce(0) { $0 + $1.charge }
        }
    }

    /// The memory that all cached blocks use, including overhead.
    package var bytes: Int { shards.reduce(0) { $0 + $1.state.withLock { $0.charge } } }

    package var lookups: (hits: UInt64, misses: UInt64) {
        shards.reduce((0, 0)) { sum, shard in
            shard.state.withLock { (sum.hits + $0.hits, sum.misses + $0.misses) }
        }
    }

    /// Counts a table lookup that the Bloom filter avoided.
    ///
    /// This is on every read's path, so the increment is not atomic and concurrent counts may be lost.
    @inline(__always)
    func countFilterNegative() {
        negatives.store(negatives.load(ordering: .relaxed) &+ 1, ordering: .relaxed)
    }

    /// Counts a lookup that passed a table's Bloom filter but found nothing.
    func countFalsePositive() { falsePositives.add(1, ordering: .relaxed) }

    /// The approximate number of table lookups that Bloom filters avoided.
    package var filterNegatives: UInt64 { negatives.load(ordering: .relaxed) }
    /// The number of table lookups that passed the filter but found nothing.
    package var filterFalsePositives: UInt64 { falsePositives.load(ordering: .relaxed) }
}
