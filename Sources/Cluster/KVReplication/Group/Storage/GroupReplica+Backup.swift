package import KVBase
package import KVEnvironment
import KVRaft
import KVShard
package import KVStorage

/// A copy of a group's tablets at one index, for a backup to read.
package struct BackupCheckpoint: Sendable {
    package struct Part: Sendable {
        package let name: GroupManifestState.TabletName
        /// The tablet's applied index and related state at the checkpoint.
        package let mark: TabletMark
        /// The tablet's files, with sizes in bytes.
        package let files: [(name: String, size: UInt64)]
    }

    /// The checkpoint's folder, with a subfolder named after each shard's number.
    package let folder: String
    /// The applied index at the checkpoint.
    package let index: LogIndex
    /// The term of the entry at `index`.
    package let term: Term
    package let parts: [Part]

    fileprivate init(
        _ checkpoint: GroupCheckpoint,
        keeping kept: [ShardID: (GroupManifestState.TabletName, TabletMark)]
    ) {
        (folder, index, term) = (checkpoint.folder, checkpoint.manifest.index, checkpoint.manifest.term)
        parts = checkpoint.manifest.parts.compactMap { part in
            kept[part.shard].map { name, mark in
                Part(name: name, mark: mark, files: part.files.map { ($0.name, $0.size) })
            }
        }
    }
}

extension GroupReplica {
    /// Checkpoints all tablets at the current applied index into a new folder, omitting shards that have moved away.
    ///
    /// `completion` runs on the home scheduler. The caller removes the folder; leftovers are removed when the group
    /// opens.
    package func backup(
        named name: String,
        on workers: any WorkerPool,
        _ completion: @escaping @Sendable (Result<BackupCheckpoint, any Error>) -> Void
    ) {
        assert(host.home.isCurrentOrIdle)
        let kept = Dictionary(
            uniqueKeysWithValues: tablets.filter { !$0.isFrozen }.map { ($0.shard, ($0.name, $0.tablet.mark)) }
        )
        GroupCheckpoint.create(of: self, named: name, on: workers) { result in
            completion(result.map { BackupCheckpoint($0, keeping: kept) })
        }
    }

    /// Reads applied entries from `index` on, encoded as a log record, and reports the last index read.
    ///
    /// `completion` runs on the home scheduler.
    package func readLog(
        from index: LogIndex,
        bytesMax: Int,
        _ completion:
            @escaping @Sendable (Result<(bytes: [UInt8], last: LogIndex, hasSplits: Bool), LogReadError>) -> Void
    ) {
        assert(host.home.isCurrentOrIdle)
        let end = appliedIndex
        guard index <= end else { return completion(.success(([], end, false))) }
        let id = id
        host.log.read(id, from: index, to: end + 1, bytesMax: bytesMax) { result in
            completion(
                result.map { entries in
                    let hasSplits = entries.contains { $0.split != nil }
                    return (NodeLogFormat.encodeRun(id, entries), entries.last?.index ?? index - 1, hasSplits)
                }
            )
        }
    }
}
