import KVBase
import KVController
import KVReplication

// Carries proven facts from the groups' leaders into the log of group 0.

extension Node {
    /// Sends a fact to the leader of group 0, which proposes it.
    ///
    /// The fact can be lost, so call this until the state shows it. The command must be harmless if it arrives late or twice.
    func tellController(_ fact: ControllerCommand) {
        guard let leader = controllerLeader else { return }
        let bytes = fact.encoded
        if duties.sentFacts.admits(bytes, now: clock.monotonicNanoseconds) { tell(leader, .fact, bytes) }
    }

    /// As leader of group 0, proposes a fact unless it would change nothing.
    /// - Throws: if the bytes are not a command.
    func proposeFact(_ bytes: [UInt8]) throws {
        let fact = try bytes.withUnsafeBytes { try ControllerCommand($0) }
        guard let group = groups[.controller], group.isLeader, !group.isTransferring else { return }
        var trial = controller.state
        guard trial.apply(fact, plantedBugs: settings.plantedBugs) == .applied,
            duties.proposedFacts.admits(bytes, now: clock.monotonicNanoseconds)
        else { return }
        group.proposeControl(bytes)
    }
}
