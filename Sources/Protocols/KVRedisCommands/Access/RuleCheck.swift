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
    /// A class, because reading a `Command` from an array would retain each of its fields.
    private final class Entry: Sendable {
        let command: Command
        /// The command's number in the catalog.
        let number: Int

        init(_ command: Command, number: Int) { (self.command, self.number) = (command, number) }
    }

    static let shared = RuleCheck(commandTable)
    private static let objectBytesMax = 256

    /// Every command, each followed by its subcommands.
    let catalog: CommandCatalog
    /// The commands, by their index in the table.
    private let commands: [Entry]

    private init(_ table: CommandTable) {
        var next = 0
        commands = table.commands.map { command in
            defer { next += 1 + command.subcommands.count }
            return Entry(command, number: next)
        }
        let entries = table.described.map {
            // KV.SESSION is allowed unless a rule names it, because it only wraps other commands, which get their own
            // check. kv's clients wrap their writes in it.
            CommandCatalog.Entry($0.name, categories: $0.categories, isImplied: $0.name == "kv.session")
        }
        let absent = CommandGroup.all.flatMap(\.refused).flatMap(\.names) + unsupportedGroups.flatMap(\.commands)
        catalog = CommandCatalog(entries, absent: absent)
    }

    /// Returns nil if one selector allows the command with all its keys and channels.
    ///
    /// The key arguments are names in `database`. For stored keys, pass database 0.
    func denial(of index: Int, _ arguments: Arguments, in database: Database, by permit: Permit) -> Denial? {
        let entry = commands[index]
        guard !entry.command.flags.contains(.open) else { return nil }
        guard !entry.command.subcommands.isEmpty, arguments.count > 1 else {
            return denial(entry, entry.number, entry.command.keys, arguments, in: database, by: permit) {
                entry.command.name
            }
        }
        // No rule can allow an unknown subcommand, which a script may try.
        guard let part = entry.command.indexOfSubcommand(arguments[1]) else {
            return Denial(reason: .command, object: entry.command.name)
        }
        let subcommand = entry.command.subcommands[part]
        return denial(entry, entry.number + 1 + part, subcommand.keys, arguments, in: database, by: permit) {
            "\(entry.command.name)|\(subcommand.name)"
        }
    }

    /// Checks the command or subcommand that has `number` in the catalog.
    private func denial(
        _ entry: Entry,
        _ number: Int,
        _ keys: CommandKeys,
        _ arguments: Arguments,
        in database: Database,
        by permit: Permit,
        name: () -> String
    ) -> Denial? {
        var denial: Denial?
        for selector in permit.selectors where selector.allows(command: number) {
            let found =
                keyDenial(entry.command, keys, arguments, in: database, by: selector)
                ?? channelDenial(entry.command, arguments, by: selector)
            guard let found else { return nil }
            denial = denial ?? found
        }
        return denial ?? Denial(reason: .command, object: name())
    }

    private func keyDenial(
        _ command: Command,
        _ keys: CommandKeys,
        _ arguments: Arguments,
        in database: Database,
        by selector: Permit.Selector
    ) -> Denial? {
        func name(_ key: UnsafeRawBufferPointer) -> Slice<UnsafeRawBufferPointer> {
            database == .first ? Database.name(of: key) : key[...]
        }
        let isScript = command.flags.contains(.script)
        let uses: [CommandKeys.Use] =
            isScript ? [command.flags.contains(.write) ? .readAndUpdate : .read] : keys.uses(in: arguments)
        guard !uses.isEmpty else { return nil }
        // A command whose keys cannot be found is malformed, and its handler refuses it.
        let indices =
            command.subcommands.isEmpty
            ? (try? command.keyIndices(in: arguments)) ?? [] : [keys.first].filter { $0 < arguments.count }
        for (position, index) in indices.enumerated() {
            let use = uses[min(position, uses.count - 1)]
            guard selector.allows(use.permissions, name: name(arguments[index])) else {
                return denial(.key, arguments[index])
            }
        }
        guard keys.movable?.keyLayout == .sort else { return nil }
        // Every key that a SORT pattern produces starts with the text before the pattern's `*`.
        for index in SortKeys(count: arguments.count - 1, { arguments[$0 + 1] }).patterns {
            let pattern = arguments[index + 1]
            guard let star = pattern.firstIndex(of: UInt8(ascii: "*")) else { continue }
            guard selector.readsAll(under: name(UnsafeRawBufferPointer(rebasing: pattern[..<star]))) else {
                return denial(.key, pattern)
            }
        }
        return nil
    }

    private func channelDenial(_ command: Command, _ arguments: Arguments, by selector: Permit.Selector) -> Denial? {
        guard let channels = command.channels else { return nil }
        let end = channels == .first ? min(2, arguments.count) : arguments.count
        return (1..<end).first { !selector.allows(channel: arguments[$0], isPattern: channels == .patterns) }
            .map { denial(.channel, arguments[$0]) }
    }

    private func denial(_ reason: DenialLog.Reason, _ name: UnsafeRawBufferPointer) -> Denial {
        Denial(reason: reason, object: String(decoding: name.prefix(Self.objectBytesMax), as: UTF8.self))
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
