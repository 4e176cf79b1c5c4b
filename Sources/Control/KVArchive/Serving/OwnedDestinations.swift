package import KVObjectStore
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
    /// Whether the last schedule was encrypted, if that is known; it counts only while there is no schedule.
    private(set) var wasEncrypted: Bool?

    static func read(from cluster: any ClusterService) async throws -> Self {
        try decode(await cluster.read(record: ArchiveFormat.ownedRecordName))
    }

    /// Remembers a destination, and whether it is encrypted.
    static func add(_ claim: Claim, in cluster: any ClusterService) async throws {
        try await cluster.change(record: ArchiveFormat.ownedRecordName) { bytes in
            let tokens = try decode(bytes).tokens.filter { $0 != claim.owner.token } + [claim.owner.token]
            let wasEncrypted = claim.destination.keyFile != nil
            return try Self(tokens: Array(tokens.suffix(countMax)), wasEncrypted: wasEncrypted).encoded()
        }
    }

    private static func decode(_ bytes: [UInt8]) throws -> Self {
        try bytes.isEmpty ? Self() : Self(decoding: bytes, "the list of this cluster's destinations")
    }
}

extension Destination {
    /// The records with which a cluster starts if it is restored from this destination; equal on every host.
    package func inheritedRecords() throws -> [String: [UInt8]] {
        keyFile == nil ? [:] : [ArchiveFormat.ownedRecordName: try OwnedDestinations(wasEncrypted: true).encoded()]
    }
}

extension ClusterService {
    /// Reads through a change that returns the same bytes; it is not logged, but proves that the record is current.
    func read(record name: String) async throws -> [UInt8] {
        let found = Mutex<[UInt8]>([])
        try await change(record: name) { bytes in
            found.withLock { $0 = bytes }
            return bytes
        }
        return found.withLock { $0 }
    }
}
