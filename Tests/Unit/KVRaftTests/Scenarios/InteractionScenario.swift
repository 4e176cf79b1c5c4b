import KVBase

@testable import KVRaft

/// Runs the interaction scenarios, which involve whole groups.
///
/// Outcomes must match: states, progress, logs, reads and errors. Messages may differ between implementations, and are
/// compared only for information.
final class InteractionScenario {
    struct Result {
        /// The command's output, without log lines.
        var output: [String] = []
        var expectedOutcome: [String] = []
        var outcome: [String] = []
    }

    var nodes: [InteractionNode] = []
    var envelopes: [Envelope] = []
    /// The errors of refused messages.
    var errors: [String] = []
    private var isSilent = false

    static let commands: Set<String> = own.union(carrying).union([
        "_breakpoint", "log-level", "add-nodes", "campaign", "propose", "propose-conf-change", "forget-leader",
        "transfer-leadership",
        "report-unreachable", "tick-election", "tick-heartbeat", "set-randomized-election-timeout", "compact",
        "raft-log",
        "raft-state", "status",
    ])
    /// The commands that print messages and entries; only the errors in their output must match.
    private static let carrying: Set<String> = [
        "process-ready", "process-append-thread", "process-apply-thread", "deliver-msgs", "stabilize", "send-snapshot",
    ]
    /// The commands that only this project's scenarios use.
    private static let own: Set<String> = [
        "crash", "restart", "duplicate-msgs", "reverse-msgs", "read-index", "read-lease", "reads", "positions",
    ]

    func run(_ block: ScenarioFile.Block) -> Result {
        errors = []
        var result = Result()
        var failure: [String] = []
        do {
            result.output = try perform(block)
        } catch {
            failure = ["\(error)"]
            result.output += failure
        }
        let expected = Self.withoutLog(block.expected)
        // Log level `none` suppresses all output, even errors. A command that overrides the level prints only errors.
        let isSilentItself = block.value("log-level").map(Self.isNone)
        let isHidden = isSilent || isSilentItself == true
        if isHidden { result.output = isSilentItself ?? isSilent == isSilent ? [] : failure }
        if isHidden || !Self.carrying.contains(block.command) {
            result.outcome = result.output
            result.expectedOutcome = expected
        } else {
            let lines = expected.map { String($0.trimmingPrefix { $0 == " " }) }
            result.expectedOutcome = Self.once(lines.filter { [Self.dropped, Self.unknownPeer].contains($0) })
            result.outcome = Self.once(failure + errors)
        }
        return result
    }

    private static func isNone(_ level: String) -> Bool { level.lowercased() == "none" }

    /// The output without log lines; empty if it only reports success.
    static func withoutLog(_ lines: [String]) -> [String] {
        let rest = lines.filter { line in
            let text = line.trimmingPrefix { $0 == " " }
            return !["DEBUG ", "INFO ", "WARN ", "ERROR ", "FATAL "].contains { text.hasPrefix($0) }
        }
        return rest == ["ok"] || rest == ["ok (quiet)"] ? [] : rest
    }

    /// Removes repeated lines, since the number of errors depends on the number of messages.
    private static func once(_ lines: [String]) -> [String] {
        var result: [String] = []
        for line in lines where !result.contains(line) { result.append(line) }
        return result
    }

