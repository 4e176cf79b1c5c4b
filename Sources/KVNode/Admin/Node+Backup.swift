package import KVBase
import KVEnvironment
import KVReplication
package import KVService

// Backups: snapshots that are kept while somebody reads them, and the log behind them. docs/operations/backup.md

extension Node: BackupService {
    package func beginBackup(
        _ cut: BackupCut,
        completion: @escaping @Sendable (Result<BackupDescription, ServiceError>) -> Void
    ) {
        onHome { [self] in
            if let refusal = backupRefusal(cut) { return completion(.failure(refusal)) }
            storage.backups.makingCount += 1
            let finish: @Sendable (Result<BackupDescription, ServiceError>) -> Void = { [self] result in
                storage.backups.makingCount -= 1
                completion(result)
            }
            guard cut == .current else { return cutBackup(cut, finish) }
            // A follower may be far behind and not know it.
            barrier(shardOwners) { [self] error in
                if let error = error ?? backupRefusal(cut, isCounted: true) { return finish(.failure(error)) }
                cutBackup(cut, finish)
            }
        }
    }

    /// The groups with something to save: who owns nothing has nothing.
    private var shardOwners: [GroupReplica] {
        sortedGroups.filter { group in
            group.id != .controller && (isServing(group.id) || group.tablets.contains { !$0.isFrozen })
        }
    }

    /// Why no snapshot can be made now; `isCounted` where this one is among those that are being made.
    private func backupRefusal(_ cut: BackupCut, isCounted: Bool = false) -> ServiceError? {
        if let retirement { return retirement }
        guard holdsEachShardOnce else {
            let text =
                "a shard is moving between groups, so no snapshot can be taken; try again when the move has finished"
            return ServiceError(.moving, text)
        }
        if cut == .fenced, let other = shardOwners.first(where: { !$0.isLeader || !$0.hasAppliedItsTerm }) {
            let text =
                "a fenced snapshot needs a node that leads every group, but node \(settings.node) does not lead group \(other.id):"
                + " run 'kvctl member transfer-leader --to \(settings.node)'"
            return ServiceError(.notLeader, text, leader: other.leaderNode)
        }
        guard isCounted || storage.backups.hasRoom else {
            let text = "\(OpenBackups.countMax) snapshots are already open for backups; wait for a backup to finish"
            return ServiceError(.overloaded, text)
        }
        return nil
    }

    /// Cuts all groups in this turn: whatever was answered before is in every group's part, and nothing that comes later.
    private func cutBackup(
        _ cut: BackupCut,
        _ completion: @escaping @Sendable (Result<BackupDescription, ServiceError>) -> Void
    ) {
        let owners = shardOwners
        let id = hexadecimal(environment.randomness.next())
        let gathering = BackupGathering(count: owners.count) { [self] results in
            finishBackup(id, cut == .fenced, results, completion)
        }
        for group in owners {
            let term = group.term
            group.backup(named: "backup-\(id)", on: environment.background) { [self] result in
                guard cut == .fenced, case .success(let checkpoint) = result else {
                    return gathering.add(group.id, result)
                }
                // Cut off from the others it may have led no more when this was cut, and another took writes.
                group.barrier { [self] error in
                    if error == nil, group.isLeader, group.term == term { return gathering.add(group.id, result) }
                    remove([checkpoint.folder])
                    let text = "leadership of group \(group.id) changed during the snapshot; try again"
                    gathering.add(group.id, .failure(error ?? ServiceError(.notLeader, text)))
                }
            }
        }
    }

    /// Whether no shard is on its way here, so that this node's replicas have each of them, and have it once.
    private var holdsEachShardOnce: Bool {
        let tablets = groups.data.flatMap(\.tablets)
        guard sortedGroups.count > 2 || tablets.contains(where: \.isFrozen) else { return true }
        let served = tablets.filter { !$0.isFrozen }.map(\.shard)
        return served.count == shardMap.shardCount && Set(served).count == served.count
    }

