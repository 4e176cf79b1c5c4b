import KVReplication

/// Whether this process may vote, acknowledge and serve as its node.
struct Participation {
    /// Whether the members know this node's incarnation; until they do, it may not vote or acknowledge entries.
    private(set) var isFormed: Bool
    /// Whether `node.yaml` is being updated to say that the node is formed.
    private(set) var isForming = false
    /// Whether the cluster removed this node.
    private(set) var isRemoved = false
    /// Whether another process runs as this node, and the cluster continues with that process.
    private(set) var isCopy = false
    /// Whether a recovered cluster has replaced this node's cluster.
    private(set) var isSuperseded = false
    /// Whether the file that records `isSuperseded` is written, or being written.
    private var hasMarker = false

    /// A restored node counts as formed once it has seen an election.
    ///
    /// `isNewlyRestored` alone cannot tell, because the first release never clears that flag.
    init(_ identity: NodeIdentity, hasSeenElection: Bool) {
        // A joined node counts as formed, because group 0 recorded its incarnation before giving it a replica.
        isFormed = identity.isNewlyRestored ? hasSeenElection : identity.isFormed || identity.isJoined
    }

    /// Whether the node is neither formed nor about to be.
    var isBlank: Bool { !isFormed && !isForming }

    /// Whether the node has stopped serving for the rest of this process's life.
    var isRetired: Bool { isRemoved || isCopy || isSuperseded }

    mutating func beginForming() { isForming = true }

    mutating func endForming(isStored: Bool) {
        isForming = false
        if isStored { isFormed = true }
    }

    mutating func markRemoved() { isRemoved = true }

    mutating func markCopy() { isCopy = true }

    mutating func markSuperseded() { isSuperseded = true }

    /// Returns whether the caller must write the file that records `isSuperseded`.
    mutating func claimMarker() -> Bool {
        defer { hasMarker = true }
        return !hasMarker
    }

    /// Allows another attempt after the marker file could not be written.
    mutating func releaseMarker() { hasMarker = false }
}
