import KVRaft

extension GroupReplica {
    /// As leader: whether what was committed before its term is applied here, so that the state may be judged.
    ///
    /// Of its own term some may still be on its way: `hasControlInFlight`.
    package var hasAppliedItsTerm: Bool { isLeader && core.term(at: core.log.applied) == core.term }
}
