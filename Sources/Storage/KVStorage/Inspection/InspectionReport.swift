/// The result of verifying all files of a closed tablet.
package struct InspectionReport: Equatable, Sendable {
    /// What is wrong; empty where every byte that the manifest vouches for is good.
    package var findings: [InspectionFinding] = []
    /// What is worth knowing and no damage.
    package var notes: [String] = []
    /// The mark in the manifest.
    package var mark = TabletMark()
    /// Tables that were read.
    package var tableCount = 0
    /// Data blocks that were read.
    package var blockCount = 0
    /// Entries that were read.
    package var entryCount: UInt64 = 0
    /// Bytes of the files that were read.
    package var byteCount: UInt64 = 0
    /// Where a file ends in a write that was never acknowledged.
    package var tornTails: [String] = []

    /// A report of nothing.
    package init() {}
}
