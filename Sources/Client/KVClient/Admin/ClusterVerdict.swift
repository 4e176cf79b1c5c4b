import KVBase

/// Whether a cluster is healthy, and if not, why.
public struct ClusterVerdict: Sendable, Equatable {
    /// The problems, worst first; empty if the cluster is healthy.
    public let reasons: [String]
    /// Remarks that do not affect the verdict, for example about endpoints that are not members.
    public let notes: [String]

    /// These alarms say nothing about the nodes, so they must not stop a rolling restart, which waits for health.
    private static let advisoryAlarms = [
        "hot_slot:", "backup_behind:", "standby_behind:", "standby_inconsistent:", "few_voters:", "etcd_grant_missing:",
    ]

    /// Whether nothing is wrong.
    public var isHealthy: Bool { reasons.isEmpty }

    /// Judges a cluster by the status of its nodes.
    ///
    /// Every node must respond, be ready, have no alarm and belong to the same cluster. Every group must have exactly
    /// one leader in its highest term. Removed nodes, unreachable endpoints that are not members, and the alarms
    /// about hot slots, backups, the standby, too few voters and missing grants only add a note.
    public init(_ answers: [NodeAnswer<NodeStatus>]) {
        var reasons: [String] = []
        var notes: [String] = []
        var statuses: [NodeStatus] = []
        var down: [String] = []
        var isStarting = false
        let nonMembers = Self.nonMembers(answers)
        for answer in answers {
            switch answer.result {
            case .success(let status) where status.isRemoved:
                notes.append("node \(status.node) (\(answer.endpoint)) was removed from the cluster; it can be stopped")
            case .success(let status): statuses.append(status)
            case .failure where nonMembers.contains(answer.endpoint):
                notes.append(
                    "\(answer.endpoint) does not answer and is not a member's address; unless its host will join,"
                        + " remove it from the endpoints"
                )
            // The node is starting, and its message says what it is waiting for.
            case .failure(.httpStatus(503, let text)):
                isStarting = true
                down.append("\(answer.endpoint): \(text)")
            case .failure(let error): down.append("\(answer.endpoint) does not answer (\(error))")
            }
        }
        if answers.isEmpty { reasons.append("no node was asked") }
        if statuses.isEmpty && isStarting {
            reasons.append("no node is serving yet")
        } else if statuses.isEmpty && !answers.isEmpty {
            reasons.append(notes.isEmpty ? "no node answers" : "no member answers")
        }

        let clusters = Set(statuses.map(\.cluster))
        if clusters.count > 1 {
            reasons.append("the nodes belong to different clusters: \(clusters.sorted().joined(separator: ", "))")
        }
        reasons += Self.leadership(statuses)
        reasons += down
        for status in statuses {
            if !status.isReady { reasons.append("node \(status.node) is not ready") }
            for alarm in status.alarms {
                let text = "node \(status.node): \(alarm)"
                if Self.advisoryAlarms.contains(where: alarm.hasPrefix) {
                    notes.append(text)
                } else {
                    reasons.append(text)
                }
            }
        }
        // If all endpoints answered, also report disconnected members that were not queried.
        let asked = Set(statuses.map(\.node))
        let answeredDown = !down.isEmpty
        for peer in Self.peers(statuses) where !peer.isConnected && !asked.contains(peer.id) && !answeredDown {
            let text = "node \(peer.id) is not connected"
            if !reasons.contains(text) { reasons.append(text) }
        }
        self.reasons = reasons
        self.notes = notes + [Self.unfinishedUpgrade(statuses)].compactMap(\.self)
    }

    /// The advice for an unfinished upgrade; nil unless a node's release supports a higher level than the cluster has.
    private static func unfinishedUpgrade(_ statuses: [NodeStatus]) -> String? {
        guard let level = statuses.compactMap(\.featureLevel).max(),
            let newest = statuses.compactMap(\.featureLevelMax).max(), level < newest
        else { return nil }
        let remedy =
            level < FeatureLevel.floor
            ? "Upgraded nodes serve keys once a majority runs, and no node of release 1.0.0 does"
            : "Once all nodes are upgraded and you will not roll back, run 'kvctl cluster finish-upgrade'"
        return "the upgrade is not finished: the cluster has feature level \(level) of \(newest). \(remedy)"
    }

    /// The peers reported by the nodes that are ready, or by all nodes if none is ready.
    ///
    /// Ready nodes are preferred because a new node knows only the peers in its configuration, which may be outdated.
    private static func peers(_ statuses: [NodeStatus]) -> [NodeStatus.Peer] {
        let serving = statuses.filter(\.isReady)
        return (serving.isEmpty ? statuses : serving).flatMap(\.peers)
    }

    /// The unreachable endpoints that certainly do not belong to a member.
    private static func nonMembers(_ answers: [NodeAnswer<NodeStatus>]) -> Set<Endpoint> {
        let statuses = answers.compactMap { try? $0.result.get() }.filter { !$0.isRemoved }
        guard !statuses.isEmpty else { return [] }
        let present = Set(statuses.map(\.node))
        var addresses: [String: Endpoint] = [:]
        var absent: Set<String> = []
        for peer in peers(statuses) where !present.contains(peer.id) {
            absent.insert(peer.id)
            addresses[peer.id] = peer.addresses["http"].flatMap { Endpoint($0) } ?? addresses[peer.id]
        }
        // A member with an unknown address could be any of the unreachable endpoints.
        guard absent.allSatisfy({ addresses[$0] != nil }) else { return [] }
        let silent = answers.filter { if case .failure = $0.result { true } else { false } }.map(\.endpoint)
        return Set(silent).subtracting(addresses.values)
    }

    private static func leadership(_ statuses: [NodeStatus]) -> [String] {
        var reasons: [String] = []
        let groups = Set(statuses.flatMap { $0.groups.map(\.id) })
        for id in groups.sorted(by: { (UInt64($0) ?? .max, $0) < (UInt64($1) ?? .max, $1) }) {
            let replicas = statuses.flatMap { status in
                status.groups.filter { $0.id == id }.map { (node: status.node, group: $0) }
            }
            let term = replicas.map(\.group.term).max() ?? 0
            let leaders = replicas.filter { $0.group.role == "leader" && $0.group.term == term }
            // The leader may be a node that did not respond. Accept it if a replica in the highest term reports it as
            // the leader.
            let named = replicas.contains { replica in
                guard let leader = replica.group.leader, replica.group.term == term else { return false }
                return !statuses.contains { $0.node == leader }
            }
            if leaders.isEmpty && !named { reasons.append("group \(id) has no leader") }
            if leaders.count > 1 {
                reasons.append("group \(id) has \(leaders.count) leaders in term \(term)")
            }
        }
        return reasons
    }
}
