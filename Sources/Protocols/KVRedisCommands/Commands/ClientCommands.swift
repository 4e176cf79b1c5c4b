import KVAccess
import KVBase
import KVRequests
import NIOCore
import Synchronization

struct ClientCommands: CommandHandlers {
    let session: RedisSession

    private typealias AnswerWriter = @Sendable (ClientAnswer, inout ByteBuffer, _ isRESP3: Bool) -> Void

    /// Throws inside a transaction, whose commands cannot wait for other nodes.
    func requireOwnReply() throws(RESPError) {
        guard session.destination.isCapturing else { return }
        throw .line(
            "ERR this CLIENT command needs the other nodes, so it is not allowed inside MULTI; send it on its own"
        )
    }

    /// Carries out an order at every node that it may concern, and replies.
    ///
    /// If `refusal` returns an error for the answer, the client gets that error instead.
    private func run(
        _ order: ClientOrder,
        refusal: @escaping @Sendable (ClientAnswer) -> RESPError? = { _ in nil },
        _ write: @escaping AnswerWriter
    ) throws(RESPError) {
        let directory = shared.directory
        // The status may lack a new member, so only a transaction relies on it.
        let isShared = session.destination.isCapturing ? directory.mayHaveOtherNodes : directory.isShared
        let needsOthers = isShared && order.target.flatMap(shared.session) == nil
        if needsOthers { try requireOwnReply() }
        let (own, stopped) = directory.carryOut(order, on: loop.eventLoop, caller: session)
        guard needsOthers || (!stopped.isEmpty && !session.destination.isCapturing) else {
            directory.complete(order, stopping: stopped) { _ in }
            if let error = refusal(own) { throw error }
            return reply { write(own, &$0, $1) }
        }
        let sequence = expectCustom()
        let answer: ClientDirectory.Completion = { result in
            guard let others = session.replies.value(of: result, orFail: sequence) else { return }
            var all = own
            all.add(others)
            guard let line = refusal(all)?.text else { return finish(sequence) { [all] in write(all, &$0, $1) } }
            session.replies.answer(sequence, .failed) { $0.writeError(line) }
        }
        directory.complete(order, stopping: stopped) { local in
            guard needsOthers else { return answer(local.map { ClientAnswer() }) }
            directory.sendToOthers(order) { others in answer(local.flatMap { others }) }
        }
    }

    /// CLIENT UNBLOCK id [TIMEOUT | ERROR].
    private func unblockClient(_ arguments: Arguments) throws(RESPError) {
        guard arguments.count <= 4 else { throw .syntax }
        let isError = arguments.count == 4 && arguments.matches(3, "ERROR")
        guard arguments.count == 3 || isError || arguments.matches(3, "TIMEOUT") else {
            throw .own("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR")
        }
        let id = UInt64(clamping: try arguments.integer(2))
        // Ordinary users may unblock their own connections, because client libraries rely on that.
        let choice = ClientChoice(ids: [id], user: service.mayAdminister ? nil : service.name)
        let denied = RESPError.own("NOPERM only administrators may unblock the connections of other users")
        try run(
            .unblock(choice, isError: isError),
            refusal: { $0.isDenied ? denied : nil },
            { answer, output, _ in output.writeNumber(Int64(answer.count)) }
        )
    }

    /// CLIENT PAUSE milliseconds [WRITE|ALL], and CLIENT UNPAUSE.
    private func pauseClients(_ arguments: Arguments) throws(RESPError) {
        guard service.mayAdminister else { throw .own("NOPERM only administrators may pause clients") }
        var order = ClientOrder.pause(.none, milliseconds: 0)
        if arguments.matches(1, "PAUSE") {
            let isWrite = arguments.count == 4 && arguments.matches(3, "WRITE")
            guard arguments.count == 3 || isWrite || (arguments.count == 4 && arguments.matches(3, "ALL")) else {
                throw .own("ERR CLIENT PAUSE mode must be WRITE or ALL")
            }
            let milliseconds = min(try arguments.timeout(2), ClientOrder.pauseMillisecondsMax)
            order = .pause(isWrite ? .write : .all, milliseconds: milliseconds)
        }
        try run(order) { _, output, _ in output.writeSimple("OK") }
        session.auditor.audit(
            action: "CLIENT \(arguments.text(1).uppercased())",
            subject: (2..<arguments.count).map(arguments.text).joined(separator: " ")
        )
    }

