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
            + " It exits with 7 if a shard has moved since the backup; then save a new backup."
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
            let nodes = try await answeringNodes(of: manifest.cluster, session.client)
            var rows: [Row] = []
            var failure: (any Error)?
            // Shard 0's log goes first, so that the other logs include the locks of all its decisions.
            for group in manifest.groups.filter(\.hasCoordinator) + manifest.groups.filter({ !$0.hasCoordinator }) {
                let log = RetainedLog(folder, group.group)
                let before = try log.extent(after: group.index).last
                // If one group fails, continue with the other groups, so that their saved logs get no gaps.
                do {
                    let last = try await extend(log, group, before, session.client, try sources(of: group, nodes))
                    rows.append(Row(group: group.group, from: before, last: last))
                } catch { failure = failure ?? error }
            }
            if let failure { throw failure }
            rows = rows.ordered { $0.group < $1.group }
            if let obstacle = try folder.logObstacle() { throw CtlFailure(logOf: folder, obstacle: obstacle) }
            switch global.output {
            case .json: try writeJSON(rows)
            case .table:
                for row in rows {
                    write(
                        row.last > row.from
                            ? "group \(row.group): log from index \(row.from + 1) through \(row.last)\n"
                            : "group \(row.group): nothing was written since index \(row.from)\n"
                    )
                }
            }
            return .ok
        }
    }

    private typealias Nodes = [(status: NodeStatus, endpoint: Endpoint)]

    private func answeringNodes(of cluster: String, _ client: KVClient) async throws -> Nodes {
        var nodes: Nodes = []
        for (endpoint, status) in try await client.answeringNodes() where !status.isRemoved {
            guard status.cluster == cluster else {
                throw CtlFailure(
                    .error,
                    "bad_request",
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

    /// The endpoints of the nodes that hold the group, highest applied index first.
    private func sources(of group: BackupManifest.Group, _ nodes: Nodes) throws -> [Endpoint] {
        let remedy = "make a new backup with 'kvctl snapshot save'"
        let replicas = nodes.compactMap { node in
            node.status.groups.first { $0.id == "\(group.group)" }.map { (state: $0, endpoint: node.endpoint) }
        }.ordered { $0.state.appliedIndex > $1.state.appliedIndex }
        guard !replicas.isEmpty else {
            throw ClientError.unavailable(
                "none of the nodes that answer has group \(group.group); if the group was removed, \(remedy)"
            )
        }
        let recoveries = RecoveryTerms.recoveries(before: group.term)
        guard replicas.allSatisfy({ RecoveryTerms.recoveries(before: $0.state.term) <= recoveries }) else {
            let text = "group \(group.group) was recovered, so its log no longer continues this backup; \(remedy)"
            throw CtlFailure(.error, "bad_request", text)
        }
        return replicas.map(\.endpoint)
    }

    private func extend(
        _ log: RetainedLog,
        _ group: BackupManifest.Group,
        _ before: UInt64,
        _ client: KVClient,
        _ endpoints: [Endpoint]
    ) async throws -> UInt64 {
        var failure: ClientError?
        for endpoint in endpoints {
            do {
                // A node that failed may already have delivered part of the log.
                let start = failure == nil ? before : try log.extent(after: group.index).last
                return try await extend(log, group, start, client, endpoint)
            } catch let error as ClientError {
                failure = error
            }
        }
        throw failure ?? .closed
    }

    private func extend(
        _ log: RetainedLog,
        _ group: BackupManifest.Group,
        _ before: UInt64,
        _ client: KVClient,
        _ endpoint: Endpoint
    ) async throws -> UInt64 {
        let limit = max(global.timeout.duration, .seconds(60))
        var last = before
        var goal: UInt64?
        // The backup will contain every write acknowledged before this time.
        let asked = UInt64(Date().timeIntervalSince1970 * 1_000)
        var isWhole = true
        while goal.map({ last < $0 }) ?? true {
            // Limit the size of each log file, because it is assembled in memory.
            let first = last + 1
            var pages: [[UInt8]] = []
            var bytes = 0
            while goal.map({ last < $0 }) ?? true, bytes < 64 << 20 {
                let piece = try await client.readLog(group: group.group, from: last + 1, on: endpoint, within: limit)
                if goal == nil { goal = piece.applied }
                guard !piece.bytes.isEmpty else {
                    isWhole = last >= piece.applied
                    goal = last
                    break
                }
                last = try RetainedLog.check(piece.bytes, group: group.group, after: last)
                pages.append(piece.bytes)
                bytes += piece.bytes.count
            }
            try log.append(from: first, behind: group.index, pages)
        }
        guard isWhole else {
            throw ClientError.unavailable(
                "\(endpoint) supplied the log of group \(group.group) only through index \(last); try again"
            )
        }
        try log.reaches(asked)
        return last
    }
}
