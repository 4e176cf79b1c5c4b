import KVBase
import KVEnvironment
import KVNodeCore
import KVReplication
import Logging

/// Lets the surviving replica take over a recovered group, after each lost node's `ControllerLease` has expired.
///
/// SENDABLE: touched on the home scheduler only.
package final class Takeovers: @unchecked Sendable {
    /// How long the surviving replica waits before it takes over a recovered group.
    ///
    /// The wait lets any `ControllerLease` expire. One second is added, because clocks may run at different rates.
    private static let takeoverNanoseconds = ControllerLease.nanoseconds + 1_000_000_000

    private let core: NodeCore

    private var pendingTakeovers: [GroupID: PendingTakeover] = [:]

    init(_ core: NodeCore) {
        self.core = core
    }

    package func startWatchingRecoveries() {
        assert(core.home.isCurrentOrIdle)
        // This closure tells whether a group's Raft configuration contains every replica that a recovery could choose.
        // A recovery may choose any replica that group 0 lists. If the local copy of group 0's state is older than the
        // configuration, the list may be incomplete, so the closure returns false.
        core.host.includesPossibleSurvivors = { [weak controller = core.controller] group in
            guard let controller, controller.appliedIndex >= group.membershipStamp?.controllerIndex ?? 0 else {
                return false
            }
            return controller.state.groups[group.id]?.keys.allSatisfy(group.configuration.contains) == true
        }
        noteRecoveries()
    }

    /// Reads the recoveries from the state of group 0; called at the start and after each change of that state.
    package func noteRecoveries() {
        assert(core.home.isCurrentOrIdle)
        let state = core.controller.state
        core.host.controllerLease.isRequired = state.mayRecoverGroups
        for (id, firstNew) in state.recoveries where pendingTakeovers[id]?.firstNewReplica != firstNew {
            guard let group = survivor(of: id, firstNew) else { continue }
            group.ignoreReplicas(below: firstNew)
            let due = core.clock.monotonicNanoseconds + Self.takeoverNanoseconds
            pendingTakeovers[id] = PendingTakeover(firstNewReplica: firstNew, due: due)
        }
    }

    /// Renews this node's `ControllerLease`, and lets surviving replicas take over their groups once their waiting time is
    /// over.
    package func tickRecoveries(now: UInt64) {
        if let control = core.groups[.controller], core.host.controllerLease.tick(now: now) {
            control.barrier { [self] error in
                // Renew the lease in a separate job, so that any replica deletion that is already queued runs first.
                core.home.execute { self.core.host.controllerLease.barrierEnded(askedAt: now, hasPassed: error == nil) }
            }
        }
        guard !pendingTakeovers.isEmpty, !core.lifecycle.isStopping, !core.lifecycle.isRecovering else { return }
        for (id, takeover) in pendingTakeovers.ordered(by: { $0.key < $1.key }) where takeover.due <= now {
            let group = survivor(of: id, takeover.firstNewReplica)
            guard group?.mayStandAlone != false else { continue }
            pendingTakeovers[id] = nil
            if let group { takeOver(group) }
        }
    }

    /// Returns the group's local replica if it still has to take over the group after a recovery.
    ///
    /// Returns nil if the recovery chose another replica, or if the takeover is already done.
    private func survivor(of id: GroupID, _ firstNewReplica: UInt64) -> GroupReplica? {
        guard let group = core.groups[id], core.controller.state.groups[id]?[group.replica]?.isVoter == true,
            group.replica.rawValue < firstNewReplica, !group.hasRecovered(firstNewReplica: firstNewReplica)
        else { return nil }
        return group
    }

    private func takeOver(_ group: GroupReplica) {
        core.log.warning(
            "recovering a group from this replica; writes after the end of its log are lost",
            metadata: ["group": "\(group.id)", "index": "\(group.lastIndex)"]
        )
        let term = RecoveryTerms.first(after: group.term)
        group.standAlone(on: core.settings.node, controllerIndex: core.controller.appliedIndex, term: term) {
            [self] error in
            if let error { group.stop("its manifest cannot be written: \(error)") }
            core.turnEnd.ask()
        }
    }
}

/// A recovery that a replica on this node has yet to carry out.
struct PendingTakeover {
    let firstNewReplica: UInt64
    let due: UInt64
}
