/// A subcommand of a container command, such as LIST in CLIENT LIST.
///
/// Its name and arity are checked on arrival, so that MULTI refuses a bad subcommand before EXEC.
struct Subcommand: Sendable {
    /// The subcommand's name, in lower case.
    let name: String
    /// The number of arguments, including the names of the command and the subcommand; a negative number is a minimum.
    let arity: Int
    let keys: CommandKeys
    /// The ACL categories that the subcommand has in addition to those of its parent command.
    let categories: Set<ACLCategory>
    let routing: ClusterRouting?
    /// Whether each call goes to the audit log; this applies only if the parent command has the `admin` flag.
    let isAudited: Bool
    /// The syntax that follows the parent command's name.
    let usage: String
    let summary: String

    init(
        _ name: String,
        _ arity: Int,
        keys: CommandKeys = .none,
        categories: Set<ACLCategory> = [],
        routing: ClusterRouting? = nil,
        isAudited: Bool = false,
        _ usage: String,
        _ summary: String
    ) {
        self.name = name
        self.arity = arity
        self.keys = keys
        self.categories = categories
        self.routing = routing
        self.isAudited = isAudited
        self.usage = usage
        self.summary = summary
    }

    func accepts(argumentCount: Int) -> Bool {
        arity >= 0 ? argumentCount == arity : argumentCount >= -arity
    }

    static let help = Subcommand("help", 2, "HELP", "Prints this help.")
}
