import KVReplication

/// Tracks whether this process may act under its node's identity: vote, acknowledge entries and serve requests.
package struct Participation {
    /// Whether the members know this node's incarnation; until they do, it may not vote or acknowledge entries.
    private(set) var isFormed: Bool
    /// Whether `node.yaml` is being updated to say that the node is formed.
    package private(set) var isForming = false
    private(set) var isRemoved = false
    /// Whether this process is a duplicate: another process has the same node identity, and the cluster uses that other
    /// process.
    private(set) var isCopy = false
    /// Whether a recovered cluster has replaced this node's cluster.
    package private(set) var isSuperseded = false
    /// Whether the node belongs to a second founding of its cluster, which the operator has not accepted.
    package var isFoundedAgain = false
    /// Whether the node takes part in a recovery of its cluster, and serves no requests until that has ended.
    package var isRecovering = false
    /// Whether the file that records `isSuperseded` is written, or being written.
    private var hasMarker = false

    /// Derives the initial state from the node's stored identity.
    ///
    /// A node that was restored from a backup counts as an established member once it has seen an election. The stored
    /// `isNewlyRestored` flag alone cannot show this, because the first release of kv never clears the flag.
    init(_ identity: NodeIdentity, hasSeenElection: Bool) {
        // Set `isFormed` for a node that joined an existing cluster. Group 0 recorded the node's incarnation before
        // assigning any replica to the node.
        isFormed = identity.isNewlyRestored ? hasSeenElection : identity.isFormed || identity.isJoined
    }

    /// Whether the node has never taken part in a cluster, and is not about to do so.
    var isBlank: Bool { !isFormed && !isForming }

    /// Whether the node has stopped serving, for a recovery or because it is excluded.
    package var isRetired: Bool { isRecovering || isExcluded }

    /// Whether the node has no part in its cluster until the process ends, or until a second founding is accepted.
    package var isExcluded: Bool { isRemoved || isCopy || isSuperseded || isFoundedAgain }

    package mutating func beginForming() { isForming = true }

    package mutating func endForming(isStored: Bool) {
        isForming = false
        if isStored { isFormed = true }
    }

    package mutating func markRemoved() { isRemoved = true }

    package mutating func markCopy() { isCopy = true }

    package mutating func markSuperseded() { isSuperseded = true }

    /// Returns true if the caller must write the marker file that persists `isSuperseded`.
    ///
    /// Returns false if the file is already written or being written.
    package mutating func claimMarker() -> Bool {
        defer { hasMarker = true }
        return !hasMarker
    }

    /// Allows another attempt after the marker file could not be written.
    package mutating func releaseMarker() { hasMarker = false }
}
