import KVAccess
import KVRequests
import NIOCore
import Synchronization

struct ClientCommands: CommandHandlers {
    let session: RedisSession

    /// Longer pauses are cut to a year, so that a deadline cannot overflow.
    private static let pauseMillisecondsMax: Int64 = 365 * 86_400_000

    /// CLIENT UNBLOCK id [TIMEOUT | ERROR].
    private func unblockClient(_ arguments: Arguments) throws(RESPError) {
        guard arguments.count <= 4 else { throw .syntax }
        let isError = arguments.count == 4 && arguments.matches(3, "ERROR")
        guard arguments.count == 3 || isError || arguments.matches(3, "TIMEOUT") else {
            throw .own("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR")
        }
        let id = try arguments.integer(2)
        let target = shared.sessions.first { $0.info.id == id && $0.info.names.withLock(\.isBlocked) }
        // Ordinary users may unblock their own connections, because client libraries rely on that.
        guard service.mayAdminister || target == nil || target?.service.name == service.name else {
            throw .own("NOPERM only administrators may unblock the connections of other users")
        }
        target?.loop.eventLoop.execute {
            target?.blocking.interrupt(isError ? "UNBLOCKED client unblocked via CLIENT UNBLOCK" : nil)
        }
        reply { output, _ in output.writeNumber(target == nil ? 0 : 1) }
    }

    /// CLIENT PAUSE milliseconds [WRITE|ALL], and CLIENT UNPAUSE.
    private func pauseClients(_ arguments: Arguments) throws(RESPError) {
        guard service.mayAdminister else { throw .own("NOPERM only administrators may pause clients") }
        if arguments.matches(1, "UNPAUSE") {
            shared.oversight.pause.end()
        } else {
            let isWrite = arguments.count == 4 && arguments.matches(3, "WRITE")
            guard arguments.count == 3 || isWrite || (arguments.count == 4 && arguments.matches(3, "ALL")) else {
                throw .own("ERR CLIENT PAUSE mode must be WRITE or ALL")
            }
            let duration = TimeAmount.milliseconds(min(try arguments.timeout(2), Self.pauseMillisecondsMax))
            shared.oversight.pause.begin(isWrite ? .write : .all, for: duration, on: loop.eventLoop)
        }
        session.auditor.audit(
            action: "CLIENT \(arguments.text(1).uppercased())",
            subject: (2..<arguments.count).map(arguments.text).joined(separator: " ")
        )
        replyOK()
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
            tell(of: [info])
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

    private func tell(of clients: [ClientInfo]) {
        // Update this session's statistics first, so that the listing reflects the command that is running now.
        session.statistics.noteBurst()
        session.statistics.noteLoad()
        let now = shared.settings.now()
        let text = clients.map { $0.line(now: now, shared.table) + "\n" }.joined()
        reply { output, isRESP3 in output.writeText(text, isRESP3: isRESP3) }
    }

    /// CLIENT LIST [TYPE type | ID id …].
    private func listClients(_ arguments: Arguments) throws(RESPError) {
        if arguments.count == 2 { return tell(of: shared.clients) }
        if arguments.count == 4, arguments.matches(2, "TYPE") {
            return tell(of: shared.clients.filter(try typeFilter(arguments, 3)))
        }
        guard arguments.count > 3, arguments.matches(2, "ID") else { throw .syntax }
        var asked: Set<UInt64> = []
        for index in 3..<arguments.count {
            guard let id = decimal(arguments[index]), id > 0 else { throw .own("ERR Invalid client ID") }
            asked.insert(UInt64(id))
        }
        tell(of: shared.clients.filter { asked.contains($0.id) })
    }

    /// Parses a client type; subscribers are of the type `pubsub`, and all other connections are `normal`.
    private func typeFilter(_ arguments: Arguments, _ index: Int) throws(RESPError) -> (ClientInfo) -> Bool {
        let wantsSubscribers = arguments.matches(index, "PUBSUB")
        if wantsSubscribers || arguments.matches(index, "NORMAL") {
            return { $0.names.withLock { $0.listening.isSubscriber } == wantsSubscribers }
        }
        guard
            arguments.matches(index, "MASTER") || arguments.matches(index, "REPLICA")
                || arguments.matches(index, "SLAVE")
        else { throw .own("ERR Unknown client type '\(arguments.text(index))'") }
        return { _ in false }
    }

    /// CLIENT KILL address, or CLIENT KILL [ID id] [ADDR address] [LADDR address] [USER name] [TYPE type] [SKIPME
    /// yes|no].
    private func killClients(_ arguments: Arguments) throws(RESPError) {
        let chosen = try arguments.count == 3 ? ClientChoice(address: arguments.text(2)) : choice(arguments)
        let own = info.id
        let found = shared.sessions.filter { chosen.includes($0.info) && !(chosen.sparesOwn && $0.info.id == own) }
        for other in found where other !== session { other.closeSoon() }
        if arguments.count == 3, found.isEmpty { throw .own("ERR No such client") }
        reply { [isLegacy = arguments.count == 3] output, _ in
            if isLegacy { output.writeStaticString("+OK\r\n") } else { output.writeNumber(Int64(found.count)) }
        }
        if found.contains(where: { $0 === session }) { session.closeWhenAnswered() }
    }

    private func choice(_ arguments: Arguments) throws(RESPError) -> ClientChoice {
        var chosen = ClientChoice(sparesOwn: true)
        for index in stride(from: 2, to: arguments.count, by: 2) {
            guard index + 1 < arguments.count else { throw .syntax }
            if arguments.matches(index, "ID") {
                guard let id = decimal(arguments[index + 1]), id > 0 else {
                    throw .own("ERR client-id should be greater than 0")
                }
                chosen.id = UInt64(id)
            } else if arguments.matches(index, "TYPE") {
                chosen.hasType = try typeFilter(arguments, index + 1)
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
                let now = shared.settings.now()
                chosen.connectedBy = now - min(now / 1_000, UInt64(seconds)) * 1_000
            } else if arguments.matches(index, "SKIPME") {
                guard arguments.matches(index + 1, "YES") || arguments.matches(index + 1, "NO") else { throw .syntax }
                chosen.sparesOwn = arguments.matches(index + 1, "YES")
            } else {
                throw .syntax
            }
        }
        return chosen
    }
}

/// The filters of CLIENT KILL; a connection must match all of them.
private struct ClientChoice {
    var id: UInt64?
    var address: String?
    var localAddress: String?
    var user: String?
    /// Matches only clients that connected at or before this time, in milliseconds since 1970.
    var connectedBy = UInt64.max
    var hasType: (ClientInfo) -> Bool = { _ in true }
    var sparesOwn = false

    func includes(_ info: ClientInfo) -> Bool {
        hasType(info) && (id.map { $0 == info.id } ?? true) && (address.map { $0 == info.remoteAddress } ?? true)
            && info.connectedAt <= connectedBy && (localAddress.map { $0 == info.localAddress } ?? true)
            && (user.map { name in info.names.withLock { $0.user == name } } ?? true)
    }
}
