package import KVBase

/// The reason why the core refused a call.
///
/// The state is unchanged, except that a message with a higher term may have advanced the term.
package enum RaftError: Error, Sendable, Equatable {
    /// This replica is not the leader; the value is the likely leader.
    case notLeader(ReplicaID?)
    /// Leadership is being transferred to the given replica; retry there shortly.
    case transferring(ReplicaID)
    /// The limit on uncommitted bytes or pending reads is reached.
    case overloaded
    /// This replica is not (any more) in the group's configuration.
    case notMember
    case configurationRefused(ConfigurationRefusal)
    /// The sender of a response is not in the configuration, or the target of a transfer is not a voter.
    case unknownPeer(ReplicaID)
    /// A message or the restored state is invalid; the text names the field and the values.
    case malformed(String)
    /// Committed or acknowledged entries are missing from the log.
    case logLost(last: LogIndex, needed: LogIndex)
    /// The leader's entry at this index conflicts with an entry that this replica has committed.
    ///
    /// That is possible only if a majority has lost acknowledged data.
    case committedElsewise(LogIndex)
}
