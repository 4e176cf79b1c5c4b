import KVBackup
import KVBase
import KVObjectStore

/// The object that says which cluster may write and delete at a destination.
struct Owner: Document, Equatable {
    let cluster: String
    /// A random number that distinguishes the cluster's destinations; an emptied destination gets a new one.
    let token: UInt64

    private static let sizeMax = 64 << 10

    /// The destination's owner, if it has one.
    static func read(from store: any ObjectStore) async throws -> Owner? {
        guard let bytes = try await store.getIfPresent(ArchiveFormat.ownerName, sizeMax: sizeMax) else { return nil }
        do throws(BackupError) { return try Owner(decoding: bytes, ArchiveFormat.ownerName) } catch {
            guard error.kind == .damage else { throw error }
            throw BackupError(
                .damage,
                "\(store.location)/\(ArchiveFormat.ownerName) is damaged: delete it, and repeat 'kvctl snapshot schedule'"
            )
        }
    }

    /// Makes this the owner, unless the cluster owns the destination already; returns the owner.
    /// - Throws: if the destination belongs to another cluster, even one with the same id.
    func claim(_ store: any ObjectStore, owned: OwnedDestinations) async throws -> Owner {
        try await store.prepare()
        if try await Self.read(from: store) == nil {
            // The owner object may have been deleted while another cluster's backups remain.
            if let other = try await Self.clusterOfBackups(in: store), other != cluster || owned.tokens.isEmpty {
                throw taken(store.location, by: other)
            }
            do { try await store.putIfAbsent(ArchiveFormat.ownerName, encoded()) } catch let error as ObjectStoreError
                where error.kind == .exists
            {
                // Another writer was faster. The code below reads and checks its owner object.
            }
        }
        guard let owner = try await Self.read(from: store) else { throw absence(store) }
        guard owner.cluster == cluster else { throw taken(store.location, by: owner.cluster) }
        if owner == self || owned.tokens.contains(owner.token) { return owner }
        // The token is unknown. If no round was ever stored, the owner object is left over from a failed attempt, and
        // can be used.
        let log = try await store.list(prefix: ArchiveFormat.logPrefix, after: nil, countMax: 1)
        guard log.objects.isEmpty else { throw taken(store.location, by: owner.cluster) }
        return owner
    }

    /// - Throws: unless this is the destination's owner.
    func check(_ store: any ObjectStore) async throws {
        let found = try await Self.read(from: store)
        if let found, found.cluster != cluster { throw taken(store.location, by: found.cluster) }
        guard found == self else { throw absence(store) }
    }

    /// The cluster of the oldest readable backup.
    /// - Throws: `wrongKey`, `missingKey` or `unreadable` if there are backups, but none can be read.
    static func clusterOfBackups(in store: any ObjectStore) async throws -> String? {
        var mismatch: ObjectStoreError?
        for name in try await store.listAll(prefix: ArchiveFormat.backupsPrefix).compactMap({ ArchiveName($0.name) }) {
            do {
                return try BackupRecord(decoding: try await store.read(name), "\(name)").snapshots.first?.cluster
            } catch  where error.isLoss {
                if let error = error as? ObjectStoreError, [.wrongKey, .missingKey, .unreadable].contains(error.kind) {
                    mismatch = error
                }
            }
        }
        if let mismatch { throw mismatch }
        return nil
    }

    func taken(_ location: String, by other: String) -> BackupError {
        let fact =
            other == cluster
            ? "another cluster that was founded with the same name and members, and so has the same id"
            : "cluster \(other), and this is cluster \(cluster)"
        return BackupError(
            .usage,
            "\(location) belongs to \(fact): run 'kvctl snapshot schedule' with another folder or prefix."
                + " A restored, recovered or reinstalled cluster counts as a new one"
        )
    }

    private func absence(_ store: any ObjectStore) -> BackupError {
        BackupError(
            .usage,
            "\(store.location) lacks this cluster's \(ArchiveFormat.ownerName) file: all nodes must see the same storage"
                + " there. If it was emptied or replaced on purpose, repeat 'kvctl snapshot schedule'"
        )
    }
}
