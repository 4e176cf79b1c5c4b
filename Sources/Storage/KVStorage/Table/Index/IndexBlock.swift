/// An index block: one entry for each data block or partition, with a separator as key and a handle as value.
///
/// SAFETY: its owner keeps the viewed bytes alive.
struct IndexBlock {
    struct Malformed: Error {}

    let layout: BlockLayout

    init?(_ bytes: ByteView) {
        guard let layout = BlockLayout(bytes) else { return nil }
        self.layout = layout
    }

    var count: Int { layout.limit > 0 ? layout.restartCount : 0 }

    /// The first of the `candidates` whose separator is at or after `key`, or else their upper bound.
    func firstNotBefore(_ key: ByteView, among candidates: Range<Int>) throws(Malformed) -> Int {
        var (low, high) = (candidates.lowerBound, candidates.upperBound)
        while low < high {
            let middle = (low &+ high) / 2
            if compareBytes(try entry(at: middle).separator, key) < 0 { low = middle &+ 1 } else { high = middle }
        }
        return low
    }

    func handle(at position: Int) throws(Malformed) -> BlockHandle {
        guard let handle = BlockHandle(try entry(at: position).handle) else { throw Malformed() }
        return handle
    }

    @inline(__always)
    func entry(at position: Int) throws(Malformed) -> (separator: ByteView, handle: ByteView) {
        var entry = BlockEntry()
        guard position < layout.restartCount, entry.parse(layout.base, layout.restart(position), layout.limit),
            entry.shared == 0
        else { throw Malformed() }
        let separator = ByteView(layout.base + entry.keyOffset, entry.unshared)
        return (separator, ByteView(layout.base + entry.valueOffset, entry.valueLength))
    }
}
