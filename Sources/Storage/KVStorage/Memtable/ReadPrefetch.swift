import CMemory

/// Brings the values of the coming reads into the processor's cache.
///
/// A read follows up to five pointers, and waits for memory at each. This takes each step for all reads before the next
/// one, so that their waits overlap. It follows only hints, and changes nothing.
///
/// Collect with `Tablet.announceRead`, then `run`, then read. Reuse one: it keeps its memory. Not for use by several
/// threads.
package struct ReadPrefetch {
    /// How many reads to collect for one run; more would push each other out of the fastest cache.
    package static let readsMax = 32
    /// How much of a row is fetched; the processor fetches the rest by itself when the value is copied.
    private static let rowBytes = 320

    private struct Read {
        let list: KeyList
        let slot: AnchorHints.Slot
        var node: UInt32 = 0
    }

    private var reads: [Read] = []
    /// Keeps the lists and slots alive.
    private var memtables: [Memtable] = []

    package init() {}

    mutating func add(_ key: ByteView, in memtable: Memtable) {
        guard let slot = memtable.hints.slot(hash: hashKey(key)) else { return }
        reads.append(Read(list: memtable.list, slot: slot))
        memtables.append(memtable)
    }

    /// Fetches what was announced since the last run, and forgets it.
    package mutating func run() {
        reads.withUnsafeMutableBufferPointer { reads in
            for read in reads { kv_prefetch(read.slot) }
            for position in reads.indices {
                reads[position].node = reads[position].slot.pointee.load(ordering: .acquiring)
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
        memtables.removeAll(keepingCapacity: true)
    }
}
