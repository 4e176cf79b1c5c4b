import KVAccess
import KVBase
import KVRequests
import NIOCore

extension CommandGroup {
    /// Commands that set up, inspect and close connections.
    static let connection = CommandGroup("connection", category: .connection, commands: entries, refused: refusals)
}

private let entries: [Command] = [
    Command(
        "ping",
        -1,
        [.fast, .allowedInScripts],
        routing: .allShards(.allSucceeded),
        "Returns PONG or the argument."
    ) { (client, arguments) throws(RESPError) in
        try client.ping(arguments)
    },
    Command("echo", 2, [.fast, .allowedInScripts], "Returns the argument.") { (client, arguments) throws(RESPError) in
        try client.echo(arguments)
    },
    Command("select", 2, [.fast, .loading, .allowedInScripts], "Chooses one of the databases 0 to 15.") {
        (client, arguments) throws(RESPError) in
        try client.select(arguments)
    },
    Command("quit", -1, [.fast, .loading, .transaction, .open], "Closes the connection.") {
        (client, arguments) throws(RESPError) in
        try client.quit(arguments)
    },
    Command("reset", 1, [.fast, .loading, .transaction, .open, .waitsForWatch], "Resets the connection's state.") {
        (client, arguments) throws(RESPError) in
        try client.resetConnection(arguments)
    },
    Command("auth", -2, [.fast, .loading, .alone, .open], "Authenticates the connection.") {
        (client, arguments) throws(RESPError) in
        try client.authenticate(arguments)
    },
    Command("hello", -1, [.fast, .loading, .alone, .open], "Selects the protocol version and describes the server.") {
        (client, arguments) throws(RESPError) in
        try client.hello(arguments)
    },
    Command("client", -2, [.loading], subcommands: clientSubcommands, "Names and lists connections.") {
        (client, arguments) throws(RESPError) in
        try client.client(arguments)
    },
]

private let clientSubcommands: [Subcommand] = [
    Subcommand("caching", 3, "CACHING YES|NO", "Tracks or skips the keys of the next command, with OPTIN or OPTOUT."),
    Subcommand("getname", 2, "GETNAME", "Returns the name of this connection."),
    Subcommand(
        "getredir",
        2,
        "GETREDIR",
        "Returns the client that gets the invalidations: 0 for this one, -1 for none."
    ),
    Subcommand("id", 2, "ID", "Returns this connection's id."),
    Subcommand("info", 2, "INFO", "Returns the line of this connection in CLIENT LIST."),
    Subcommand(
        "kill",
        -3,
        categories: [.admin, .dangerous],
        "KILL address:port | [ID n] [ADDR address:port] [LADDR address:port] [USER name] [TYPE type] [MAXAGE s] [SKIPME yes|no]",
        "Closes the connections that match all filters; administrators only."
    ),
    Subcommand(
        "list",
        -2,
        categories: [.admin, .dangerous],
        "LIST [TYPE normal|master|replica|pubsub | ID n …]",
        "Lists the connections; administrators only."
    ),
    Subcommand("unblock", -3, "UNBLOCK id [TIMEOUT|ERROR]", "Ends the wait of a blocked client."),
    Subcommand(
        "no-evict",
        3,
        categories: [.admin, .dangerous],
        "NO-EVICT ON|OFF",
        "Exempts an administrator's connection from maxmemory-clients."
    ),
    Subcommand("no-touch", 3, "NO-TOUCH ON|OFF", "Changes nothing: no access times are kept."),
    Subcommand(
        "pause",
        -3,
        categories: [.admin, .dangerous],
        "PAUSE milliseconds [WRITE|ALL]",
        "Holds back the commands of this node's Redis clients; administrators only."
    ),
    Subcommand("reply", 3, "REPLY ON|OFF|SKIP", "Turns replies on or off, or skips the next one."),
    Subcommand("setinfo", 4, "SETINFO LIB-NAME|LIB-VER text", "Says which library the client uses."),
    Subcommand("setname", 3, "SETNAME name", "Names this connection."),
    Subcommand(
        "tracking",
        -3,
        "TRACKING ON|OFF [REDIRECT id] [BCAST] [PREFIX prefix …] [OPTIN] [OPTOUT] [NOLOOP]",
        "Reports changes to the keys that this client may have cached."
    ),
    Subcommand("trackinginfo", 2, "TRACKINGINFO", "Returns the tracking options of this connection."),
    Subcommand("unpause", 2, categories: [.admin, .dangerous], "UNPAUSE", "Ends a pause; administrators only."),
    .help,
]

private let refusals: [RefusedCommands] = []

// MARK: Handlers

extension RESPConnection {
    fileprivate func ping(_ arguments: Arguments) throws(RESPError) {
        guard arguments.count <= 2 else { throw .wrongArity("ping") }
        if isInSubscriberMode, capture == nil { return pingAsSubscriber(arguments) }
        reply { output, _ in
            if arguments.count == 2 { output.writeBulk(arguments[1]) } else { output.writeStaticString("+PONG\r\n") }
        }
    }

