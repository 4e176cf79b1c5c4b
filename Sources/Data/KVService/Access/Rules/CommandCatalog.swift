package import KVRequests

/// The names and ACL categories of the Redis commands, which the command table supplies.
package struct CommandCatalog: Sendable {
    /// A command or a subcommand.
    package struct Entry: Sendable {
        /// The name in lower case, such as `get` or `config|get`.
        let name: String
        /// The rule names that cover this entry: its own, its container's, and those of its categories.
        let coveredBy: Set<String>
        /// Whether the command is allowed unless a rule names it.
        let isImplied: Bool

        package init(_ name: String, categories: [String], isImplied: Bool = false) {
            self.name = name
            self.isImplied = isImplied
            coveredBy = Set([name, String(name.prefix { $0 != "|" })] + categories.map { "@" + $0 })
        }
    }

    static let unknownName = "Unknown command or category name in ACL"
    /// The categories of Redis's arrays and of modules, none of whose commands kv has.
    private static let moduleCategories: Set = [
        "@array", "@bloom", "@cms", "@cuckoo", "@json", "@search", "@tdigest", "@timeseries", "@topk", "@vectorset",
    ]

    let entries: [Entry]
    private let numbers: [String: Int]
    private let ruleNames: Set<String>

    /// Creates a catalog in which a command's number is its index in `entries`.
    ///
    /// `absent` names the Redis commands that kv refuses for everyone. Rules may mention them.
    package init(_ entries: [Entry] = [], absent: [String] = []) {
        self.entries = entries
        numbers = Dictionary(zip(entries.map(\.name), entries.indices)) { first, _ in first }
        ruleNames = Set(entries.flatMap(\.coveredBy) + absent + [CommandRule.all])
    }

    func number(of name: String) -> Int? { numbers[name] }

    /// The user's rules that name nothing in the catalog: commands of a newer Redis, or typing errors.
    package func unknownRules(of user: AccessUser) -> [String] {
        (user.rules?.selectors ?? []).flatMap(\.commands).filter { !ruleNames.contains($0.name) }
            .map { String(decoding: PermissionRule.command($0).word, as: UTF8.self) }
    }

    /// Throws if kv could not do what a rule asks for.
    ///
    /// A rule may forbid a command that kv lacks. The rule is stored, so it applies if a later release adds the command.
    package func check(_ rule: ACLRule) throws(ServiceError) {
        switch rule {
        case .permission(let inner): try check(inner)
        case .addSelector(let rules): for inner in rules { try check(inner) }
        default: break
        }
    }

    private func check(_ rule: PermissionRule) throws(ServiceError) {
        guard case .command(let command) = rule, !ruleNames.contains(command.name) else { return }
        let parent = String(command.name.prefix { $0 != "|" })
        let namesArgument = numbers[parent] != nil && !entries.contains { $0.name.hasPrefix(parent + "|") }
        let isUnknownCategory = command.name.hasPrefix("@") && !Self.moduleCategories.contains(command.name)
        guard command.isAllowed || namesArgument || isUnknownCategory else { return }
        throw .badRule(
            rule.word,
            namesArgument
                ? "kv cannot restrict a command to a first argument; allow all of it or none" : Self.unknownName
        )
    }
}
