import KVAccess
import KVBase
import KVRequests
import NIOCore

// KV.SESSION: writes that take effect once, however often they are sent.
//
//   KV.SESSION OPEN [milliseconds [key]]   returns a session id; with a key, the session covers only that key's slot
//   KV.SESSION KEEP session                renews the session; returns 1, or 0 if it is unknown or has expired
//   KV.SESSION CLOSE session               ends the session; returns 1 or 0 like KEEP
//   KV.SESSION DO session sequence lowest command [argument …]   runs a write, or EXEC, and returns its reply
//
// A retry sends the same session and sequence, and gets the first reply. `lowest` is the lowest sequence that the
// client still waits for. An unknown or expired session gets -UNKNOWN, and nothing is done.
// These sessions are stored in the cluster, and are unrelated to `RedisSession`.

extension CommandGroup {
    /// KV.SESSION, which COMMAND DOCS lists as a server command.
    static let session = CommandGroup(
        "server",
        reasonAgainstScripts: "a script is already a transaction",
        commands: entries
    )
}

private let entries: [Command] = [
    Command(
        "kv.session",
        -2,
        [.write, .transaction],
        "Manages sessions, in which a retried write takes effect only once."
    ) { (session, arguments) throws(RESPError) in
        try SessionCommands(session: session).manage(arguments)
    }.ordered { $0.count > 1 && $0.matches(1, "DO") ? .write : .alone }
]

// MARK: Handlers

struct SessionCommands: CommandHandlers {
    let session: RedisSession

    fileprivate func manage(_ arguments: Arguments) throws(RESPError) {
        if arguments.matches(1, "DO"), arguments.count >= 6 { return try doInSession(arguments) }
        guard !session.transaction.isOpen else {
            throw .own("ERR inside MULTI, KV.SESSION is only allowed as KV.SESSION DO … EXEC")
        }
        if arguments.matches(1, "OPEN"), arguments.count <= 4 {
            try openSession(arguments)
        } else if arguments.matches(1, "KEEP"), arguments.count == 3 {
            submit(.keepSession(try sessionNumber(arguments, 2)))
        } else if arguments.matches(1, "CLOSE"), arguments.count == 3 {
            submit(.endSession(try sessionNumber(arguments, 2)))
        } else {
            throw .own(
                "ERR KV.SESSION takes OPEN [ms [key]], KEEP session, CLOSE session, or DO session sequence lowest command …"
            )
        }
    }

    private func openSession(_ arguments: Arguments) throws(RESPError) {
        var life = SessionLimits.lifeMillisecondsDefault
        if arguments.count >= 3 {
            guard let asked = UInt64(arguments.text(2)), SessionLimits.lifeMilliseconds.contains(asked) else {
                let bounds = SessionLimits.lifeMilliseconds
                throw .own(
                    "ERR a session's time to live must be between \(bounds.lowerBound) and \(bounds.upperBound) ms"
                )
            }
            life = asked
        }
        let slot = arguments.count == 4 ? Slot(key: arguments[3]) : nil
        let id = SessionHome.makeID(from: shared.settings.random(), naming: slot)
        let sequence = expectCustom()
        let answer: @Sendable (Result<Bool, ServiceError>) -> Void = { result in
            switch result {
            case .failure(let error): fail(sequence, error)
            case .success: finish(sequence) { output, _ in output.writeNumber(Int64(id)) }
            }
        }
        if arguments.count == 4 {
            service.openSession(id, lifeMilliseconds: life, for: arguments[3], completion: answer)
        } else {
            service.submit(.openSession(id, lifeMilliseconds: life), completion: answer)
        }
    }

    private func submit(_ request: ShardRequest) {
        let sequence = expectCustom()
        service.submit(request) { result in
            guard let isDone = session.replies.value(of: result, orFail: sequence) else { return }
            finish(sequence) { output, _ in output.writeNumber(isDone ? 1 : 0) }
        }
    }

    private func sessionNumber(_ arguments: Arguments, _ index: Int) throws(RESPError) -> UInt64 {
        guard let number = UInt64(arguments.text(index)) else {
            throw .own("ERR session ids and sequence numbers must be unsigned integers")
        }
        return number
    }

    private func doInSession(_ arguments: Arguments) throws(RESPError) {
        let id = try sessionNumber(arguments, 2)
        let stamp = SessionStamp(
            session: Ownership.session(id, of: service.name),
            sequence: try sessionNumber(arguments, 3),
            lowestOutstanding: try sessionNumber(arguments, 4)
        )
        guard stamp.sequence > 0, stamp.lowestOutstanding <= stamp.sequence else {
            throw .own("ERR 'sequence' must be at least 1, and 'lowest' must not exceed it")
        }
        let table = shared.table
        let inner = arguments.dropping(5)
        guard let index = table.find(inner[0]) else { throw .own("ERR unknown command '\(inner.text(0))'") }
        let command = table.commands[index]
        guard command.accepts(argumentCount: inner.count) else { throw .wrongArity(command.name) }
        if let message = session.authorization.refusal(of: index, inner, .toplevel) {
            if command.name == "exec" { session.transaction.reset() }
            throw .own("NOPERM \(message)")
        }
        if command.name == "exec" { return try session.transaction.exec(in: stamp, home: SessionHome(of: id)) }
        guard !session.transaction.isOpen else {
            throw .own("ERR inside MULTI, KV.SESSION is only allowed as KV.SESSION DO … EXEC")
        }
        guard command.flags.isDisjoint(with: [.blocking, .script]) else {
            throw .own("ERR a session cannot hold '\(command.name)': send it without a session")
        }
        let namesKeys = command.keys.first > 0 || command.keys.countedStep != nil
        guard command.flags.contains(.write), namesKeys, !command.flags.contains(.transaction) else {
            throw .own("ERR '\(command.name)' does not write a key: send it without a session")
        }
        if session.admission.hasDataLimit { try session.admission.refuseIfGrowing(index, inner) }
        if session.admission.lacksReplicas { throw ReplicaMinimum.refusal }
        let first = batch.items.count
        let capture = Capture()
        capture.isSingle = true
        session.destination.run(index, inner, capture)
        if let refusal = capture.refusal, batch.items.count == first { throw refusal }
        guard let part = capture.parts.first, part.requests > 0 else {
            return reply(.failed) { output, _ in
                if let answer = capture.parts.first?.answer { output.writeImmutableBuffer(answer) }
            }
        }
        guard batch.items[first...].allSatisfy(\.operation.mayBeOnce) else {
            batch.removeItems(from: first)
            throw .crossSlot
        }
        if part.requests == 1 {
            // The replies of MSET and DEL are put together from parts, even if there is only one.
            let tag =
                part.shape == .allOK || part.shape == .sum
                ? expect(parts: 1, part.shape, .write)
                : part.detail.map { expect(part.shape, .write, $0) } ?? expect(part.shape, .write)
            return batch.putLastInSession(stamp, tag: tag)
        }
        let slot = batch.items[first].slot
        guard batch.items[first...].allSatisfy({ $0.slot == slot }) else {
            batch.removeItems(from: first)
            throw .crossSlot
        }
        let detail = Aggregate(parts: 1, keepsValues: false)
        detail.capture = capture
        let tag = expect(.transaction, .write, detail)
        _ = batch.joinAsTransaction(from: first, flags: .allOrNothing, tag: tag)
        batch.putLastInSession(stamp)
    }
}
