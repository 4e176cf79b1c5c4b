package import KVAdminModel

// From the snapshots that nodes hold to the contents of a manifest.

extension ShardCoverage {
    package init(_ snapshots: [HeldSnapshot]) {
        self.init()
        for group in snapshots.flatMap(\.groups) {
            for tablet in group.tablets { add(shard: tablet.shard, epoch: tablet.epoch, group: group.group) }
        }
    }
}

extension BackupManifest.Group {
    /// The shards that a group supplies, without their files.
    init(_ held: HeldSnapshot.Group, _ coverage: ShardCoverage) {
        let tablets = held.tablets.filter { coverage.group(of: $0.shard) == held.group }
        self.init(group: held.group, index: held.index, term: held.term, tablets: tablets.map { .init($0, files: []) })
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
    }
}
