import KVBase

extension KVClient {
    /// Takes a snapshot of all shards on a node, including every write acknowledged so far.
    ///
    /// `fence` captures all shards at one point in time, which requires a node that leads every group. `stale` captures
    /// the node's data without consulting the leaders. Set at most one of the two.
    ///
    /// If any tablet has a `lastRound`, groups that were not fenced may hold parts of a transaction. The caller must then
    /// also save the log's tail, as docs/formats/backup.md describes.
    /// - Throws: `ClientError`; `.httpStatus(503, …)` if another node leads, or no snapshot is possible now.
    public func beginSnapshot(
        on endpoint: Endpoint,
        fence: Bool = false,
        stale: Bool = false,
        within limit: Duration
    ) async throws(ClientError) -> HeldSnapshot {
        try await beginSnapshot(fence ? ["fence=true"] : stale ? ["stale=true"] : [], endpoint, limit)
    }

    /// Takes a snapshot of some of a node's groups, for a cluster in which no node has all shards.
    ///
    /// Shards may move or split between two calls, so the caller must check that its snapshots cover every slot. It
    /// must also save the log's tail if any tablet has a `lastRound`.
    /// - Throws: `ClientError`; `.httpStatus(503, …)` if the node lacks one of the groups, or a shard is moving.
    public func beginSnapshot(
        of groups: [UInt32],
        on endpoint: Endpoint,
        stale: Bool = false,
        within limit: Duration
    ) async throws(ClientError) -> HeldSnapshot {
        let numbers = groups.map { "\($0)" }.joined(separator: ",")
        return try await beginSnapshot(["stale=\(stale)", "groups=\(numbers)"], endpoint, limit)
    }

    private func beginSnapshot(
        _ parameters: [String],
        _ endpoint: Endpoint,
        _ limit: Duration
    ) async throws(ClientError) -> HeldSnapshot {
        var features = ["rounds=true", "splits=true", "etcd=true", "strings=true"]
        while true {
            var request = AdminRequest(\.backups.beginSnapshot)
            let query = (parameters + features).joined(separator: "&")
            if !query.isEmpty { request.target += "?" + query }
            let answer = try await send(request, to: endpoint, within: limit)
            // An older node refuses the parameters of the features that it lacks.
            if answer.status != 400 || features.popLast() == nil {
                return try request.response(in: answer, from: endpoint)
            }
        }
    }

    /// Reads up to 4 MiB from a file of a snapshot, and verifies the checksum.
    /// - Throws: `ClientError`; `.protocolViolation` if the checksum does not match.
    public func readSnapshot(
        _ id: String,
        on endpoint: Endpoint,
        path: String,
        offset: UInt64,
        within limit: Duration
    ) async throws(ClientError) -> [UInt8] {
        let request = AdminRequest(\.backups.readSnapshot, id, query: ["path": path, "offset": offset])
        return try await checked(request, endpoint, limit)
    }

    /// Removes a snapshot that a node holds.
    /// - Throws: `ClientError`.
    public func endSnapshot(_ id: String, on endpoint: Endpoint, within limit: Duration) async throws(ClientError) {
        _ = try await send(AdminRequest(\.backups.endSnapshot, id), to: endpoint, within: limit).body()
    }

    /// Reads up to about 4 MiB of a group's applied log entries, starting at `index`.
    /// - Throws: `ClientError`; `.httpStatus(404, …)` if that part of the log has been truncated.
    public func readLog(
        group: UInt32,
        from index: UInt64,
        on endpoint: Endpoint,
        within limit: Duration
    ) async throws(ClientError) -> LogPiece {
        func request(splits: Bool?) -> AdminRequest<ChecksummedBytes> {
            AdminRequest(\.backups.readLog, query: ["group": group, "from": index, "splits": splits])
        }
        let bytes: [UInt8]
        do { bytes = try await checked(request(splits: true), endpoint, limit) } catch {
            // A node that is too old to support shard splits refuses the parameter.
            guard case .httpStatus(400, _) = error else { throw error }
            bytes = try await checked(request(splits: nil), endpoint, limit)
        }
        guard bytes.count >= 16 else {
            throw .protocolViolation("\(endpoint): the log response is too short (\(bytes.count) bytes)")
        }
        func number(_ offset: Int) -> UInt64 {
            bytes[offset..<(offset + 8)].reversed().reduce(0) { $0 << 8 | UInt64($1) }
        }
        return LogPiece(last: number(0), applied: number(8), bytes: Array(bytes[16...]))
    }

    /// Reads the users, stored settings and eviction rules for a backup; nil if the node is too old to supply them.
    ///
    /// `stale` reads the node's own copy, which works without a majority.
    /// - Throws: `ClientError`; `.httpStatus(503, …)` if the node cannot reach a majority of group 0.
    public func readClusterState(
        on endpoint: Endpoint,
        stale: Bool = false,
        within limit: Duration
    ) async throws(ClientError) -> [UInt8]? {
        do {
            return try await checked(AdminRequest(\.backups.readState, query: ["stale": stale]), endpoint, limit)
        } catch {
            if case .httpStatus(404, let message) = error, message.contains("unknown path") { return nil }
            throw error
        }
    }

    /// Reads the cluster's current state, and then the time at which its eviction rules last changed.
    package func readDatedState(
        on endpoint: Endpoint,
        within limit: Duration
    ) async throws(ClientError) -> (bytes: [UInt8], rulesSinceMs: UInt64?)? {
        guard let bytes = try await readClusterState(on: endpoint, within: limit) else { return nil }
        return (bytes, try await ask(.status, at: endpoint, within: limit).evictionRulesSinceMs)
    }

    private func checked(
        _ request: AdminRequest<ChecksummedBytes>,
        _ endpoint: Endpoint,
        _ limit: Duration
    ) async throws(ClientError) -> [UInt8] {
        let body = try await send(request, to: endpoint, within: limit).body()
        guard body.count >= 4 else {
            throw .protocolViolation("\(endpoint)\(request.target): the response has no checksum")
        }
        let bytes = Array(body[4...])
        let expected = body[..<4].reversed().reduce(UInt32(0)) { $0 << 8 | UInt32($1) }
        guard CRC32C.checksum(bytes) == expected else {
            throw .protocolViolation("\(endpoint)\(request.target): checksum mismatch in the response")
        }
        return bytes
    }
}