    func clientInTransaction(_ arguments: Arguments) throws(RESPError) {
        if arguments.matches(1, "REPLY") { throw .own("ERR CLIENT REPLY is not allowed inside MULTI; send it before") }
        try client(arguments)
        guard arguments.matches(1, "TRACKING"), arguments.matches(2, "ON") else { return }
        // Tracking takes effect only once the other nodes know about it, and a transaction cannot wait for that.
        // Changes may be missed until then, so all cached keys are invalidated afterwards.
        shared.messages.hub.whenSettled { [hub = shared.messages.hub] in hub.invalidateAll() }
    }

    func client(_ arguments: Arguments) throws(RESPError) {
        if isHelp(arguments) { return }
        if arguments.matches(1, "ID") {
            let id = Int64(clamping: info.id)
            reply { output, _ in output.writeNumber(id) }
        } else if arguments.matches(1, "SETNAME") {
            let name = try Self.clientName(arguments, 2)
            info.names.withLock { $0.name = name }
            replyOK()
        } else if arguments.matches(1, "GETNAME") {
            let name = info.names.withLock { $0.name }
            reply { output, isRESP3 in
                if name.isEmpty { output.writeNull(isRESP3: isRESP3) } else { output.writeBulk(name) }
            }
        } else if arguments.matches(1, "SETINFO") {
            try setClientInfo(arguments)
        } else if arguments.matches(1, "CAPA") {
            // Ignore the capability. The only one that Valkey defines lets a replica redirect writes, and here a node
            // forwards them instead.
            replyOK()
        } else if arguments.matches(1, "INFO") {
            try tell(of: ClientChoice(ids: [info.id]))
        } else if arguments.matches(1, "LIST") || arguments.matches(1, "KILL") {
            guard service.mayAdminister else {
                throw .own("NOPERM only administrators may list or close other connections")
            }
            if arguments.matches(1, "KILL") { session.auditor.audit(arguments) }
            if arguments.matches(1, "LIST") { try listClients(arguments) } else { try killClients(arguments) }
        } else if arguments.matches(1, "UNBLOCK") {
            try unblockClient(arguments)
        } else if arguments.matches(1, "REPLY") {
            try session.dispatcher.setReplyMode(arguments)
        } else if arguments.matches(1, "PAUSE") || arguments.matches(1, "UNPAUSE") {
            try pauseClients(arguments)
        } else if try !session.tracking.runTrackingSubcommand(arguments) {
            // NO-EVICT and NO-TOUCH.
            guard arguments.matches(2, "ON") || arguments.matches(2, "OFF") else { throw .syntax }
            if arguments.matches(1, "NO-EVICT") {
                session.memory.setEvictable(arguments.matches(2, "OFF") || !service.mayAdminister)
            }
            replyOK()
        }
    }

    private func setClientInfo(_ arguments: Arguments) throws(RESPError) {
        let value = try Self.clientName(arguments, 3)
        if arguments.matches(2, "LIB-NAME") {
            info.names.withLock { $0.libraryName = value }
        } else if arguments.matches(2, "LIB-VER") {
            info.names.withLock { $0.libraryVersion = value }
        } else {
            throw .own("ERR Unrecognized option '\(arguments.text(2))'")
        }
        replyOK()
    }

    /// Validates a client name; it must be printable ASCII without spaces, because it appears in CLIENT LIST.
    static func clientName(_ arguments: Arguments, _ index: Int) throws(RESPError) -> String {
        guard arguments[index].count <= 256, arguments[index].allSatisfy({ $0 >= 0x21 && $0 <= 0x7e }) else {
            throw .own("ERR Client names cannot contain spaces, newlines or special characters.")
        }
        return arguments.text(index)
    }

