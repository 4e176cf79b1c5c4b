import KVAdminModel
import KVBase
import KVRequests
package import KVService

/// The size of a piece of a file or of the log, if the request sets none.
private let pieceBytes: UInt64 = 4 << 20
private let splitsRefusal =
    "this cluster has split shards, which an older client cannot back up: use 'kvctl snapshot' of the nodes' release"

extension BackupService {
    /// The handlers of the operations that `kvctl snapshot save` uses.
    package var backupHandlers: [AdminHandler] {
        [
            AdminHandler(\.backups.beginSnapshot) { try await self.beginSnapshot($0.query) },
            AdminHandler(\.backups.readSnapshot) { call in
                let (id, path) = (call.pathValue("id"), call.query.text("path") ?? "")
                let offset: UInt64 = try call.query.number("offset") ?? 0
                let count = Int(clamping: try call.query.number("count") ?? pieceBytes)
                let piece = try await awaitResult {
                    self.readBackup(id, path: path, offset: offset, count: count, completion: $0)
                }
                return ChecksummedBytes(piece)
            },
            AdminHandler(\.backups.endSnapshot) { call in
                try await awaitSuccess { self.endBackup(call.pathValue("id"), completion: $0) }
                return true
            },
            AdminHandler(\.backups.readLog) { try await self.readLog($0.query) },
            AdminHandler(\.backups.readState) { call in
                let isStale = try call.query.flag("stale")
                return ChecksummedBytes(
                    try await awaitResult { self.readClusterState(isStale: isStale, completion: $0) }
                )
            },
        ]
    }

    private func beginSnapshot(_ query: any QueryParameters) async throws -> HeldSnapshot {
        let known = try (
            rounds: query.flag("rounds"), splits: query.flag("splits"), etcd: query.flag("etcd"),
            strings: query.flag("strings")
        )
        let consistency: BackupConsistency =
            switch (try query.flag("fence"), try query.flag("stale")) {
            case (false, false): .current
            case (true, false): .fenced
            case (false, true): .stale
            case (true, true): throw ServiceError(.badRequest, "'fence' and 'stale' cannot be used together")
            }
        let names = query.text("groups")?.split(separator: ",", omittingEmptySubsequences: false)
        let groups = try names?.map { try GroupID(parsing: String($0)) }
        guard groups == nil || consistency != .fenced else {
            throw ServiceError(.badRequest, "'fence' and 'groups' cannot be used together")
        }
        let made = try await awaitResult { beginBackup(consistency, of: groups, completion: $0) }
        guard let refusal = Self.refusal(of: made, known) else { return made }
        try await awaitSuccess { endBackup(made.id, completion: $0) }
        throw ServiceError(.badRequest, refusal)
    }

    private func readLog(_ query: any QueryParameters) async throws -> ChecksummedBytes {
        guard let group = UInt32(query.text("group") ?? "1") else {
            throw ServiceError(.badRequest, "'group' must be a number")
        }
        guard let from: UInt64 = try query.number("from") else {
            throw ServiceError.invalid("from", nil, expected: "a log index")
        }
        let (count, knowsSplits) = (Int(clamping: try query.number("count") ?? pieceBytes), try query.flag("splits"))
        let page = try await awaitResult { readLog(GroupID(group), from: from, bytesMax: count, completion: $0) }
        // A client that does not know splits would not mark the saved log as containing one, so a restore would miss
        // the split.
        guard knowsSplits || !page.hasSplits else { throw ServiceError(.badRequest, splitsRefusal) }
        var bytes: [UInt8] = []
        bytes.append(littleEndian: page.last)
        bytes.append(littleEndian: page.applied)
        bytes += page.bytes
        return ChecksummedBytes(bytes)
    }

    /// The reason to refuse a client that supports only the `known` features; nil if it can save the snapshot
    /// correctly.
    private static func refusal(
        of made: HeldSnapshot,
        _ known: (rounds: Bool, splits: Bool, etcd: Bool, strings: Bool)
    ) -> String? {
        let remedy = "use 'kvctl snapshot save' of the nodes' release"
        return if made.initialShardCount != nil, !known.splits {
            splitsRefusal
        } else if made.hasRounds, !known.rounds {
            "this cluster has run transactions across groups, and an older client could save half of one: \(remedy)"
        } else if made.hasEtcd, !known.etcd {
            "this cluster has an etcd keyspace, which an older client cannot back up: \(remedy)"
        } else if made.hasLongStrings, !known.strings {
            "this cluster has long strings, which an older client cannot back up: \(remedy)"
        } else {
            nil
        }
    }
}
