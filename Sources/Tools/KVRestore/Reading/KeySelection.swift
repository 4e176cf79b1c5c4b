package import KVBase
import KVShard

/// The keys that are wanted from a backup, and the shards and rows in which they can be.
package struct KeySelection: Sendable {
    package enum Names: Equatable, Sendable {
        case prefix([UInt8])
        case exactly([[UInt8]])
    }

    package let databases: DatabaseSet
    package let names: Names
    /// The row keys to read, in ascending order and without overlap; they can include keys of other databases.
    let ranges: [(lower: [UInt8], upper: [UInt8])]
    /// Nil if the keys can be in any slot.
    private let slots: Set<Int>?

    package init(_ names: Names = .prefix([]), in databases: DatabaseSet = .all) {
        (self.databases, self.names) = (databases, names)
        let starts = Database.selectable.filter(databases.contains).map { [TabletRows.userPrefix] + $0.prefix }
        var all: [(lower: [UInt8], upper: [UInt8])]
        switch names {
        case .prefix(let prefix):
            all = starts.map { ($0 + prefix, Self.end(of: $0 + prefix)) }
            slots = Self.hasHashTag(prefix) ? [Int(Slot(key: prefix).rawValue)] : nil
        case .exactly(let keys):
            all = starts.flatMap { start in keys.map { (start + $0, start + $0 + [0]) } }
            slots = Set(keys.map { Int(Slot(key: $0).rawValue) })
        }
        // The other databases lie inside the key range of database 0.
        all = all.ordered { $0.lower.lexicographicallyPrecedes($1.lower) }
        ranges = all.reduce(into: []) { ranges, next in
            if ranges.last.map({ next.lower.lexicographicallyPrecedes($0.upper) }) != true { ranges.append(next) }
        }
    }

    var isEverything: Bool { databases == .all && names == .prefix([]) }

    func mayBe(in range: Range<Int>) -> Bool { slots?.contains(where: range.contains) ?? true }

    /// Whether a stored key from one of the `ranges` is wanted.
    func contains(_ key: UnsafeRawBufferPointer) -> Bool {
        guard databases.contains(Database(of: key)) else { return false }
        let name = Database.name(of: key)
        return switch names {
        case .prefix(let prefix): name.starts(with: prefix)
        case .exactly(let keys): keys.contains { $0.elementsEqual(name) }
        }
    }

    /// The first row key after all that start with `prefix`, which must have a byte other than 0xff.
    static func end(of prefix: [UInt8]) -> [UInt8] {
        var end = prefix
        while end.last == 0xff { end.removeLast() }
        end[end.count - 1] += 1
        return end
    }

    /// Whether the prefix alone determines the slot of its keys.
    private static func hasHashTag(_ prefix: [UInt8]) -> Bool {
        guard let open = prefix.firstIndex(of: UInt8(ascii: "{")),
            let close = prefix[open...].firstIndex(of: UInt8(ascii: "}"))
        else { return false }
        return close > open + 1
    }
}