    fileprivate func echo(_ arguments: Arguments) throws(RESPError) {
        reply { output, _ in output.writeBulk(arguments[1]) }
    }

    fileprivate func quit(_ arguments: Arguments) throws(RESPError) {
        replyOK()
        closeWhenAnswered()
    }

    fileprivate func resetConnection(_ arguments: Arguments) throws(RESPError) {
        // Earlier commands still run as the previous user.
        submitBatch()
        stopListening()
        isRESP3 = false
        consistency = .linearizable
        database = .first
        resumeReplies()
        stopMonitoring()
        isEvictable = true
        queue = nil
        watch.removeAll()
        service.begin(as: nil)
        limitStranger()
        // The client library has not changed.
        info.names.withLock { names in
            names = ClientInfo.Names(libraryName: names.libraryName, libraryVersion: names.libraryVersion)
        }
        reply { output, _ in output.writeSimple("RESET") }
    }

    /// AUTH [user] password; without a user it is `default`.
    fileprivate func authenticate(_ arguments: Arguments) throws(RESPError) {
        guard arguments.count <= 3 else { throw .syntax }
        let name = arguments.count == 3 ? arguments.text(1) : "default"
        if isDefaultOpen, name == "default" {
            guard arguments.count == 3 else {
                throw .line(
                    "ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration"
                        + " is correct?"
                )
            }
            return replyOK()
        }
        try prove(name, [UInt8](arguments[arguments.count - 1])) { output, _ in output.writeStaticString("+OK\r\n") }
    }

    /// Whether the user `default` accepts any password, as it does in Redis until it has one.
    ///
    /// Programs that are configured with a password therefore work with a server that requires none.
    private var isDefaultOpen: Bool {
        guard let control = shared.authenticator?.control else { return true }
        return !control.isRequired && control.user("default") == nil
    }

    /// HELLO [protocol [AUTH user password] [SETNAME name]].
    fileprivate func hello(_ arguments: Arguments) throws(RESPError) {
        var version: Int64?
        var name: String?
        var credentials: (name: String, password: [UInt8])?
        if arguments.count > 1 {
            guard let number = decimal(arguments[1]) else {
                throw .line("ERR Protocol version is not an integer or out of range")
            }
            guard number == 2 || number == 3 else { throw .line("NOPROTO unsupported protocol version") }
            version = number
        }
        var index = 2
        while index < arguments.count {
            if arguments.matches(index, "AUTH"), index + 2 < arguments.count {
                credentials = (arguments.text(index + 1), [UInt8](arguments[index + 2]))
                index += 3
            } else if arguments.matches(index, "SETNAME"), index + 1 < arguments.count {
                name = try Self.clientName(arguments, index + 1)
                index += 2
            } else {
                throw .line("ERR Syntax error in HELLO option '\(arguments.text(index))'")
            }
        }
        let wanted = version.map { $0 == 3 } ?? isRESP3
        if let credentials, !isDefaultOpen || credentials.name != "default" {
            try prove(credentials.name, credentials.password) { [self, name] output, _ in
                greet(&output, isRESP3: wanted, name)
            }
        } else if service.isLocked {
            throw .line(
                "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> <pass>"
                    + " option can be used to authenticate the client and select the RESP protocol version at the same time"
            )
        } else {
            isRESP3 = wanted
            reply { [self, name] output, _ in greet(&output, isRESP3: wanted, name) }
        }
    }

    /// Applies the options of HELLO and writes its reply.
    private func greet(_ output: inout ByteBuffer, isRESP3: Bool, _ name: String?) {
        self.isRESP3 = isRESP3
        info.names.withLock { names in
            names.isRESP3 = isRESP3
            if let name { names.name = name }
        }
        output.writeMapHead(7, isRESP3: isRESP3)
        output.writeBulk("server")
        output.writeBulk("redis")
        output.writeBulk("version")
        output.writeBulk(redisVersion)
        output.writeBulk("proto")
        output.writeNumber(isRESP3 ? 3 : 2)
        output.writeBulk("id")
        output.writeNumber(Int64(clamping: info.id))
        output.writeBulk("mode")
        output.writeBulk(shared.settings.isRedirecting ? "cluster" : "standalone")
        output.writeBulk("role")
        // Redis says "replica" here and "slave" everywhere else.
        output.writeBulk(shared.clusterMap.map { $0.own == nil } == true ? "replica" : "master")
        output.writeBulk("modules")
        output.writeArrayHead(0)
    }

