package import KVBase

/// A user's selectors, compiled for checking commands and requests.
package final class Permit: Sendable {
    /// A compiled `ACLSelector`.
    ///
    /// This type is a class, because reading a struct from `selectors` would retain each of its arrays.
    package final class Selector: Sendable {
        /// Whether each command is allowed, by its number in the catalog.
        fileprivate let commands: [Bool]
        fileprivate let keys: [(permissions: Permissions, pattern: RulePattern)]
        private let channels: [RulePattern]

        fileprivate init(_ source: ACLSelector, _ catalog: CommandCatalog) {
            commands = catalog.entries.map { entry in
                if entry.isImplied { return source.commands.last { $0.name == entry.name }?.isAllowed ?? true }
                return source.commands.last { entry.coveredBy.contains($0.name) }?.isAllowed
                    ?? source.startsWithAllCommands
            }
            keys = source.keys.compactMap { rule in RulePattern(rule.pattern).map { (rule.permissions, $0) } }
            channels = source.channels.compactMap { RulePattern($0) }
        }

        fileprivate init(_ other: Selector, keys: [(permissions: Permissions, pattern: RulePattern)]) {
            (commands, self.keys, channels) = (other.commands, keys, other.channels)
        }

        package func allows(command number: Int) -> Bool { commands.indices.contains(number) && commands[number] }

        /// Whether one pattern gives all of `permissions` for a key's name; if they are empty, any pattern suffices.
        package func allows(_ permissions: Permissions, name: some Collection<UInt8>) -> Bool {
            keys.contains { $0.permissions.isSuperset(of: permissions) && $0.pattern.matches(name) }
        }

        /// Whether every key whose name starts with `prefix` may be read.
        package func readsAll(under prefix: some Collection<UInt8>) -> Bool {
            keys.contains { $0.permissions.contains(.read) && $0.pattern.isPrefix && $0.pattern.matches(prefix) }
        }

        /// Whether a channel may be used.
        ///
        /// As in Redis, the pattern of a subscription must equal a rule's pattern, unless all channels are allowed.
        package func allows(channel: some Collection<UInt8>, isPattern: Bool) -> Bool {
            channels.contains {
                isPattern ? $0.text == RulePattern.everything || $0.text.elementsEqual(channel) : $0.matches(channel)
            }
        }
    }

    package let selectors: [Selector]
    private let catalog: CommandCatalog
    /// This permit with read and write permission for all its key patterns; nil if this permit is itself widened.
    let widened: Permit?
    /// The databases that the user may choose: all if it may run SELECT, and otherwise only database 0.
    package let selectable: DatabaseSet
    /// The databases whose stored keys are allowed.
    ///
    /// Only a `part` is restricted. A Redis command is checked by its rules, and MOVE or COPY can leave its database.
    let reachable: DatabaseSet

    convenience init(_ sources: [ACLSelector], _ catalog: CommandCatalog) {
        let selectors = sources.map { Selector($0, catalog) }
        let wide = selectors.map { Selector($0, keys: $0.keys.map { (.all, $0.pattern) }) }
        let maySelect = catalog.number(of: "select").map { number in selectors.contains { $0.allows(command: number) } }
        let selectable = maySelect == false ? DatabaseSet(.first) : .all
        self.init(selectors, catalog, selectable: selectable, widened: Permit(wide, catalog, selectable: selectable))
    }

    private init(
        _ selectors: [Selector],
        _ catalog: CommandCatalog,
        selectable: DatabaseSet,
        reachable: DatabaseSet = .all,
        widened: Permit? = nil
    ) {
        (self.selectors, self.catalog, self.widened) = (selectors, catalog, widened)
        (self.selectable, self.reachable) = (selectable, reachable)
    }

    /// The selectors that allow all of the named commands; nil if there is none.
    package func part(allowing names: [String]) -> Permit? {
        let part = selectors.filter { selector in
            names.allSatisfy { catalog.number(of: $0).map(selector.allows(command:)) ?? false }
        }
        guard !part.isEmpty else { return nil }
        guard part.count < selectors.count || reachable != selectable else { return self }
        return Permit(part, catalog, selectable: selectable, reachable: selectable)
    }

    /// This permit with only the key patterns whose literal prefix passes a test.
    func keepingKeys(where isKept: (_ prefix: [UInt8]) -> Bool) -> Permit {
        let kept = selectors.map { Selector($0, keys: $0.keys.filter { isKept($0.pattern.prefix) }) }
        return Permit(kept, catalog, selectable: selectable, reachable: reachable)
    }

    func allowsSomeKey(_ permissions: Permissions, under prefix: [UInt8]) -> Bool {
        selectors.flatMap(\.keys).contains {
            $0.permissions.isSuperset(of: permissions) && $0.pattern.matchesSome(under: prefix)
        }
    }

    package func allows(_ name: String) -> Bool { part(allowing: [name]) != nil }

    package func allows(_ permissions: Permissions, name: some Collection<UInt8>) -> Bool {
        selectors.contains { $0.allows(permissions, name: name) }
    }

    package func allows(channel: some Collection<UInt8>, isPattern: Bool = false) -> Bool {
        selectors.contains { $0.allows(channel: channel, isPattern: isPattern) }
    }

    /// Whether some key may be changed by some command.
    package var mayWriteSomething: Bool {
        selectors.contains { selector in
            selector.keys.contains { $0.permissions.contains(.write) }
                && zip(selector.commands, catalog.entries).contains { $0 && $1.coveredBy.contains("@write") }
        }
    }

    private var readPatterns: [RulePattern] {
        selectors.flatMap { $0.keys.filter { $0.permissions.contains(.read) }.map(\.pattern) }
    }

    /// The literal prefixes of the patterns that allow reading, sorted.
    var readPrefixes: [[UInt8]] { readPatterns.map(\.prefix).ordered { $0.lexicographicallyPrecedes($1) } }

    /// Whether every key under `readPrefixes` may be read, so that listings need no filter.
    package var readsWholePrefixes: Bool { readPatterns.allSatisfy(\.isPrefix) }

    package var readsAll: Bool { selectors.contains { $0.readsAll(under: []) } }

    /// Whether this permit certainly allows reading every key that `other` does.
    package func reads(allOf other: Permit) -> Bool {
        readsAll || Set(other.readPatterns.map(\.text)).isSubset(of: readPatterns.map(\.text))
    }
}

extension Permit: Equatable {
    package static func == (one: Permit, other: Permit) -> Bool { one === other }
}
