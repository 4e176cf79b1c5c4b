package import KVAdminModel
import KVBase

/// Decides which group supplies each slot, if the groups of a backup were captured at different moments.
///
/// A shard that moved in between may appear twice or not at all. Each copy was in service when it was captured, so it
/// has all writes that were acknowledged before the backup began.
///
/// Of two copies with the same slots, the higher epoch wins. A copy from before a split wins over a half that has moved
/// to another group, because it may be the only source of the other half.
package struct ShardCoverage: Sendable {
    /// A captured tablet.
    struct Copy {
        let shard: UInt32
        let slots: Range<Int>
        let epoch: UInt64
        let group: UInt32
    }

    private var chosen: [UInt32: Copy] = [:]
    /// The slots that no group supplied, in ascending order.
    private(set) var gaps: [Range<Int>] = []
    /// The halves that were left out in favour of a copy from before their split.
    private var superseded: [Copy] = []

    package init(_ snapshots: [HeldSnapshot]) {
        var copies: [Copy] = []
        for held in snapshots {
            let count = held.initialShardCount ?? held.shardCount
            for group in held.groups {
                copies += group.tablets.compactMap { tablet in
                    (tablet.slots?.range ?? ShardRanges.initialSlots(of: ShardID(tablet.shard), among: count))
                        .map { Copy(shard: tablet.shard, slots: $0, epoch: tablet.epoch, group: group.group) }
                }
            }
        }
        self.init(copies: copies)
    }

    init(copies: [Copy]) {
        func rank(_ copy: Copy) -> (Int, Int, UInt64) { (-copy.slots.lowerBound, copy.slots.count, copy.epoch) }
        var last = 0..<0
        for copy in copies.ordered(by: { rank($0) > rank($1) }) {
            guard copy.slots.lowerBound >= last.upperBound, chosen[copy.shard] == nil else {
                if copy.slots != last { superseded.append(copy) }
                continue
            }
            gaps.append(last.upperBound..<copy.slots.lowerBound)
            (chosen[copy.shard], last) = (copy, copy.slots)
        }
        gaps = (gaps + [last.upperBound..<Slot.count]).filter { !$0.isEmpty }
    }

    /// The group whose copy of a shard belongs in the backup.
    package func group(of shard: UInt32) -> UInt32? { chosen[shard]?.group }

    func slots(of shard: UInt32) -> Range<Int>? { chosen[shard]?.slots }

    /// Names the slots that no group supplied, such as "slots 0-1023"; nil if there are none.
    package var missing: String? { Self.text(gaps) }

    /// Names the slots whose newest copy is not in the backup; nil if there are none.
    package var outdated: String? { Self.text(superseded.map(\.slots)) }

    private static func text(_ ranges: [Range<Int>]) -> String? {
        let shown = ranges.prefix(20).map { "\($0.lowerBound)-\($0.upperBound - 1)" }
        return shown.isEmpty
            ? nil : "slots " + shown.joined(separator: ", ") + (ranges.count > shown.count ? ", …" : "")
    }
}
