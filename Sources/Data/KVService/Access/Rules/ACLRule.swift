package import KVRequests

/// One rule of Redis's ACL language, such as `on`, `+@read` or `(+set ~app:*)`.
///
/// The log stores a rule as its `word`, so the spellings that `init` accepts are part of the format. Passwords appear
/// only as digests.
package enum ACLRule: Sendable, Equatable {
    case on(Bool)
    case anyPassword
    case resetPasswords
    /// Adds a password, given as its SHA-256.
    case addPassword([UInt8])
    /// Removes a password, given as its SHA-256.
    case removePassword([UInt8])
    /// The flag `skip-sanitize-payload`, or its opposite.
    case skipsSanitizing(Bool)
    case reset
    case clearSelectors
    case addSelector([PermissionRule])
    /// A rule for the user's first selector.
    case permission(PermissionRule)

    private static let keywords: [(word: String, rule: ACLRule)] = [
        ("on", .on(true)), ("off", .on(false)), ("nopass", .anyPassword), ("resetpass", .resetPasswords),
        ("skip-sanitize-payload", .skipsSanitizing(true)), ("sanitize-payload", .skipsSanitizing(false)),
        ("reset", .reset), ("clearselectors", .clearSelectors),
    ]

    /// Parses a rule; a selector is one word, with its parentheses.
    ///
    /// - Throws: `badRequest` if the word is not a rule. Names of commands are not checked.
    package init(_ word: [UInt8]) throws(ServiceError) {
        let text = String(decoding: word, as: UTF8.self).lowercased()
        if let keyword = Self.keywords.first(where: { $0.word == text }) {
            self = keyword.rule
            return
        }
        switch word.first {
        case UInt8(ascii: "#"): self = .addPassword(try Self.digest(in: word))
        case UInt8(ascii: "!"): self = .removePassword(try Self.digest(in: word))
        case UInt8(ascii: "(") where word.last == UInt8(ascii: ")"):
            var rules: [PermissionRule] = []
            for inner in word.dropFirst().dropLast().split(separator: UInt8(ascii: " ")) {
                rules.append(try PermissionRule(Array(inner)))
            }
            self = .addSelector(rules)
        default: self = .permission(try PermissionRule(word))
        }
    }

    private static func digest(in word: [UInt8]) throws(ServiceError) -> [UInt8] {
        let nibbles = word.dropFirst().compactMap { hexadecimalDigits.firstIndex(of: $0) }
        guard word.count == 1 + 2 * AccessLimits.digestBytes, nibbles.count == word.count - 1 else {
            throw .badRule(
                word,
                "The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters"
            )
        }
        return (0..<AccessLimits.digestBytes).map { UInt8(nibbles[2 * $0] * 16 + nibbles[2 * $0 + 1]) }
    }

    private static let hexadecimalDigits = Array("0123456789abcdef".utf8)

    /// A password's digest as ACL GETUSER shows it.
    package static func text(ofDigest digest: [UInt8]) -> [UInt8] {
        digest.flatMap { [hexadecimalDigits[Int($0 >> 4)], hexadecimalDigits[Int($0 & 15)]] }
    }

    /// The spelling that `init` reads back as this rule.
    package var word: [UInt8] {
        switch self {
        case .addPassword(let digest): [UInt8(ascii: "#")] + Self.text(ofDigest: digest)
        case .removePassword(let digest): [UInt8(ascii: "!")] + Self.text(ofDigest: digest)
        case .addSelector(let rules): parenthesized(rules.map(\.word))
        case .permission(let rule): rule.word
        case .on, .anyPassword, .resetPasswords, .skipsSanitizing, .reset, .clearSelectors:
            Array((Self.keywords.first { $0.rule == self }?.word ?? "").utf8)
        }
    }

    /// The rule without any secret, for logs and errors.
    package var redacted: String {
        switch self {
        case .addPassword: ">(hidden)"
        case .removePassword: "<(hidden)"
        default: String(decoding: word, as: UTF8.self)
        }
    }
}

