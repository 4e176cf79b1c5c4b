package import KVAdminModel
package import KVBase
import KVEnvironment
import KVReplication
package import KVRequests
import KVService

// Backups: snapshots that are kept while somebody reads them, and the log behind them. docs/operations/backup.md

extension Node: BackupService {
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
            removeBackupFolders(storage.backups.remove(id) ?? [])
            completion(nil)
        }
    }

    package func readLog(
        _ group: GroupID,
        from index: UInt64,
        bytesMax: Int,
        completion: @escaping @Sendable (Result<LogPiece, ServiceError>) -> Void
    ) {
        onHome { [self] in
            guard group != .controller, let replica = groups[group] else {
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
            // A follower may be far behind: who reads up to `applied` has every write that was answered before it asked.
            replica.barrier { error in
                if let error { return completion(.failure(error)) }
                let applied = replica.appliedIndex
                replica.readLog(from: index, bytesMax: bytesMax) { result in
                    switch result {
                    case .success(let page):
                        completion(.success(LogPiece(last: page.last, applied: applied, bytes: page.bytes)))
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
    func expireBackups() { removeBackupFolders(storage.backups.takeIdle(now: clock.monotonicNanoseconds)) }

    func removeBackupFolders(_ folders: [String]) {
        guard !folders.isEmpty else { return }
        let fileSystem = environment.fileSystem
        // A folder that cannot be removed now is removed when the node starts.
        environment.background.submit { for folder in folders { try? fileSystem.removeTree(folder) } }
    }
}
