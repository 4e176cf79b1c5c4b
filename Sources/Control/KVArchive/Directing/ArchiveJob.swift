package import KVAdminModel

/// A request to a node.
///
/// No job carries backup data, because each node writes to the destination itself.
enum ArchiveJob: Document {
    /// Checks that the node can use a destination; the answer is `Done`.
    case probe(claim: Claim)
    /// Stores the entries after the given indexes as one object; the answer is a `Shipment`.
    case ship(claim: Claim, round: Stamp, reads: [LogRead])
    /// Takes a snapshot, in place of the previous one; the answer is a `HeldSnapshot`.
    case capture(backup: Stamp, groups: [UInt32])
    /// Stores a file of that snapshot; the answer is its `ArchiveName`.
    case upload(claim: Claim, backup: Stamp, file: SourceFile, bytesPerSecond: UInt64)
    /// Deletes that snapshot; the answer is `Done`.
    case release(snapshot: String)
    /// Asks the director for its `DirectorReport`.
    case report
}

struct Done: Document {}

struct Shipment: Document {
    var groups: [UInt32: LogProgress] = [:]
    /// The size of the entries; if it is 0, no object was stored.
    var bytes = 0
}

extension HeldSnapshot: Document {}
extension ArchiveName: Document {}
