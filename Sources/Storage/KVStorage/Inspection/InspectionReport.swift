/// The result of verifying all files of a closed tablet.
package struct InspectionReport: Equatable, Sendable {
    /// The damage found; empty if all live files are intact.
    package var findings: [InspectionFinding] = []
    /// Observations that are not damage.
    package var notes: [String] = []
    /// The mark in the manifest.
    package var mark = TabletMark()
    /// The number of tables that were read.
    package var tableCount = 0
    /// The number of data blocks that were read.
    package var blockCount = 0
    /// The number of entries that were read.
    package var entryCount: UInt64 = 0
    /// The total size of the files that were read.
    package var byteCount: UInt64 = 0
    /// The locations of incomplete writes at the ends of files; these writes were never acknowledged.
    package var tornTails: [String] = []

    package init() {}
}