    private func finishBackup(
        _ id: String,
        _ isFenced: Bool,
        _ results: [GroupID: Result<BackupCheckpoint, any Error>],
        _ completion: @Sendable (Result<BackupDescription, ServiceError>) -> Void
    ) {
        var found: [GroupID: BackupCheckpoint] = [:]
        var failure: (any Error)?
        for (group, result) in results {
            switch result {
            case .success(let checkpoint): found[group] = checkpoint
            case .failure(let error): failure = error
            }
        }
        if let failure {
            remove(found.values.map(\.folder))
            return completion(.failure(ServiceError(.unavailable, "cannot take a snapshot: \(failure)")))
        }
        storage.backups.add(id, found.mapValues(\.folder), now: clock.monotonicNanoseconds)
        log.info("made a snapshot for a backup", metadata: ["snapshot": "\(id)"])
        let groups = found.sorted { $0.key < $1.key }.map { group, checkpoint in
            BackupDescription.Group(
                id: group,
                index: checkpoint.index,
                term: checkpoint.term,
                tablets: checkpoint.parts.map { part in
                    BackupDescription.Tablet(
                        shard: part.name.shard,
                        epoch: part.mark.epoch == Epoch(0) ? part.name.epoch : part.mark.epoch,
                        directory: part.name.directory,
                        appliedIndex: part.mark.appliedIndex,
                        revision: part.mark.revision,
                        loggedTime: part.mark.loggedTime,
                        chainedHash: part.mark.chainedHash,
                        files: part.files.map { BackupDescription.File(name: $0.name, size: $0.size) }
                    )
                }
            )
        }
        completion(
            .success(
                BackupDescription(
                    id: id,
                    cluster: identity.cluster,
                    node: settings.node,
                    incarnation: identity.incarnation,
                    shardCount: shardMap.shardCount,
                    isFenced: isFenced,
                    groups: groups
                )
            )
        )
    }

    package func readBackup(
        _ id: String,
        path: String,
        offset: UInt64,
        count: Int,
        completion: @escaping @Sendable (Result<[UInt8], ServiceError>) -> Void
    ) {
        onHome { [self] in
            // group/shard/file, nothing else: the path comes from outside.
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
            guard let folder = storage.backups.folder(id, GroupID(group), now: clock.monotonicNanoseconds) else {
                let text =
                    "node \(settings.node) holds no snapshot \(id) of group \(group): it was closed or has expired; start the backup again"
                return completion(.failure(ServiceError(.notFound, text)))
            }
            let (fileSystem, file) = (environment.fileSystem, "\(folder)/\(shard)/\(parts[2])")
            environment.background.submit {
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
        onHome { [self] in
            // Asking again is no error: the first answer may have been lost.
            remove(storage.backups.remove(id) ?? [])
            completion(nil)
        }
    }

    package func readLog(
        _ group: GroupID,
        from index: UInt64,
        bytesMax: Int,
        completion: @escaping @Sendable (Result<LogPage, ServiceError>) -> Void
    ) {
        onHome { [self] in
            guard group != .controller, let replica = groups[group] else {
                return completion(.failure(ServiceError(.notFound, "there is no group \(group) with shards")))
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
            // A follower may be far behind: who reads up to `applied` has every write that was answered before it asked.
            replica.barrier { error in
                if let error { return completion(.failure(error)) }
                let applied = replica.appliedIndex
                replica.readLog(from: index, bytesMax: bytesMax) { result in
                    switch result {
                    case .success(let page):
                        completion(.success(LogPage(last: page.last, applied: applied, bytes: page.bytes)))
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

    /// Ends backups that nobody reads.
    func expireBackups() { remove(storage.backups.takeIdle(now: clock.monotonicNanoseconds)) }

    private func remove(_ folders: [String]) {
        guard !folders.isEmpty else { return }
        let fileSystem = environment.fileSystem
        // A folder that cannot be removed now is removed when the group is opened.
        environment.background.submit { for folder in folders { try? fileSystem.removeTree(folder) } }
    }
}

/// Waits for the parts of all groups.
///
/// SENDABLE: touched on the home scheduler only.
private final class BackupGathering: @unchecked Sendable {
    private var missing: Int
    private var results: [GroupID: Result<BackupCheckpoint, any Error>] = [:]
    private let completion: ([GroupID: Result<BackupCheckpoint, any Error>]) -> Void

    init(count: Int, _ completion: @escaping ([GroupID: Result<BackupCheckpoint, any Error>]) -> Void) {
        missing = count
        self.completion = completion
    }

    func add(_ group: GroupID, _ result: Result<BackupCheckpoint, any Error>) {
        results[group] = result
        missing -= 1
        if missing == 0 { completion(results) }
    }
}
