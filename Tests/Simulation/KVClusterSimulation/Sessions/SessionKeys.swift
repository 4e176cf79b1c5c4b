import KVBase
import KVSimulation

/// The keys of a run, numbered across all databases, and what the manual promises about their order and atomicity.
struct SessionKeys {
    /// The type of value that a key usually holds.
    enum Kind: CaseIterable { case string, counter, hash, list, set, sortedSet, stream }

    let databaseCount: Int
    private(set) var names: [String] = []
    private(set) var kinds: [Kind] = []
    /// The number of each key's hash tag; keys with the same tag share a slot.
    private(set) var tags: [Int] = []
    /// Each key's group; nil if shards move between groups during the run.
    var groups: [Int]?
    /// Whether shards split during the run, in which case a flush may clear one half before the other.
    var areShardsSplit = false

    init(_ random: SeededRandomness, kinds allowed: [Kind], databaseCount: Int) {
        self.databaseCount = databaseCount
        let tagNames = (0...random.below(4)).map { "t\($0)-\(random.below(1_000))" }
        let chosen = (0...random.below(4)).map { _ in allowed[random.below(allowed.count)] }
        for number in 0..<3 + random.below(6) {
            tags.append(random.below(tagNames.count))
            kinds.append(chosen[number % chosen.count])
            names.append("{\(tagNames[tags[number]])}k\(number)")
        }
        let first = (names: names, kinds: kinds, tags: tags)
        for _ in 1..<databaseCount {
            (names, kinds, tags) = (names + first.names, kinds + first.kinds, tags + first.tags)
        }
    }

    var count: Int { names.count }

    func keys(of database: Int) -> [Int] { (0..<count).filter { self.database(of: $0) == database } }

    func database(of key: Int) -> Int { key / (count / databaseCount) }

    /// The key with the same name in the next database.
    func namesake(of key: Int) -> Int { (key + count / databaseCount) % count }

    func slot(of key: Int) -> Slot { Slot(key: Array(names[key].utf8)) }

    func label(of key: Int) -> String { database(of: key) == 0 ? names[key] : "\(database(of: key)):\(names[key])" }

    /// Whether the keys are known to be in several groups.
    func spansGroups(_ keys: NumberSet) -> Bool { Set((0..<count).filter(keys.has).map { groups?[$0] }).count > 1 }

    func maySpanGroups(_ keys: [Int]) -> Bool { scopes(of: NumberSet(numbers: keys)).rawValue.nonzeroBitCount > 1 }

    /// The parts of the key space in which a connection's requests keep their order.
    ///
    /// These are the groups. If shards move, only the keys of one slot are known to share a group.
    func scopes(of keys: NumberSet) -> NumberSet {
        let parts = groups ?? tags
        return NumberSet(numbers: (0..<count).filter(keys.has).map { parts[$0] })
    }

    /// Divides the positions of a command's keys into parts that are each atomic, if it runs outside MULTI and scripts.
    func atomicParts(of command: ModelCommand) -> [[Int]] {
        let parts: [Int]
        switch command.verb {
        case .mget, .mset, .del, .exists: parts = groups ?? tags
        case .flushdb, .flushall: parts = areShardsSplit ? tags : groups ?? tags
        // DBSIZE scans the shards, each at a moment of its own.
        case .dbsize: parts = tags
        default: return [Array(command.keys.indices)]
        }
        return Dictionary(grouping: command.keys.indices) { parts[command.keys[$0]] }.values.sorted { $0[0] < $1[0] }
    }
}
