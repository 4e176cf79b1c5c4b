/// The part of `TabletMark` that describes how much change history a shard keeps.
///
/// All fields are zero if the tablet never kept a history. See docs/formats/tablet-rows.md.
package struct HistoryMark: Equatable, Sendable {
    /// The version of the cluster's retention setting; the shard ignores commands issued under an older version.
    package var generation: UInt64 = 0
    /// The revision after which every change is kept.
    package var start: UInt64 = 0
    /// The bytes of all rows that were added since the history was turned on.
    package var addedBytes: UInt64 = 0
    /// The part of `addedBytes` that has been trimmed.
    package var trimmedBytes: UInt64 = 0
    /// A lower bound on the timestamps of the retained changes; 0 if there are none.
    package var oldestTime: UInt64 = 0
    /// The shard's number of slots before its first split since the history began; 0 if there was no such split.
    ///
    /// History rows from before the split hold the changes of all those slots. The sizes of later rows are scaled up to
    /// match, so this mark's byte counts always refer to a shard with `countedSlots` slots.
    package var countedSlots: UInt16 = 0

    package init(generation: UInt64 = 0, start: UInt64 = 0) { (self.generation, self.start) = (generation, start) }

    package var keptBytes: UInt64 { addedBytes - min(trimmedBytes, addedBytes) }
}
