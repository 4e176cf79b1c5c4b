import HTTPTypes
import Hummingbird
import KVAdminModel
import KVBase
import KVService
import NIOCore

// The routes for `kvctl snapshot`. docs/operations/backup.md
//
//     POST   /admin/v1/snapshots?fence=&stale=&groups=     captures these groups, or all shards, and lists the files
//                               &rounds=                   the caller keeps transactions across groups whole
//                               &splits=                   the caller understands split shards; also for the log
//                               &etcd=                     the caller understands etcd keyspaces
//     GET    /admin/v1/snapshots/{id}?path=&offset=&count= a piece of a file: checksum · bytes
//     DELETE /admin/v1/snapshots/{id}                      releases the snapshot
//     GET    /admin/v1/log?group=&from=&count=             applied entries: checksum · u64 last · u64 applied · entries
//     GET    /admin/v1/cluster-state?stale=                users, lasting settings, eviction rules: checksum · bytes
//
// The checksum is the CRC32C of the rest of the body, as a little-endian u32.

extension HTTPServerContext {
    private static let pieceBytes = 4 << 20
    private static let splitsRefusal =
        "this cluster has split shards, which an older client cannot back up: use 'kvctl snapshot' of the nodes' release"

    /// The backup endpoint for a path, if there is one.
    func backupEndpoint(_ path: Substring) -> Endpoint? {
        switch path {
        case "/admin/v1/snapshots": return .snapshots
        case "/admin/v1/log": return .log
        case "/admin/v1/cluster-state": return .clusterState
        default: return path.hasPrefix("/admin/v1/snapshots/") ? .snapshot : nil
        }
    }

    func backUp(
        _ endpoint: Endpoint,
        _ method: HTTPRequest.Method,
        _ target: Target
    ) async throws(HTTPFailure) -> Response {
        guard let backup else { throw HTTPFailure(.notFound, "not_found", "this server does not support backups") }
        switch (endpoint, method) {
        case (.snapshots, .post):
            try target.check(["fence", "stale", "groups", "rounds", "splits", "etcd"])
            let known = try (rounds: target.flag("rounds"), splits: target.flag("splits"), etcd: target.flag("etcd"))
            let consistency: BackupConsistency
            switch (try target.flag("fence"), try target.flag("stale")) {
            case (false, false): consistency = .current
            case (true, false): consistency = .fenced
            case (false, true): consistency = .stale
            case (true, true): throw .badRequest("'fence' and 'stale' cannot be used together")
            }
            let names = target.text("groups")?.split(separator: ",", omittingEmptySubsequences: false)
            let groups = try names?.map { name throws(HTTPFailure) in try groupID(String(name)) }
            guard groups == nil || consistency != .fenced else {
                throw .badRequest("'fence' and 'groups' cannot be used together")
            }
            let made = try await value { backup.beginBackup(consistency, of: groups, completion: $0) }
            guard let refusal = Self.refusal(of: made, known) else { return json(.ok, report: made) }
            try await done { backup.endBackup(made.id, completion: $0) }
            throw .badRequest(refusal)
        case (.snapshot, .get):
            try target.check(["path", "offset", "count"])
            let (offset, count) = (try number("offset", target) ?? 0, try number("count", target))
            let path = target.text("path") ?? ""
            let piece = try await value {
                backup.readBackup(
                    snapshotID(target),
                    path: path,
                    offset: offset,
                    count: Int(clamping: count ?? UInt64(Self.pieceBytes)),
                    completion: $0
                )
            }
            return binary(piece)
        case (.snapshot, .delete):
            try target.check([])
            try await done { backup.endBackup(snapshotID(target), completion: $0) }
            return json(.ok, "{\"ended\":true}")
        case (.log, .get):
            try target.check(["group", "from", "count", "splits"])
            guard let group = UInt32(target.text("group") ?? "1") else { throw .badRequest("'group' must be a number") }
            guard let from = try number("from", target) else {
                throw .badRequest("'from' is missing; expected a log index")
            }
            let (count, knowsSplits) = (try number("count", target), try target.flag("splits"))
            let page = try await value {
                backup.readLog(
                    GroupID(group),
                    from: from,
                    bytesMax: Int(clamping: count ?? UInt64(Self.pieceBytes)),
                    completion: $0
                )
            }
            // A client that does not know splits would not mark the saved log as containing one, so a restore would
            // miss the split.
            guard knowsSplits || !page.hasSplits else { throw .badRequest(Self.splitsRefusal) }
            var bytes: [UInt8] = []
            bytes.append(littleEndian: page.last)
            bytes.append(littleEndian: page.applied)
            bytes += page.bytes
            return binary(bytes)
        case (.clusterState, .get):
            try target.check(["stale"])
            let isStale = try target.flag("stale")
            return binary(try await value { backup.readClusterState(isStale: isStale, completion: $0) })
        case (.snapshots, _): throw notAllowed("POST")
        case (.log, _), (.clusterState, _): throw notAllowed("GET")
        default: throw notAllowed("GET, DELETE")
        }
    }

    /// The reason to refuse a client that supports only the `known` features; nil if it can save the snapshot
    /// correctly.
    private static func refusal(of made: HeldSnapshot, _ known: (rounds: Bool, splits: Bool, etcd: Bool)) -> String? {
        let remedy = "use 'kvctl snapshot save' of the nodes' release"
        return if made.initialShardCount != nil, !known.splits {
            splitsRefusal
        } else if made.hasRounds, !known.rounds {
            "this cluster has run transactions across groups, and an older client could save half of one: \(remedy)"
        } else if made.hasEtcd, !known.etcd {
            "this cluster has an etcd keyspace, which an older client cannot back up: \(remedy)"
        } else {
            nil
        }
    }

    private func snapshotID(_ target: Target) -> String { String(target.path.dropFirst("/admin/v1/snapshots/".count)) }

    private func number(_ name: String, _ target: Target) throws(HTTPFailure) -> UInt64? {
        guard let text = target.text(name) else { return nil }
        guard let number = UInt64(text) else { throw .badRequest("'\(name)' is '\(text)'; expected a number") }
        return number
    }

    private func binary(_ bytes: [UInt8]) -> Response {
        var buffer = ByteBuffer()
        buffer.reserveCapacity(bytes.count + 4)
        buffer.writeInteger(CRC32C.checksum(bytes), endianness: .little)
        buffer.writeBytes(bytes)
        return Response(
            status: .ok,
            headers: [.contentType: "application/octet-stream"],
            body: ResponseBody(byteBuffer: buffer)
        )
    }
}
