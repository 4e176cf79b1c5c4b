import KVRequests

/// Everything that the server knows about one command.
struct Command: Sendable {
    struct Flags: OptionSet, Sendable {
        let rawValue: UInt32
        static let readOnly = Flags(rawValue: 1 << 0)
        static let write = Flags(rawValue: 1 << 1)
        static let fast = Flags(rawValue: 1 << 2)
        static let admin = Flags(rawValue: 1 << 3)
        static let loading = Flags(rawValue: 1 << 4)
        /// Sends a message to subscribers.
        static let publishes = Flags(rawValue: 1 << 5)
        /// Inside MULTI, runs immediately instead of being queued.
        static let transaction = Flags(rawValue: 1 << 6)
        /// The command involves more than one shard, so it cannot be part of a transaction's log entry.
        static let alone = Flags(rawValue: 1 << 8)
        /// Allowed before authentication.
        static let open = Flags(rawValue: 1 << 9)
        /// The command has subcommands; `Command.init` sets this flag automatically.
        static let container = Flags(rawValue: 1 << 10)
        /// Runs a script; the second argument is the number of keys that follow.
        static let script = Flags(rawValue: 1 << 12)
        /// Scripts may call the command even though it takes no keys.
        static let allowedInScripts = Flags(rawValue: 1 << 13)
        /// A read whose reply can be too long for a transaction.
        static let mayBeLong = Flags(rawValue: 1 << 14)
        /// The command may have to send several requests, one after another.
        static let inSteps = Flags(rawValue: 1 << 15)
        /// The command may block until an element is available.
        static let blocking = Flags(rawValue: 1 << 24)
    }

    /// Which arguments name channels that the user needs permission for.
    enum PubSubArguments {
        case first, all, patterns
    }

    /// Parses the arguments, then either replies or adds requests to the connection's batch.
    typealias Handler = @Sendable (RedisSession, Arguments) throws(RESPError) -> Void

    /// The command's name, in lower case.
    let name: String
    /// The number of arguments including the name; a negative number is a minimum.
    let arity: Int
    let flags: Flags
    let keys: CommandKeys
    let values: ValuePositions
    let channels: PubSubArguments?
    /// The command's ACL categories, which default to the category of its command group.
    ///
    /// COMMAND also reports the categories that the command's flags imply.
    private(set) var categories: Set<ACLCategory>
    let routing: ClusterRouting?
    /// The subcommands, of which HELP is the last.
    let subcommands: [Subcommand]
    let summary: String
    let handler: Handler
    /// The handler to use inside a transaction or a script.
    ///
    /// It runs `handler` unless the command was declared with `Command.nested`.
    private(set) var nestedHandler: Handler
    private(set) var order: CommandOrder
    /// Chooses the order of one call, if `order` is `.byArguments`.
    private(set) var orderOfCall: (@Sendable (Arguments) -> CommandOrder)?
    /// The group's name in COMMAND DOCS.
    private(set) var group = ""
    /// Why `redis.call` refuses the command, or nil if scripts may call it.
    private(set) var reasonAgainstScripts: String?
    /// Set if the nested handler only passes the arguments to this command, and converts its result in the usual way.
    var collectionCommand: CollectionCommand?

    init(
        _ name: String,
        _ arity: Int,
        _ flags: Flags,
        keys: CommandKeys = .none,
        values: ValuePositions = .none,
        channels: PubSubArguments? = nil,
        categories: Set<ACLCategory> = [],
        routing: ClusterRouting? = nil,
        subcommands: [Subcommand] = [],
        _ summary: String,
        _ handler: @escaping Handler
    ) {
        self.name = name
        self.arity = arity
        self.flags = subcommands.isEmpty ? flags : flags.union(.container)
        self.keys = keys
        self.values = values
        self.channels = channels
        self.categories = categories
        self.routing = routing
        self.subcommands = subcommands
        self.summary = summary
        self.handler = handler
        nestedHandler = handler
        order = CommandOrder(flags: flags, keys: keys)
    }

    /// Returns a copy of this command with another order than its keys imply.
    func ordered(as order: CommandOrder) -> Command {
        var command = self
        command.order = order
        return command
    }

