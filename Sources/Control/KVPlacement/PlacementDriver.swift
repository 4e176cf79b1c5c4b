package import KVAdminModel
import KVBase
package import KVController
import KVRequests
package import KVService

/// Decides on which nodes each group lives, a few steps at a time.
///
/// The driver has no clock, randomness or I/O. The leader of group 0 calls it after each cycle of reports and proposes
/// the commands. The groups' leaders carry them out. See docs/design/placement.md.
package struct PlacementDriver: Sendable {
    /// The outcome of one cycle.
    package struct Decision: Sendable, Equatable {
        /// The commands to propose, in this order; group 0 accepts them all unless its state changes first.
        package var commands: [ControllerCommand] = []
        /// The steps that begin now.
        ///
        /// A `lead` step has no entry in `commands`; the caller must ask the group's leader to transfer leadership.
        package var steps: [PlacementStep] = []
        /// The placement status, including the new steps.
        package var status = ClusterPlacement()
        /// The conditions that an operator should look at.
        package var problems: [Problem: String] = [:]
        /// The number of groups that have too few live replicas.
        package var underReplicatedCount = 0
        /// How long each unmet goal has gone without progress.
        package var unmetNanoseconds: [PlacementGoal: UInt64] = [:]

        package init() {}
    }

    package enum Problem: Sendable, CaseIterable {
        case noMajority
        case underReplicated
        case clusterFull
        case oneZone
        case stuck
    }

    var memory = DriverMemory()

    package init() {}

    /// Chooses the next steps; the caller must carry them out.
    package mutating func decide(_ situation: Situation) -> Decision { decide(situation, limitsTransfers: true) }

    /// Describes the cluster and the next steps, without taking them.
    package func status(_ situation: Situation) -> ClusterPlacement {
        var copy = self
        return copy.decide(situation).status
    }

    /// Ends the cooldown of all recently moved groups; called after an operator changes the placement rules.
    package mutating func endRests() { memory.endRests() }

    mutating func decide(_ situation: Situation, limitsTransfers: Bool) -> Decision {
        var cycle = PlacementCycle(situation, memory, limitsTransfers: limitsTransfers)
        if situation.state.placement != nil {
            cycle.recordFacts()
            cycle.cancelFailedArrivals()
            cycle.repair()
            cycle.drain()
            cycle.emptyStandbyOfVoters()
            cycle.dropFormerStandbyReplicas()
            cycle.chooseControllers()
            cycle.findSplits()
            cycle.divide()
            cycle.dropSurplus()
            cycle.spreadOverZones()
            cycle.keepVotersInPreferredZones()
            cycle.placeStandbyReplicas()
            cycle.relieveFullDisks()
            cycle.balanceBytes()
            cycle.split()
            cycle.returnLeadersToPreferredZones()
            cycle.balanceLeaders()
        }
        cycle.conclude()
        memory = cycle.memory
        return cycle.decision
    }
}
