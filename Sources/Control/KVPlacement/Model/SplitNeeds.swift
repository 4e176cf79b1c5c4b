import KVBase
import KVController
import KVService

/// The shards that should be split, and those that no split would help.
struct SplitNeeds {
    struct Need {
        let shard: ShardID
        /// The index of the shard's group in the layout.
        let group: Int
        let weight: Double
        /// Whether the shard is too coarse to balance the nodes; otherwise it only exceeds the size limit.
        let isForBalance: Bool
    }

    /// How long a shard must exceed the size limit before it is split; a compaction may shrink it in the meantime.
    static let patienceNanoseconds: UInt64 = 600_000_000_000
    /// A shard is not split again for its size if it has this many times the bytes of the other half of its last split.
    ///
    /// One key or hash tag probably holds most of its data, so another split would not help.
    private static let lopsidedFactor: UInt64 = 9

    /// The splits that should start now, heaviest shard first.
    private(set) var due: [Need] = []
    /// When each shard that exceeds the size limit began to do so.
    private(set) var oversizedSince: [ShardID: UInt64] = [:]
    private var watched: [ShardID] = []
    private var indivisible: [ShardID] = []
    private var isAtLimit = false

    init() {}

    /// Finds the shards to split; `widthMax` is the greatest shard width with which the nodes can be balanced.
    init(_ situation: Situation, _ layout: Layout, _ memory: DriverMemory, widthMax: Double, isPatient: Bool) {
        guard let ranges = situation.state.shardMap?.ranges else { return }
        let (sizes, limit) = (situation.observations.sizes, situation.settings.splitBytes)
        let planned = situation.state.plannedSplit?.shard
        var otherHalves = [Range<Int>](repeating: 0..<0, count: ranges.count)
        for split in ranges.splits {
            otherHalves[Int(split.shard.rawValue)] = split.upperSlots
            otherHalves[Int(split.upper.rawValue)] = split.lowerSlots
        }
        for (index, group) in layout.groups.enumerated() {
            for shard in group.shards where shard != planned {
                let (bytes, weight) = (sizes.divisibleBytes(of: shard), sizes.divisibleWeight(of: shard))
                let isDivisible = ranges.slots(of: shard).count > 1
                let isWide = !group.isPinned && isDivisible && sizes.width(of: shard) > widthMax
                let isHeavy = !group.isPinned && weight > memory.grain.shardWeightMax
                guard isWide || isHeavy || bytes > limit else { continue }
                let since = memory.oversizedSince[shard] ?? situation.now
                if bytes > limit { oversizedSince[shard] = since }
                let isLarge = !isPatient || bytes / 2 > limit || situation.now - since >= Self.patienceNanoseconds
                let other = sizes.bytes(in: otherHalves[Int(shard.rawValue)], ranges)
                if !isWide, !isDivisible || other.map({ bytes / Self.lopsidedFactor > $0 }) == true {
                    indivisible.append(shard)
                } else if isWide || isHeavy || isLarge {
                    due.append(Need(shard: shard, group: index, weight: weight, isForBalance: isWide || isHeavy))
                } else {
                    watched.append(shard)
                }
            }
        }
        isAtLimit = ranges.count == ShardRanges.countMax && !(due.isEmpty && watched.isEmpty)
        due = isAtLimit ? [] : due.ordered { $0.weight > $1.weight }
    }

    /// Why large shards are left as they are.
    var remarks: [String] {
        if isAtLimit { return ["no shard is split, because \(ShardRanges.countMax) shards are the limit"] }
        var remarks: [String] = []
        if !watched.isEmpty {
            remarks.append(
                "\(Words.list("shard", watched)) will be split after \(Words.time(Self.patienceNanoseconds)) above"
                    + " placement.split_size"
            )
        }
        if !indivisible.isEmpty {
            remarks.append(
                "\(Words.list("shard", indivisible)) will not be split further, because one key or {tag} seems to hold"
                    + " most of the data: find it with 'kvctl big'"
            )
        }
        return remarks
    }
}
