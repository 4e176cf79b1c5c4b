import KVBase

@testable import KVRaft

/// Acts as the replicas' host: writes and applies entries, delivers messages, and prints each step.
extension InteractionScenario {
    /// A message or a local event that is waiting to be delivered to a replica.
    enum Envelope {
        case message(Message)
        /// A proposal that a follower forwards to the leader.
        ///
        /// The Raft core leaves forwarding to its host.
        case proposal(from: ReplicaID, to: ReplicaID, ProposedEntry)
        /// A request to transfer leadership to `target`, forwarded by a follower.
        case transfer(target: ReplicaID, to: ReplicaID, term: Term)
        case persisted(ReplicaID, InteractionNode.WriteTask)
        case applied(ReplicaID, [Entry])

        var to: ReplicaID {
            switch self {
            case .message(let message): message.to
            case .proposal(_, let to, _), .transfer(_, let to, _): to
            case .persisted(let to, _), .applied(let to, _): to
            }
        }

        var isLocal: Bool {
            switch self {
            case .message, .proposal, .transfer: false
            case .persisted, .applied: true
            }
        }
    }

    static let dropped = "raft proposal dropped"
    static let unknownPeer = "raft: cannot step as peer not found"

    /// Proposes at a node; a follower forwards the proposal.
    func propose(at node: InteractionNode, _ kind: EntryKind, _ payload: [UInt8]) throws {
        let entry = ProposedEntry(kind: kind, time: 0, payload: payload, group: GroupID(0))
        do {
            do {
                _ = try node.core.propose([entry])
            } catch RaftError.configurationRefused {
                // The scenarios expect etcd's behaviour, which replaces a refused configuration change with an empty
                // entry.
                _ = try node.core.propose([ProposedEntry(kind: .empty, time: 0, payload: [], group: GroupID(0))])
            }
        } catch RaftError.notLeader(let hint?) {
            envelopes.append(.proposal(from: node.replica, to: hint, entry))
        } catch RaftError.notLeader, RaftError.notMember, RaftError.transferring, RaftError.overloaded {
            throw ScenarioError(description: Self.dropped)
        }
    }

    /// Transfers leadership; a follower forwards the request, and an impossible transfer is ignored.
    func transfer(at node: InteractionNode, to target: ReplicaID) {
        switch node.core.role {
        case .leader:
            // A transfer to the leader itself cancels the current transfer.
            if target == node.replica { node.core.transferTarget = nil }
            try? node.core.transferLeadership(to: target)
        case .follower:
            guard let leader = node.core.leader else { return }
            envelopes.append(.transfer(target: target, to: leader, term: node.core.term))
        case .candidate, .preCandidate:
            break
        }
    }

    func processReady(_ node: InteractionNode) -> [String] {
        guard node.core.hasEffects else { return ["<empty Ready>"] }
        let turn = node.takeTurn()
        let hardState = node.core.hardState
        let changed = hardState == node.given ? nil : hardState
        node.given = hardState
        let task = writeTask(turn, of: node, changed: changed)
        let lines = MessageText.ready(turn, task, of: node)
        envelopes += turn.messagesNow.map { .message($0) }
        node.reads += turn.readsReady
        node.readResults += turn.readsFailed.map { "\($0) failed" }
        node.serveReads()
        guard !node.isAsynchronous else {
            if turn.needsPersisting || turn.snapshotToInstall != nil || !task.answers.isEmpty || changed != nil {
                node.writes.append(task)
            }
            if !turn.entriesToApply.isEmpty { node.applications.append(turn.entriesToApply) }
            return lines
        }
        envelopes += task.answers.map { .message($0) }
        node.apply(turn.entriesToApply)
        node.persisted(turn.ticket)
        node.applied(turn.entriesToApply)
        return lines
    }

    private func writeTask(
        _ turn: Effects,
        of node: InteractionNode,
        changed: HardState?
    ) -> InteractionNode.WriteTask {
        let core = node.core
        func answer(_ payload: Message.Payload) -> Message {
            Message(payload, from: node.replica, to: node.replica, term: core.term)
        }
        var own: Message?
        if core.role == .leader, let last = turn.entries.last { own = answer(.appendAccepted(through: last.index)) }
        if core.role == .candidate, turn.hardState?.vote == node.replica {
            own = answer(.voteResponse(.init(isGranted: true)))
        }
        return InteractionNode.WriteTask(
            replica: node.replica,
            entries: turn.entries,
            hardState: turn.hardState,
            shown: changed,
            offer: turn.snapshotToInstall,
            ticket: turn.ticket,
            answers: turn.messagesAfterPersist,
            own: own,
            stored: core.durableIndex < core.lastIndex
                ? (core.term, core.term(at: core.lastIndex) ?? 0, core.lastIndex) : nil
        )
    }

