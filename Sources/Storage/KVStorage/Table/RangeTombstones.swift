/// A deletion of every key in `start ..< end` that is older than `sequence`.
struct RangeTombstone: Equatable, Sendable {
    let start: [UInt8]
    let end: [UInt8]
    let sequence: UInt64
}

/// An immutable set of range deletions, split into sorted, disjoint fragments so that a lookup is one binary search.
///
/// With n deletions, there are at most 2n − 1 fragments. Each fragment lists the sequences of the deletions that cover
/// it, newest first.
final class RangeTombstoneSet: Sendable {
    struct Fragment: Sendable {
        let start: [UInt8]
        let end: [UInt8]
        /// The sequence numbers of the deletions that cover this fragment, newest first.
        let sequences: [UInt64]
    }

    let tombstones: [RangeTombstone]
    let fragments: [Fragment]

    init(_ tombstones: [RangeTombstone]) {
        self.tombstones = tombstones
        self.fragments = Self.fragment(tombstones)
    }

    var isEmpty: Bool { fragments.isEmpty }

    func adding(_ tombstone: RangeTombstone) -> RangeTombstoneSet { RangeTombstoneSet(tombstones + [tombstone]) }

    /// The sequence number of the newest deletion that covers `key` and is visible at `sequence`; 0 if there is none.
    func newestCovering(_ key: ByteView, at sequence: UInt64) -> UInt64 {
        guard let index = fragmentIndex(covering: key) else { return 0 }
        return fragments[index].sequences.first { $0 <= sequence } ?? 0
    }

    /// The fragment that covers `key`.
    func fragmentIndex(covering key: ByteView) -> Int? {
        let low = fragments.partitionPoint { $0.end.withView { compareBytes($0, key) } > 0 }
        guard low < fragments.count, fragments[low].start.withView({ compareBytes($0, key) }) <= 0 else { return nil }
        return low
    }

    @export(interface)
    private static func fragment(_ tombstones: [RangeTombstone]) -> [Fragment] {
        guard !tombstones.isEmpty else { return [] }
        var edges: [[UInt8]] = []
        for tombstone in tombstones where compareKeys(tombstone.start, tombstone.end) < 0 {
            edges.append(tombstone.start)
            edges.append(tombstone.end)
        }
        edges.sort { compareKeys($0, $1) < 0 }
        let sorted = tombstones.sorted { compareKeys($0.start, $1.start) < 0 }
        var next = 0
        var open: [RangeTombstone] = []
        var fragments: [Fragment] = []
        for index in edges.indices.dropLast() where edges[index] != edges[index + 1] {
            let start = edges[index]
            while next < sorted.count, compareKeys(sorted[next].start, start) <= 0 {
                open.append(sorted[next])
                next += 1
            }
            open.removeAll { compareKeys($0.end, start) <= 0 }
            guard !open.isEmpty else { continue }
            let sequences = open.map(\.sequence).sorted(by: >)
            fragments.append(Fragment(start: start, end: edges[index + 1], sequences: sequences))
        }
        return fragments
    }

    /// Whether these deletions hide every entry of `table` from all readers, including those at `snapshots`.
    func deletesAll(of table: SSTableMetadata, _ snapshots: [UInt64]) -> Bool {
        guard let oldest = fragments.indices.first(where: { compareKeys(fragments[$0].end, table.smallest) > 0 })
        else { return false }
        var covered = table.smallest
        for fragment in fragments[oldest...] {
            guard compareKeys(fragment.start, covered) <= 0,
                fragment.sequences.contains(where: { sequence in
                    sequence > table.sequenceMax && !snapshots.contains { $0 >= table.sequenceMin && $0 < sequence }
                })
            else { return false }
            covered = fragment.end
            let order = compareKeys(covered, table.largest)
            if order > 0 || order == 0 && table.largestIsExclusive { return true }
        }
        return false
    }
}
