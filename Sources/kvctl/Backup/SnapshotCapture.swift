import KVBackup
import KVBase
import KVClient

/// The snapshot that one node holds for a backup.
struct SnapshotPart: Sendable {
    let held: HeldSnapshot
    let endpoint: Endpoint
}

/// A failure after which a backup starts again with new snapshots.
struct SnapshotSetback: Error {
    let cause: ClientError
    /// The node that failed, if any.
    var node: String?
}

/// Asks nodes for snapshots that together cover every slot.
struct SnapshotCapture: Sendable {
    let client: KVClient
    /// The folder with earlier backups, whose tables can be reused; nil disables reuse.
    let repository: BackupFolder?
    let from: String?
    let fence: Bool
    let stale: Bool
    let limit: Duration

    private typealias Nodes = [String: (endpoint: Endpoint, status: NodeStatus)]

    /// The maximum number of attempts to take the snapshots.
    ///
    /// With backoff, the attempts span about 30 seconds, which is long enough for a group to finish dividing.
    private static let attemptsMax = 25

    /// Takes the snapshots, one per source node, passes them to `save`, and releases them.
    ///
    /// It retries if a shard is moving or `save` throws a `SnapshotSetback`, and switches to other nodes if a node fails.
    func withSnapshots<Saved>(_ save: ([SnapshotPart]) async throws -> Saved) async throws -> Saved {
        var sources = BackupSources(preferring: fence ? .leaders : stale ? .newest : .followers, node: from)
        var failure: any Error = ClientError.closed
        var refusedAttempts = 0
        for attempt in 0..<Self.attemptsMax {
            try await Task.sleep(for: .milliseconds(100 * attempt))
            let nodes = try await answeringNodes()
            let (parts, errors) = await ask(try choose(sources, nodes), nodes)
            guard let missing = ShardCoverage(parts.map(\.held)).missing else {
                do {
                    let saved = try await save(parts)
                    await end(parts)
                    return saved
                } catch {
                    await end(parts)
                    guard let setback = error as? SnapshotSetback else { throw error }
                    failure = setback.cause
                    if let node = setback.node { sources.noteFailure(of: node) }
                    continue
                }
            }
            await end(parts)
            failure = errors.values.first ?? Self.failure(missing: missing)
            for node in errors.keys { sources.noteFailure(of: node) }
            if let refusal = errors.values.first(where: { !$0.isAboutMovingShard }) {
                refusedAttempts += 1
                guard refusedAttempts < nodes.count, !refusal.isAboutLogin else { throw refusal }
            }
        }
        throw failure
    }

    /// Releases the snapshots; an unreachable node deletes its snapshot automatically after ten minutes.
    private func end(_ parts: [SnapshotPart]) async {
        for part in parts { try? await client.endSnapshot(part.held.id, on: part.endpoint, within: .seconds(5)) }
    }

    private static func failure(missing: String) -> any Error {
        ClientError.unavailable(
            "the backup would be incomplete, because no node supplied \(missing). Start their nodes, or wait until"
                + " the shards have moved; see 'kvctl placement status'"
        )
    }

    private func answeringNodes() async throws -> Nodes {
        let answers = try await client.answeringNodes()
        guard let first = answers.first(where: { from == nil ? !$0.status.isRemoved : $0.status.node == from }) else {
            let text =
                from.map { "node \($0) does not answer" }
                ?? "only removed nodes answer; pass the addresses of current members"
            throw CtlFailure(.cannotConnect, "cannot_connect", text)
        }
        guard !first.status.isRemoved else {
            throw ClientError.unavailable("node \(first.status.node) was removed from the cluster; use another node")
        }
        // Ignore nodes with a different cluster id, such as nodes left over from before a recovery. A backup must never
        // mix two clusters.
        let others = answers.filter { $0.status.cluster == first.status.cluster && !$0.status.isRemoved }
        return Dictionary(([first] + others).map { ($0.status.node, $0) }) { one, _ in one }
    }

    private func choose(_ sources: BackupSources, _ nodes: Nodes) throws -> [String: [UInt32]] {
        let replicas = nodes.flatMap { node, answer in
            answer.status.groups.compactMap { group -> BackupSources.Replica? in
                guard let id = UInt32(group.id), !group.shards.isEmpty else { return nil }
                let isLeader = group.role == "leader"
                return .init(
                    node: node,
                    group: id,
                    isLeader: isLeader,
                    term: group.term,
                    appliedIndex: group.appliedIndex
                )
            }
        }
        var earlier: [UInt32: String] = [:]
        if !stale, let cluster = nodes.values.first?.status.cluster,
            let base = repository?.newestPlaced(cluster: cluster)
        {
            for group in base.1.groups { earlier[group.group] = group.node ?? base.1.node }
        }
        let chosen = sources.choose(among: replicas, earlier: earlier)
        guard !chosen.isEmpty else {
            throw ClientError.unavailable("none of the nodes that answer holds a shard; see 'kvctl status'")
        }
        guard !fence || chosen.count == 1 else {
            let text =
                "--fence needs one node that leads every group, but the groups are on different nodes. Save without --fence,"
                + " run 'kvctl snapshot log', and restore with '--until TIME' to get one point in time"
            throw CtlFailure(.error, "bad_request", text)
        }
        return chosen
    }

    private func ask(_ chosen: [String: [UInt32]], _ nodes: Nodes) async -> ([SnapshotPart], [String: ClientError]) {
        await withTaskGroup(of: (String, Result<SnapshotPart, ClientError>).self) { tasks in
            for (node, groups) in chosen {
                guard let endpoint = nodes[node]?.endpoint else { continue }
                tasks.addTask { (node, await ask(endpoint, for: chosen.count == 1 ? nil : groups)) }
            }
            var (parts, errors): ([SnapshotPart], [String: ClientError]) = ([], [:])
            for await (node, result) in tasks {
                switch result {
                case .success(let part): parts.append(part)
                case .failure(let error): errors[node] = error
                }
            }
            return (parts.ordered { $0.held.node < $1.held.node }, errors)
        }
    }

    /// Requests a snapshot of `groups`; nil requests all shards, in the form that older nodes also understand.
    private func ask(_ endpoint: Endpoint, for groups: [UInt32]?) async -> Result<SnapshotPart, ClientError> {
        do {
            let held =
                if let groups {
                    try await client.beginSnapshot(of: groups, on: endpoint, stale: stale, within: limit)
                } else {
                    try await client.beginSnapshot(on: endpoint, fence: fence, stale: stale, within: limit)
                }
            return .success(SnapshotPart(held: held, endpoint: endpoint))
        } catch { return .failure(error) }
    }
}

extension ClientError {
    fileprivate var isAboutMovingShard: Bool {
        if case .httpStatus(_, let message) = self { message.hasPrefix("moving:") } else { false }
    }
}
