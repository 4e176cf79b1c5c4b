package import KVBase

extension RaftCore {
    /// Whether this replica leads, or has heard from its leader within an election timeout.
    package var hearsLeader: Bool { leader != nil && electionElapsed < settings.electionTicks }

    /// Makes this replica the only voter, from `newTerm` on; it then elects itself and commits its whole log.
    ///
    /// This gives up Raft's guarantees. The host must have stored the configuration, must skip the configuration
    /// entries in the log, and must never again deliver a message from a former member.
    package mutating func becomeOnlyVoter(from newTerm: Term) {
        becomeFollower(term: max(term, newTerm), leader: nil)
        switchTo(Configuration(voters: [replica]))
    }
}