    private func perform(_ block: ScenarioFile.Block) throws -> [String] {
        let ids = block.words.compactMap { UInt64($0) }.map { ReplicaID($0) }
        switch block.command {
        case "_breakpoint":
            break
        case "log-level":
            isSilent = block.words.first.map(Self.isNone) ?? false
        case "add-nodes":
            try addNodes(block)
        case "campaign":
            try node(ids).campaign()
        case "propose":
            try propose(at: node(ids), .commands, Array((block.words.last ?? "").utf8))
        case "propose-conf-change":
            try proposeChange(block, node(ids))
        case "forget-leader":
            try node(ids).core.forgetLeader()
        case "transfer-leadership":
            try transfer(at: node([replica(block.value("from"))]), to: replica(block.value("to")))
        case "report-unreachable":
            try node(ids).core.reportUnreachable(other(ids))
        case "tick-election":
            for _ in 0..<3 { try node(ids).tick() }
        case "tick-heartbeat":
            try node(ids).tick()
        case "set-randomized-election-timeout":
            try node(ids).core.electionTimeout = Int(block.value("timeout") ?? "") ?? 0
        case "process-ready":
            return try titled(ids, "handling Ready") { processReady($0) }
        case "process-append-thread":
            return try titled(ids, "processing append thread") { processWrite($0) ?? ["no append work to perform"] }
        case "process-apply-thread":
            return try titled(ids, "processing apply thread") {
                processApplication($0) ?? ["no apply work to perform"]
            }
        case "deliver-msgs":
            return deliver(block, to: ids)
        case "stabilize":
            return try stabilize(ids.isEmpty ? nodes : ids.map { try node([$0]) })
        case "send-snapshot":
            return try sendSnapshot(from: node(ids), to: other(ids))
        case "compact":
            let target = try node(ids)
            guard target.compact(through: try other(ids).rawValue) else {
                throw ScenarioError(description: "requested index is unavailable due to compaction")
            }
            return target.log
        case "raft-log":
            return try storedNode(ids).log
        case "raft-state":
            return nodes.map(\.state)
        case "status":
            return try node(ids).status
        default:
            return try performOwn(block, ids)
        }
        return []
    }

    /// Runs a command that only this project's scenarios use (docs/develop/testing.md).
    private func performOwn(_ block: ScenarioFile.Block, _ ids: [ReplicaID]) throws -> [String] {
        switch block.command {
        case "crash":
            let node = try node(ids)
            node.crash(keeping: Int(block.value("keep") ?? "") ?? 0)
            // The node's pending messages to itself are lost with it.
            envelopes.removeAll { $0.isLocal && $0.to == node.replica }
        case "restart":
            try storedNode(ids).restart()
        case "duplicate-msgs":
            envelopes += waiting(block, for: ids).map { envelopes[$0] }
        case "reverse-msgs":
            let places = waiting(block, for: ids)
            let turned = places.reversed().map { envelopes[$0] }
            for (place, envelope) in zip(places, turned) { envelopes[place] = envelope }
        case "read-index":
            guard let context = ids.last?.rawValue, ids.count == 2 else {
                throw ScenarioError(description: "no number")
            }
            do {
                try node(ids).core.readIndex(context: context)
            } catch RaftError.notLeader {
                return ["no leader is known"]
            }
        case "read-lease":
            let core = try node(ids).core
            return [core.leaseIndex(at: core.now).map(\.description) ?? "no lease"]
        case "reads":
            let node = try node(ids)
            defer { node.readResults = [] }
            return node.readResults
        case "positions":
            let core = try node(ids).core
            return ["last=\(core.lastIndex) durable=\(core.durableIndex) commit=\(core.commit) applied=\(core.applied)"]
        default:
            throw ScenarioError(description: "unknown command")
        }
        return []
    }

    private func replica(_ word: String?) -> ReplicaID { ReplicaID(word.flatMap { UInt64($0) } ?? 0) }

    /// The second of the replicas that a command names.
    private func other(_ ids: [ReplicaID]) throws -> ReplicaID {
        guard ids.count > 1 else { throw ScenarioError(description: "a second number is missing") }
        return ids[1]
    }

    private func storedNode(_ ids: [ReplicaID]) throws -> InteractionNode {
        guard let id = ids.first, let node = nodes.first(where: { $0.replica == id }) else {
            throw ScenarioError(description: "no node \(ids)")
        }
        return node
    }

    private func node(_ ids: [ReplicaID]) throws -> InteractionNode {
        let node = try storedNode(ids)
        guard !node.isDown else { throw ScenarioError(description: "node \(node.replica) is down") }
        return node
    }

    private func titled(
        _ ids: [ReplicaID],
        _ title: String,
        _ body: (InteractionNode) throws -> [String]
    ) throws -> [String] {
        if ids.count == 1 { return try body(node(ids)) }
        return try ids.flatMap { id in
            ["> \(id) \(title)"] + (try body(node([id]))).map { "  " + $0 }
        }
    }

    /// The indexes of the pending messages, filtered by `ids` and by the block's message kind if these are given.
    private func waiting(_ block: ScenarioFile.Block, for ids: [ReplicaID]) -> [Int] {
        envelopes.indices.filter { place in
            let envelope = envelopes[place]
            return !envelope.isLocal && (ids.isEmpty || ids.contains(envelope.to))
                && block.value("type").map { MessageText.kinds(envelope).contains($0) } ?? true
        }
    }

