import KVBase
import KVRedisFormat

/// Classifies a command from Redis's replication stream.
///
/// The import never runs a command. It only needs to know which keys may have changed.
enum ReplicatedCommand: Equatable {
    /// The command changes no data.
    case irrelevant
    case select(database: UInt64)
    /// The command may have changed its keys, all in the selected database.
    case changesItsKeys
    /// The command moved or copied a key to another database; `removed` is the source key of a move.
    case transfers(removed: [UInt8]?, written: [UInt8], database: UInt64)
    /// The command changed all keys of these databases.
    case replaces(databases: [UInt64])
    /// The master deleted its keys of these slots, usually because another master has taken them over.
    case dropsSlots([ClosedRange<Int>])
    /// The command changed keys that the stream does not name, in any database.
    case changesUnknownKeys
    case changesLibraries

    /// - Precondition: `words` has at least the command's name.
    init(_ words: [[UInt8]], database: UInt64) {
        func number(_ index: Int) -> UInt64? {
            index < words.count ? UInt64(String(decoding: words[index], as: UTF8.self)) : nil
        }
        func slots(_ first: Int, _ last: Int) -> ClosedRange<Int>? {
            Slot.range(from: number(first).map(Int.init(clamping:)), through: number(last).map(Int.init(clamping:)))
        }
        var subcommand: String { words.count > 1 ? Self.text(words[1]) : "" }
        switch Self.text(words[0]) {
        case "PING", "REPLCONF", "MULTI", "EXEC", "PUBLISH", "SPUBLISH", "SCRIPT": self = .irrelevant
        case "SELECT": self = number(1).map { .select(database: $0) } ?? .changesUnknownKeys
        // An atomic migration always sends the functions, even if the payload is only a footer.
        case "FUNCTION" where subcommand == "RESTORE" && words.count > 2 && words[2].count <= 10: self = .irrelevant
        case "FUNCTION": self = .changesLibraries
        // Old versions of Redis replicate scripts instead of their effects, and a script can select any database.
        case "FLUSHALL", "EVAL", "EVALSHA": self = .changesUnknownKeys
        case "SFLUSH": self = .changesUnknownKeys
        // TRIMSLOTS RANGES count first last …
        case "TRIMSLOTS":
            let ranges = stride(from: 3, to: words.count, by: 2).map { slots($0, $0 + 1) }
            let isValid = subcommand == "RANGES" && !ranges.isEmpty && !ranges.contains(nil)
            self = isValid ? .dropsSlots(ranges.compactMap { $0 }) : .changesUnknownKeys
        case "CLUSTER" where subcommand == "FLUSHSLOT":
            self = slots(2, 2).map { .dropsSlots([$0]) } ?? .changesUnknownKeys
        case "CLUSTER" where subcommand == "SYNCSLOTS" || subcommand == "SETSLOT": self = .irrelevant
        case "FLUSHDB": self = .replaces(databases: [database])
        case "SWAPDB": self = .replaces(databases: [number(1) ?? 0, number(2) ?? 0])
        case "MOVE":
            self = number(2).map { .transfers(removed: words[1], written: words[1], database: $0) } ?? .changesItsKeys
        case "COPY":
            let option = words.indices.dropFirst(3).last { Self.text(words[$0]) == "DB" }
            let target = option.flatMap { number($0 + 1) }
            self = target.map { .transfers(removed: nil, written: words[2], database: $0) } ?? .changesItsKeys
        default: self = .changesItsKeys
        }
    }

    /// Converts a command name or option to upper case.
    static func text(_ word: [UInt8]) -> String { String(decoding: word.prefix(64), as: UTF8.self).uppercased() }
}
