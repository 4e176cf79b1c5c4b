package import KVBase

/// The part of a hello that shows a standby node, which has missed the sender's join, that the sender is a member.
///
/// Without the main site, nobody else may be left to introduce the sender. See docs/design/recovery.md.
package struct MembershipProof: Sendable, Equatable {
    /// The index that the sender has applied in group 0, whose state has the next two fields.
    package var controllerIndex: LogIndex
    /// The sender's peer address.
    package var address: String
    /// An incarnation is random, so only the cluster that a node has joined lists it.
    package var standby: [NodeID: Incarnation]
    /// The numbers of the term starts of the sender's replica of group 0.
    package var termStarts: [UInt64]
    /// The logged time of that replica, in milliseconds since 1970.
    package var loggedTime: UInt64

    package init(
        controllerIndex: LogIndex,
        address: String,
        standby: [NodeID: Incarnation],
        termStarts: [UInt64],
        loggedTime: UInt64
    ) {
        (self.controllerIndex, self.address, self.standby) = (controllerIndex, address, standby)
        (self.termStarts, self.loggedTime) = (termStarts, loggedTime)
    }
}
