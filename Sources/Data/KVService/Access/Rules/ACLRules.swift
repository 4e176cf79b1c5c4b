import KVRequests

/// The part of a user that only Redis's ACL rules can express.
package struct ACLRules: Sendable, Equatable {
    /// Whether the user may log in.
    package var isOn = true
    /// The rule `nopass`.
    package var acceptsAnyPassword = false
    /// Kept only to be shown, because kv always validates the payloads of RESTORE.
    var skipsSanitizing = false
    /// The SHA-256 of each password.
    package var passwords: [[UInt8]] = []
    /// The user's permissions; if there are no selectors, its role and grants apply instead.
    package var selectors: [ACLSelector] = []

    /// Whether a client can log in without knowing a password.
    var isOpen: Bool { isOn && acceptsAnyPassword }
}

/// The rules to apply to one user, who is created if necessary.
package struct UserEdit: Sendable, Equatable {
    package let name: String
    package let rules: [ACLRule]

    package init(_ name: String, _ rules: [ACLRule]) {
        self.name = name
        self.rules = rules
    }

    /// The name and the rules without secrets, for the audit log.
    package var redacted: String { ([name] + rules.map(\.redacted)).joined(separator: " ") }
}

extension AccessUser {
    /// The user that applies to clients before they log in, and that `AUTH password` logs in as.
    package static let defaultName = "default"

    /// A user as ACL SETUSER creates it: off, and without any permission.
    static let blank = AccessUser(ACLRules(isOn: false, selectors: [ACLSelector()]))

    /// The user `default` of a cluster that requires no login, as long as no such user is stored.
    package static let openDefault = AccessUser(ACLRules(acceptsAnyPassword: true, selectors: [.unrestricted]))

    private init(_ rules: ACLRules) {
        self.init(isAdministrator: rules.selectors.contains(where: \.isUnrestricted), passwordHash: "")
        self.rules = rules
    }

    package var isOn: Bool { rules?.isOn != false }
    package var hasPassword: Bool { !passwordHash.isEmpty || rules?.passwords.isEmpty == false }
    /// Whether selectors, rather than a role and grants, define the user's permissions.
    package var hasSelectors: Bool { rules?.selectors.isEmpty == false }

    /// The user's permissions as selectors, of which there is at least one.
    package var selectors: [ACLSelector] {
        if let rules, hasSelectors { return rules.selectors }
        return [isAdministrator ? .unrestricted : ACLSelector(grants)]
    }

    /// Applies rules in order; `revision` becomes the credential version if existing logins must end.
    ///
    /// As in Redis, changing SHA-256 passwords keeps existing logins valid, so that passwords can be rotated under
    /// load.
    mutating func apply(_ edits: [ACLRule], revision: UInt64) throws(ServiceError) {
        let before = self
        for rule in edits {
            try apply(rule)
            // Stop early, because each further rule is compared with all earlier ones.
            let counts = [rules?.passwords.count, rules?.selectors.count, rules?.selectors.first?.ruleCount]
            guard counts.allSatisfy({ $0 ?? 0 <= AccessLimits.rulesMax }) else {
                throw ServiceError(.badRequest, Self.tooManyRules)
            }
        }
        if (before.isOn && !isOn) || before.passwordHash != passwordHash || before.tokens != tokens {
            credentialVersion = revision
        }
    }

    private mutating func apply(_ rule: ACLRule) throws(ServiceError) {
        var next = rules ?? ACLRules()
        switch rule {
        case .on(let isOn): next.isOn = isOn
        case .anyPassword: (next.acceptsAnyPassword, next.passwords, passwordHash) = (true, [], "")
        case .resetPasswords: (next.acceptsAnyPassword, next.passwords, passwordHash, tokens) = (false, [], "", [:])
        case .addPassword(let digest):
            next.acceptsAnyPassword = false
            if !next.passwords.contains(digest) { next.passwords.append(digest) }
        case .removePassword(let digest):
            guard let index = next.passwords.firstIndex(of: digest) else {
                let hint = passwordHash.isEmpty ? "" : "; to remove a password set with kvctl, use resetpass"
                throw .badRule(
                    rule.redacted.utf8,
                    "The password you are trying to remove from the user does not exist\(hint)"
                )
            }
            next.passwords.remove(at: index)
        case .skipsSanitizing(let skips): next.skipsSanitizing = skips
        case .reset:
            (next, passwordHash, tokens) = (ACLRules(isOn: false, selectors: [ACLSelector()]), "", [:])
            mayBackUp = false
        case .clearSelectors: next.selectors = Array(next.selectors.prefix(1))
        case .addSelector(let inner):
            var selector = ACLSelector()
            guard inner.count <= AccessLimits.rulesMax else { throw ServiceError(.badRequest, Self.tooManyRules) }
            for rule in inner { try selector.apply(rule) }
            next.selectors = selectors + [selector]
        case .permission(let inner):
            next.selectors = selectors
            try next.selectors[0].apply(inner)
        }
        adopt(next)
    }

