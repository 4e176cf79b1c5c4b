import KVBase
import KVService

/// Translates between CONFIG's settings and the size limits and eviction policies, without side effects.
///
/// Under `noeviction`, `maxmemory` is the limit of one node (`DataLimit`). Under any other policy, it is part of the
/// cluster's eviction rules. If the policy changes between these two kinds, the limit's value is carried over.
struct EvictionSettings: Sendable {
    static let limitName = "maxmemory"
    static let policyName = "maxmemory-policy"
    /// The policy name that CONFIG uses for a database without a rule of its own.
    private static let inherited = "default"

    private struct Change {
        var bytesMax: UInt64?
        var policy: EvictionPolicy?
        var dropsRule = false
    }

    private var changes: [EvictionScope: Change] = [:]

    /// The settings for CONFIG GET; it lists a database without a rule only if one of the `asked` words names it.
    static func values(_ rules: EvictionRules, nodeBytesMax: UInt64, asked: [String]) -> [(String, String)] {
        let general = rules[.general] ?? EvictionRule(.noEviction, bytesMax: nodeBytesMax)
        return [(limitName, String(general.bytesMax)), (policyName, general.policy.name)]
            + Database.selectable.map(EvictionScope.init).flatMap { scope in
                [
                    ("\(limitName)-\(scope)", String(rules[scope]?.bytesMax ?? 0)),
                    ("\(policyName)-\(scope)", rules[scope]?.policy.name ?? inherited),
                ].filter { rules[scope] != nil || asked.contains($0.0) }
            }
    }

    /// The lines of INFO's section `memory`.
    static func infoLines(_ status: EvictionStatus) -> [(String, String)] {
        [("maxmemory_policy", (status.rules[.general]?.policy ?? .noEviction).name)]
            + status.rules.all.map { scope, rule in
                let used = status.bytes[scope].map { ",used=\($0)" } ?? ""
                return ("maxmemory_\(scope)", "policy=\(rule.policy.name),limit=\(rule.bytesMax)\(used)")
            }
    }

    /// Records one setting of CONFIG SET; returns false if it is not an eviction setting.
    mutating func take(_ name: String, _ value: String) throws(RESPError) -> Bool {
        func failure(_ reason: String) -> RESPError {
            .own("ERR CONFIG SET failed (possibly related to argument '\(name)') - \(reason)")
        }
        if let scope = Self.scope(in: name, after: Self.limitName) {
            guard let bytes = DataLimit.bytes(in: value) else {
                throw failure("argument must be a memory value, such as 10gb, or 0 for no limit")
            }
            changes[scope, default: Change()].bytesMax = bytes
        } else if let scope = Self.scope(in: name, after: Self.policyName) {
            let policy = EvictionPolicy(name: value)
            let names = EvictionPolicy.allCases.map(\.name) + (scope == .general ? [] : [Self.inherited])
            guard names.contains(value.lowercased()) else {
                throw failure("argument(s) must be one of the following: \(names.joined(separator: ", "))")
            }
            changes[scope, default: Change()].policy = policy
            changes[scope]?.dropsRule = policy == nil
        } else {
            return false
        }
        if changes.contains(where: { $0.value.dropsRule && $0.value.bytesMax ?? 0 > 0 }) {
            throw failure("a database with the policy '\(Self.inherited)' cannot have a limit of its own")
        }
        return true
    }

    private static func scope(in name: String, after prefix: String) -> EvictionScope? {
        name == prefix ? .general : Database.selectable.map(EvictionScope.init).first { name == "\(prefix)-\($0)" }
    }

    /// The scopes that the command names.
    var scopes: [EvictionScope] { changes.keys.ordered() }

    /// Whether the command must go to group 0, because it concerns more than this node's limit.
    ///
    /// If `mayBeOutdated` is set, even a command that would not change this node's copy of the rules must go there.
    func concernsCluster(_ rules: EvictionRules, mayBeOutdated: Bool) -> Bool {
        var edited = rules
        apply(to: &edited, nodeBytesMax: 0)
        let namesRule = changes.contains { $0.key != .general || $0.value.policy != nil || rules[.general] != nil }
        return edited != rules || (mayBeOutdated && namesRule)
    }

    func apply(to rules: inout EvictionRules, nodeBytesMax: UInt64) {
        for (scope, change) in changes {
            var rule = rules[scope] ?? EvictionRule(.noEviction, bytesMax: scope == .general ? nodeBytesMax : 0)
            rule.policy = change.policy ?? rule.policy
            rule.bytesMax = change.bytesMax ?? rule.bytesMax
            let isRule =
                scope == .general ? rule.policy.evicts : rules[scope] != nil || change.policy != nil || rule.isMeasured
            rules[scope] = isRule && !change.dropsRule ? rule : nil
        }
    }

    /// The limit that the command would extend to further data without naming it; nil if there is none.
    func inheritedLimit(_ status: EvictionStatus, nodeBytesMax: UInt64) -> InheritedLimit? {
        var edited = status.rules
        apply(to: &edited, nodeBytesMax: nodeBytesMax)
        guard changes[.general]?.bytesMax == nil, let bytesMax = edited[.general]?.bytesMax, bytesMax > 0 else {
            return nil
        }
        let covered = edited.databases(of: .general)
        guard status.rules[.general] != nil else {
            return InheritedLimit(databases: covered, bytesMax: bytesMax, usedBytes: nil)
        }
        let before = status.rules.databases(of: .general)
        let added = DatabaseSet(rawValue: covered.rawValue & ~before.rawValue)
        let staying = DatabaseSet(rawValue: covered.rawValue & before.rawValue)
        guard added != .none else { return nil }
        // The leaders' estimate is too low while they are still reading the keys, so it serves only as a lower bound.
        let usedBytes = staying == before ? status.bytes[.general] ?? 0 : 0
        return InheritedLimit(databases: added, bytesMax: bytesMax, usedBytes: usedBytes, others: staying)
    }

    /// This node's own limit after the command, given the rules before it; nil if that limit stays as it is.
    func nodeBytesMax(replacing rules: EvictionRules) -> UInt64? {
        var edited = rules
        apply(to: &edited, nodeBytesMax: 0)
        guard let change = changes[.general], edited[.general] == nil else { return nil }
        return change.bytesMax ?? rules[.general]?.bytesMax
    }

    /// Describes, for the log, which limit applies to a scope.
    static func description(of scope: EvictionScope, _ rules: EvictionRules) -> String {
        let subject = scope.database.map { "database \($0.number)" } ?? "the databases without a rule of their own"
        guard let rule = rules[scope] else {
            return scope == .general
                ? "no keys are evicted from \(subject); maxmemory limits only the node on which it is set"
                : "\(subject) follows maxmemory and maxmemory-policy"
        }
        guard rule.bytesMax > 0 else {
            return rule.policy.evicts
                ? "no keys are evicted from \(subject) yet, because the limit is 0; set one with CONFIG SET"
                : "no keys are evicted from \(subject), and there is no limit"
        }
        let limit = "\(rule.bytesMax) bytes in the whole cluster"
        return rule.policy.evicts
            ? "keys are evicted from \(subject) by \(rule.policy.name), above a limit of \(limit)"
            : "writes to \(subject) are refused above a limit of \(limit); no keys are evicted"
    }
}
