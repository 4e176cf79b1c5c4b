/// One of Redis's command groups.
///
/// Each group has a file in Commands/ with its entries, subcommands and refusals, and usually with its
/// `CommandHandlers`. A new group must be listed in `all`.
struct CommandGroup: Sendable {
    static let all: [CommandGroup] = [
        .string, .hash, .list, .set, .sortedSet, .blockingList, .blockingSortedSet, .bitmap, .hyperLogLog, .geo,
        .stream, .generic, .connection, .server, .transactions, .session, .changes,
        .cluster, .pubSub, .scripting, .dump, .acl, .inspection,
    ]

    let commands: [Command]
    let refused: [RefusedCommands]

    /// Applies the group's name and defaults to its commands.
    ///
    /// Scripts get `reasonAgainstScripts` if they call a command of this group that does not work on keys.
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

    /// `names` is a space-separated list of commands, or of subcommands if `container` is given.
    init(of container: String? = nil, _ names: String, _ reason: String) {
        let prefix = container.map { "\($0)|" } ?? ""
        self.names = names.split(separator: " ").map { prefix + $0 }
        self.reason = reason
    }
}