    fileprivate func client(_ arguments: Arguments) throws(RESPError) {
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
        } else if arguments.matches(1, "INFO") {
            tell(of: [info])
        } else if arguments.matches(1, "LIST") || arguments.matches(1, "KILL") {
            guard service.isAdministrator else {
                throw .line("NOPERM only administrators may list or close other connections")
            }
            if arguments.matches(1, "KILL") { audit(arguments) }
            if arguments.matches(1, "LIST") { try listClients(arguments) } else { try killClients(arguments) }
        } else if arguments.matches(1, "UNBLOCK") {
            try unblockClient(arguments)
        } else if arguments.matches(1, "REPLY") {
            try setReplyMode(arguments)
        } else if arguments.matches(1, "PAUSE") || arguments.matches(1, "UNPAUSE") {
            try pauseClients(arguments)
        } else if try !runTrackingSubcommand(arguments) {
            // NO-EVICT and NO-TOUCH.
            guard arguments.matches(2, "ON") || arguments.matches(2, "OFF") else { throw .syntax }
            if arguments.matches(1, "NO-EVICT") {
                isEvictable = arguments.matches(2, "OFF") || !service.isAdministrator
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
            throw .line("ERR Unrecognized option '\(arguments.text(2))'")
        }
        replyOK()
    }

    /// Names go into CLIENT LIST's lines: printable ASCII without spaces.
    private static func clientName(_ arguments: Arguments, _ index: Int) throws(RESPError) -> String {
        guard arguments[index].count <= 256, arguments[index].allSatisfy({ $0 >= 0x21 && $0 <= 0x7e }) else {
            throw .line("ERR Client names cannot contain spaces, newlines or special characters.")
        }
        return arguments.text(index)
    }

    fileprivate func tell(of clients: [ClientInfo]) {
        // The listing includes the current command.
        noteBurst()
        noteLoad()
        let now = shared.settings.now()
        let text = clients.map { $0.line(now: now, shared.table) + "\n" }.joined()
        reply { output, isRESP3 in output.writeText(text, isRESP3: isRESP3) }
    }

    /// CLIENT LIST [TYPE type | ID id …].
    fileprivate func listClients(_ arguments: Arguments) throws(RESPError) {
        if arguments.count == 2 { return tell(of: shared.clients) }
        if arguments.count == 4, arguments.matches(2, "TYPE") {
            return tell(of: shared.clients.filter(try typeFilter(arguments, 3)))
        }
        guard arguments.count > 3, arguments.matches(2, "ID") else { throw .syntax }
        var asked: Set<UInt64> = []
        for index in 3..<arguments.count {
            guard let id = decimal(arguments[index]), id > 0 else { throw .line("ERR Invalid client ID") }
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
        else { throw .line("ERR Unknown client type '\(arguments.text(index))'") }
        return { _ in false }
    }

    /// CLIENT KILL address, or CLIENT KILL [ID id] [ADDR address] [LADDR address] [USER name] [TYPE type] [SKIPME yes|no].
    fileprivate func killClients(_ arguments: Arguments) throws(RESPError) {
        let chosen = try arguments.count == 3 ? ClientChoice(address: arguments.text(2)) : choice(arguments)
        let own = info.id
        let found = shared.connections.filter { connection in
            chosen.includes(connection.info) && !(chosen.sparesOwn && connection.info.id == own)
        }
        for connection in found where connection !== self {
            connection.loop.eventLoop.execute { connection.closeNow() }
        }
        if arguments.count == 3, found.isEmpty { throw .line("ERR No such client") }
        reply { [isLegacy = arguments.count == 3] output, _ in
            if isLegacy { output.writeStaticString("+OK\r\n") } else { output.writeNumber(Int64(found.count)) }
        }
        if found.contains(where: { $0 === self }) { closeWhenAnswered() }
    }

    private func choice(_ arguments: Arguments) throws(RESPError) -> ClientChoice {
        var chosen = ClientChoice(sparesOwn: true)
        for index in stride(from: 2, to: arguments.count, by: 2) {
            guard index + 1 < arguments.count else { throw .syntax }
            if arguments.matches(index, "ID") {
                guard let id = decimal(arguments[index + 1]), id > 0 else {
                    throw .line("ERR client-id should be greater than 0")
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
                guard shared.isUser(name) else { throw .line("ERR No such user '\(name)'") }
                chosen.user = name
            } else if arguments.matches(index, "MAXAGE") {
                guard let seconds = decimal(arguments[index + 1]) else {
                    throw .line("ERR maxage is not an integer or out of range")
                }
                guard seconds > 0 else { throw .line("ERR maxage should be greater than 0") }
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
    /// In milliseconds since 1970.
    var connectedBy = UInt64.max
    var hasType: (ClientInfo) -> Bool = { _ in true }
    var sparesOwn = false

    func includes(_ info: ClientInfo) -> Bool {
        hasType(info) && (id.map { $0 == info.id } ?? true) && (address.map { $0 == info.remoteAddress } ?? true)
            && info.connectedAt <= connectedBy && (localAddress.map { $0 == info.localAddress } ?? true)
            && (user.map { name in info.names.withLock { $0.user == name } } ?? true)
    }
}
