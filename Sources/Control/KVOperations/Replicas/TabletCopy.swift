import KVBase
import KVReplication
import KVStorage

/// Describes one copy of a shard, so that a recovery can find the newest copy of each slot.
struct TabletCopy: Sendable, Hashable {
    /// Orders the copies that share a slot.
    ///
    /// A frozen tablet precedes its adoption under the same epoch. Copies that agree in both are of one group's log,
    /// in which `kvctl group recover` may have used an index again under a higher term.
    struct Version: Sendable, Hashable, Comparable {
        var epoch: Epoch
        var isFrozen = false
        var term: Term = 0
        var index: LogIndex = 0

        var stage: ShardStage { ShardStage(epoch, isFrozen ? .changing : .settled) }

        static func < (one: Self, other: Self) -> Bool {
            (one.stage, one.term, one.index) < (other.stage, other.term, other.index)
        }
    }

    var shard: ShardID
    var version: Version
    /// Nil unless the shard was split.
    var markedSlots: Range<Int>?
    /// The time of the last entry that changed the tablet, in milliseconds since 1970.
    var loggedTime: UInt64 = 0

    func slots(initialCount: Int) -> Range<Int> {
        markedSlots ?? ShardRanges.initialSlots(of: shard, among: initialCount) ?? 0..<0
    }

    /// Whether the copy has all slots of a shard.
    func covers(_ other: ShardID, among ranges: ShardRanges) -> Bool {
        let wanted = ranges.slots(of: other)
        return wanted.clamped(to: slots(initialCount: ranges.initialCount)) == wanted
    }
}

extension TabletCopy {
    init(_ hosted: HostedTablet) {
        let mark = hosted.tablet.mark
        let version = Version(
            epoch: hosted.presentEpoch,
            isFrozen: hosted.isFrozen,
            term: mark.appliedTerm,
            index: mark.appliedIndex
        )
        self.init(shard: hosted.shard, version: version, markedSlots: mark.slots, loggedTime: mark.loggedTime)
    }
}

// The name of a kept tablet's folder. docs/formats/standby.md

extension TabletCopy {
    var name: String {
        let slots = markedSlots ?? 0..<0
        return "\(shard)-\(version.epoch)-\(version.isFrozen ? 1 : 0)-\(version.index)"
            + "-\(slots.lowerBound)-\(slots.count)-\(version.term)-\(loggedTime)"
    }

    init?(name: String) {
        let numbers = name.split(separator: "-").compactMap { UInt64($0) }
        guard numbers.count == 8, numbers[0] < ShardRanges.countMax, numbers[4] < Slot.count,
            numbers[5] <= UInt64(Slot.count) - numbers[4]
        else { return nil }
        self.init(
            shard: ShardID(UInt32(numbers[0])),
            version: Version(epoch: Epoch(numbers[1]), isFrozen: numbers[2] == 1, term: numbers[6], index: numbers[3]),
            markedSlots: numbers[5] == 0 ? nil : Int(numbers[4])..<Int(numbers[4] + numbers[5]),
            loggedTime: numbers[7]
        )
        guard self.name == name else { return nil }
    }
}
