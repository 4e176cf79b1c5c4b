import CMemory

/// Prefetches the memtable search paths of upcoming writes to several tablets.
///
/// This lets CPU cache misses overlap, even if each tablet's batch is small. Pass each batch to `Tablet.announce`, call
/// `run`, and then write the batches. Reuse the instance, because it keeps its buffers. Not thread-safe.
package struct WritePrefetch {
    private static let bytesKept = 1 << 20

    private var keys: [UInt8] = []
    private var walks: [(list: KeyList, offset: Int, count: Int, probe: AnchorIndex.Probe?)] = []
    /// The anchor that each search found; 0 if the key is absent.
    private var anchors: [UInt32] = []
    /// The memtables to search, each with its number of keys.
    private var memtables: [(memtable: Memtable, count: Int)] = []

    package init() {}

    mutating func add(_ batch: StagedBatch, to memtable: Memtable) {
        let before = walks.count
        var cursor = WriteBatchCursor(batch.bytes)
        while cursor.next({ _, key, _ in
            walks.append((memtable.list, keys.count, key.count, Self.probe(key, in: memtable)))
            keys.append(contentsOf: key.buffer)
        }) {}
        memtables.append((memtable, walks.count - before))
    }

    mutating func add(_ prefix: UInt8, _ suffixes: [UnsafeRawBufferPointer], to memtable: Memtable) {
        for suffix in suffixes {
            let (offset, count) = (keys.count, 1 + suffix.count)
            keys.append(prefix)
            keys.append(contentsOf: suffix)
            let probe = keys.withView { Self.probe(ByteView($0.base + offset, count), in: memtable) }
            walks.append((memtable.list, offset, count, probe))
        }
        memtables.append((memtable, suffixes.count))
    }

    @inline(__always)
    private static func probe(_ key: ByteView, in memtable: Memtable) -> AnchorIndex.Probe? {
        guard let probe = memtable.index.probe(hash: hashKey(key)) else { return nil }
        kv_prefetch(probe.bucket)
        return probe
    }

    /// Looks up all collected keys, and clears the list.
    package mutating func run() {
        defer {
            // Release the buffers after an unusually large batch.
            let keeps = keys.count <= Self.bytesKept && walks.count <= Self.bytesKept / 32
            keys.removeAll(keepingCapacity: keeps)
            walks.removeAll(keepingCapacity: keeps)
            anchors.removeAll(keepingCapacity: keeps)
            memtables.removeAll(keepingCapacity: keeps)
        }
        guard walks.count > 1 else { return }
        anchors.append(contentsOf: repeatElement(0, count: walks.count))
        keys.withView { bytes in
            var position = 0
            KeyList.walkAhead {
                guard position < walks.count else { return nil }
                let walk = walks[position]
                position &+= 1
                return (walk.list, ByteView(bytes.base + walk.offset, walk.count))
            } guess: { number in
                walks[number].probe?.guess ?? 0
            } found: { number, anchor in
                anchors[number] = anchor
            }
        }
        var start = 0
        for (memtable, count) in memtables {
            memtable.expect(anchors[start..<start + count])
            start += count
        }
    }
}
