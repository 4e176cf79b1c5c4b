import KVService
import Synchronization

/// The tokens of the destinations that this cluster has used, which group 0 keeps even if the schedule is off.
///
/// A cluster's id is derived from its configuration. These tokens distinguish the cluster from another with the same
/// id, such as an empty cluster that was founded on the same hosts after a disaster.
struct OwnedDestinations: Document {
    private static let countMax = 1_000

    /// Oldest first.
    private(set) var tokens: [UInt64] = []

    static func read(from cluster: any ClusterService) async throws -> Self {
        let found = Mutex<[UInt8]>([])
        // Read through a change that returns the same bytes. It is not logged, but proves that the record is current.
        try await cluster.change(record: ArchiveFormat.ownedRecordName) { bytes in
            found.withLock { $0 = bytes }
            return bytes
        }
        return try decode(found.withLock { $0 })
    }

    static func add(_ owner: Owner, in cluster: any ClusterService) async throws {
        try await cluster.change(record: ArchiveFormat.ownedRecordName) { bytes in
            let tokens = try decode(bytes).tokens.filter { $0 != owner.token } + [owner.token]
            return try Self(tokens: Array(tokens.suffix(countMax))).encoded()
        }
    }

    private static func decode(_ bytes: [UInt8]) throws -> Self {
        try bytes.isEmpty ? Self() : Self(decoding: bytes, "the list of this cluster's destinations")
    }
}
