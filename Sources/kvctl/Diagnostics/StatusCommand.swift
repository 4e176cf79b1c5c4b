import ArgumentParser
import FoundationEssentials
import KVBase
import KVClient

struct StatusCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "status",
        abstract:
            "Show the cluster's health, with each node's roles, lag and alarms. Exit with 6 if unhealthy."
    )

    @OptionGroup var global: GlobalOptions
    @Flag(name: .long, help: "Show a line for every replica, even if the cluster has many groups or no majority.")
    var replicas = false

    /// With more groups than this, the table shows one line per node instead of one per replica.
    private static let listedGroupsMax = 3

    private struct Payload: Encodable {
        struct Node: Encodable {
            let endpoint: String
            let error: String?
            let milliseconds: Double
            let status: NodeStatus?
        }
        let isHealthy: Bool
        let reasons: [String]
        let notes: [String]
        let nodes: [Node]
    }

    /// One line of the table: a node's replica of one group.
    private struct Row {
        let endpoint: String
        var node = "?"
        var state: String
        var group = ""
        var role = ""
        var term = ""
        var leader = ""
        var commit = ""
        var applied = ""
        var lag = ""
        var log = ""
        var shards = ""

        /// The cells in column order.
        var cells: [String] {
            [node, endpoint, state, group, role, term, leader, commit, applied, lag, log, shards]
        }
    }

    func run() async throws {
        try await global.performOverHTTP { session in
            let answers = await session.client.status()
            // An authorization failure says nothing about the cluster's health.
            if let failure = commonFailure(answers), case .httpStatus(401...403, _) = failure { throw failure }
            let verdict = ClusterVerdict(answers)
            let nodes = answers.map { answer in
                Payload.Node(
                    endpoint: answer.endpoint.description,
                    error: answer.failure?.description,
                    milliseconds: answer.elapsed / .milliseconds(1),
                    status: answer.value
                )
            }
            let payload = Payload(
                isHealthy: verdict.isHealthy,
                reasons: verdict.reasons,
                notes: verdict.notes,
                nodes: nodes
            )
            let failure = verdict.isHealthy ? nil : CtlFailure.unhealthy(verdict.reasons.joined(separator: "; "))
            let outage = printsTable && !replicas ? await outageText(answers, session.client) : nil
            try present(payload, failure: failure) {
                if let outage { write(outage) } else { show(answers, verdict) }
            }
        }
    }

    /// Describes a lost majority, whose many alarms would hide their one cause.
    ///
    /// Returns nil if every group has a majority, or if no node tells this user about it.
    private func outageText(_ answers: [NodeAnswer<NodeStatus>], _ client: KVClient) async -> String? {
        let running = answers.filter { $0.value?.isRemoved == false }
        let statuses = running.compactMap(\.value)
        let led = Set(statuses.flatMap(\.groups).filter { $0.role == "leader" }.map(\.id))
        let groups = statuses.flatMap { $0.groups.map(\.id) + $0.locations.map(\.id) }
        guard let first = running.first, !led.isSuperset(of: groups), Set(statuses.map(\.cluster)).count == 1,
            statuses.contains(where: { !$0.peers.allSatisfy(\.isConnected) }),
            let report = await client.ask(AdminRequest(\.recovery.preview), of: [first.endpoint]).first?.value,
            !statuses.contains(where: { report.lostNodes.contains($0.node) }), let text = report.outageText
        else { return nil }
        return "cluster \(report.cluster)\n\n\(text)\n'kvctl status --replicas' shows every replica and alarm.\n"
    }

    private func show(_ answers: [NodeAnswer<NodeStatus>], _ verdict: ClusterVerdict) {
        let statuses = answers.compactMap(\.value)
        let clusters = Set(statuses.map(\.cluster)).ordered().joined(separator: ", ")
        if !statuses.isEmpty { write("cluster \(clusters)   version \(Self.versionsText(statuses))\n\n") }
        if replicas || Set(statuses.flatMap(\.groups).map(\.id)).count <= Self.listedGroupsMax {
            showReplicas(answers, statuses)
        } else {
            write(Self.nodeTable(answers, statuses))
        }
        write(standbyText(statuses))
        if !verdict.notes.isEmpty { write("\nnote: " + verdict.notes.joined(separator: "\n      ") + "\n") }
        if verdict.isHealthy {
            write("\nhealthy: every member answers and is ready, every group has a leader\n")
        } else {
            write("\nUNHEALTHY: " + verdict.reasons.joined(separator: "\n           ") + "\n")
            let isReached = answers.contains { if case .failure(.httpStatus) = $0.result { true } else { false } }
            if statuses.isEmpty, !isReached { write("\n\(CtlFailure.connectRemedy)\n") }
        }
    }

    /// The version, or each version with its nodes if the nodes differ.
    static func versionsText(_ statuses: [NodeStatus]) -> String {
        let versions = Set(statuses.map(\.softwareVersion)).ordered()
        guard versions.count > 1 else { return versions.joined() }
        return versions.map { version in
            let nodes = statuses.filter { $0.softwareVersion == version }.map(\.node)
            return "\(version) on \(nodes.count == 1 ? "node" : "nodes") \(nodes.joined(separator: ", "))"
        }.joined(separator: "; ")
    }

    private func showReplicas(_ answers: [NodeAnswer<NodeStatus>], _ statuses: [NodeStatus]) {
        let rows = answers.flatMap { Self.rows($0, statuses) }
        let titles = [
            "NODE", "HTTP", "STATE", "GROUP", "ROLE", "TERM", "LEADER", "COMMIT", "APPLIED", "LAG", "LOG", "SHARDS",
        ]
        writeTable(titles, rows.map(\.cells), right: Set(titles).subtracting(["NODE", "HTTP", "STATE", "ROLE"]))
        for status in statuses {
            let storage = status.storage
            write(
                "node \(status.node): \(storage.tables) tables, \(sizeText(storage.tableBytes)); \(storage.flushes) flushes, "
                    + "\(storage.compactions) compactions, \(storage.logCuts) log cuts, "
                    + "\(storage.snapshotsInstalled) snapshots installed"
                    + status.disks.map(Self.text).joined() + "\n"
            )
        }
    }

    /// One line for each node, with the greatest lag of its replicas.
    static func nodeTable(_ answers: [NodeAnswer<NodeStatus>], _ statuses: [NodeStatus]) -> String {
        let titles = ["NODE", "HTTP", "STATE", "LAG", "TABLES", "FREE", "LEADS", "FOLLOWS"]
        let lines = answers.map { answer -> [String] in
            let rows = rows(answer, statuses)
            guard let status = answer.value, !status.isRemoved else {
                let peer = statuses.lazy.flatMap(\.peers).first { $0.addresses["http"] == rows[0].endpoint }
                return [peer?.id ?? rows[0].node, rows[0].endpoint, rows[0].state, "", "", "", "", ""]
            }
            let lag = rows.contains { $0.lag == "?" } ? "?" : String(rows.compactMap { UInt64($0.lag) }.max() ?? 0)
            return [
                status.node, rows[0].endpoint, rows[0].state, lag, sizeText(status.storage.tableBytes),
                status.disks.map(\.freeBytes).min().map(sizeText) ?? "?",
                PlacementText.ranges(rows.filter { $0.role == "leader" }.map(\.group)),
                PlacementText.ranges(rows.filter { $0.role != "leader" }.map(\.group)),
            ]
        }
        return tableText(titles, lines, right: ["LAG", "TABLES", "FREE"])
    }

    private static func text(_ disk: NodeStatus.Disk) -> String {
        "; \(sizeText(disk.freeBytes)) of \(sizeText(disk.sizeBytes)) free for \(disk.place)"
    }

    private static func rows(_ answer: NodeAnswer<NodeStatus>, _ all: [NodeStatus]) -> [Row] {
        let status: NodeStatus
        switch answer.result {
        case .failure(let error): return [Row(endpoint: answer.endpoint.description, state: "down: \(brief(error))")]
        case .success(let value): status = value
        }
        if status.isRemoved {
            return [Row(endpoint: answer.endpoint.description, node: status.node, state: "removed")]
        }
        let state = !status.isReady ? "not ready" : status.alarms.isEmpty ? "ready" : "alarm"
        guard !status.groups.isEmpty else {
            return [Row(endpoint: answer.endpoint.description, node: status.node, state: state)]
        }
        return status.groups.map { group in
            // Only the leader knows a replica's lag.
            let leader = all.lazy.filter { !$0.isRemoved }.flatMap(\.groups).first {
                $0.id == group.id && $0.role == "leader" && $0.term == group.term
            }
            let lag = group.role == "leader" ? "-" : leader?.lag[status.node].map(String.init) ?? "?"
            return Row(
                endpoint: answer.endpoint.description,
                node: status.node,
                state: state,
                group: group.id,
                role: group.role,
                term: String(group.term),
                leader: group.leader ?? "?",
                commit: String(group.commitIndex),
                applied: String(group.appliedIndex),
                lag: lag,
                log: sizeText(group.logBytes),
                shards: String(group.shards.count)
            )
        }
    }

    private static func brief(_ error: ClientError) -> String {
        switch error {
        case .cannotConnect: "cannot connect"
        case .timedOut: "no answer in time"
        case .connectionLost: "connection lost"
        case .httpStatus(503, _): "not ready"
        case .httpStatus(let status, _): "HTTP \(status)"
        default: "bad answer"
        }
    }
}
