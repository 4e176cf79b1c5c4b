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
    /// The command changed keys that the stream does not name, in any database.
    case changesUnknownKeys
    /// The command changed something that is not imported.
    case leftOut(reason: String)

    /// - Precondition: `words` has at least the command's name.
    init(_ words: [[UInt8]], database: UInt64) {
        func number(_ index: Int) -> UInt64? {
            index < words.count ? UInt64(String(decoding: words[index], as: UTF8.self)) : nil
        }
        switch Self.text(words[0]) {
        case "PING", "REPLCONF", "MULTI", "EXEC", "PUBLISH", "SPUBLISH", "SCRIPT": self = .irrelevant
        case "SELECT": self = number(1).map { .select(database: $0) } ?? .changesUnknownKeys
        case "FUNCTION": self = .leftOut(reason: LeftOut.functions)
        // Old versions of Redis replicate scripts instead of their effects, and a script can select any database.
        case "FLUSHALL", "EVAL", "EVALSHA": self = .changesUnknownKeys
        case "SFLUSH", "TRIMSLOTS": self = .changesUnknownKeys
        case "CLUSTER" where words.count > 1 && Self.text(words[1]) == "FLUSHSLOT": self = .changesUnknownKeys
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
