import KVBase
import KVRequests

/// The slots that a command uses.
struct CommandReach {
    enum Extent: Comparable {
        /// The command uses only the slots that it names.
        case named
        /// The command names slots, but may use others too, as a script may.
        case declared
        /// The command may use any slot, as a flush or a script without keys may.
        case all
    }

    static let all = CommandReach(extent: .all)

    var slots: [Slot] = []
    var extent = Extent.named

    var isOneSlot: Bool { extent == .named && slots.allSatisfy { $0 == slots[0] } }
    var isEmpty: Bool { extent == .named && slots.isEmpty }

    mutating func add(_ other: CommandReach) {
        slots += other.slots
        extent = max(extent, other.extent)
    }
}

// MARK: Dispatched commands

extension CommandReach {
    init(scriptWith slots: [Slot]) { self.init(slots: slots, extent: slots.isEmpty ? .all : .declared) }

    init(_ requests: RequestBatch) {
        self.init()
        for item in requests.items { requests.withRequest(item) { add(request: $0) } }
    }

    private mutating func add(request bytes: UnsafeRawBufferPointer) {
        guard let request = try? Request(bytes, from: .logged) else { return add(.all) }
        switch request.body {
        case .across(let inner), .coordinated(let inner), .inSession(_, let inner): add(request: inner)
        case .transaction(let all):
            var reader = ByteReader(all)
            while !reader.isAtEnd, let inner = try? reader.readLengthPrefixed() { add(request: inner) }
        case .collection(let collection):
            collection.forEachKey(first: request.key) { slots.append(Slot(key: $0)) }
            if collection.hasKeyPatterns { extent = max(extent, .declared) }
        case .rename(let destination, _): slots += [request.slot, Slot(key: destination)]
        case .program(let code):
            add(CommandReach(scriptWith: ((try? ScriptProgram.storedKeys(in: code)) ?? []).map { Slot(key: $0) }))
        default: slots.append(request.slot)
        }
    }
}

// MARK: Commands as the client sent them

extension CommandReach {
    /// `queue` has the commands of the open transaction, which EXEC would run.
    init(_ index: Int, _ arguments: Arguments, queue: CommandQueue?, _ table: CommandTable) {
        self.init()
        guard let (inner, words) = table.unwrap(index, arguments) else { return }
        if !table.isExec(inner) {
            add(table.commands[inner], words)
        } else if let queue {
            self = CommandReach(queue, table)
        }
    }

    init(_ queue: CommandQueue, _ table: CommandTable) {
        self.init()
        for queued in queue.commands { queued.withArguments { add(queued: table.commands[queued.index], $0) } }
    }

    /// The reach of a command of which only the first arguments are known.
    init(beginningWith arguments: Arguments, _ table: CommandTable) {
        guard let index = table.find(arguments[0]), let (inner, words) = table.unwrap(index, arguments),
            case let command = table.commands[inner], command.usesKeys
        else {
            self.init()
            return
        }
        let hasOneKey = command.keys.first == 1 && command.keys.last == 1 && !command.keys.areMovable
        self = hasOneKey && words.count > 1 ? CommandReach(slots: [Slot(key: words[1])]) : .all
    }

    /// The reach of a command that Redis has and kv lacks; nil for any other unknown command.
    init?(unsupported arguments: Arguments, _ table: CommandTable) {
        let name = arguments.shown(0, bytesMax: 128).lowercased()
        if name == "swapdb" || name == "migrate" {
            self = .all
        } else if arguments.count > 1, unsupportedGroups.contains(where: { $0.commands.contains(name) }) {
            self = CommandReach(slots: [Slot(key: arguments[1])])
        } else if table.unsupportedLine(name) != nil {
            self = CommandReach()
        } else {
            return nil
        }
    }

    /// If kv refuses a transaction with SELECT, any later write would run in the wrong database.
    mutating func add(queued command: Command, _ arguments: Arguments) {
        if command.name == "select" { extent = .all } else { add(command, arguments) }
    }

    private mutating func add(_ command: Command, _ arguments: Arguments) {
        guard command.usesKeys, command.accepts(argumentCount: arguments.count) else { return }
        let named = ((try? command.keyIndices(in: arguments)) ?? []).map { Slot(key: arguments[$0]) }
        slots += named
        if command.flags.contains(.script) || command.isFlush { extent = max(extent, named.isEmpty ? .all : .declared) }
    }
}

extension Command {
    fileprivate var isFlush: Bool { name == "flushall" || name == "flushdb" }

    /// Whether the command names keys, or can change keys that it does not name.
    var usesKeys: Bool {
        keys.first > 0 || keys.areMovable || flags.contains(.script) || isFlush
            || subcommands.contains { $0.keys.first > 0 }
    }
}

extension CommandTable {
    func isExec(_ index: Int) -> Bool { commands[index].name == "exec" }

    /// The command inside KV.SESSION DO, or else the command itself; nil if the inner command is unknown.
    func unwrap(_ index: Int, _ arguments: Arguments) -> (index: Int, arguments: Arguments)? {
        guard arguments.count > 5, entries[index].flags.isSuperset(of: [.transaction, .write]) else {
            return (index, arguments)
        }
        return find(arguments[5]).map { ($0, arguments.dropping(5)) }
    }
}
