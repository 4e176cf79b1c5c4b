/// Builds a block of sorted, prefix-compressed entries.
///
/// Every `restartInterval` entries, a key is stored in full, so that readers can binary-search these restart points.
///
/// `BlockSearch` relies on all other entries sharing the longest possible prefix with their predecessor.
final class BlockBuilder {
    private let restartInterval: Int
    private let buffer: GrowBuffer
    private let lastKey = GrowBuffer(capacity: 256)
    private var restarts: [UInt32] = []
    private var sinceRestart = 0
    private(set) var entryCount = 0

    init(restartInterval: Int, capacity: Int) {
        self.restartInterval = restartInterval
        buffer = GrowBuffer(capacity: capacity)
    }

    var isEmpty: Bool { entryCount == 0 }

    /// The size of the block if it ended now.
    var rawSize: Int { buffer.count + (restarts.count + 1) * SSTableFormat.restartSize }

    /// Appends an entry whose key shares its first `shared` bytes with the previous key.
    ///
    /// - Precondition: the entry sorts after the previous entry.
    @inline(__always)
    func add(_ key: ByteView, _ tag: UInt64, _ value: ByteView, shared: Int) {
        var shared = shared
        if entryCount == 0 || sinceRestart == restartInterval {
            restarts.append(UInt32(truncatingIfNeeded: buffer.count))
            sinceRestart = 0
            shared = 0
        }
        let unshared = key.count &- shared
        buffer.reserve(40 &+ unshared &+ value.count)
        buffer.append(varint: UInt64(truncatingIfNeeded: shared))
        buffer.append(varint: UInt64(truncatingIfNeeded: unshared))
        buffer.append(varint: UInt64(truncatingIfNeeded: value.count))
        buffer.append(varint: tag)
        buffer.append(ByteView(key.base + shared, unshared))
        buffer.append(value)
        lastKey.truncate(to: min(shared, lastKey.count))
        lastKey.append(ByteView(key.base + lastKey.count, key.count &- lastKey.count))
        entryCount &+= 1
        sinceRestart &+= 1
    }

    var last: ByteView { lastKey.view }

    /// Finishes the block and returns its bytes, which are valid until `reset`.
    func finish() -> ByteView {
        if restarts.isEmpty { restarts.append(0) }
        for restart in restarts { buffer.append(littleEndian: restart) }
        buffer.append(littleEndian: UInt32(truncatingIfNeeded: restarts.count))
        return buffer.view
    }

    func reset() {
        buffer.removeAll()
        restarts.removeAll(keepingCapacity: true)
        sinceRestart = 0
        entryCount = 0
    }
}
