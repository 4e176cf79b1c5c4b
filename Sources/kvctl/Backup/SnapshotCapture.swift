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

    /// The snapshots do not cover every slot.
    private struct Shortfall: Error {
        let slots: String
        let capture: BackupCapture
    }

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
            // A standby that hangs would delay the backup, so ask it only if it is wanted or the main site has failed.
            let nodes = try await answeringNodes(findsStandby: from != nil || attempt > 0)
            do {
                return try await capture(on: try choose(sources, nodes), among: nodes, save)
            } catch let setback as SnapshotSetback {
                failure = setback.cause
                if let node = setback.node { sources.noteFailure(of: node) }
            } catch let shortfall as Shortfall {
                let errors = shortfall.capture.failures.compactMap { $0.error as? ClientError }
                failure = errors.first ?? Self.failure(missing: shortfall.slots)
                for (node, _) in shortfall.capture.failures { sources.noteFailure(of: node) }
                guard let refusal = errors.first(where: { !$0.isAboutMovingShard }) else { continue }
                refusedAttempts += 1
                guard refusedAttempts < nodes.count, !refusal.isAboutLogin else { throw refusal }
            }
        }
        throw failure
    }

    private func capture<Saved>(
        on chosen: [String: [UInt32]],
        among nodes: Nodes,
        _ save: ([SnapshotPart]) async throws -> Saved
    ) async throws -> Saved {
        @Sendable func endpoint(of node: String) -> Endpoint {
            guard let known = nodes[node] else { preconditionFailure("node \(node) was chosen, but has not answered") }
            return known.endpoint
        }
        return try await BackupCapture.run(on: chosen) { node, groups in
            // A single source is asked for all shards, which also allows a fence.
            chosen.count == 1
                ? try await client.beginSnapshot(on: endpoint(of: node), fence: fence, stale: stale, within: limit)
                : try await client.beginSnapshot(of: groups, on: endpoint(of: node), stale: stale, within: limit)
        } release: { node, held in
            try await client.endSnapshot(held.id, on: endpoint(of: node), within: .seconds(5))
        } save: { capture in
            if let slots = capture.missing { throw Shortfall(slots: slots, capture: capture) }
            return try await save(capture.parts.map { SnapshotPart(held: $0.held, endpoint: endpoint(of: $0.node)) })
        }
    }

    private static func failure(missing: String) -> any Error {
        ClientError.unavailable(
            "the backup would be incomplete, because no node supplied \(missing). Start their nodes, or wait until"
                + " the shards have moved; see 'kvctl placement status'"
        )
    }

    private func answeringNodes(findsStandby: Bool) async throws -> Nodes {
        let answers = try await client.answeringNodes(findsStandby: findsStandby)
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
                    appliedIndex: group.appliedIndex,
                    isStandby: answer.status.standbyNodes.contains(node)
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
            throw CtlFailure.badRequest(text)
        }
        return chosen
    }
}

extension ClientError {
    fileprivate var isAboutMovingShard: Bool {
        if case .httpStatus(_, let message) = self { message.hasPrefix("moving:") } else { false }
    }
}