    private mutating func adopt(_ next: ACLRules) {
        rules = next
        if hasSelectors { (isAdministrator, grants) = (next.selectors.contains(where: \.isUnrestricted), []) }
    }

    /// Sets the first selector's permissions for the pattern `prefix*`; empty permissions remove the pattern.
    mutating func setKeyPattern(for prefix: [UInt8], to permissions: Permissions) {
        guard var next = rules, hasSelectors else { return }
        let pattern = RulePattern.text(forPrefix: prefix)
        next.selectors[0].keys.removeAll { $0.pattern == pattern }
        if !permissions.isEmpty { next.selectors[0].keys.append(KeyRule(permissions, pattern)) }
        adopt(next)
    }

    /// Whether the user has a grant for exactly this prefix, or the key pattern that corresponds to it.
    package func hasGrant(for prefix: [UInt8]) -> Bool {
        guard hasSelectors else { return grants.contains { $0.prefix == prefix } }
        return selectors[0].keys.contains { $0.pattern == RulePattern.text(forPrefix: prefix) }
    }

    /// Makes `hash` the user's only password.
    mutating func setPassword(hash: String, revision: UInt64) {
        (passwordHash, credentialVersion) = (hash, revision)
        rules?.passwords = []
        rules?.acceptsAnyPassword = false
    }

    /// Grants or revokes the administrator role; if the role changes, it replaces any selectors.
    mutating func setAdministrator(_ isOn: Bool) {
        if isOn != isAdministrator { rules?.selectors = [] }
        isAdministrator = isOn
    }

    private static let tooManyRules =
        "a user may have at most \(AccessLimits.passwordsMax) passwords, \(AccessLimits.selectorsMax) selectors of"
        + " \(AccessLimits.rulesMax) rules, and \(AccessLimits.ruleBytesMax) bytes of rules; use fewer and wider rules"

    /// Why the user's rules are too large to store; nil if they are not.
    var faultOfRules: String? {
        guard let rules else { return nil }
        guard rules.passwords.count <= AccessLimits.passwordsMax, rules.selectors.count <= AccessLimits.selectorsMax,
            rules.selectors.reduce(0, { $0 + $1.words.joined().count }) <= AccessLimits.ruleBytesMax
        else { return Self.tooManyRules }
        let patterns = rules.selectors.flatMap { $0.keys.map(\.pattern) + $0.channels }
        let fits = patterns.allSatisfy { $0.count <= GlobPattern.bytesMax }
        return fits ? nil : "a prefix is too long to become a pattern of \(GlobPattern.bytesMax) bytes; revoke it"
    }

    // MARK: As rules

    /// The flags of ACL GETUSER.
    package var flagWords: [[UInt8]] {
        var flags: [ACLRule] = [.on(isOn)]
        if rules?.acceptsAnyPassword == true { flags.append(.anyPassword) }
        if let rules, self != .openDefault { flags.append(.skipsSanitizing(rules.skipsSanitizing)) }
        return flags.map(\.word)
    }

    /// The selectors as they are shown; applying their rules to a new user gives the same permissions.
    package var shownSelectors: [ACLSelector] { selectors + selectors.compactMap(\.omittedKeyspaces) }

    /// The user's rules as ACL LIST shows them; slow hashes and tokens are never shown.
    package func ruleText(withPasswords: Bool) -> [UInt8] {
        let passwords = withPasswords ? (rules?.passwords ?? []).map { ACLRule.addPassword($0).word } : []
        let selectors = shownSelectors
        let words = flagWords + passwords + selectors[0].words + selectors.dropFirst().map { parenthesized($0.words) }
        return Array(words.joined(separator: [UInt8(ascii: " ")]))
    }
}
