import KVBase

@testable import KVRaft

/// Formats messages and effects in the notation of the interaction scenarios.
///
/// Kinds of messages that appear in no scenario file are formatted in the same style.
enum MessageText {
    private static let names: [MessageKind: String] = [
        .preVote: "MsgPreVote", .preVoteResponse: "MsgPreVoteResp", .vote: "MsgVote", .voteResponse: "MsgVoteResp",
        .append: "MsgApp", .appendResponse: "MsgAppResp", .heartbeat: "MsgHeartbeat",
        .heartbeatResponse: "MsgHeartbeatResp", .snapshot: "MsgSnap", .timeoutNow: "MsgTimeoutNow",
        .readIndex: "MsgReadIndex", .readIndexResponse: "MsgReadIndexResp",
    ]

    /// The names of the messages in an envelope.
    ///
    /// The envelope for a completed write can hold several responses.
    static func kinds(_ envelope: InteractionScenario.Envelope) -> [String] {
        switch envelope {
        case .message(let message): [names[message.kind] ?? ""]
        case .proposal: ["MsgProp"]
        case .transfer: ["MsgTransferLeader"]
        case .persisted(_, let task): ["MsgStorageAppendResp"] + (task.own.map { [names[$0.kind] ?? ""] } ?? [])
        case .applied: ["MsgStorageApplyResp"]
        }
    }

    static func lines(_ envelope: InteractionScenario.Envelope) -> [String] {
        switch envelope {
        case .message(let message): return lines(message)
        case .proposal(let from, let to, let entry):
            let shown = Entry(index: 0, term: 0, kind: entry.kind, time: 0, checksum: 0, payload: entry.payload)
            return withEntries("\(from)->\(to) MsgProp Term:0 Log:0/0", [shown])
        case .transfer(let target, let to, let term):
            return ["\(target)->\(to) MsgTransferLeader Term:\(term) Log:0/0"]
        case .persisted(_, let task): return ownAnswers(task)
        case .applied(let replica, let page): return apply(replica, page, isAnswer: true)
        }
    }

    static func lines(_ message: Message) -> [String] {
        var text = "\(message.from)->\(message.to) \(names[message.kind] ?? "") Term:\(message.term)"
        let hasPosition: Bool =
            switch message.kind {
            case .append, .appendResponse, .vote, .preVote, .readIndexResponse: true
            default: false
            }
        text += hasPosition ? " Log:\(message.logTerm)/\(message.index)" : " Log:0/0"
        if message.isRejected { text += " Rejected (Hint: \(message.rejectHint))" }
        let tellsCommit = [.append, .appendResponse, .heartbeat].contains(message.kind)
        if tellsCommit, message.commit > 0 { text += " Commit:\(message.commit)" }
        guard message.kind == .snapshot else { return withEntries(text, message.entries) }
        let configuration = (try? Configuration(decoding: message.configuration)) ?? Configuration()
        return [text, "  Snapshot: " + snapshot(message.index, message.logTerm, configuration)]
    }

    /// Appends entries to `text`, one per line if there are several.
    private static func withEntries(_ text: String, _ entries: [Entry]) -> [String] {
        guard let first = entries.first else { return [text] }
        guard entries.count > 1 else { return ["\(text) Entries:[\(ScenarioText.entry(first))]"] }
        return ["\(text) Entries:["] + entries.map { "  " + ScenarioText.entry($0) } + ["]"]
    }

    private static func snapshot(_ index: LogIndex, _ term: Term, _ configuration: Configuration) -> String {
        func list(_ replicas: [ReplicaID]) -> String { "[" + replicas.map(\.description).joined(separator: " ") + "]" }
        return "Index:\(index) Term:\(term) ConfState:Voters:\(list(configuration.voters)) "
            + "VotersOutgoing:\(list(configuration.outgoing)) Learners:\(list(configuration.learners)) "
            + "LearnersNext:\(list(configuration.learnersNext)) AutoLeave:\(configuration.leavesAutomatically)"
    }

    private static func hard(_ state: HardState) -> String {
        "Term:\(state.term)" + (state.vote.map { " Vote:\($0)" } ?? "") + " Commit:\(state.commit)"
    }

    // MARK: Effects

    static func ready(
        _ effects: Effects,
        _ task: InteractionNode.WriteTask,
        of node: InteractionNode
    ) -> [String] {
        var lines = ["Ready MustSync=\(effects.needsPersisting):"]
        if let role = effects.roleChange {
            lines.append("Lead:\(role.leader?.rawValue ?? 0) State:\(ScenarioText.role(role.role))")
        }
        if let state = task.shown { lines.append("HardState " + hard(state)) }
        if !effects.readsReady.isEmpty {
            lines.append("ReadStates " + effects.readsReady.map { "\($0.context):\($0.index)" }.joined(separator: " "))
        }
        if !effects.entries.isEmpty { lines += ["Entries:"] + effects.entries.map(ScenarioText.entry) }
        if let offer = effects.snapshotToInstall {
            lines.append("Snapshot " + snapshot(offer.index, offer.term, offer.configuration))
        }
        if !effects.entriesToApply.isEmpty {
            lines += ["CommittedEntries:"] + effects.entriesToApply.map(ScenarioText.entry)
        }
        var messages = effects.messagesNow.flatMap(Self.lines)
        if node.isAsynchronous {
            if effects.needsPersisting || !task.answers.isEmpty || task.shown != nil {
                messages += append(task, isAnswered: true)
            }
            if !effects.entriesToApply.isEmpty {
                let lines = apply(node.replica, effects.entriesToApply, isAnswer: false)
                messages += opened(lines, apply(node.replica, effects.entriesToApply, isAnswer: true))
            }
        } else {
            messages += task.answers.flatMap(Self.lines)
        }
        return messages.isEmpty ? lines : lines + ["Messages:"] + messages
    }

    /// Formats a write, with its responses if `isAnswered` is set.
    static func append(_ task: InteractionNode.WriteTask, isAnswered: Bool) -> [String] {
        var text = "\(task.replica)->AppendThread MsgStorageAppend Term:\(task.shown?.term ?? 0) Log:0/0"
        if let state = task.shown, state.commit > 0 { text += " Commit:\(state.commit)" }
        if let vote = task.shown?.vote { text += " Vote:\(vote)" }
        return opened(withEntries(text, task.entries), isAnswered ? answers(task) : nil)
    }

    private static func opened(_ lines: [String], _ answers: [String]?) -> [String] {
        guard let answers, !answers.isEmpty, let last = lines.last else { return lines }
        return lines.dropLast() + [last + " Responses:["] + answers.map { "  " + $0 } + ["]"]
    }

    /// The messages sent when a write completes, to other replicas and to this one.
    static func answers(_ task: InteractionNode.WriteTask) -> [String] {
        task.answers.flatMap(Self.lines) + ownAnswers(task)
    }

    private static func ownAnswers(_ task: InteractionNode.WriteTask) -> [String] {
        let position = task.stored.map { "Term:\($0.term) Log:\($0.logTerm)/\($0.index)" }
        return (task.own.map(Self.lines) ?? [])
            + (position.map { ["AppendThread->\(task.replica) MsgStorageAppendResp \($0)"] } ?? [])
    }

    static func apply(_ replica: ReplicaID, _ page: [Entry], isAnswer: Bool) -> [String] {
        let ends = isAnswer ? "ApplyThread->\(replica) MsgStorageApplyResp" : "\(replica)->ApplyThread MsgStorageApply"
        return withEntries(ends + " Term:0 Log:0/0", page)
    }
}
