/// The databases that share one limit and one policy.
package struct EvictionScope: Hashable, Comparable, Sendable, CustomStringConvertible {
    /// A database's number, or 16 for `general`; part of the disk and wire formats.
    package let rawValue: UInt8

    /// All databases that have no rule of their own.
    package static let general = EvictionScope(checked: UInt8(Database.count))

    private init(checked: UInt8) { rawValue = checked }

    /// - Precondition: clients can select the database.
    package init(_ database: Database) {
        precondition(database != .system, "the system database has no limit")
        rawValue = UInt8(database.number)
    }

    package init(_ reader: inout ByteReader) throws(DecodingError) {
        rawValue = try reader.readByte()
        guard rawValue <= Self.general.rawValue else {
            throw .invalid(offset: reader.offset - 1, what: "eviction scope \(rawValue)")
        }
    }

    /// Nil for `general`.
    package var database: Database? { Database(rawValue) }

    /// The scope's name in INFO and in metrics.
    package var description: String { database.map { "db\($0.number)" } ?? "general" }

    package static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }
}

/// A limit on the size of a scope's keys in the whole cluster, and the policy that enforces it.
package struct EvictionRule: Equatable, Sendable {
    package var policy: EvictionPolicy
    /// The limit on one copy of the keys and values, before compression; 0 means no limit.
    package var bytesMax: UInt64

    package init(_ policy: EvictionPolicy, bytesMax: UInt64) { (self.policy, self.bytesMax) = (policy, bytesMax) }

    /// Whether leaders track the scope's size.
    ///
    /// A rule that only exempts a database from eviction needs no tracking, and so costs nothing.
    package var isMeasured: Bool { policy.evicts || bytesMax > 0 }
}

/// All rules of a cluster; a scope without a rule has no limit, and is never evicted.
///
/// The bytes are `varint count · per rule: u8 scope · u8 policy · varint limit`, sorted by scope.
package struct EvictionRules: Equatable, Sendable {
    private var rules: [EvictionScope: EvictionRule] = [:]

    package init() {}

    package init(_ reader: inout ByteReader) throws(DecodingError) {
        var previous: EvictionScope?
        for _ in 0..<(try reader.readVarint()) {
            let (start, scope) = (reader.offset, try EvictionScope(&reader))
            guard let policy = EvictionPolicy(rawValue: try reader.readByte()), previous.map({ $0 < scope }) != false
            else { throw .invalid(offset: start, what: "an unknown policy, or rules out of order") }
            rules[scope] = EvictionRule(policy, bytesMax: try reader.readVarint())
            previous = scope
        }
    }

    package func encode(into bytes: inout [UInt8]) {
        bytes.append(varint: UInt64(rules.count))
        for (scope, rule) in all {
            bytes += [scope.rawValue, rule.policy.rawValue]
            bytes.append(varint: rule.bytesMax)
        }
    }

    package subscript(scope: EvictionScope) -> EvictionRule? {
        get { rules[scope] }
        set { rules[scope] = newValue }
    }

    package var isEmpty: Bool { rules.isEmpty }

    /// The rules, sorted by scope.
    package var all: [(scope: EvictionScope, rule: EvictionRule)] {
        rules.ordered { $0.key < $1.key }.map { ($0.key, $0.value) }
    }

    /// The rules whose scopes are measured, sorted by scope.
    package var measured: [(scope: EvictionScope, rule: EvictionRule)] { all.filter(\.rule.isMeasured) }

    /// Nil if no rule has a limit.
    package var smallestLimit: UInt64? { rules.values.map(\.bytesMax).filter { $0 > 0 }.min() }

    /// The databases of all measured scopes.
    package var measuredDatabases: DatabaseSet {
        DatabaseSet(Database.selectable.filter { rules[scope(of: $0)]?.isMeasured == true })
    }

    /// The scope whose rule applies to a database that clients can select.
    package func scope(of database: Database) -> EvictionScope {
        rules[EvictionScope(database)] == nil ? .general : EvictionScope(database)
    }

    package func databases(of scope: EvictionScope) -> DatabaseSet {
        DatabaseSet(Database.selectable.filter { self.scope(of: $0) == scope })
    }
}
