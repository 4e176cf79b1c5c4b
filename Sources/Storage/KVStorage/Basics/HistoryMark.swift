/// The extent of a shard's history of changes, as its mark stores it. docs/formats/tablet-rows.md
///
/// All fields are zero in a tablet that never kept a history.
package struct HistoryMark: Equatable, Sendable {
    /// The version of the cluster's retention setting; the shard ignores commands issued under an older version.
    package var generation: UInt64 = 0
    /// The revision after which every change is kept.
    package var start: UInt64 = 0
    /// The bytes of all rows that were added since the history was turned on.
    package var addedBytes: UInt64 = 0
    /// How many of those bytes are no longer kept.
    package var trimmedBytes: UInt64 = 0
    /// No kept change has an earlier logged time; 0 if none is kept.
    package var oldestTime: UInt64 = 0

    package init(generation: UInt64 = 0, start: UInt64 = 0) { (self.generation, self.start) = (generation, start) }

    package var keptBytes: UInt64 { addedBytes - min(trimmedBytes, addedBytes) }
}
