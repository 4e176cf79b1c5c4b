package import KVBase
package import KVStorage

/// How far one replica's history of a shard reaches; making one reads nothing.
///
/// Every change has a revision of its own, and revisions may skip numbers. So "all changes through revision r" is exact.
package struct ShardHistory: Sendable, Equatable {
    /// Whether this replica can tell the changes after a revision.
    package enum Coverage: Sendable, Equatable {
        /// It has them all, through its `revision`.
        case covered
        /// Some are no longer kept; reading can start after `oldest` at the earliest.
        case compacted(oldest: UInt64)
        /// It has not applied that revision, or not the order that starts the history; wait, or ask another replica.
        case notApplied
    }

    package let shard: ShardID
    /// The present revision.
    package let revision: UInt64
    /// Whether changes are recorded; each shard follows the cluster's setting a moment after group 0 has stored it.
    package let isOn: Bool
    /// Whether the shard is moving, so that later changes may appear in another group.
    package let isFrozen: Bool
    package let extent: HistoryMark

    package init(_ shard: ShardID, _ mark: TabletMark) {
        (self.shard, revision, extent) = (shard, mark.revision, mark.history)
        (isOn, isFrozen) = (mark.flags.contains(.keepsHistory), mark.flags.contains(.frozen))
    }

    /// The earliest revision after which reading can start.
    package var oldest: UInt64 { isOn ? extent.start : revision }

    package func coverage(after position: UInt64, plantedBugs: PlantedBugs = []) -> Coverage {
        guard isOn, position <= revision else { return .notApplied }
        return position >= oldest || plantedBugs.contains(.trimOvertakesReader) ? .covered : .compacted(oldest: oldest)
    }
}
