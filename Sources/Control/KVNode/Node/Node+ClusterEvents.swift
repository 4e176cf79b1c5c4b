import KVBase
import KVReplication

// Notifies the node's components when group 0's state or a group's leader changes.

extension Node {
    func controllerChanged() {
        cluster.noteFeatureLevel()
        retentionKeeper.noteRetention()
        // Defer these calls, because they may close connections, which is not allowed while entries are being applied.
        home.execute { [weak self] in
            self?.membership.syncPeers()
            self?.replicaKeeper.syncGroups()
            self?.router.retryGate()
            self?.retentionKeeper.pursueRetention(trims: false)
            self?.evictionKeeper.pursueRules()
            self?.recordKeeper.publish()
        }
        reconciliation.pursueMembershipSoon()
        takeovers.noteRecoveries()
        groups.mayHaveMovingShards = true
        placementsChanged()
    }

    /// Updates everything that routing derives from group 0's state.
    func placementsChanged() {
        let former = cluster.shardMap
        cluster.followPlacements()
        leaders.announceLeaders()
        if cluster.shardMap != former { waitServer.dismissMisplacedWaiters() }
        if cluster.shardMap.shardCount != former.shardCount {
            // Defer this, because an entry is being applied.
            home.execute { [weak self] in self?.rangesChanged() }
        }
        guard cluster.routesByPlacement, cluster.shardMap != former else { return }
        for (old, new) in zip(former.owners, cluster.shardMap.owners) where old.group != new.group {
            router.expectRefusals(from: old.group)
        }
        router.retryWaiting()
    }

    private func rangesChanged() {
        for group in groups.sorted { group.resumeAfterSplit() }
        router.retryHeld()
        turnEnd.ask()
    }

    func noteClaims(_ claims: LeaderClaims, of node: NodeID) {
        let changed = leaders.replaceClaims(of: node, with: claims)
        if !changed.isEmpty { leadersChanged(of: changed) }
    }

    /// Sends waiting requests to the new leaders of these groups.
    func leadersChanged(of changed: [GroupID]) {
        // Update `isCutOff` before any request is retried. Otherwise a client could see a write succeed, and then have
        // its SUBSCRIBE refused because the node still counts as cut off.
        if contactWatch.isCutOff { contactWatch.followContact(clock.monotonicNanoseconds) }
        messageRelay.noteLeadersForTracking(of: changed)
        router.noteNewLeaders(of: changed)
        waits.leadersChanged()
        sentinel.updateSoon()
        router.releaseFollowing()
        router.retryWaiting()
    }
}
