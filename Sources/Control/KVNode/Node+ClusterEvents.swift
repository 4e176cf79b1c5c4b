import KVBase
import KVNodeCore
import KVOperations
import KVReplication
import KVRouting

// Notifies the node's components when group 0's state or a group's leader changes.

extension Node {
    func controllerChanged() {
        core.cluster.noteFeatureLevel()
        requests.retentionKeeper.noteRetention()
        // Defer these calls, because they may close connections, which is not allowed while entries are being applied.
        core.home.execute { [weak self] in
            self?.control.membership.syncPeers()
            self?.control.replicaKeeper.syncGroups()
            self?.requests.router.retryWaiting()
            self?.requests.retentionKeeper.pursueRetention(trims: false)
            self?.control.evictionKeeper.pursueRules()
            self?.recordKeeper.publish()
        }
        control.reconciliation.pursueMembershipSoon()
        control.takeovers.noteRecoveries()
        control.recoveryParticipant.noteControllerChange()
        control.standby.controllerChanged()
        core.groups.mayHaveMovingShards = true
        placementsChanged()
    }

    /// Updates everything that routing derives from group 0's state.
    func placementsChanged() {
        let former = core.cluster.shardMap
        core.cluster.followPlacements()
        core.host.standbyNodes = core.cluster.sites.standby
        requests.messageRelay.followSites()
        control.leadership.followZoneRoles()
        core.leaders.announceLeaders()
        if core.cluster.shardMap != former { requests.waitServer.dismissMisplacedWaiters() }
        if core.cluster.shardMap.shardCount != former.shardCount {
            // Defer this, because an entry is being applied.
            core.home.execute { [weak self] in self?.rangesChanged() }
        }
        guard core.cluster.routesByPlacement, core.cluster.shardMap != former else { return }
        for (old, new) in zip(former.owners, core.cluster.shardMap.owners) where old.group != new.group {
            requests.router.expectRefusals(from: old.group)
        }
        requests.router.retryWaiting()
    }

    private func rangesChanged() {
        for group in core.groups.sorted { group.resumeAfterSplit() }
        requests.router.retryHeld()
        core.turnEnd.ask()
    }

    func noteClaims(_ claims: LeaderClaims, of node: NodeID) {
        let changed = core.leaders.replaceClaims(of: node, with: claims)
        if !changed.isEmpty { leadersChanged(of: changed) }
    }

    /// Sends waiting requests to the new leaders of these groups.
    func leadersChanged(of changed: [GroupID]) {
        // Update `isCutOff` before any request is retried. Otherwise a client could see a write succeed, and then have
        // its SUBSCRIBE refused because the node still counts as cut off.
        if requests.contactWatch.isCutOff { requests.contactWatch.followContact(core.clock.monotonicNanoseconds) }
        requests.messageRelay.noteLeadersForTracking(of: changed)
        requests.router.noteNewLeaders(of: changed)
        requests.waits.leadersChanged()
        control.sentinel.updateSoon()
        requests.router.releaseFollowing()
        requests.router.retryWaiting()
    }
}
