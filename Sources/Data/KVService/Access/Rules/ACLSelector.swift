import KVRequests

/// A set of commands with the keys and channels that they may use.
///
/// A user may run a command if one of its selectors allows the command together with all its keys and channels.
package struct ACLSelector: Sendable, Equatable {
    /// Whether the command rules start from `+@all` rather than `-@all`.
    var startsWithAllCommands = false
    /// The command rules in order; the last rule that covers a command decides whether it is allowed.
    var commands: [CommandRule] = []
    var keys: [KeyRule] = []
    var channels: [[UInt8]] = []

    /// The selector `~* &* +@all`.
    static let unrestricted = ACLSelector(startsWithAllCommands: true, keys: [.all], channels: [RulePattern.everything])

    var isUnrestricted: Bool {
        startsWithAllCommands && commands.allSatisfy(\.isAllowed) && keys.contains(.all) && hasAllChannels
    }

    var ruleCount: Int { commands.count + keys.count + channels.count }

    private var hasAllChannels: Bool { channels.contains(RulePattern.everything) }

    mutating func apply(_ rule: PermissionRule) throws(ServiceError) {
        switch rule {
        case .command(let added) where added.name == CommandRule.all:
            (startsWithAllCommands, commands) = (added.isAllowed, [])
        case .command(let added):
            let subcommands = added.name + "|"
            commands.removeAll { $0.name == added.name || $0.name.hasPrefix(subcommands) }
            commands.append(added)
        case .keys(.all): keys = [.all]
        case .keys(let added):
            guard !keys.contains(.all) else { throw .badRule(rule.word, Self.afterStar("keys", "patterns")) }
            if let index = keys.firstIndex(where: { $0.pattern == added.pattern }) {
                keys[index].permissions.formUnion(added.permissions)
            } else {
                keys.append(added)
            }
        case .resetKeys: keys = []
        case .channels(RulePattern.everything): channels = [RulePattern.everything]
        case .channels(let pattern):
            guard !hasAllChannels else { throw .badRule(rule.word, Self.afterStar("channels", "channels")) }
            if !channels.contains(pattern) { channels.append(pattern) }
        case .resetChannels: channels = []
        case .allDatabases: break
        }
    }

    private static func afterStar(_ subject: String, _ items: String) -> String {
        "Adding a pattern after the * pattern (or the 'all\(subject)' flag) is not valid and does not have any effect."
            + " Try 'reset\(subject)' to start with an empty list of \(items)"
    }

    // MARK: As rules

    package var commandWords: [[UInt8]] {
        ([CommandRule(isAllowed: startsWithAllCommands, CommandRule.all)] + commands).map {
            PermissionRule.command($0).word
        }
    }

    /// A selector for the patterns of etcd keyspaces that `keyWords` omits; nil if there are none.
    var omittedKeyspaces: ACLSelector? {
        let omitted = keys.filter { $0.pattern.starts(with: KeyspaceAccess.grantStart.utf8) }
        guard keys.contains(.all), !omitted.isEmpty else { return nil }
        return ACLSelector(startsWithAllCommands: startsWithAllCommands, commands: commands, keys: omitted)
    }

    // If a selector has the pattern `*`, its other patterns are omitted, because `apply` would refuse to read them
    // back.

    package var keyWords: [[UInt8]] {
        (keys.contains(.all) ? [KeyRule.all] : keys).map { PermissionRule.keys($0).word }
    }

    package var channelWords: [[UInt8]] {
        (hasAllChannels ? [RulePattern.everything] : channels).map { PermissionRule.channels($0).word }
    }

    /// The rules that build this selector, in the order of ACL LIST.
    var words: [[UInt8]] {
        keyWords + (hasAllChannels ? [] : [PermissionRule.resetChannels.word]) + channelWords + commandWords
    }
}

extension ACLSelector {
    /// The commands that a user with grants may not run, or may run only on its own scripts.
    private static let forbiddenWithGrants = [
        "@admin", "flushall", "flushdb", "script|flush", "script|kill", "function|delete", "function|flush",
        "function|kill", "function|load", "function|restore",
    ]

    /// The selector that comes closest to a user's grants.
    ///
    /// It allows no key, channel or administrative command that the grants forbid. However, the rule `%W` reveals more
    /// about a key than the grant `w`.
    init(_ grants: [AccessGrant]) {
        let readsAll = grants.contains { $0.prefix.isEmpty && $0.permissions.contains(.read) }
        let forbidden = Self.forbiddenWithGrants + (readsAll ? [] : ["dbsize"])
        self.init(startsWithAllCommands: true, commands: forbidden.map { CommandRule(isAllowed: false, $0) })
        for grant in grants {
            // Overlapping grants add up, but in Redis one pattern must give all the permissions that a command needs.
            let covering = grants.filter { grant.prefix.starts(with: $0.prefix) }
            let permissions = Permissions(covering.map(\.permissions))
            let pattern = RulePattern.text(forPrefix: grant.prefix)
            keys.append(KeyRule(permissions, pattern))
            // A channel pattern allows both publishing and subscribing.
            if permissions == .all { channels.append(pattern) }
        }
    }
}
