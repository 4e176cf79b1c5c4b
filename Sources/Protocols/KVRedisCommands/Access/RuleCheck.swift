import KVBase
import KVRequests
import KVService

/// Why a user's selectors refuse a command.
struct Denial: Equatable, Sendable {
    let reason: DenialLog.Reason
    /// The name of the command, key or channel.
    let object: String

    /// The text of ACL DRYRUN.
    func explanation(for user: String) -> String {
        let action = reason == .command ? "run the '\(object)' command" : "access the '\(object)' \(reason.rawValue)"
        return "User \(user) has no permissions to \(action)"
    }

    /// The text for the client, which as in Redis does not name the key or channel.
    func message(for user: String) -> String {
        reason == .command ? explanation(for: user) : "No permissions to access a \(reason.rawValue)"
    }
}

/// Decides whether a user's selectors allow a command, from what the command table says about it.
final class RuleCheck: Sendable {
    static let shared = RuleCheck(commandTable)

    /// kv's clients send these commands, which are allowed unless a rule names them.
    ///
    /// They only wrap or prepare other commands, which get their own check.
    private static let implied: Set = ["kv.session", "kv.storedkeys", "kv.leaders"]

    /// Every command, each followed by its subcommands.
    let catalog: CommandCatalog
    /// The commands, by their index in the table.
    private let commands: [CommandCheck]

    private init(_ table: CommandTable) {
        var next = 0
        commands = table.commands.map { command in
            defer { next += 1 + command.subcommands.count }
            return CommandCheck(command, number: next)
        }
        let entries = table.described.map {
            CommandCatalog.Entry($0.name, categories: $0.categories, isImplied: Self.implied.contains($0.name))
        }
        let absent = CommandGroup.all.flatMap(\.refused).flatMap(\.names) + unsupportedGroups.flatMap(\.commands)
        catalog = CommandCatalog(entries, absent: absent)
    }

    /// Returns nil if one selector allows the command with all its keys and channels.
    ///
    /// The key arguments are names in `database`. For stored keys, pass database 0.
    func denial(of index: Int, _ arguments: Arguments, in database: Database, by permit: Permit) -> Denial? {
        commands[index].denial(of: arguments, in: database, by: permit)
    }
}

/// Checks the calls of one command or subcommand.
///
/// This type is a class, because reading a `Command` from an array would retain each of its fields.
private final class CommandCheck: Sendable {
    private static let objectBytesMax = 256

    /// The command, or the container of the subcommand.
    private let command: Command
    private let name: String
    /// The number in the catalog.
    private let number: Int
    private let keys: CommandKeys
    private let subcommands: [CommandCheck]

    init(_ command: Command, number: Int) {
        (self.command, self.number, name, keys) = (command, number, command.name, command.keys)
        subcommands = command.subcommands.enumerated().map { CommandCheck($1, of: command, number: number + 1 + $0) }
    }

    private init(_ subcommand: Subcommand, of command: Command, number: Int) {
        (self.command, self.number, name, keys) = (
            command, number, "\(command.name)|\(subcommand.name)", subcommand.keys
        )
        subcommands = []
    }

    func denial(of arguments: Arguments, in database: Database, by permit: Permit) -> Denial? {
        guard !command.flags.contains(.open) else { return nil }
        if !subcommands.isEmpty, arguments.count > 1 {
            // No rule can allow an unknown subcommand, which a script may try.
            guard let part = command.indexOfSubcommand(arguments[1]) else {
                return Denial(reason: .command, object: name)
            }
            return subcommands[part].denial(of: arguments, in: database, by: permit)
        }
        if database == .first, permit.selectable != .all,
            command.reservedKeys(in: arguments).contains(where: {
                !permit.selectable.contains(Database(of: arguments[$0]))
            })
        {
            return Denial(reason: .command, object: "select")
        }
        var first: (reason: DenialLog.Reason, index: Int)?
        for selector in permit.selectors where selector.allows(command: number) {
            if let index = deniedKey(in: arguments, database, by: selector) {
                first = first ?? (.key, index)
            } else if let index = deniedChannel(in: arguments, by: selector) {
                first = first ?? (.channel, index)
            } else {
                return nil
            }
        }
        guard let first else { return Denial(reason: .command, object: name) }
        return denial(first.reason, of: arguments[first.index])
    }

