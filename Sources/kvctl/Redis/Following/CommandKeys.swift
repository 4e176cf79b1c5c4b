import KVClient

/// Finds the keys in commands, by asking the server that replicated them.
struct CommandKeys {
    /// The positions of a command's keys, from COMMAND INFO.
    struct Positions {
        let first: Int
        /// Negative positions count from the end.
        let last: Int
        let step: Int
        /// Whether only COMMAND GETKEYS can find the keys.
        let areMovable: Bool

        init?(_ reply: RESPValue) {
            guard case .array(let commands) = reply, case .array(let fields) = commands.first, fields.count >= 6,
                case .array(let flags) = fields[2], case .integer(let first) = fields[3],
                case .integer(let last) = fields[4], case .integer(let step) = fields[5]
            else { return nil }
            (self.first, self.last, self.step) = (Int(first), Int(last), Int(step))
            // Commands with subcommands report no key positions, so they need COMMAND GETKEYS too.
            areMovable = first <= 0 || step <= 0 || flags.contains(.simple("movablekeys"))
        }

        func keys(in words: [[UInt8]]) -> [[UInt8]] {
            let end = last < 0 ? words.count + last : min(last, words.count - 1)
            return stride(from: first, through: end, by: step).map { words[$0] }
        }
    }

    private let links: RedisLinks
    private let endpoint: Endpoint
    /// The cached key positions, by command name.
    ///
    /// The cache cannot grow beyond the number of commands that the server supports.
    private var positions: [String: Positions] = [:]

    init(_ links: RedisLinks, _ endpoint: Endpoint) { (self.links, self.endpoint) = (links, endpoint) }

    /// The keys that a command names; none if the server cannot tell.
    mutating func keys(of words: [[UInt8]]) throws -> [[UInt8]] {
        let name = ReplicatedCommand.text(words[0])
        if positions[name] == nil {
            positions[name] = Positions(try links.using(endpoint) { try $0.require("COMMAND INFO", [words[0]]) })
        }
        guard let known = positions[name] else { return [] }
        guard known.areMovable else { return known.keys(in: words) }
        return try links.using(endpoint) { try $0.ask("COMMAND GETKEYS", words) }.elements.compactMap(\.bytes)
    }
}