    /// Returns a copy of this command whose order depends on its arguments, which have not been checked yet.
    func ordered(by choose: @escaping @Sendable (Arguments) -> CommandOrder) -> Command {
        var command = ordered(as: .byArguments)
        command.orderOfCall = choose
        return command
    }

    /// Returns a copy of this command that uses the given handler inside transactions and scripts.
    ///
    /// That handler cannot wait, and must defer any side effects outside the store until the commit. Commands that only
    /// add requests or reply immediately need no separate handler.
    func nested(_ handler: @escaping Handler) -> Command {
        var command = self
        (command.nestedHandler, command.collectionCommand) = (handler, nil)
        return command
    }

    /// Returns a copy of this command with these ACL categories instead of its group's.
    func categorized(as categories: Set<ACLCategory>) -> Command {
        var command = self
        command.categories = categories
        return command
    }

    /// Returns a copy of this command with the defaults of its command group filled in.
    func inGroup(_ group: String, category: ACLCategory?, reasonAgainstScripts reason: String) -> Command {
        var command = self
        command.group = group
        if categories.isEmpty, let category { command.categories = [category] }
        if flags.contains(.container) {
            // The commands of a script bypass the dispatcher, but handlers rely on its check of the subcommand.
            command.nestedHandler = { [self] (session, arguments) throws(RESPError) in
                let part = arguments.count > 1 ? indexOfSubcommand(arguments[1]) : nil
                if let error = refusal(ofSubcommand: part, in: arguments, session) { throw error }
                try nestedHandler(session, arguments)
            }
        }
        let worksOnNamedKeys = (keys.first > 0 || keys.areMovable) && !flags.contains(.transaction)
        if worksOnNamedKeys || flags.contains(.allowedInScripts) { return command }
        let worksOnAllKeys = keys.first == 0 && command.categories.contains(.keyspace)
        command.reasonAgainstScripts =
            worksOnAllKeys ? "\(name.uppercased()) works on all keys; send it on its own" : reason
        return command
    }

    func accepts(argumentCount: Int) -> Bool {
        arity >= 0 ? argumentCount == arity : argumentCount >= -arity
    }

    var runsWithoutSubcommand: Bool { subcommands.isEmpty || accepts(argumentCount: 1) }

    /// The subcommand with this name, ignoring case.
    func subcommand(_ word: UnsafeRawBufferPointer) -> Subcommand? {
        indexOfSubcommand(word).map { subcommands[$0] }
    }

    /// The index in `subcommands` of the subcommand with this name, ignoring case.
    func indexOfSubcommand(_ word: UnsafeRawBufferPointer) -> Int? {
        let asked = String(decoding: word.prefix(32), as: UTF8.self).lowercased()
        return subcommands.firstIndex { $0.name == asked }
    }

    /// The error for a subcommand that is unknown or has the wrong arity; `index` comes from `indexOfSubcommand`.
    func refusal(ofSubcommand index: Int?, in arguments: Arguments, _ session: RedisSession) -> RESPError? {
        guard arguments.count > 1 else { return nil }
        guard let found = index.map({ subcommands[$0] }) else {
            let word = String(decoding: arguments[1].prefix(32), as: UTF8.self).lowercased()
            if let line = session.table.refusalLine("\(name)|\(word)") {
                return (name == "cluster" ? session.role.refusalOfClusterCommand(arguments) : nil) ?? .own(line)
            }
            let asked = String(decoding: arguments[1].prefix(128), as: UTF8.self)
            return .own("ERR unknown subcommand '\(asked)'. Try \(name.uppercased()) HELP.")
        }
        return found.accepts(argumentCount: arguments.count) ? nil : .wrongArity("\(name)|\(found.name)")
    }

    /// The flags' names as COMMAND INFO gives them.
    var flagNames: [String] {
        var names: [String] = []
        if flags.contains(.write) { names.append("write") }
        if flags.contains(.readOnly) { names.append("readonly") }
        if flags.contains(.blocking) { names.append("blocking") }
        if flags.contains(.fast) { names.append("fast") }
        if flags.contains(.admin) { names.append("admin") }
        if categories.contains(.pubsub) { names.append("pubsub") }
        if flags.contains(.loading) { names.append("loading") }
        if flags.contains(.alone) { names.append("no_multi") }
        if flags.contains(.script) || keys.areMovable { names.append("movablekeys") }
        return names
    }
}
