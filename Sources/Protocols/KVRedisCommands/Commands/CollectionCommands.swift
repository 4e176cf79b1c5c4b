import KVRequests

// These groups are derived from CollectionCommandTable.swift in KVRequests. Add new commands there.

extension CommandGroup {
    static let hash = CommandGroup("hash", category: .hash, commands: Command.all(in: .hash) + fieldExpiryVariants)
    static let list = CommandGroup("list", category: .list, commands: Command.all(in: .list))
    static let set = CommandGroup("set", category: .set, commands: Command.all(in: .set))
    static let sortedSet = CommandGroup("sorted-set", category: .sortedset, commands: Command.all(in: .sortedSet))
    static let bitmap = CommandGroup("bitmap", category: .bitmap, commands: Command.all(in: .bitmap))
    static let geo = CommandGroup("geo", category: .geo, commands: Command.all(in: .geo))
    static let hyperLogLog = CommandGroup(
        "hyperloglog",
        category: .hyperloglog,
        commands: Command.all(in: .hyperLogLog),
        refused: [RefusedCommands("pfdebug pfselftest", "it serves only Redis's own tests; GET shows a value's bytes")]
    )
}

extension Command {
    /// Creates the command table entries for a group, skipping internal commands and subcommands.
    static func all(
        in group: CollectionCommand.Group,
        entry: (CollectionCommand) -> Command = { Command($0) }
    ) -> [Command] {
        group.rows.filter { $0.summary != nil && !$0.name.contains("|") }.map { entry($0.command) }
    }
}

/// Commands that are implemented by running HPEXPIRETIME and converting the times in its reply.
private let fieldExpiryVariants: [Command] = [
    Command(
        .hpexpiretime,
        named: "hexpiretime",
        shape: .expiryInSeconds,
        "Returns when fields expire in seconds since 1970."
    ),
    Command(.hpexpiretime, named: "httl", shape: .secondsToLive, "Returns the seconds until fields expire."),
    Command(.hpexpiretime, named: "hpttl", shape: .millisecondsToLive, "Returns the milliseconds until fields expire."),
]
