package import KVBase
package import KVStorage

/// Describes which part of a shard's change history this replica has, without doing I/O.
///
/// Every change has its own revision, so a revision identifies an exact position. Revisions may skip numbers.
package struct ShardHistory: Sendable, Equatable {
    /// Whether this replica has the changes after a given revision.
    package enum Coverage: Sendable, Equatable {
        /// The replica has every change between the requested position and the replica's current revision.
        case covered
        /// Some of the requested changes were trimmed from the history.
        ///
        /// The associated value is the oldest position from which reading can start.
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
    /// Whether the shard is frozen for a move to another group.
    ///
    /// If so, the shard's later changes may be recorded by that group.
    package let isFrozen: Bool
    package let extent: HistoryMark
    /// The slots whose changes this history reports; nil if the shard still has its initial range.
    package let slots: Range<Int>?

    package init(_ shard: ShardID, _ mark: TabletMark) {
        (self.shard, revision, extent, slots) = (shard, mark.revision, mark.history, mark.slots)
        (isOn, isFrozen) = (mark.flags.contains(.keepsHistory), mark.flags.contains(.frozen))
    }

    /// The earliest revision after which reading can start.
    package var oldest: UInt64 { isOn ? extent.start : revision }

    /// The size of the history; rows from before a split count in proportion to the slots that the shard has kept.
    package var keptBytes: UInt64 {
        guard extent.countedSlots > 0, let slots else { return extent.keptBytes }
        return extent.keptBytes.share(slots.count, of: Int(extent.countedSlots))
    }

    package func coverage(after position: UInt64, plantedBugs: PlantedBugs = []) -> Coverage {
        guard isOn, position <= revision else { return .notApplied }
        return position >= oldest || plantedBugs.contains(.trimOvertakesReader) ? .covered : .compacted(oldest: oldest)
    }
}

extension UInt64 {
    /// The fraction `part / whole` of this number, rounded down, and at most the number itself.
    func share(_ part: Int, of whole: Int) -> UInt64 {
        part < whole ? UInt64(whole).dividingFullWidth(multipliedFullWidth(by: UInt64(part))).quotient : self
    }
}
