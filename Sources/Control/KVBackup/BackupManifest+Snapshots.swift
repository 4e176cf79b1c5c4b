package import KVAdminModel
import KVBase

// Builds the contents of a manifest from the snapshots that nodes hold.

extension BackupManifest {
    /// Lists one copy of each slot, without a tail.
    ///
    /// - Precondition: `snapshots` is not empty.
    package init(_ snapshots: [HeldSnapshot], createdAtMs: UInt64, files: (_ group: UInt32, _ shard: UInt32) -> [File])
    {
        let (first, coverage) = (snapshots[0], ShardCoverage(snapshots))
        let groups = snapshots.flatMap { snapshot in
            snapshot.groups.map { held in
                let tablets = held.tablets.filter { coverage.group(of: $0.shard) == held.group }
                    .map { Tablet($0, files: files(held.group, $0.shard)) }
                var group = Group(group: held.group, index: held.index, term: held.term, tablets: tablets)
                if snapshots.count > 1 { group.node = snapshot.node }
                return group
            }
        }
        self.init(
            cluster: first.cluster,
            node: first.node,
            // Leave the incarnation empty if several nodes supplied the backup. Otherwise a later backup could reuse
            // its tables as if they all came from the first node.
            incarnation: snapshots.count == 1 ? first.incarnation : "",
            shardCount: first.initialShardCount ?? first.shardCount,
            fenced: first.fenced,
            createdAtMs: createdAtMs,
            base: nil,
            groups: groups.filter { !$0.tablets.isEmpty }.ordered { $0.group < $1.group }
        )
        if snapshots.allSatisfy({ $0.replicas != nil }) { replicas = first.replicas }
        if snapshots.contains(where: \.hasEtcd) { includesEtcd = true }
        guard tablets.contains(where: { $0.slots != nil }) else { return }
        (initialShardCount, shardCount) = (shardCount, tablets.count)
        for (position, group) in self.groups.enumerated() {
            for (number, tablet) in group.tablets.enumerated() {
                self.groups[position].tablets[number].slots = coverage.slots(of: tablet.shard).map { .init($0) }
            }
        }
    }
}

extension BackupManifest.Tablet {
    package init(_ held: HeldSnapshot.Tablet, files: [BackupManifest.File]) {
        self.init(
            shard: held.shard,
            epoch: held.epoch,
            directory: held.directory,
            appliedIndex: held.appliedIndex,
            revision: held.revision,
            loggedTimeMs: held.loggedTimeMs,
            chainedHash: held.chainedHash,
            files: files
        )
        slots = held.slots
    }
}