    private func tell(of choice: ClientChoice) throws(RESPError) {
        // Update this session's statistics first, so that the listing reflects the command that is running now.
        session.statistics.noteBurst()
        session.statistics.noteLoad()
        try run(.list(choice)) { answer, output, isRESP3 in output.writeText(answer.lines, isRESP3: isRESP3) }
    }

    /// CLIENT LIST [TYPE type | ID id …].
    private func listClients(_ arguments: Arguments) throws(RESPError) {
        if arguments.count == 2 { return try tell(of: ClientChoice()) }
        if arguments.count == 4, arguments.matches(2, "TYPE") {
            return try tell(of: ClientChoice(kind: try kind(arguments, 3)))
        }
        guard arguments.count > 3, arguments.matches(2, "ID") else { throw .syntax }
        var chosen = ClientChoice()
        for index in 3..<arguments.count {
            guard let id = decimal(arguments[index]), id > 0 else { throw .own("ERR Invalid client ID") }
            chosen.ids.insert(UInt64(id))
        }
        try tell(of: chosen)
    }

    /// Parses a client type; subscribers are of the type `pubsub`, and all other connections are `normal`.
    private func kind(_ arguments: Arguments, _ index: Int) throws(RESPError) -> ClientChoice.Kind {
        if arguments.matches(index, "PUBSUB") { return .pubsub }
        if arguments.matches(index, "NORMAL") { return .normal }
        guard
            arguments.matches(index, "MASTER") || arguments.matches(index, "REPLICA")
                || arguments.matches(index, "SLAVE")
        else { throw .own("ERR Unknown client type '\(arguments.text(index))'") }
        return .replication
    }

    /// CLIENT KILL address, or CLIENT KILL [ID id] [ADDR address] [LADDR address] [USER name] [TYPE type] [SKIPME
    /// yes|no].
    private func killClients(_ arguments: Arguments) throws(RESPError) {
        let isLegacy = arguments.count == 3
        let chosen = try isLegacy ? ClientChoice(address: arguments.text(2)) : choice(arguments)
        try run(
            .kill(chosen),
            refusal: { isLegacy && $0.count == 0 ? .own("ERR No such client") : nil },
            { answer, output, _ in
                if isLegacy { output.writeSimple("OK") } else { output.writeNumber(Int64(answer.count)) }
            }
        )
        if chosen.includes(info, now: shared.settings.now()) { session.closeWhenAnswered() }
    }

    private func choice(_ arguments: Arguments) throws(RESPError) -> ClientChoice {
        var chosen = ClientChoice(spared: info.id)
        for index in stride(from: 2, to: arguments.count, by: 2) {
            guard index + 1 < arguments.count else { throw .syntax }
            if arguments.matches(index, "ID") {
                guard let id = decimal(arguments[index + 1]), id > 0 else {
                    throw .own("ERR client-id should be greater than 0")
                }
                chosen.ids = [UInt64(id)]
            } else if arguments.matches(index, "TYPE") {
                chosen.kind = try kind(arguments, index + 1)
            } else if arguments.matches(index, "ADDR") {
                chosen.address = arguments.text(index + 1)
            } else if arguments.matches(index, "LADDR") {
                chosen.localAddress = arguments.text(index + 1)
            } else if arguments.matches(index, "USER") {
                let name = arguments.text(index + 1)
                guard shared.isUser(name) else { throw .own("ERR No such user '\(name)'") }
                chosen.user = name
            } else if arguments.matches(index, "MAXAGE") {
                guard let seconds = decimal(arguments[index + 1]) else {
                    throw .own("ERR maxage is not an integer or out of range")
                }
                guard seconds > 0 else { throw .own("ERR maxage should be greater than 0") }
                chosen.ageSecondsMin = UInt64(seconds)
            } else if arguments.matches(index, "SKIPME") {
                guard arguments.matches(index + 1, "YES") || arguments.matches(index + 1, "NO") else { throw .syntax }
                chosen.spared = arguments.matches(index + 1, "YES") ? info.id : 0
            } else {
                throw .syntax
            }
        }
        return chosen
    }
}
