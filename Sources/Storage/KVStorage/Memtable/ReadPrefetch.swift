import CMemory

/// Prefetches the values of upcoming reads into the CPU cache.
///
/// A read follows up to five pointers, and each can miss the cache. This type advances all reads one pointer at a time,
/// so that their misses overlap. It uses only the `AnchorIndex`, and modifies nothing.
///
/// Collect keys with `Tablet.announceRead`, call `run`, and then read. Reuse the instance, which keeps its memory. Not
/// thread-safe.
package struct ReadPrefetch {
    /// The maximum number of reads to prefetch at a time, chosen so that their data fits into the L1 cache.
    package static let readsMax = 32
    /// The number of bytes to prefetch from each row; the hardware prefetcher loads the rest as the value is copied.
    private static let rowBytes = 320

    private struct Read {
        let list: KeyList
        let probe: AnchorIndex.Probe
        var node: UInt32 = 0
    }

    private var reads: [Read] = []
    /// Retains the memtables, which own the key lists and buckets that the collected reads point to.
    private var memtables: [Memtable] = []

    package init() {}

    mutating func add(_ key: ByteView, in memtable: Memtable) {
        memtables.append(memtable)
        add(key, inRetained: memtable)
    }

    /// Like `add(_:in:)`, if the caller keeps the memtable alive until `run`.
    mutating func add(_ key: ByteView, inRetained memtable: Memtable) {
        if reads.capacity == 0 { reads.reserveCapacity(Self.readsMax) }
        guard let probe = memtable.index.probe(hash: hashKey(key)) else { return }
        kv_prefetch(probe.bucket)
        reads.append(Read(list: memtable.list, probe: probe))
    }

    /// Prefetches the values of the collected keys, and clears the list.
    package mutating func run() {
        reads.withUnsafeMutableBufferPointer { reads in
            for position in reads.indices {
                reads[position].node = reads[position].probe.guess
                kv_prefetch(reads[position].list.link(reads[position].node))
            }
            for read in reads where read.node != 0 { kv_prefetch(read.list.row(read.node)) }
            for position in reads.indices where reads[position].node != 0 {
                reads[position].node = reads[position].list.newest(reads[position].node)
                kv_prefetch(reads[position].list.link(reads[position].node))
            }
            for read in reads where read.node != 0 { prefetchMemory(read.list.row(read.node), count: Self.rowBytes) }
        }
        reads.removeAll(keepingCapacity: true)
        if !memtables.isEmpty { memtables.removeAll(keepingCapacity: true) }
    }
}
