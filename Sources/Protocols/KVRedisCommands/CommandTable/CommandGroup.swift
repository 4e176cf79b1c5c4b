/// One of Redis's command groups.
///
/// Each group has a file in Commands/ with its entries, subcommands and refusals, and usually with its
/// `CommandHandlers`. A new group must be listed in `all`.
struct CommandGroup: Sendable {
    static let all: [CommandGroup] = [
        .string, .hash, .list, .set, .sortedSet, .blockingList, .blockingSortedSet, .bitmap, .hyperLogLog, .geo,
        .stream, .generic, .connection, .server, .transactions, .session, .changes,
        .cluster, .pubSub, .scripting, .dump, .acl, .inspection, .repair, .leaders,
    ]

    let commands: [Command]
    let refused: [RefusedCommands]

    /// Applies the group's name and defaults to its commands.
    ///
    /// Scripts may call only those commands of the group that work on keys. For any other command, the error message
    /// gives `reasonAgainstScripts` as the reason.
    init(
        _ name: String,
        category: ACLCategory? = nil,
        reasonAgainstScripts: String = "it works on the connection or the node",
        commands: [Command],
        refused: [RefusedCommands] = []
    ) {
        self.commands = commands.map {
            $0.inGroup(name, category: category, reasonAgainstScripts: reasonAgainstScripts)
        }
        self.refused = refused
    }
}

/// Redis commands that this server refuses for the same reason.
struct RefusedCommands: Sendable {
    let names: [String]
    let reason: String

    /// Creates a list of refused commands from space-separated names.
    ///
    /// If `container` is given, the names are subcommands of that command.
    init(of container: String? = nil, _ names: String, _ reason: String) {
        let prefix = container.map { "\($0)|" } ?? ""
        self.names = names.split(separator: " ").map { prefix + $0 }
        self.reason = reason
    }
}
