package import KVBase
package import KVStorage

/// Describes which part of a shard's change history this replica has, without doing I/O.
///
/// Every change has its own revision, so a revision identifies an exact position. Revisions may skip numbers.
package struct ShardHistory: Sendable, Equatable {
    /// Whether this replica has the changes after a given revision.
    package enum Coverage: Sendable, Equatable {
        /// The replica has all changes up to its `revision`.
        case covered
        /// Some changes were trimmed; reading can start after `oldest` at the earliest.
        case compacted(oldest: UInt64)
        /// The replica has not reached this revision yet, or has not started recording history.
        ///
        /// Wait, or ask another replica.
        case notApplied
    }

    package let shard: ShardID
    package let revision: UInt64
    /// Whether this shard records changes.
    ///
    /// It can lag briefly behind the cluster-wide setting.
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