    // MARK: Commands

    private func addNodes(_ block: ScenarioFile.Block) throws {
        let configuration = Configuration(
            voters: (block.values("voters") ?? []).map { replica($0) },
            learners: (block.values("learners") ?? []).map { replica($0) }
        )
        let index = block.value("index").flatMap { LogIndex($0) } ?? 0
        guard index > 1 || (index == 0 && configuration == Configuration() && block.value("content") == nil) else {
            throw ScenarioError(description: "index must be specified as > 1 due to bootstrap")
        }
        let settings = try settings(block)
        for _ in 0..<(block.words.first.flatMap { Int($0) } ?? 0) {
            nodes.append(
                try InteractionNode(
                    ReplicaID(UInt64(nodes.count + 1)),
                    settings: settings,
                    configuration: configuration,
                    index: index,
                    isAsynchronous: block.flag("async-storage-writes")
                )
            )
        }
    }

    private func settings(_ block: ScenarioFile.Block) throws -> RaftSettings {
        var settings = RaftSettings()
        settings.electionTicks = 3
        settings.heartbeatTicks = 1
        settings.preVotes = block.flag("prevote")
        settings.checksQuorum = block.flag("checkquorum")
        let reading = block.value("read-only") ?? "safe"
        guard ["safe", "lease-based"].contains(reading) else {
            throw ScenarioError(description: "invalid read-only option \"\(reading)\"")
        }
        settings.isLeaseEnabled = reading == "lease-based"
        if block.flag("leases") {
            settings.isLeaseEnabled = true
            settings.leaseNanoseconds = RaftSettings.leaseNanoseconds(
                ticks: settings.electionTicks,
                of: InteractionNode.tickNanoseconds
            )
        }
        settings.stepsDownOnRemoval = block.flag("step-down-on-removal")
        settings.validatesChanges = !block.flag("disable-conf-change-validation")
        settings.messageBytesMax = .max
        settings.inflightBytesMax = .max
        settings.inflightMessagesMax = block.value("inflight").flatMap { Int($0) } ?? .max
        guard settings.inflightMessagesMax > 0 else {
            throw ScenarioError(description: "max inflight messages must be greater than 0")
        }
        if let bytes = block.value("max-committed-size-per-ready").flatMap({ Int($0) }), bytes > 0 {
            // The host must apply a full page before it gets the next page.
            settings.applyPageBytesMax = bytes
            settings.applyingBytesMax = bytes
        }
        return settings
    }

    private func proposeChange(_ block: ScenarioFile.Block, _ node: InteractionNode) throws {
        let transitions: [String: ConfigurationChange.Transition] = [
            "auto": .automatic, "implicit": .jointAutomatic, "explicit": .jointExplicit,
        ]
        let name = block.value("transition") ?? "auto"
        guard let transition = transitions[name] else {
            throw ScenarioError(description: "unknown transition \(name)")
        }
        let items = try ScenarioText.items(block.input)
        let isOldForm = block.flag("v1")
        guard !isOldForm || (items.count == 1 && transition == .automatic) else {
            throw ScenarioError(description: "v1 conf change can only have one operation and no transition")
        }
        let words = block.input.flatMap { $0.split(whereSeparator: \.isWhitespace) }
        let change = ConfigurationChange(
            transition: transition,
            items: items,
            context: [isOldForm ? 1 : 2] + Array(words.joined(separator: " ").utf8)
        )
        try propose(at: node, .configuration, change.encoded)
    }

    private func deliver(_ block: ScenarioFile.Block, to ids: [ReplicaID]) -> [String] {
        let dropped = (block.values("drop") ?? []).map { replica($0) }
        var lines: [String] = []
        for id in ids + dropped where !ids.contains(id) || !dropped.contains(id) {
            let count = block.value("count").flatMap { Int($0) } ?? .max
            let isDropped = dropped.contains(id)
            lines += deliver(to: id, kind: block.value("type"), count: count, dropping: isDropped) ?? []
        }
        return lines.isEmpty ? ["no messages"] : lines
    }

    private func sendSnapshot(from node: InteractionNode, to target: ReplicaID) throws -> [String] {
        guard let newest = node.history.last else { return [] }
        let message = node.message(with: newest, to: target)
        envelopes.append(.message(message))
        return MessageText.lines(message)
    }
}
