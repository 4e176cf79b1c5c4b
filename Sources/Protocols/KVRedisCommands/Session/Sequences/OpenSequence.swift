import KVAccess
import KVBase
import KVRequests
import KVTelemetry

/// Sends waiting commands as one sequence, and gives each of them its outcome.
struct OpenSequence: SessionPart {
    let session: RedisSession
    let commands: [WaitingCommand]
    let target: SequencePlan.Target
    let plantedBugs: PlantedBugs

    func send() {
        var (batch, jobs, sources) = (RequestBatch(), [Int](), SentSources())
        for (position, command) in commands.enumerated() {
            switch command.work {
            case .requests(let requests, _):
                batch.addJob(requests)
                if requests.items[0].redirects { batch.redirects = true }
            case .script(let call):
                guard let request = call.sequencedRequest else { preconditionFailure("the plan has a lone script") }
                // On their ordinary paths, scripts would bring their sources only to the groups' leaders.
                let isNew = target != .groups && sources.admit(call.order.script)
                batch.addJob(isNew ? call.makeSequencedRequest(withSource: true) ?? request : request)
            case .message, .error, .unresolvedScript: continue
            }
            jobs.append(position)
        }
        batch.joinAsSequence(flags: target == .coordinatorIfFree ? .optional : [])
        if target != .groups { batch.coordinateLast() }
        if plantedBugs.contains(.publishesBeforeCommit) { publishMessages(among: commands[...]) }
        session.pipeline.gather(batch, from: service) { [jobs] result in
            guard !session.isClosed else { return }
            switch result {
            case .success(let replies): receive(replies[0], jobs: jobs)
            case .failure(let error): fail(jobs, with: error)
            }
        }
    }

    /// `jobs` has the position in `commands` of each job that was sent.
    private func receive(_ reply: OwnedReply, jobs: [Int]) {
        var (count, next) = (0, 0)
        let decoded: Void? = try? (reply.value ?? []).withUnsafeBytes { bytes in
            try ReplyFormat.decode(bytes) { tag, part in
                guard tag < UInt64(jobs.count), case let position = jobs[Int(tag)], position >= next else { return }
                publishMessages(among: commands[next..<position])
                answer(commands[position], with: part)
                (count, next) = (count + 1, position + 1)
            }
        }
        guard decoded != nil, reply.outcome == .done, let end = SequenceEnd(rawValue: reply.integer) else {
            let text = "the leader's answer cannot be decoded; read the keys before retrying"
            return fail(jobs.filter { $0 >= next }, with: ServiceError(.unknownOutcome, text))
        }
        if end == .declined, target != .coordinatorIfFree { for command in commands { command.mayJoin = false } }
        if end == .nextRunsAlone, count < jobs.count {
            let stopped = commands[jobs[count]]
            stopped.mayJoin = false
            if case .script(let call) = stopped.work { call.noteStopInSequence() }
        }
        (count == jobs.count ? shared.sequences.complete : shared.sequences.stopped).add()
        shared.sequences.commands.add(UInt64(count))
        session.sequencer.endSequence(to: target, sent: jobs.count, answered: count)
    }

    private func fail(_ jobs: [Int], with error: ServiceError) {
        guard !leavesOrdinaryPaths(error) else {
            return receive(OwnedReply(copying: .declined), jobs: jobs)
        }
        // Reads that no write of the sequence follows can be repeated.
        let jobs = jobs.prefix(jobs.lastIndex { commands[$0].requestKind != .read }.map { $0 + 1 } ?? 0)
        for command in commands { command.mayJoin = false }
        // These commands may have run, so the `WriteGuard` must not refuse them behind each other.
        for position in jobs { commands[position].isAnswered = true }
        for position in jobs where !session.isClosed { answer(commands[position], with: .failed(error)) }
        shared.sequences.failed.add()
        session.sequencer.endSequence(to: target, sent: jobs.count, answered: jobs.count)
    }

    /// Whether the error proves that nothing was done, and need not apply to every command.
    private func leavesOrdinaryPaths(_ error: ServiceError) -> Bool {
        switch error.code {
        case .notLeader, .moving, .overloaded, .diskFull, .tooLarge, .permissionDenied, .unauthenticated: true
        // In one group, each command would wait just as long for the same error.
        case .noLeader, .unavailable, .timeout: target != .groups
        default: plantedBugs.contains(.resendsUnknownSequence)
        }
    }

    private func publishMessages(among commands: ArraySlice<WaitingCommand>) {
        for command in commands where !command.isAnswered {
            guard case .message(let publish) = command.work else { continue }
            command.isAnswered = true
            publish()
        }
    }

    private func answer(_ command: WaitingCommand, with reply: borrowing Reply) {
        command.isAnswered = true
        if case .script(let call) = command.work {
            // The call takes its error in a later task, when the `Sequencer` no longer knows its keys.
            if let error = reply.refusal { session.writeGuard.noteFailure(of: command.number, error) }
            return call.complete(0, reply)
        }
        guard case .requests(let requests, _) = command.work else { return }
        session.pipeline.countSubmitted(requests, of: command.number)
        var items = requests.items[...]
        guard items.count > 1, reply.outcome == .done else {
            for item in items { session.replies.receive(item.tag, reply) }
            return
        }
        try? ReplyFormat.decode(reply.value ?? .empty) { _, part in
            if let item = items.popFirst() { session.replies.receive(item.tag, part) }
        }
        for item in items { session.replies.receive(item.tag, .failed(Self.incomplete)) }
    }

    private static let incomplete = ServiceError(.internalError, "the leader's answer is incomplete")
}

/// The scripts whose sources a sequence carries.
private struct SentSources {
    private var scripts: Set<ObjectIdentifier> = []
    private var byteCount = 0

    /// Adds a script, unless it is there already or the sources would be too long together.
    mutating func admit(_ script: CachedScript) -> Bool {
        guard byteCount + script.source.count <= CachedScript.bytesMax,
            scripts.insert(ObjectIdentifier(script)).inserted
        else { return false }
        byteCount += script.source.count
        return true
    }
}
