import CMemory

/// A bare memtable, with which `kvbench engine` measures inserts without a log, batch or tablet.
///
/// Not thread-safe.
package final class MemtableProbe {
    private let memtable: Memtable
    private var sequence: UInt64 = 0

    /// An empty memtable with room for `capacity` bytes.
    package init(capacity: Int) {
        memtable = Memtable(
            id: 1,
            capacity: capacity,
            mark: TabletMark(),
            lastSequence: 0,
            ledger: MemoryLedger()
        )
    }

    /// Inserts a key with a new sequence and charges the memory budget, as a tablet does for each batch.
    ///
    /// - Precondition: there is room for the key, the value and 96 more bytes.
    @inline(never)
    package func insert(_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) {
        sequence &+= 1
        memtable.insert(ByteView(key), EntryTag.make(sequence, WriteKind.put), ByteView(value))
        memtable.chargeGrowth()
    }

    /// The number of bytes currently allocated on the process's heap.
    package static var heapBytes: Int { Int(kv_heap_bytes()) }

    package var count: Int { memtable.entryCount }

    /// The number of bytes in use in the memtable's arena.
    package var used: Int { memtable.used }
}
