package import KVBase
package import KVController
package import KVService

/// All inputs of the placement driver at one moment.
package struct Situation: Sendable {
    package var state: ControllerState
    package var observations: Observations
    /// The settings of the node that leads group 0.
    package var settings: PlacementSettings
    /// The monotonic time, in nanoseconds.
    package var now: UInt64 = 0
    /// The wall-clock time, in milliseconds since 1970.
    package var wallMilliseconds: UInt64 = 0
    /// The nodes whose clock is wrong; they should not lead.
    package var wrongClocks: Set<NodeID> = []
    /// How far a group's logged time may be ahead of the clock before its shard moves are blocked.
    package var clockToleranceMilliseconds: UInt64 = 0
    /// Why the standby may lack a shard that has moved; only a switch depends on it.
    package var standbyShortfall: String?
    /// The nodes that must not leave the standby yet, even without a replica, each with the reason.
    package var neededStandbyNodes: [NodeID: String] = [:]
    /// The nodes of the leaving standby replicas on which the recovery point may still depend, by group.
    package var neededStandbyReplicas: [GroupID: [NodeID]] = [:]
    /// Bugs that a test switched on.
    package var plantedBugs: PlantedBugs = []

    private static let weekMilliseconds: UInt64 = 7 * 24 * 3_600_000

    package init(state: ControllerState, observations: Observations, settings: PlacementSettings) {
        self.state = state
        self.observations = observations
        self.settings = settings
        if let ranges = state.shardMap?.ranges { self.observations.sizes.follow(ranges) }
    }

    /// The desired number of voters of each data group.
    var replicas: Int { state.placement?.replicas ?? state.voters.count }

    /// A node's zone.
    ///
    /// If there is a standby, a zone counts only once group 0 has accepted it, because it decides whether the node votes.
    func zone(of node: NodeID) -> String {
        (state.zoneRoles.standby.isEmpty ? observations.nodes[node]?.zone : nil) ?? state.nodes[node]?.zone ?? ""
    }

    /// The time of the latest multi-slot request that any node has reported, in milliseconds since 1970.
    var reportedMultiSlotUse: UInt64? {
        observations.nodes.values.compactMap(\.multiSlotAgeSeconds).min().map {
            wallMilliseconds - min($0, wallMilliseconds / 1_000) * 1_000
        }
    }

    /// The time since the last multi-slot request, in milliseconds.
    ///
    /// The driver checks this value because dividing the only data group slows such requests, and an MSET across groups
    /// is not atomic. The value is nil if there was no such request in the past week, or if the group is already
    /// divided.
    var multiSlotAge: UInt64? {
        guard !state.hasFurtherGroups,
            let last = [reportedMultiSlotUse, state.lastMultiSlotUse.values.max()].compactMap(\.self).max()
        else { return nil }
        let age = wallMilliseconds - min(last, wallMilliseconds)
        return age < Self.weekMilliseconds ? age : nil
    }

    /// A message that asks the operator for consent to divide the only data group; nil if no consent is needed.
    var questionOnDividing: String? {
        guard settings.divide == .ask, state.placement?.mayDivide != true, let age = multiSlotAge else { return nil }
        // Many commands repeat this text, so the costs are left to the command that it names.
        return "clients used several slots atomically \(Words.time(age * 1_000_000)) ago, so dividing needs your"
            + " agreement. Run 'kvctl placement divide'"
    }
}
