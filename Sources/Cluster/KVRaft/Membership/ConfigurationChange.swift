package import KVBase

/// The payload of a configuration entry.
package struct ConfigurationChange: Sendable, Equatable {
    /// The change to one replica.
    ///
    /// The raw values are part of the disk and wire formats.
    package enum Step: UInt8, Sendable {
        case addVoter = 0
        case remove = 1
        /// The replica's role stays the same; only host data such as its address changes.
        case update = 2
        case addLearner = 3
    }

    /// How a joint configuration is entered and left.
    ///
    /// The raw values are part of the disk and wire formats.
    package enum Transition: UInt8, Sendable {
        /// Uses a joint configuration only if there are several items, and leaves it automatically.
        case automatic = 0
        /// Always uses a joint configuration, and leaves it automatically.
        case jointAutomatic = 1
        /// Always uses a joint configuration, and leaves it only on request.
        case jointExplicit = 2
    }

    package struct Item: Sendable, Equatable {
        package var step: Step
        package var replica: ReplicaID

        package init(_ step: Step, _ replica: ReplicaID) {
            self.step = step
            self.replica = replica
        }
    }

    package var transition: Transition
    /// The changes, in order; an empty list means "leave the joint configuration".
    package var items: [Item]
    /// Data for the host, such as each replica's node; opaque to the core.
    package var context: [UInt8]

    package init(transition: Transition = .automatic, items: [Item], context: [UInt8] = []) {
        self.transition = transition
        self.items = items
        self.context = context
    }

    /// The change that leaves a joint configuration.
    package static let leaveJoint = ConfigurationChange(items: [])

    /// The replicas that this change removes and adds again; their progress must be reset.
    ///
    /// Replicas in `changed.outgoing` are excluded, because they still vote.
    func replaced(in changed: Configuration) -> [ReplicaID] {
        items.filter { $0.step == .remove }.map(\.replica)
            .filter { changed.contains($0) && !changed.outgoing.contains($0) }
    }

    package var leavesJoint: Bool { items.isEmpty && transition == .automatic }

    package var entersJoint: Bool { transition != .automatic || items.count > 1 }

    /// Whether this change enters a joint configuration that the leader leaves automatically.
    package var leavesAutomatically: Bool { entersJoint && transition != .jointExplicit }
}
