/// A Redis command on the numbered keys of a run.
struct ModelCommand {
    enum Verb: String {
        case get, set, setnx, getset, getdel, append, strlen, incrby, mget, mset, msetnx
        case getrange, setrange, getbit, setbit, bitfield, bitcount, bitpos, bitop
        case del, exists, type, expire, pexpire, persist, rename, copy, move
        /// Removes a key that never exists, whose name is that of the given key with padding.
        case unlink
        case hset, hget, hdel, hgetall, hlen, hincrby
        case lpush, rpush, lpop, rpop, lrange, llen, ltrim, lmove, blpop, blmove
        case sadd, srem, spop, smembers, scard, smismember, smove, sunionstore, srandmember
        case zadd, zrem, zincrby, zrange, zcard, zpopmin, bzpopmin
        case xadd, xlen, xrange, xtrim
        case flushdb, flushall, dbsize, publish

        var isReadOnly: Bool {
            switch self {
            case .get, .strlen, .mget, .exists, .type, .hget, .hgetall, .hlen, .lrange, .llen, .smembers, .scard,
                .smismember, .srandmember, .zrange, .zcard, .xlen, .xrange, .dbsize, .publish, .getrange, .getbit,
                .bitcount, .bitpos:
                true
            default: false
            }
        }

        var isBlocking: Bool { self == .blpop || self == .blmove || self == .bzpopmin }
        var namesKeys: Bool { self != .flushdb && self != .flushall && self != .dbsize && self != .publish }
    }

    /// In a script, this argument stands for the previous command's reply.
    ///
    /// If that reply is not a string, the command is skipped.
    static let previousReply = "$"
    static let keyPaddingBytes = 200

    var verb: Verb
    /// The keys that the command uses, even if it does not name them.
    var keys: [Int]
    /// The words after the keys; for MSET and MSETNX, the values.
    var arguments: [String]

    init(_ verb: Verb, _ keys: [Int], _ arguments: [String] = []) {
        (self.verb, self.keys, self.arguments) = (verb, keys, arguments)
    }

    /// Whether the command copies a key to itself, which is an error whatever the key holds.
    var isSelfCopy: Bool { verb == .copy && keys[0] == keys[1] }

    /// Whether the command neither writes nor publishes.
    var neverHasEffect: Bool { isSelfCopy || verb.isReadOnly && verb != .publish }

    /// Removes from a reply what the model does not predict: error texts, the order of members, subscriber counts.
    func canonical(_ reply: RedisReply) -> RedisReply {
        switch reply {
        case .error(let line) where !reply.isRefusal: return .error(String(line.prefix { $0 != " " }))
        case .integer where verb == .publish: return .integer(0)
        case .array(let members) where verb == .smembers:
            return .array(members.sorted { $0.description < $1.description })
        case .array(let words) where verb == .hgetall && words.count.isMultiple(of: 2):
            let starts = stride(from: 0, to: words.count, by: 2)
            let sorted = starts.sorted { words[$0].description < words[$1].description }
            return .array(sorted.flatMap { words[$0...$0 + 1] })
        default: return reply
        }
    }
}

/// A command or a script, sent alone or inside MULTI.
enum ModelStep {
    case command(ModelCommand)
    /// A script that runs the commands and returns their replies, or raises an error after the last command.
    case script([ModelCommand], fails: Bool)

    static let purposefulError = "on purpose"
    static let scriptFailure = RedisReply.error("the script failed")

    var commands: [ModelCommand] {
        switch self {
        case .command(let command): [command]
        case .script(let commands, _): commands
        }
    }

    var isScript: Bool { if case .script = self { true } else { false } }

    func canonical(_ reply: RedisReply) -> RedisReply {
        switch (self, reply) {
        case (.command(let command), _): command.canonical(reply)
        case (.script, .error) where !reply.isRefusal: Self.scriptFailure
        case (.script(let commands, _), .array(let replies)) where replies.count == commands.count:
            .array(zip(commands, replies).map { $0.canonical($1) })
        default: reply
        }
    }
}

/// A set of small numbers, such as keys.
struct NumberSet: OptionSet {
    let rawValue: UInt32

    static let all = NumberSet(rawValue: .max)
}

extension NumberSet {
    init(numbers: some Sequence<Int>) { rawValue = numbers.reduce(0) { $0 | 1 << UInt32($1) } }

    func has(_ number: Int) -> Bool { rawValue >> UInt32(number) & 1 == 1 }

    func overlaps(_ other: NumberSet) -> Bool { rawValue & other.rawValue != 0 }
}
