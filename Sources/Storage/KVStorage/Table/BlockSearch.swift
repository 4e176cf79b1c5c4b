import CMemory

/// Finds a key in a block without reconstructing the prefix-compressed keys.
enum BlockSearch {
    enum Outcome {
        case absent
        case found(tag: UInt64, value: ByteView)
        case corrupt
    }

    /// Finds the newest entry of `key` whose sequence is at most that of `seekTag`.
    ///
    /// A binary search finds the last restart before (key, tag). A scan then tracks `matched`, the number of bytes that
    /// the previous, smaller key shares with `key`. For an entry that shares `s` bytes with the previous key:
    ///
    /// - If `s > matched`, the entry is also smaller than `key`.
    /// - If `s < matched`, the entry is greater, so `key` is absent.
    /// - If `s == matched`, the remaining bytes are compared.
    ///
    /// This relies on the builder sharing the longest possible prefix. At a restart, the comparison starts over.
    static func newest(_ bytes: ByteView, _ key: ByteView, _ seekTag: UInt64) -> Outcome {
        guard let layout = BlockLayout(bytes) else { return .corrupt }
        var entry = BlockEntry()
        guard let restart = lastRestartBefore(layout, key, seekTag, &entry) else { return .corrupt }
        var nextRestart = restart + 1
        var restartAt = nextRestart < layout.restartCount ? layout.restart(nextRestart) : -1
        var position = layout.restart(restart)
        var (matched, hasPrefetched) = (0, false)
        while position < layout.limit {
            guard entry.parse(layout.base, position, layout.limit) else { return .corrupt }
            if entry.shared > 0, !exchange(&hasPrefetched, with: true) {
                prefetchEntries(ofSize: entry.end &- position, from: entry.end, to: restartAt, in: layout)
            }
            if position == restartAt {
                matched = 0
                nextRestart += 1
                restartAt = nextRestart < layout.restartCount ? layout.restart(nextRestart) : -1
            }
            position = entry.end
            if entry.shared > matched { continue }
            if entry.shared < matched { return .absent }
            let suffix = ByteView(layout.base + entry.keyOffset, entry.unshared)
            let rest = ByteView(key.base + matched, key.count &- matched)
            let common = sharedPrefix(suffix, rest)
            if common == suffix.count && common == rest.count {
                if entry.tag <= seekTag {
                    return .found(
                        tag: entry.tag,
                        value: ByteView(layout.base + entry.valueOffset, entry.valueLength)
                    )
                }
                matched = key.count
            } else if common == rest.count {
                return .absent
            } else if common == suffix.count {
                matched &+= common
            } else if suffix.base.load(fromByteOffset: common, as: UInt8.self)
                < rest.base.load(fromByteOffset: common, as: UInt8.self)
            {
                matched &+= common
            } else {
                return .absent
            }
        }
        return .absent
    }

    /// Prefetches the entry headers up to the next restart point or, if there is none, up to the block's end.
    ///
    /// An entry's position is known only after the previous header is read, so the cache misses would happen one after
    /// another. To overlap them, this guesses the positions by assuming that neighboring entries have the same size.
    @inline(__always)
    private static func prefetchEntries(ofSize size: Int, from start: Int, to restart: Int, in layout: BlockLayout) {
        let (step, end) = (max(size, 64), restart < 0 ? layout.limit : min(restart, layout.limit))
        for position in stride(from: start, to: min(end, start &+ 16 &* step), by: step) {
            kv_prefetch(layout.base + position)
        }
    }

    /// The index of the last restart point before (key, tag), or 0 if there is none.
    ///
    /// Returns nil if the block is corrupt.
    @inline(__always)
    static func lastRestartBefore(
        _ layout: BlockLayout,
        _ key: ByteView,
        _ tag: UInt64,
        _ entry: inout BlockEntry
    ) -> Int? {
        var low = 0
        var high = layout.restartCount &- 1
        while low < high {
            let middle = (low &+ high &+ 1) / 2
            guard entry.parse(layout.base, layout.restart(middle), layout.limit), entry.shared == 0 else { return nil }
            let order = compareBytes(ByteView(layout.base + entry.keyOffset, entry.unshared), key)
            if order < 0 || (order == 0 && entry.tag > tag) { low = middle } else { high = middle &- 1 }
        }
        return low
    }
}
