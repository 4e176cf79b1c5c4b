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
        // A node refuses the backup if its data needs a feature that the client does not name.
        let features = ["rounds=true", "splits=true", "etcd=true", "strings=true"]
        var request = AdminRequest(\.backups.beginSnapshot)
        request.target += "?" + (parameters + features).joined(separator: "&")
        return try await ask(request, at: endpoint, within: limit)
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
        let request = AdminRequest(\.backups.readLog, query: ["group": group, "from": index, "splits": true])
        let bytes = try await checked(request, endpoint, limit)
        guard bytes.count >= 16 else {
            throw .protocolViolation("\(endpoint): the log response is too short (\(bytes.count) bytes)")
        }
        func number(_ offset: Int) -> UInt64 {
            bytes[offset..<(offset + 8)].reversed().reduce(0) { $0 << 8 | UInt64($1) }
        }
        return LogPiece(last: number(0), applied: number(8), bytes: Array(bytes[16...]))
    }

    /// Reads the users, stored settings and eviction rules for a backup; the result is never nil.
    ///
    /// `stale` reads the node's own copy, which works without a majority.
    /// - Throws: `ClientError`; `.httpStatus(503, …)` if the node cannot reach a majority of group 0.
    public func readClusterState(
        on endpoint: Endpoint,
        stale: Bool = false,
        within limit: Duration
    ) async throws(ClientError) -> [UInt8]? {
        try await clusterState(on: endpoint, stale: stale, within: limit)
    }

    package func clusterState(
        on endpoint: Endpoint,
        stale: Bool,
        within limit: Duration
    ) async throws(ClientError) -> [UInt8] {
        try await checked(AdminRequest(\.backups.readState, query: ["stale": stale]), endpoint, limit)
    }

    /// Reads the cluster's current state, and then the time at which its eviction rules last changed.
    package func readDatedState(
        on endpoint: Endpoint,
        within limit: Duration
    ) async throws(ClientError) -> (bytes: [UInt8], rulesSinceMs: UInt64?) {
        let bytes = try await clusterState(on: endpoint, stale: false, within: limit)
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
