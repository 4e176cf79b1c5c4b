package import KVBase

extension RaftCore {
    /// Whether this replica leads, or has heard from its leader within an election timeout.
    package var hearsLeader: Bool { leader != nil && electionElapsed < settings.electionTicks }

    /// Gives up leadership, and stops campaigning, so that the log no longer changes.
    package mutating func fence() {
        isFenced = true
        becomeFollower(term: term, leader: nil)
    }

    /// Lets this replica campaign again; a sole voter campaigns immediately.
    package mutating func liftFence() {
        isFenced = false
        if configuration == Configuration(voters: [replica]) { campaign() }
    }

    /// Makes this replica the only voter, from `newTerm` on; it then elects itself and commits its whole log.
    ///
    /// This gives up Raft's guarantees. The host must have stored the configuration, must skip the configuration
    /// entries in the log, and must never again deliver a message from a former member.
    package mutating func becomeOnlyVoter(from newTerm: Term) {
        becomeFollower(term: max(term, newTerm), leader: nil)
        switchTo(Configuration(voters: [replica]))
    }
}
