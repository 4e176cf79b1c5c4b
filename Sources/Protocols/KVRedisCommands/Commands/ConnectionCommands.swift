import KVAccess
import KVBase
import KVRequests
import KVService
import NIOCore

extension CommandGroup {
    static let connection = CommandGroup("connection", category: .connection, commands: entries, refused: refusals)
}

private let entries: [Command] = [
    Command(
        "ping",
        -1,
        [.fast, .allowedInScripts],
        routing: .allShards(.allSucceeded),
        "Returns PONG or the argument."
    ) { (session, arguments) throws(RESPError) in
        try ConnectionCommands(session: session).pingInCurrentMode(arguments)
    }.nested { (session, arguments) throws(RESPError) in
        try ConnectionCommands(session: session).ping(arguments)
    }.ordered(as: .local),
    Command("echo", 2, [.fast, .allowedInScripts], "Returns the argument.") { (session, arguments) throws(RESPError) in
        try ConnectionCommands(session: session).echo(arguments)
    }.ordered(as: .local),
    Command("select", 2, [.fast, .loading, .allowedInScripts], "Chooses one of the databases 0 to 15.") {
        (session, arguments) throws(RESPError) in
        try session.databases.select(arguments)
    }.nested { (session, arguments) throws(RESPError) in
        try session.databases.selectTentatively(arguments)
    }.ordered(as: .local),
    Command("kv.storedkeys", 1, [.fast, .loading], "Lets keys start with the prefix of another database.") {
        (session, _) throws(RESPError) in
        session.databases.takeStoredKeys(true)
        session.destination.replyOK()
    }.ordered(as: .local),
    Command("quit", -1, [.fast, .loading, .transaction, .open], "Closes the connection.") {
        (session, arguments) throws(RESPError) in
        try ConnectionCommands(session: session).quit(arguments)
    },
    Command("reset", 1, [.fast, .loading, .transaction, .open], "Resets the connection's state.") {
        (session, arguments) throws(RESPError) in
        try ConnectionCommands(session: session).resetConnection(arguments)
    },
    Command("auth", -2, [.fast, .loading, .alone, .open], "Authenticates the connection.") {
        (session, arguments) throws(RESPError) in
        try ConnectionCommands(session: session).authenticate(arguments)
    },
    Command("hello", -1, [.fast, .loading, .alone, .open], "Selects the protocol version and describes the server.") {
        (session, arguments) throws(RESPError) in
        try ConnectionCommands(session: session).hello(arguments)
    },
    Command("client", -2, [.loading], subcommands: clientSubcommands, "Names and lists connections.") {
        (session, arguments) throws(RESPError) in
        try ClientCommands(session: session).client(arguments)
    }.nested { (session, arguments) throws(RESPError) in
        try ClientCommands(session: session).clientInTransaction(arguments)
    }.ordered { arguments in
        // Clients put these two in front of single commands.
        arguments.count > 1 && (arguments.matches(1, "CACHING") || arguments.matches(1, "REPLY")) ? .local : .alone
    },
]

