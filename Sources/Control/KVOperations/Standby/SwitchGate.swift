import KVReplication

/// Keeps the tablets that a node of the new main site discards while it knows of an unfinished switch.
///
/// The switch may have been reversed during an outage of the link. The entries of a later shard move can then arrive
/// before the entry of group 0 that returns this node to the standby.
final class SwitchGate: DiscardGate {
    private let kept: KeptTablets

    init(_ kept: KeptTablets) { self.kept = kept }

    func mayRelease(_ tablet: HostedTablet, of group: GroupReplica) -> Bool { kept.hasKept(group.usable([tablet])) }

    func prepareForSnapshot(
        of group: GroupReplica,
        dropping dropped: [HostedTablet],
        completion: @escaping @Sendable (Bool) -> Void
    ) {
        let copies = group.usable(dropped)
        guard copies.isEmpty || !group.isReplaying(through: group.syncedCommitIndex) else { return completion(false) }
        kept.keep(copies, completion: completion)
    }
}