    private func denial(_ reason: DenialLog.Reason, of name: UnsafeRawBufferPointer) -> Denial {
        Denial(reason: reason, object: String(decoding: name.prefix(Self.objectBytesMax), as: UTF8.self))
    }

    /// The index of the first key or SORT pattern that the selector does not allow.
    ///
    /// A command whose keys cannot be found is malformed, and its handler refuses it.
    private func deniedKey(in arguments: Arguments, _ database: Database, by selector: Permit.Selector) -> Int? {
        guard command.flags.isDisjoint(with: [.script, .container]), !keys.areMovable else {
            return deniedMovableKey(in: arguments, database, by: selector)
        }
        guard keys.first > 0, command.accepts(argumentCount: arguments.count) else { return nil }
        return firstDenied(of: keys.fixedIndices(argumentCount: arguments.count), arguments, database, by: selector)
    }

    /// Like `deniedKey`, if the positions of the keys depend on the arguments.
    @inline(never)
    private func deniedMovableKey(in arguments: Arguments, _ database: Database, by selector: Permit.Selector) -> Int? {
        let indices =
            command.subcommands.isEmpty
            ? (try? command.keyIndices(in: arguments)) ?? [] : [keys.first].filter { $0 < arguments.count }
        if let index = firstDenied(of: indices, arguments, database, by: selector) { return index }
        guard keys.movable?.keyLayout == .sort else { return nil }
        // Every key that a SORT pattern produces starts with the text before the pattern's `*`.
        return SortKeys(count: arguments.count - 1) { arguments[$0 + 1] }.patterns.map { $0 + 1 }.first { index in
            guard let star = arguments[index].firstIndex(of: UInt8(ascii: "*")) else { return false }
            return !selector.readsAll(under: name(of: .init(rebasing: arguments[index][..<star]), in: database))
        }
    }

    @inline(__always)
    private func firstDenied(
        of indices: some Sequence<Int>,
        _ arguments: Arguments,
        _ database: Database,
        by selector: Permit.Selector
    ) -> Int? {
        let common: CommandKeys.Use? =
            command.flags.contains(.script)
            ? (command.flags.contains(.write) ? .readAndUpdate : .read) : keys.useByOptions(in: arguments)
        guard common != nil || !keys.uses.isEmpty else { return nil }
        for (position, index) in indices.enumerated() {
            let use = common ?? keys.uses[min(position, keys.uses.count - 1)]
            guard selector.allows(use.permissions, name: name(of: arguments[index], in: database)) else { return index }
        }
        return nil
    }

    @inline(__always)
    private func name(of key: UnsafeRawBufferPointer, in database: Database) -> UnsafeRawBufferPointer {
        database != .first || Database(of: key) == .first ? key : .init(rebasing: Database.name(of: key))
    }

    /// The index of the first channel that the selector does not allow.
    @inline(__always)
    private func deniedChannel(in arguments: Arguments, by selector: Permit.Selector) -> Int? {
        guard let channels = command.channels else { return nil }
        let end = channels == .first ? min(2, arguments.count) : arguments.count
        return (1..<end).first { !selector.allows(channel: arguments[$0], isPattern: channels == .patterns) }
    }
}

extension CommandKeys.Use {
    /// The permissions that Redis derives from the key's flags; if there are none, any permission for the key suffices.
    fileprivate var permissions: Permissions {
        switch self {
        case .inspect: []
        case .read: .read
        case .create, .overwrite, .insert, .update, .delete: .write
        case .readAndUpdate, .readAndDelete: .all
        }
    }
}
