/// Decides which versions of a key a flush or compaction may drop; pure, and independent of time.
///
/// The live snapshots divide the sequence numbers into intervals (stripes). Of a key's versions within one stripe,
/// readers can see only the newest. A deletion can be dropped only if every reader sees it and no level below the
/// output can hold the key.
struct DropRules {
    /// The sequences of live snapshots, ascending.
    let snapshots: [UInt64]
    /// Range deletions of the inputs.
    let ranges: RangeTombstoneSet
    /// The levels below the output level, which may hold older versions of keys.
    ///
    /// If this is nil, every key is assumed to have older versions.
    let below: [Level]?

    private let currentKey = GrowBuffer(capacity: 256)
    private var hasCurrentKey = false
    private var lastSequence: UInt64 = 0

    init(snapshots: [UInt64], ranges: RangeTombstoneSet, below: [Level]?) {
        self.snapshots = snapshots
        self.ranges = ranges
        self.below = below
    }

    /// Whether the merge's next entry must be written; sets `isNewKey` if it is the first entry of its key.
    @inline(__always)
    mutating func keeps(_ key: ByteView, _ tag: UInt64, isNewKey: inout Bool) -> Bool {
        let sequence = EntryTag.sequence(tag)
        if !hasCurrentKey || compareBytes(currentKey.view, key) != 0 {
            currentKey.removeAll()
            currentKey.append(key)
            hasCurrentKey = true
            isNewKey = true
        } else {
            isNewKey = false
            let isShadowed = stripe(lastSequence) == stripe(sequence)
            lastSequence = sequence
            if isShadowed { return false }
        }
        lastSequence = sequence
        if !ranges.isEmpty, isCovered(key, sequence) { return false }
        if EntryTag.kind(tag) == WriteKind.delete, stripe(sequence) == 0, isAbsentBelow(key) { return false }
        return true
    }

    /// Returns the range deletions that the output must keep, split at the boundaries where they overlap.
    func keptRanges() -> [RangeTombstone] {
        var kept: [RangeTombstone] = []
        for fragment in ranges.fragments {
            var last: Int?
            for sequence in fragment.sequences {
                let stripe = self.stripe(sequence)
                if stripe == last { continue }
                last = stripe
                if stripe == 0, isRangeAbsentBelow(fragment.start, fragment.end) { continue }
                kept.append(RangeTombstone(start: fragment.start, end: fragment.end, sequence: sequence))
            }
        }
        return kept
    }

    /// The number of snapshots that are too old to see `sequence`.
    @inline(__always)
    private func stripe(_ sequence: UInt64) -> Int {
        snapshots.isEmpty ? 0 : snapshots.partitionPoint { $0 >= sequence }
    }

    private func isCovered(_ key: ByteView, _ sequence: UInt64) -> Bool {
        guard let index = ranges.fragmentIndex(covering: key) else { return false }
        let stripe = self.stripe(sequence)
        return ranges.fragments[index].sequences.contains { $0 > sequence && self.stripe($0) == stripe }
    }

    private func isAbsentBelow(_ key: ByteView) -> Bool {
        guard let below else { return false }
        for level in below {
            let position = level.firstNotBefore(key)
            if position < level.files.count, level.mayHold(position, key) { return false }
        }
        return true
    }

    private func isRangeAbsentBelow(_ start: [UInt8], _ end: [UInt8]) -> Bool {
        guard let below else { return false }
        return below.allSatisfy { $0.overlapping(smallest: start, largest: end).isEmpty }
    }
}
