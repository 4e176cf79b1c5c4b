package import KVBase

/// Decides when a replica may discard a tablet that could be its site's only copy of a shard.
///
/// Home scheduler only.
package protocol DiscardGate: AnyObject {
    /// Whether a learner may delete a tablet that it has frozen; a replica that is refused asks again.
    func mayRelease(_ tablet: HostedTablet, of group: GroupReplica) -> Bool
    /// Calls `completion` with whether a snapshot may be installed, which lacks all or part of the `dropped` tablets.
    func prepareForSnapshot(
        of group: GroupReplica,
        dropping dropped: [HostedTablet],
        completion: @escaping @Sendable (Bool) -> Void
    )
}

extension GroupReplica {
    /// The tablets whose slots are not all in a snapshot's tablet of the same shard.
    func tablets(droppedBy snapshot: [HostedTablet]) -> [HostedTablet] {
        tablets.filter { old in
            !snapshot.contains {
                $0.shard == old.shard && !$0.isReleased && $0.tablet.mark.slots == old.tablet.mark.slots
            }
        }
    }

    /// Whether the log has writes through `end` that the tablets lack and can still get, as after a restart.
    package func isReplaying(through end: LogIndex) -> Bool { hasSoundData && !isQuarantined && appliedIndex < end }

    /// Those of the tablets whose data a recovery could use.
    package func usable(_ tablets: [HostedTablet]) -> [HostedTablet] {
        hasSoundData ? tablets.filter { !$0.isReleased } : []
    }
}
