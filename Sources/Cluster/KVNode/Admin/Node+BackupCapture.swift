package import KVAdminModel
package import KVBase
import KVController
import KVEnvironment
import KVReplication
package import KVRequests
package import KVService

// Captures this node's part of a backup.

extension Node {
    package func beginBackup(
        _ consistency: BackupConsistency,
        of wanted: [GroupID]?,
        completion: @escaping @Sendable (Result<HeldSnapshot, ServiceError>) -> Void
    ) {
        onHome { [self] in
            if let refusal = backupRefusal(consistency, wanted) { return completion(.failure(refusal)) }
            guard storage.backups.hasRoom else {
                let text = "\(OpenBackups.countMax) snapshots are already open for backups; wait for a backup to finish"
                return completion(.failure(ServiceError(.overloaded, text)))
            }
            storage.backups.makingCount += 1
            let finish: @Sendable (Result<HeldSnapshot, ServiceError>) -> Void = { [self] result in
                storage.backups.makingCount -= 1
                completion(result)
            }
            let replicas = replicasToBackUp(wanted)
            guard consistency == .current else { return capture(replicas, consistency, finish) }
            // A follower may be far behind and not know it.
            barrier(replicas) { [self] error in
                if let error = error ?? backupRefusal(consistency, wanted) { return finish(.failure(error)) }
                // A replica that was not among those at the barrier may still be behind.
                guard replicasToBackUp(wanted).elementsEqual(replicas, by: ===) else {
                    return finish(.failure(Self.shardIsMoving))
                }
                capture(replicas, consistency, finish)
            }
        }
    }

    private static let shardIsMoving = ServiceError(
        .moving,
        "a shard is moving between groups, so no snapshot can be taken; try again when the move has finished"
    )

    private func replicasToBackUp(_ wanted: [GroupID]?) -> [GroupReplica] {
        groups.data.filter { isServing($0.id) && wanted?.contains($0.id) != false }
    }

    /// Why these groups cannot be captured now; `wanted` is nil for all groups.
    private func backupRefusal(_ consistency: BackupConsistency, _ wanted: [GroupID]?) -> ServiceError? {
        if let retirement { return retirement }
        for id in wanted ?? Set(shardMap.owners.map(\.group)).ordered() {
            guard id != .controller, let group = groups[id] else {
                let text =
                    "node \(settings.node) holds no shards of group \(id); 'kvctl snapshot save' of this release reads each"
                    + " group from a node that has it, so check that such a node is running"
                return ServiceError(.unavailable, text)
            }
            let owned = shardMap.shards(of: id)
            guard !owned.isEmpty, owned.allSatisfy({ group.tablet(of: $0)?.isFrozen == false }) else {
                return Self.shardIsMoving
            }
            if consistency == .fenced, !group.hasAppliedItsTerm {
                let text =
                    "a fenced snapshot needs a node that leads every group, but node \(settings.node) does not lead group \(id):"
                    + " run 'kvctl member transfer-leader --to \(settings.node)'"
                return ServiceError(.notLeader, text, leader: group.leaderNode)
            }
        }
        return wanted == [] ? ServiceError(.badRequest, "a snapshot needs at least one group") : nil
    }

    /// Captures the replicas in this turn, so that every part has the writes that were answered before, and no later one.
    private func capture(
        _ replicas: [GroupReplica],
        _ consistency: BackupConsistency,
        _ completion: @escaping @Sendable (Result<HeldSnapshot, ServiceError>) -> Void
    ) {
        let id = hexadecimal(environment.randomness.next())
        let gathering = BackupGathering(count: replicas.count) { [self] results in
            completion(finishBackup(id, isFenced: consistency == .fenced, results))
        }
        for group in replicas {
            let (term, owned) = (group.term, shardMap.shards(of: group.id))
            group.backup(named: "backup-\(id)", on: environment.background) { [self] made in
                let result = Result { try keep(made.get(), owned, of: group, for: id) }
                guard consistency == .fenced, case .success(let part) = result else {
                    return gathering.add(group.id, result)
                }
                // If this node was cut off, another node may have led the group and taken writes.
                group.barrier { [self] error in
                    if error == nil, group.isLeader, group.term == term { return gathering.add(group.id, result) }
                    removeBackupFolders([part.folder])
                    let text = "leadership of group \(group.id) changed during the snapshot; try again"
                    gathering.add(group.id, .failure(error ?? ServiceError(.notLeader, text)))
                }
            }
        }
    }

