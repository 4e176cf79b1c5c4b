import KVBase
import KVRaft

// Tells the Raft core how the transfers of snapshots have ended.

extension GroupReplica {
    /// Tells the core that a follower has received all of a snapshot's data.
    func snapshotDelivered(to peer: ReplicaID, _ manifest: SnapshotManifest) {
        // Decoding cannot fail, because the membership was encoded by this same replica.
        guard stopReason == nil, let membership = try? GroupMembership(decoding: manifest.membership) else { return }
        core.snapshotDelivered(
            to: peer,
            index: manifest.index,
            term: manifest.term,
            configuration: membership.configuration
        )
        askForTurn()
    }

    /// Tells the Raft core that a snapshot did not reach the follower `peer`.
    func snapshotFailed(to peer: ReplicaID) {
        guard stopReason == nil else { return }
        core.reportSnapshotFailed(peer)
        askForTurn()
    }

    /// Tells the core that the offered snapshot is missing or cannot be installed.
    func snapshotRefused() {
        guard stopReason == nil else { return }
        core.snapshotRefused()
        askForTurn()
    }
}
