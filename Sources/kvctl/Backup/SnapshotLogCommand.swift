import ArgumentParser
import FoundationEssentials
import KVBackup
import KVBase
import KVClient

struct SnapshotLogCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "log",
        abstract: "Add newer log entries to a backup, for point-in-time restore.",
        discussion:
            "Run this command regularly. Each run resumes after the last saved entry, as long as a node still has that part of the log."
            + " It follows shards into other groups. If a shard's log is lost, it exits with 7; then save a new backup."
    )

    @OptionGroup var global: GlobalOptions
    @OptionGroup var choice: BackupChoice

    private struct Row: Encodable {
        let group: UInt32
        let from: UInt64
        let last: UInt64
    }

    func run() async throws {
        try await global.perform { session in
            let folder = try choice.folder()
            let manifest = try folder.manifest()
            // Take the time before listing the groups, so that no group with earlier writes is missed.
            let startedMs = UInt64(Date().timeIntervalSince1970 * 1_000)
            let nodes = try await answeringNodes(of: manifest.cluster, session.client)
            let rows = try await extend(folder, nodes, session.client, startedMs: startedMs)
            if let obstacle = try folder.logObstacle() { throw CtlFailure(logOf: folder, obstacle: obstacle) }
            try present(rows) {
                for row in rows {
                    write(
                        row.last > row.from
                            ? "group \(row.group): log from index \(row.from + 1) through \(row.last)\n"
                            : "group \(row.group): nothing was written since index \(row.from)\n"
                    )
                }
            }
        }
    }

    private typealias Nodes = [(status: NodeStatus, endpoint: Endpoint)]

    private func answeringNodes(of cluster: String, _ client: KVClient) async throws -> Nodes {
        var nodes: Nodes = []
        for (endpoint, status) in try await client.answeringNodes() where !status.isRemoved {
            guard status.cluster == cluster else {
                throw CtlFailure.badRequest(
                    "the backup is of cluster \(cluster), but \(endpoint) belongs to cluster \(status.cluster);"
                        + " after 'kvctl recover' or a restore, make a new backup with 'kvctl snapshot save'"
                )
            }
            nodes.append((status, endpoint))
        }
        guard !nodes.isEmpty else {
            throw ClientError.unavailable("only removed nodes answer; pass the addresses of current members")
        }
        return nodes
    }

    private typealias Replica = (state: NodeStatus.Group, endpoint: Endpoint, isStandby: Bool)
    private typealias Failure = (group: UInt32, hasShards: Bool, error: any Error)

    /// Saves the log of every group; if one group fails, the other groups are still saved.
    ///
    /// Swift 6.3 crashes while it optimizes this function if the synchronous steps are inlined.
    private func extend(
        _ folder: BackupFolder,
        _ nodes: Nodes,
        _ client: KVClient,
        startedMs: UInt64
    ) async throws -> [Row] {
        let groups = replicasByGroup(nodes)
        var (rows, failures) = ([Row](), [Failure]())
        for (group, replicas) in groups.ordered(by: { $0.key < $1.key }) {
            do {
                let fetch = try await extend(folder, group, replicas, client, startedMs: startedMs)
                if let from = fetch.from { rows.append(Row(group: group, from: from, last: fetch.last)) }
            } catch { failures.append((group, replicas.contains { !$0.state.shards.isEmpty }, error)) }
        }
        let omission = try await saveState(into: folder, nodes.map(\.endpoint), client)
        try conclude(folder, groups, failures, startedMs: startedMs)
        if let omission { throw omission }
        return rows
    }

    /// Reads the users, settings and eviction rules after the log, so that they are at least as new as its entries.
    ///
    /// - Returns: the command's failure, if no node could supply them.
    @inline(never)
    private func saveState(
        into folder: BackupFolder,
        _ endpoints: [Endpoint],
        _ client: KVClient
    ) async throws -> CtlFailure? {
        guard let ends = try folder.logIndex()?.ends else { return nil }
        var failure: ClientError?
        for endpoint in endpoints {
            do {
                let read = try await client.readDatedState(on: endpoint, within: global.timeout.duration)
                let mark = LogMark(timeMs: UInt64(Date().timeIntervalSince1970 * 1_000), indexes: ends)
                try folder.note(StateSighting(read.bytes, rulesSinceMs: read.rulesSinceMs, at: mark))
                return nil
            } catch let error as ClientError { failure = error }
        }
        guard let failure else { return nil }
        let problem = "the log was saved without the current users, settings and eviction rules (\(failure))"
        return CtlFailure.partial("\(problem); run the command again")
    }

    @inline(never)
    private func replicasByGroup(_ nodes: Nodes) -> [UInt32: [Replica]] {
        var groups: [UInt32: [Replica]] = [:]
        for (status, endpoint) in nodes {
            let isStandby = status.standbyNodes.contains(status.node)
            for state in status.groups {
                if let id = UInt32(state.id), id != 0 { groups[id, default: []].append((state, endpoint, isStandby)) }
            }
        }
        return groups
    }

    /// Throws unless the log of every group that the backup needs was saved.
    @inline(never)
    private func conclude(
        _ folder: BackupFolder,
        _ groups: [UInt32: [Replica]],
        _ failures: [Failure],
        startedMs: UInt64
    ) throws {
        if failures.isEmpty { try folder.noteLogsComplete(at: startedMs) }
        let serving = try folder.servingGroups()
        if let failure = failures.first(where: { $0.hasShards || serving.contains($0.group) }) { throw failure.error }
        guard let absent = serving.first(where: { groups[$0] == nil }) else { return }
        let held = Set(groups.values.joined().flatMap(\.state.shards))
        guard try folder.shards().allSatisfy({ held.contains("\($0)") }) else {
            throw ClientError.unavailable(
                "none of the nodes that answer has group \(absent); start its nodes, and try again"
            )
        }
        let point = try folder.logIndex()?.reachedMs(of: absent).map { "'--until \(backupTimeText($0))'" }
        let text =
            "group \(absent) was removed before its log was saved: \(point ?? "the backup itself") is the latest point that can be restored"
        throw CtlFailure(logOf: folder, obstacle: text)
    }

    private func extend(
        _ folder: BackupFolder,
        _ group: UInt32,
        _ replicas: [Replica],
        _ client: KVClient,
        startedMs: UInt64
    ) async throws -> LogFetch {
        // The standby is often asked later, so it can seem to be ahead. It is far away, and therefore comes last.
        let newest = replicas.ordered { $0.state.appliedIndex > $1.state.appliedIndex }
        var endpoints = (newest.filter { !$0.isStandby } + newest.filter(\.isStandby)).map(\.endpoint)
        let (term, applied) = (replicas.map(\.state.term).max() ?? 0, replicas.map(\.state.appliedIndex).max() ?? 0)
        var fetch = try LogFetch(group, term: term, applied: applied, into: folder, startedMs: startedMs)
        if let from = fetch.from, from > 0, let piece = try await overlap(group, at: from, endpoints, client) {
            try fetch.checkOverlap(with: piece)
        }
        while let index = fetch.nextRead {
            let piece: LogPiece?
            do throws(ClientError) { piece = try await read(group, from: index, &endpoints, client) } catch {
                guard fetch.isSearching, error.isNotFound else { throw error }
                piece = nil
            }
            try fetch.add(piece)
        }
        return fetch
    }

    /// The nodes' log from the last saved entry on; nil if they have deleted that entry.
    @inline(never)
    private func overlap(
        _ group: UInt32,
        at index: UInt64,
        _ endpoints: [Endpoint],
        _ client: KVClient
    ) async throws -> LogPiece? {
        var endpoints = endpoints
        do throws(ClientError) { return try await read(group, from: index, &endpoints, client) } catch {
            guard error.isNotFound else { throw error }
            return nil
        }
    }

    /// Asks the replicas in turn, and moves the one that answers to the front.
    ///
    /// The error is 404 only if no replica has the index.
    private func read(
        _ group: UInt32,
        from index: UInt64,
        _ endpoints: inout [Endpoint],
        _ client: KVClient
    ) async throws(ClientError) -> LogPiece {
        let limit = max(global.timeout.duration, .seconds(60))
        var failure: ClientError?
        for (position, endpoint) in endpoints.enumerated() {
            do throws(ClientError) {
                let piece = try await client.readLog(group: group, from: index, on: endpoint, within: limit)
                endpoints.swapAt(0, position)
                return piece
            } catch {
                if failure?.isNotFound != false { failure = error }
            }
        }
        throw failure ?? .closed
    }
}

extension ClientError {
    fileprivate var isNotFound: Bool {
        if case .httpStatus(404, _) = self { true } else { false }
    }
}