    /// Describes a checkpoint, and moves it out of the group's directory if the group could leave this node.
    private func keep(
        _ checkpoint: BackupCheckpoint,
        _ shards: [ShardID],
        of group: GroupReplica,
        for id: String
    ) throws(FileError) -> CapturedGroup {
        let isPlaced = controller.state.placement != nil
        var folder = checkpoint.folder
        if isPlaced {
            let parent = settings.dataDirectory + "/" + OpenBackups.folderName
            folder = "\(parent)/\(id)-\(group.id)"
            do {
                try environment.fileSystem.createDirectory(parent)
                try environment.fileSystem.rename(checkpoint.folder, to: folder)
            } catch {
                removeBackupFolders([checkpoint.folder])
                throw error
            }
        }
        let tablets = checkpoint.parts.filter { shards.contains($0.name.shard) }.map { part in
            HeldSnapshot.Tablet(
                shard: part.name.shard,
                epoch: part.mark.epoch == Epoch(0) ? part.name.epoch : part.mark.epoch,
                // A group that returns to a node reuses directory names, but never a replica's number.
                directory: part.name.directory + (isPlaced ? "@\(group.replica)" : ""),
                appliedIndex: part.mark.appliedIndex,
                revision: part.mark.revision,
                loggedTime: part.mark.loggedTime,
                chainedHash: part.mark.chainedHash,
                files: part.files.map { HeldSnapshot.File(name: $0.name, size: $0.size) }
            )
        }
        return (folder, .init(id: group.id, index: checkpoint.index, term: checkpoint.term, tablets: tablets))
    }

    private func finishBackup(
        _ id: String,
        isFenced: Bool,
        _ results: [GroupID: Result<CapturedGroup, any Error>]
    ) -> Result<HeldSnapshot, ServiceError> {
        let found = results.compactMapValues { try? $0.get() }
        for case .failure(let error) in results.values {
            removeBackupFolders(found.values.map(\.folder))
            return .failure(ServiceError(.unavailable, "cannot take a snapshot: \(error)"))
        }
        storage.backups.add(id, found.mapValues(\.folder), now: clock.monotonicNanoseconds)
        log.info("made a snapshot for a backup", metadata: ["snapshot": "\(id)"])
        return .success(
            HeldSnapshot(
                id: id,
                cluster: identity.cluster,
                node: settings.node,
                incarnation: identity.incarnation,
                shardCount: shardMap.shardCount,
                isFenced: isFenced,
                groups: found.values.map(\.description).ordered { $0.group < $1.group },
                replicas: controller.state.placement?.replicas
            )
        )
    }
}

private typealias CapturedGroup = (folder: String, description: HeldSnapshot.Group)

/// Waits for the parts of all groups.
///
/// SENDABLE: touched on the home scheduler only.
private final class BackupGathering: @unchecked Sendable {
    private var missing: Int
    private var results: [GroupID: Result<CapturedGroup, any Error>] = [:]
    private let completion: ([GroupID: Result<CapturedGroup, any Error>]) -> Void

    init(count: Int, _ completion: @escaping ([GroupID: Result<CapturedGroup, any Error>]) -> Void) {
        missing = count
        self.completion = completion
    }

    func add(_ group: GroupID, _ result: Result<CapturedGroup, any Error>) {
        results[group] = result
        missing -= 1
        if missing == 0 { completion(results) }
    }
}
