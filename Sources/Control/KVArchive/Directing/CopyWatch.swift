import KVObjectStore

/// Notices that a copy of this cluster writes to the same destination.
///
/// Only a later leader of group 0 may write a round after this director's latest. If this node still leads after it
/// has listed such a round, the round is from another cluster.
struct CopyWatch {
    enum Finding {
        /// Some director has recorded a fork.
        case recorded
        /// There is a fork, provided that this node still leads.
        case new(Fork)
    }

    /// A fork that this director has found, but not yet stored.
    private var unrecorded: Fork?
    /// A director that has stored nothing must not spoil the backups of the cluster that has.
    var hasStoredRound = false

    /// Lists what follows the director's latest round.
    func look(after latest: Stamp?, in store: any ObjectStore) async -> Finding? {
        var finding: Finding?
        // The log must be saved even if the destination cannot be listed. The audit reports that failure.
        try? await store.forEachPage(prefix: ArchiveFormat.logPrefix, after: latest?.roundPrefix) { objects in
            for object in objects {
                if Fork(name: object.name) != nil {
                    finding = finding ?? .recorded
                } else if hasStoredRound, let latest, let name = ArchiveName(object.name), name.stamp > latest,
                    case .mark = name.content
                {
                    finding = .new(Fork(lastRound: latest))
                }
            }
            return finding == nil
        }
        return finding
    }

    /// Takes a finding, after the director has confirmed that it still leads.
    mutating func accept(_ finding: Finding) {
        if case .new(let fork) = finding { unrecorded = fork }
    }

    /// Tells the other cluster, later directors and readers of a fork that this director has found.
    mutating func record(in store: any ObjectStore) async throws {
        guard let fork = unrecorded else { return }
        try await store.put(fork.name, [])
        unrecorded = nil
    }
}
