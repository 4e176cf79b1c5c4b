import KVBase
import KVInspection
import KVReplication
import KVShard

extension BackupFolder {
    /// Applies the saved log through `last` to a copy of one of the backup's tablets, with the node's state machine.
    func replay(
        _ tablet: BackupManifest.Tablet,
        of group: BackupManifest.Group,
        through last: LogIndex,
        into offline: OfflineTablet
    ) throws(BackupError) {
        guard last > group.index else { return }
        let replay = TabletReplay(offline.tablet, shard: ShardID(tablet.shard), epoch: Epoch(tablet.epoch)) {
            offline.pool.runAll()
        }
        try RetainedLog(self, group.group).forEachEntry(after: group.index) { entry throws(BackupError) in
            guard entry.index <= last else { return false }
            guard entry.kind == .commands else { return entry.index < last }
            do throws(ApplyError) { try replay.apply(entry) } catch {
                throw BackupError(.damage, "entry \(entry.index) cannot be applied to shard \(tablet.shard): \(error)")
            }
            return entry.index < last
        }
    }
}
