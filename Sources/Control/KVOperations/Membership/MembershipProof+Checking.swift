import KVBase
import KVController
import KVNodeCore
import KVReplication
import KVTransport

extension MembershipProof {
    /// The result of checking the proof of a sender that the receiver does not know.
    enum Finding {
        case nothing
        case member
        /// The sender has joined in a history of group 0 that lacks some of the receiver's entries.
        case otherHistory
    }

    /// Fails if there is no standby, or if this node's `Introduction` would not list it.
    init?(of core: NodeCore) {
        let (state, index) = (core.controller.state, core.controller.appliedIndex)
        guard !state.zoneRoles.standby.isEmpty, let control = core.groups[.controller], !control.isQuarantined else {
            return nil
        }
        let members = Introduction(state, controllerIndex: index).members
        guard let own = members[core.settings.node], own.incarnation == core.identity.incarnation else { return nil }
        self.init(
            controllerIndex: index,
            address: own.address,
            standby: members.filter { state.isStandby($0.key) }.mapValues(\.incarnation),
            termStarts: control.termStarts.numbers,
            loggedTime: control.appliedTime
        )
    }

    /// A proof counts only if it is newer than all that the receiver knows, and lists the receiver's own incarnation.
    func finding(at core: NodeCore) -> Finding {
        guard controllerIndex > max(core.controller.appliedIndex, core.peers.receivedIntroduction.controllerIndex),
            standby[core.settings.node] == core.identity.incarnation, let control = core.groups[.controller],
            !core.lifecycle.isStopping, !core.lifecycle.participation.isExcluded
        else { return .nothing }
        return control.hasLeft(TermStarts(numbers: termStarts), at: loggedTime) ? .otherHistory : .member
    }
}