private let clientSubcommands: [Subcommand] = [
    Subcommand("caching", 3, "CACHING YES|NO", "Tracks or skips the keys of the next command, with OPTIN or OPTOUT."),
    Subcommand("capa", -3, "CAPA capability …", "Accepts the client's capabilities; none of them changes a reply."),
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
    Subcommand(
        "unblock",
        -3,
        categories: [.admin, .dangerous],
        "UNBLOCK id [TIMEOUT|ERROR]",
        "Ends the wait of a blocked client."
    ),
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
        "Holds back the commands of Redis clients; administrators only."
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

struct ConnectionCommands: CommandHandlers {
    let session: RedisSession

    fileprivate func ping(_ arguments: Arguments) throws(RESPError) {
        guard arguments.count <= 2 else { throw .wrongArity("ping") }

        reply { output, _ in
            if arguments.count == 2 { output.writeBulk(arguments[1]) } else { output.writeStaticString("+PONG\r\n") }
        }
    }

    fileprivate func pingInCurrentMode(_ arguments: Arguments) throws(RESPError) {
        if session.subscriber.isInSubscriberMode, arguments.count <= 2 {
            pingAsSubscriber(arguments)
        } else {
            try ping(arguments)
        }
    }

    fileprivate func echo(_ arguments: Arguments) throws(RESPError) {
        reply { output, _ in output.writeBulk(arguments[1]) }
    }

    fileprivate func quit(_ arguments: Arguments) throws(RESPError) {
        replyOK()
        session.closeWhenAnswered()
    }

    fileprivate func resetConnection(_ arguments: Arguments) throws(RESPError) {
        session.subscriber.stopListening()
        session.isRESP3 = false
        session.database = .first
        session.databases.takeStoredKeys(false)
        session.dispatcher.resumeReplies()
        session.monitoring.stopMonitoring()
        session.memory.setEvictable(true)
        session.transaction.reset()
        session.authorization.begin(as: nil)
        session.login.startTimeout()
        // Keep the client library's name and version.
        info.names.withLock { names in
            names = ClientInfo.Names(libraryName: names.libraryName, libraryVersion: names.libraryVersion)
        }
        session.followReadMode()
        reply { output, _ in output.writeSimple("RESET") }
    }

    /// Handles `AUTH [user] password`; if the user name is omitted, the user named "default" is assumed.
    fileprivate func authenticate(_ arguments: Arguments) throws(RESPError) {
        guard arguments.count <= 3 else { throw .syntax }
        let name = arguments.count == 3 ? arguments.text(1) : "default"
        if isDefaultOpen, name == "default" {
            guard arguments.count == 3 else {
                throw .own(
                    "ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration"
                        + " is correct?"
                )
            }
            becomeDefault()
            return replyOK()
        }
        try session.login.prove(name, [UInt8](arguments[arguments.count - 1])) { output, _ in
            output.writeStaticString("+OK\r\n")
        }
    }

    /// Whether the user `default` accepts any password, as in a Redis server without a password.
    ///
    /// Programs that are configured with a password therefore work with a server that requires none.
    private var isDefaultOpen: Bool {
        guard let control = shared.authenticator?.control else { return true }
        // If no login is required and `default` has ACL rules, those rules include `nopass`.
        return !control.isRequired && control.user("default").map { $0.rules != nil } != false
    }

    private func becomeDefault() { session.login.become(nil) }

    /// HELLO [protocol [AUTH user password] [SETNAME name]].
    fileprivate func hello(_ arguments: Arguments) throws(RESPError) {
        var version: Int64?
        var name: String?
        var credentials: (name: String, password: [UInt8])?
        if arguments.count > 1 {
            guard let number = decimal(arguments[1]) else {
                throw .own("ERR Protocol version is not an integer or out of range")
            }
            guard number == 2 || number == 3 else { throw .own("NOPROTO unsupported protocol version") }
            version = number
        }
        var index = 2
        while index < arguments.count {
            if arguments.matches(index, "AUTH"), index + 2 < arguments.count {
                credentials = (arguments.text(index + 1), [UInt8](arguments[index + 2]))
                index += 3
            } else if arguments.matches(index, "SETNAME"), index + 1 < arguments.count {
                name = try ClientCommands.clientName(arguments, index + 1)
                index += 2
            } else {
                throw .own("ERR Syntax error in HELLO option '\(arguments.text(index))'")
            }
        }
        let wanted = version.map { $0 == 3 } ?? isRESP3
        if let credentials, !isDefaultOpen || credentials.name != "default" {
            try session.login.prove(credentials.name, credentials.password) { [name] output, _ in
                greet(&output, isRESP3: wanted, name)
            }
        } else if credentials == nil, service.isLocked {
            throw .own(
                "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> <pass>"
                    + " option can be used to authenticate the client and select the RESP protocol version at the same time"
            )
        } else {
            if credentials != nil { becomeDefault() }
            session.isRESP3 = wanted
            reply { [name] output, _ in greet(&output, isRESP3: wanted, name) }
        }
    }

    /// Applies the options of HELLO and writes its reply.
    private func greet(_ output: inout ByteBuffer, isRESP3: Bool, _ name: String?) {
        session.isRESP3 = isRESP3
        info.names.withLock { names in
            names.isRESP3 = isRESP3
            if let name { names.name = name }
        }
        let isSentinel = session.role == .sentinel
        output.writeMapHead(isSentinel ? 6 : 7, isRESP3: isRESP3)
        output.writeBulk("server")
        output.writeBulk("redis")
        output.writeBulk("version")
        output.writeBulk(redisVersion)
        output.writeBulk("proto")
        output.writeNumber(isRESP3 ? 3 : 2)
        output.writeBulk("id")
        output.writeNumber(Int64(clamping: info.id))
        output.writeBulk("mode")
        output.writeBulk(session.role.mode)
        if !isSentinel {
            output.writeBulk("role")
            output.writeBulk(session.role.replication(in: shared.clusterMap).roleInHello)
        }
        output.writeBulk("modules")
        output.writeArrayHead(0)
    }

    /// PING in subscriber mode, where every reply is an array.
    private func pingAsSubscriber(_ arguments: Arguments) {
        reply { output, _ in
            output.writeArrayHead(2)
            output.writeBulk("pong")
            if arguments.count == 2 { output.writeBulk(arguments[1]) } else { output.writeBulk("") }
        }
    }
}
