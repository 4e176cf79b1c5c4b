package import KVAdminModel
package import KVBase
import KVEnvironment
import KVNodeCore
import KVReplication
package import KVRequests
package import KVService
import KVShard
import KVStorage
import Logging

/// Takes snapshots for backups, and serves their files and the log that follows them.
///
/// See docs/operations/backup.md.
///
/// SENDABLE: touched on the home scheduler only.
package final class Backups: @unchecked Sendable {
    private static let shardIsMoving = ServiceError(
        .moving,
        "a shard is moving between groups or splitting, so no snapshot can be taken; try again when that has finished"
    )

    private let core: NodeCore

    private var openBackups = OpenBackups()
    /// The last cluster state that was read, with its encoding.
    ///
    /// Scheduled backups ask several times a second, so this cache avoids encoding all users each time.
    private var lastRead = (state: SavedClusterState(), bytes: SavedClusterState().encoded)

    init(_ core: NodeCore) {
        self.core = core
    }

    // MARK: Capturing

    package func beginBackup(
        _ consistency: BackupConsistency,
        of wanted: [GroupID]?,
        completion: @escaping @Sendable (Result<HeldSnapshot, ServiceError>) -> Void
    ) {
        core.home.perform { [self] in
            if let refusal = backupRefusal(consistency, wanted) { return completion(.failure(refusal)) }
            guard openBackups.hasRoom else {
                let text = "\(OpenBackups.countMax) snapshots are already open for backups; wait for a backup to finish"
                return completion(.failure(ServiceError(.overloaded, text)))
            }
            openBackups.makingCount += 1
            let finish: @Sendable (Result<HeldSnapshot, ServiceError>) -> Void = { [self] result in
                openBackups.makingCount -= 1
                completion(result)
            }
            let replicas = replicasToBackUp(wanted)
            guard consistency == .current else { return capture(replicas, consistency, finish) }
            // Wait for a read barrier first, because a follower may be far behind without knowing it.
            core.groups.barrier(replicas) { [self] error in
                if let error = error ?? backupRefusal(consistency, wanted) { return finish(.failure(error)) }
                // Fail if the set of replicas has changed, because a new replica missed the barrier and may be behind.
                guard replicasToBackUp(wanted).elementsEqual(replicas, by: ===) else {
                    return finish(.failure(Self.shardIsMoving))
                }
                capture(replicas, consistency, finish)
            }
        }
    }

    private func replicasToBackUp(_ wanted: [GroupID]?) -> [GroupReplica] {
        core.groups.data.filter { core.cluster.isServing($0.id) && wanted?.contains($0.id) != false }
    }

    /// Returns the reason why the groups in `wanted` cannot be backed up now, or nil if they can.
    ///
    /// Passing nil for `wanted` selects all groups.
    private func backupRefusal(_ consistency: BackupConsistency, _ wanted: [GroupID]?) -> ServiceError? {
        if let retirement = core.lifecycle.retirement { return retirement }
        for id in wanted ?? Set(core.cluster.shardMap.owners.map(\.group)).ordered() {
            guard id != .controller, let group = core.groups[id] else {
                let text =
                    "node \(core.settings.node) holds no shards of group \(id); 'kvctl snapshot save' of this release reads each"
                    + " group from a node that has it, so check that such a node is running"
                return ServiceError(.unavailable, text)
            }
            guard group.shardsToBackUp(by: core.cluster.shardMap, isStale: consistency == .stale) != nil else {
                return Self.shardIsMoving
            }
            if consistency == .fenced, !group.hasAppliedItsTerm {
                let text =
                    "a fenced snapshot needs a node that leads every group, but node \(core.settings.node) does not lead group \(id):"
                    + " run 'kvctl member transfer-leader --to \(core.settings.node)'"
                return ServiceError(.notLeader, text, leader: group.leaderNode)
            }
        }
        return wanted == [] ? ServiceError(.badRequest, "a snapshot needs at least one group") : nil
    }

    /// Starts the checkpoints of all replicas within a single turn of the scheduler.
    ///
    /// The snapshot therefore contains exactly the writes that were answered before that turn.
    private func capture(
        _ replicas: [GroupReplica],
        _ consistency: BackupConsistency,
        _ completion: @escaping @Sendable (Result<HeldSnapshot, ServiceError>) -> Void
    ) {
        let id = hexadecimal(core.environment.randomness.next())
        let gathering = BackupGathering(count: replicas.count) { [self] results in
            completion(finishBackup(id, isFenced: consistency == .fenced, results))
        }
        for group in replicas {
            let term = group.term
            let owned = group.shardsToBackUp(by: core.cluster.shardMap, isStale: consistency == .stale) ?? []
            let rounds: [ShardID: RoundID]
            do { rounds = try group.lastRounds() } catch {
                gathering.add(group.id, .failure(error))
                continue
            }
            group.backup(named: "backup-\(id)", on: core.environment.background) { [self] made in
                let result = Result { try keep(made.get(), owned, rounds, of: group, for: id) }
                guard consistency == .fenced, case .success(let part) = result else {
                    return gathering.add(group.id, result)
                }
                // Confirm that this node is still the leader. If it was partitioned, another leader may have accepted
                // writes that the snapshot lacks.
                group.barrier { [self] error in
                    if error == nil, group.isLeader, group.term == term { return gathering.add(group.id, result) }
                    removeBackupFolders([part.folder])
                    let text = "leadership of group \(group.id) changed during the snapshot; try again"
                    gathering.add(group.id, .failure(error ?? ServiceError(.notLeader, text)))
                }
            }
        }
    }

    /// Adds a group's checkpoint to a backup, and returns a description of the checkpoint.
    ///
    /// If placement is on, the group's directory could be deleted during the backup, so the checkpoint is moved out of
    /// that directory.
    private func keep(
        _ checkpoint: BackupCheckpoint,
        _ shards: [ShardID],
        _ rounds: [ShardID: RoundID],
        of group: GroupReplica,
        for id: String
    ) throws(FileError) -> CapturedGroup {
        let isPlaced = core.controller.state.placement != nil
        var folder = checkpoint.folder
        if isPlaced {
            let parent = core.settings.dataDirectory + "/" + DataDirectory.openSnapshotsFolder
            folder = "\(parent)/\(id)-\(group.id)"
            do {
                try core.environment.fileSystem.createDirectory(parent)
                try core.environment.fileSystem.rename(checkpoint.folder, to: folder)
            } catch {
                removeBackupFolders([checkpoint.folder])
                throw error
            }
        }
        let tablets = checkpoint.parts.filter { shards.contains($0.name.shard) }.map { part in
            HeldSnapshot.Tablet(
                shard: part.name.shard,
                epoch: part.mark.epoch == Epoch(0) ? part.name.epoch : part.mark.epoch,
                // Add the replica id to make the name unique. A group that returns to this node reuses directory names,
                // but gets a new replica id.
                directory: part.name.directory + (isPlaced ? "@\(group.replica)" : ""),
                appliedIndex: part.mark.appliedIndex,
                revision: part.mark.revision,
                loggedTime: part.mark.loggedTime,
                chainedHash: part.mark.chainedHash,
                files: part.files.map { HeldSnapshot.File(name: $0.name, size: $0.size) },
                lastRound: rounds[part.name.shard].map { .init(generation: $0.generation, counter: $0.counter) },
                slots: part.mark.slots,
                hasEtcd: part.mark.flags.contains(.holdsEtcd),
                hasLongStrings: part.mark.flags.contains(.holdsLongStrings)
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
        openBackups.add(id, found.mapValues(\.folder), now: core.clock.monotonicNanoseconds)
        core.log.info("made a snapshot for a backup", metadata: ["snapshot": "\(id)"])
        let (ranges, tablets) = (core.cluster.shardMap.ranges, found.values.flatMap(\.description.tablets))
        let hasSplits = !ranges.splits.isEmpty || tablets.contains { $0.slots != nil }
        return .success(
            HeldSnapshot(
                id: id,
                cluster: core.identity.cluster,
                node: core.settings.node,
                incarnation: core.identity.incarnation,
                shardCount: tablets.map { Int($0.shard) + 1 }.reduce(ranges.count, max),
                initialShardCount: hasSplits ? ranges.initialCount : nil,
                isFenced: isFenced,
                groups: found.values.map(\.description).ordered { $0.group < $1.group },
                replicas: core.controller.state.placement?.replicas
            )
        )
    }

    // MARK: Reading

    package func readBackup(
        _ id: String,
        path: String,
        offset: UInt64,
        count: Int,
        completion: @escaping @Sendable (Result<[UInt8], ServiceError>) -> Void
    ) {
        core.home.perform { [self] in
            // The path is untrusted, so accept only the form group/shard/file.
            let parts = path.split(separator: "/", omittingEmptySubsequences: false)
            guard parts.count == 3, let group = UInt32(parts[0]), let shard = UInt32(parts[1]), !parts[2].isEmpty,
                parts[2].utf8.allSatisfy({ Self.isPlain($0) }), parts[2] != ".", parts[2] != "..",
                (1...OpenBackups.pieceBytesMax).contains(count)
            else {
                return completion(
                    .failure(
                        ServiceError(
                            .badRequest,
                            "'\(path)' is not a valid snapshot file name, or the byte count is out of range"
                        )
                    )
                )
            }
            guard let folder = openBackups.folder(id, GroupID(group), now: core.clock.monotonicNanoseconds) else {
                let text =
                    "node \(core.settings.node) holds no snapshot \(id) of group \(group): it was closed or has expired; start the backup again"
                return completion(.failure(ServiceError(.notFound, text)))
            }
            let (fileSystem, file) = (core.environment.fileSystem, "\(folder)/\(shard)/\(parts[2])")
            core.environment.background.submit { [node = core.settings.node] in
                if offset == 0, let damage = Self.damage(in: file, fileSystem) {
                    let text =
                        "node \(node) has a damaged file, so this backup could not be restored: \(damage);"
                        + " back up from another node, or rebuild this node's replica"
                    return completion(.failure(ServiceError(.corruption, text)))
                }
                do throws(FileError) {
                    completion(.success(try Self.read(file, fileSystem, offset, count)))
                } catch {
                    let code: ServiceError.Code = error.reason == .notFound ? .notFound : .unavailable
                    completion(.failure(ServiceError(code, "\(error)")))
                }
            }
        }
    }

    private static func isPlain(_ byte: UInt8) -> Bool {
        switch byte {
        case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
            UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "."), UInt8(ascii: "-"), UInt8(ascii: "_"):
            true
        default: false
        }
    }

    /// Verifies a table's checksums; other errors are left to the read that follows.
    private static func damage(in path: String, _ fileSystem: any FileSystem) -> StorageError? {
        guard SSTableCheck.isTable(path) else { return nil }
        do throws(StorageError) { try SSTableCheck.run(fileSystem, path) } catch {
            if case .corruption = error { return error }
        }
        return nil
    }

    private static func read(
        _ path: String,
        _ fileSystem: any FileSystem,
        _ offset: UInt64,
        _ count: Int
    ) throws(FileError) -> [UInt8] {
        let file = try fileSystem.open(path, .read)
        defer { file.close() }
        let size = try file.size()
        guard offset < size else { return [] }
        var bytes = [UInt8](repeating: 0, count: Int(min(UInt64(count), size - offset)))
        let got = try bytes.withUnsafeMutableBufferPointer { (buffer) throws(FileError) in
            try file.read(into: UnsafeMutableRawBufferPointer(buffer), at: offset)
        }
        return Array(bytes[..<got])
    }

    package func endBackup(_ id: String, completion: @escaping @Sendable (ServiceError?) -> Void) {
        core.home.perform { [self] in
            // An unknown id is not an error, because the client may be retrying after a lost answer.
            removeBackupFolders(openBackups.remove(id) ?? [])
            completion(nil)
        }
    }

    package func readLog(
        _ group: GroupID,
        from index: UInt64,
        bytesMax: Int,
        completion: @escaping @Sendable (Result<LogPiece, ServiceError>) -> Void
    ) {
        core.home.perform { [self] in
            guard group != .controller, let replica = core.groups[group] else {
                return completion(.failure(ServiceError(.notFound, "this node holds no shards of group \(group)")))
            }
            guard index > 0, (1...OpenBackups.pieceBytesMax).contains(bytesMax) else {
                return completion(
                    .failure(
                        ServiceError(
                            .badRequest,
                            "the log index must be at least 1, and the size must be between 1 byte and 8 MiB"
                        )
                    )
                )
            }
            // A follower may lag. After the barrier, `applied` covers every write that was acknowledged before this
            // request.
            replica.barrier { error in
                if let error { return completion(.failure(error)) }
                let applied = replica.appliedIndex
                replica.readLog(from: index, bytesMax: bytesMax) { result in
                    switch result {
                    case .success(let (bytes, last, hasSplits)):
                        completion(.success(LogPiece(last: last, applied: applied, bytes: bytes, hasSplits: hasSplits)))
                    case .failure(.unavailable(let index)):
                        let text =
                            "the log of group \(group) no longer holds index \(index): take a new snapshot; log.retain sets how much of the log is kept"
                        completion(.failure(ServiceError(.notFound, text)))
                    case .failure(let error):
                        completion(
                            .failure(ServiceError(.corruption, "cannot read the log of group \(group): \(error)"))
                        )
                    }
                }
            }
        }
    }

    package func readClusterState(
        isStale: Bool,
        completion: @escaping @Sendable (Result<[UInt8], ServiceError>) -> Void
    ) {
        core.home.perform { [self] in
            if let retirement = core.lifecycle.retirement { return completion(.failure(retirement)) }
            // Refuse until this node has group 0's state. A node that has just joined would otherwise report a cluster
            // without users.
            guard core.controller.state.cluster != nil, let replica = core.groups[.controller] else {
                let text = "node \(core.settings.node) does not know the cluster's users and settings yet; try again"
                return completion(.failure(ServiceError(.unavailable, text)))
            }
            let answer: @Sendable (ServiceError?) -> Void = { [self] error in
                if let error { return completion(.failure(error)) }
                let state = core.controller.savedState
                if state != lastRead.state { lastRead = (state, state.encoded) }
                completion(.success(lastRead.bytes))
            }
            if isStale { answer(nil) } else { replica.barrier(answer) }
        }
    }

    /// Deletes the backup snapshots that have not been read for too long.
    package func expireBackups() { removeBackupFolders(openBackups.takeIdle(now: core.clock.monotonicNanoseconds)) }

    private func removeBackupFolders(_ folders: [String]) {
        guard !folders.isEmpty else { return }
        let fileSystem = core.environment.fileSystem
        // Ignore errors, because leftover folders are removed the next time the node starts.
        core.environment.background.submit { for folder in folders { try? fileSystem.removeTree(folder) } }
    }
}

private typealias CapturedGroup = (folder: String, description: HeldSnapshot.Group)

/// Collects each group's part of a backup, and calls `completion` once all parts have arrived.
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