/// A rule about commands, keys or channels; only these can appear in a selector.
package enum PermissionRule: Sendable, Equatable {
    case command(CommandRule)
    case keys(KeyRule)
    case resetKeys
    case channels([UInt8])
    case resetChannels
    /// Valkey's `alldbs`, which has no effect because every user may use all databases.
    case allDatabases

    private static let keywords: [String: PermissionRule] = [
        "allcommands": .command(CommandRule(isAllowed: true, CommandRule.all)),
        "nocommands": .command(CommandRule(isAllowed: false, CommandRule.all)),
        "allkeys": .keys(.all), "resetkeys": .resetKeys, "allchannels": .channels(RulePattern.everything),
        "resetchannels": .resetChannels, "alldbs": .allDatabases,
    ]

    init(_ word: [UInt8]) throws(ServiceError) {
        let text = String(decoding: word, as: UTF8.self).lowercased()
        if let rule = Self.keywords[text] {
            self = rule
            return
        }
        guard text != "resetdbs", !text.hasPrefix("db=") else {
            throw .badRule(word, "kv cannot restrict a user to databases; use key patterns, which apply in all of them")
        }
        guard !word.contains(where: RulePattern.isSeparator) else { throw .badRule(word, "Syntax error") }
        switch word.first {
        case UInt8(ascii: "+"), UInt8(ascii: "-"):
            guard (2...AccessLimits.commandBytesMax).contains(word.count), word.allSatisfy({ $0 < 0x80 }) else {
                throw .badRule(word, CommandCatalog.unknownName)
            }
            let name = String(decoding: text.utf8.dropFirst(), as: UTF8.self)
            self = .command(CommandRule(isAllowed: word.first == UInt8(ascii: "+"), name))
        case UInt8(ascii: "~"): self = .keys(KeyRule(.all, try Self.pattern(in: word, after: 0)))
        case UInt8(ascii: "&"): self = .channels(try Self.pattern(in: word, after: 0))
        case UInt8(ascii: "%"):
            guard let tilde = word.firstIndex(of: UInt8(ascii: "~")),
                case let letters = String(decoding: word[1..<tilde], as: UTF8.self).lowercased(),
                let permissions = Permissions(letters == "wr" ? "rw" : letters)
            else { throw .badRule(word, "Syntax error") }
            self = .keys(KeyRule(permissions, try Self.pattern(in: word, after: tilde)))
        default: throw .badRule(word, "Syntax error")
        }
    }

    private static func pattern(in word: [UInt8], after index: Int) throws(ServiceError) -> [UInt8] {
        guard word.count - index - 1 <= GlobPattern.bytesMax else {
            throw .badRule(word, "a pattern may have at most \(GlobPattern.bytesMax) bytes")
        }
        return Array(word[(index + 1)...])
    }

    var word: [UInt8] {
        switch self {
        case .command(let rule): Array(((rule.isAllowed ? "+" : "-") + rule.name).utf8)
        case .keys(let rule):
            Array((rule.permissions == .all ? "~" : "%\(rule.permissions.text.uppercased())~").utf8)
                + RulePattern.shown(rule.pattern)
        case .resetKeys: Array("resetkeys".utf8)
        case .channels(let pattern): [UInt8(ascii: "&")] + RulePattern.shown(pattern)
        case .resetChannels: Array("resetchannels".utf8)
        case .allDatabases: Array("alldbs".utf8)
        }
    }
}

/// Allows or forbids a command (`get`), a subcommand (`config|get`) or a category (`@read`).
package struct CommandRule: Sendable, Equatable {
    static let all = "@all"

    let isAllowed: Bool
    /// The name in lower case.
    let name: String

    init(isAllowed: Bool, _ name: String) {
        self.isAllowed = isAllowed
        self.name = name
    }
}

/// Permissions for the keys that match a glob pattern.
package struct KeyRule: Sendable, Equatable {
    static let all = KeyRule(.all, RulePattern.everything)

    var permissions: Permissions
    let pattern: [UInt8]

    init(_ permissions: Permissions, _ pattern: [UInt8]) {
        self.permissions = permissions
        self.pattern = pattern
    }
}

func parenthesized(_ words: [[UInt8]]) -> [UInt8] {
    [UInt8(ascii: "(")] + Array(words.joined(separator: [UInt8(ascii: " ")])) + [UInt8(ascii: ")")]
}

extension ServiceError {
    /// The error for a rule that is refused, in the words of Redis.
    package static func badRule(_ word: some Collection<UInt8>, _ reason: String) -> ServiceError {
        let shown = String(decoding: word.prefix(128), as: UTF8.self)
        return ServiceError(.badRequest, "Error in ACL SETUSER modifier '\(shown)': \(reason)")
    }
}