    /// The next write of an asynchronous node reaches the disk.
    func processWrite(_ node: InteractionNode) -> [String]? {
        guard !node.writes.isEmpty else { return nil }
        var task = node.writes.removeFirst()
        node.store(entries: task.entries, task.hardState)
        if let offer = task.offer { task.answers += node.install(offer) }
        envelopes += task.answers.map { .message($0) }
        envelopes.append(.persisted(node.replica, task))
        return ["Processing:"] + MessageText.append(task, isAnswered: false)
            + ["Responses:"] + MessageText.answers(task)
    }

    /// The next page of committed entries is applied.
    func processApplication(_ node: InteractionNode) -> [String]? {
        guard !node.applications.isEmpty else { return nil }
        let page = node.applications.removeFirst()
        node.apply(page)
        envelopes.append(.applied(node.replica, page))
        return ["Processing:"] + MessageText.apply(node.replica, page, isAnswer: false) + ["Responses:"]
            + MessageText.apply(node.replica, page, isAnswer: true)
    }

    /// Delivers the pending messages for a replica; nil if there are none.
    func deliver(to replica: ReplicaID, kind: String? = nil, count: Int = .max, dropping: Bool = false) -> [String]? {
        func isMine(_ envelope: Envelope) -> Bool {
            envelope.to == replica && kind.map(MessageText.kinds(envelope).contains) ?? true
                && (!dropping || !envelope.isLocal)
        }
        let places = envelopes.indices.filter { isMine(envelopes[$0]) }.prefix(max(0, count))
        guard !places.isEmpty else { return nil }
        let mine = places.map { envelopes[$0] }
        for place in places.reversed() { envelopes.remove(at: place) }
        var lines: [String] = []
        for envelope in mine {
            let text = MessageText.lines(envelope)
            let node = nodes.first { $0.replica == replica && !$0.isDown }
            guard !dropping, let node else {
                lines += (text.first.map { ["dropped: " + $0] } ?? []) + text.dropFirst()
                continue
            }
            lines += text
            do {
                try take(envelope, at: node)
            } catch {
                let text = if case RaftError.unknownPeer = error { Self.unknownPeer } else { "\(error)" }
                errors.append(text)
                lines.append(text)
            }
        }
        return lines
    }

    private func take(_ envelope: Envelope, at node: InteractionNode) throws {
        switch envelope {
        case .message(let message):
            try node.step(message)
        case .proposal(_, _, let entry):
            try propose(at: node, entry.kind, entry.payload)
        case .transfer(let target, _, let term):
            if term == node.core.term { transfer(at: node, to: target) }
        case .persisted(_, let task):
            node.persisted(task.ticket)
            // If the leader has removed itself from the group since this write, Raft treats the leader's own
            // acknowledgement as coming from an unknown peer.
            if task.own != nil, !node.core.configuration.contains(node.replica) {
                throw RaftError.unknownPeer(node.replica)
            }
        case .applied(_, let page):
            node.applied(page)
        }
    }

    func stabilize(_ chosen: [InteractionNode]) throws -> [String] {
        var lines: [String] = []
        func add(_ node: InteractionNode, _ title: String, _ body: [String]) {
            lines.append("> \(node.replica) \(title)")
            lines += body.map { "  " + $0 }
        }
        let running = chosen.filter { !$0.isDown }
        for _ in 0..<1_000 {
            var isDone = true
            for node in running where node.core.hasEffects {
                add(node, "handling Ready", processReady(node))
                isDone = false
            }
            for node in running {
                guard let received = deliver(to: node.replica) else { continue }
                if !received.isEmpty { add(node, "receiving messages", received) }
                isDone = false
            }
            for node in running where !node.writes.isEmpty {
                add(node, "processing append thread", each(node, processWrite))
                isDone = false
            }
            for node in running where !node.applications.isEmpty {
                add(node, "processing apply thread", each(node, processApplication))
                isDone = false
            }
            if isDone { return lines }
        }
        throw ScenarioError(description: "does not stabilize")
    }

    private func each(_ node: InteractionNode, _ next: (InteractionNode) -> [String]?) -> [String] {
        var lines: [String] = []
        while let text = next(node) { lines += text }
        return lines
    }
}
