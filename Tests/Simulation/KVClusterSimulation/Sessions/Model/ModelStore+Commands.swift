// The effect of each command, for the arguments that `RequestMaker` gives it.

extension ModelStore {
    mutating func perform(
        _ command: ModelCommand,
        seen: RedisReply?,
        _ choices: inout Choices
    ) throws(Failure) -> RedisReply {
        switch command.verb {
        case .get, .set, .setnx, .getset, .getdel, .incrby, .mget, .mset, .msetnx: try performOnString(command)
        case .append, .strlen, .getrange, .setrange, .getbit, .setbit, .bitfield, .bitcount, .bitpos, .bitop:
            try performOnBytes(command)
        case .hset, .hget, .hdel, .hgetall, .hlen, .hincrby: try performOnHash(command)
        case .lpush, .rpush, .lpop, .rpop, .lrange, .llen, .ltrim, .lmove: try performOnList(command)
        case .sadd, .srem, .spop, .smembers, .scard, .smismember, .smove, .sunionstore, .srandmember:
            try performOnSet(command, seen: seen, &choices)
        case .zadd, .zrem, .zincrby, .zrange, .zcard, .zpopmin: try performOnSortedSet(command)
        case .xadd, .xlen, .xrange, .xtrim: try performOnStream(command)
        case .del, .exists, .type, .expire, .pexpire, .persist, .rename, .copy, .move, .flushdb, .flushall, .dbsize:
            try performOnKeys(command)
        case .publish, .unlink: .integer(0)
        case .blpop, .blmove, .bzpopmin: preconditionFailure("the history has blocking commands in their plain forms")
        }
    }

    private mutating func performOnKeys(_ command: ModelCommand) throws(Failure) -> RedisReply {
        let (keys, key) = (command.keys, command.keys[0])
        switch command.verb {
        case .exists, .dbsize: return .integer(keys.count(where: exists))
        case .del, .flushdb, .flushall:
            let count = Set(keys).count(where: exists)
            for key in keys { entries[key] = Entry() }
            return command.verb == .del ? .integer(count) : .ok
        case .expire, .pexpire:
            entries[key].expiry = exists(key) ? command.arguments[0] : nil
            return RedisReply(exists(key))
        case .persist:
            defer { entries[key].expiry = nil }
            return RedisReply(entries[key].expiry != nil)
        case .rename:
            guard exists(key) else { throw .invalid }
            let moved = entries[key]
            entries[key] = Entry()
            entries[keys[1]] = moved
            return .ok
        case .copy, .move:
            guard key != keys[1] else { throw .invalid }
            guard exists(key), command.verb == .copy || !exists(keys[1]) else { return .integer(0) }
            entries[keys[1]] = entries[key]
            if command.verb == .move { entries[key] = Entry() }
            return .integer(1)
        default: return .status(typeName(of: key))
        }
    }

    private func typeName(of key: Int) -> String {
        switch entries[key].value {
        case .absent: "none"
        case .string: "string"
        case .hash: "hash"
        case .list: "list"
        case .set: "set"
        case .sortedSet: "zset"
        case .stream: "stream"
        }
    }

    func string(_ key: Int) throws(Failure) -> String? {
        try contents(key) { if case .string(let text) = $0 { text } else { nil } }
    }

    private func sum(_ text: String?, _ amount: String) throws(Failure) -> Int {
        guard let number = Int(text ?? "0"), let amount = Int(amount) else { throw .invalid }
        return number + amount
    }

    private mutating func performOnString(_ command: ModelCommand) throws(Failure) -> RedisReply {
        let (keys, key, arguments) = (command.keys, command.keys[0], command.arguments)
        switch command.verb {
        case .mget: return .array(keys.map { RedisReply(try? string($0)) })
        case .set, .mset, .setnx, .msetnx:
            let isConditional = command.verb == .setnx || command.verb == .msetnx
            if isConditional, keys.contains(where: exists) { return .integer(0) }
            for (key, text) in zip(keys, arguments) { entries[key] = Entry(value: .string(text)) }
            return isConditional ? .integer(1) : .ok
        case .getset, .getdel:
            let old = try string(key)
            entries[key] = Entry(value: arguments.first.map(Value.string) ?? .absent)
            return RedisReply(old)
        case .incrby:
            let number = try sum(string(key), arguments[0])
            store(.string(String(number)), at: key)
            return .integer(number)
        default: return RedisReply(try string(key))
        }
    }

    private mutating func performOnHash(_ command: ModelCommand) throws(Failure) -> RedisReply {
        let (key, arguments) = (command.keys[0], command.arguments)
        var fields: [String: String] =
            try contents(key) { if case .hash(let fields) = $0 { fields } else { nil } } ?? [:]
        let count = fields.count
        defer { store(.hash(fields), at: key) }
        switch command.verb {
        case .hset:
            for index in stride(from: 0, to: arguments.count, by: 2) { fields[arguments[index]] = arguments[index + 1] }
            return .integer(fields.count - count)
        case .hdel: return RedisReply(fields.removeValue(forKey: arguments[0]) != nil)
        case .hincrby:
            let number = try sum(fields[arguments[0]], arguments[1])
            fields[arguments[0]] = String(number)
            return .integer(number)
        case .hget: return RedisReply(fields[arguments[0]])
        case .hgetall: return RedisReply(bulks: fields.sorted { $0.key < $1.key }.flatMap { [$0.key, $0.value] })
        default: return .integer(count)
        }
    }

    private func list(_ key: Int) throws(Failure) -> [String] {
        try contents(key) { if case .list(let elements) = $0 { elements } else { nil } } ?? []
    }

    private mutating func performOnList(_ command: ModelCommand) throws(Failure) -> RedisReply {
        let (key, arguments) = (command.keys[0], command.arguments)
        var elements = try list(key)
        defer { store(.list(elements), at: key) }
        switch command.verb {
        case .lpush, .rpush:
            elements = command.verb == .lpush ? arguments.reversed() + elements : elements + arguments
            return .integer(elements.count)
        case .lpop: return RedisReply(elements.isEmpty ? nil : elements.removeFirst())
        case .rpop: return RedisReply(elements.popLast())
        case .ltrim:
            elements = Array(elements.prefix(try sum(arguments[1], "1")))
            return .ok
        case .lmove:
            guard let moved = elements.first else { return .null }
            let target = command.keys[1]
            let existing = try list(target)
            elements.removeFirst()
            if target == key { elements.append(moved) } else { store(.list(existing + [moved]), at: target) }
            return .bulk(moved)
        case .lrange: return RedisReply(bulks: elements)
        default: return .integer(elements.count)
        }
    }

    private func members(_ key: Int) throws(Failure) -> Set<String> {
        try contents(key) { if case .set(let members) = $0 { members } else { nil } } ?? []
    }

    private mutating func performOnSet(
        _ command: ModelCommand,
        seen: RedisReply?,
        _ choices: inout Choices
    ) throws(Failure) -> RedisReply {
        let (keys, key, arguments) = (command.keys, command.keys[0], command.arguments)
        guard command.verb != .sunionstore else {
            let union = try members(keys[1]).union(members(keys[2]))
            entries[key] = Entry()
            store(.set(union), at: key)
            return .integer(union.count)
        }
        var found = try members(key)
        defer { store(.set(found), at: key) }
        switch command.verb {
        case .sadd: return .integer(arguments.count { found.insert($0).inserted })
        case .srem: return RedisReply(found.remove(arguments[0]) != nil)
        case .spop:
            guard !found.isEmpty else { return .null }
            if let member = seen?.text, found.contains(member) { return RedisReply(found.remove(member)) }
            let index = seen == nil ? choices.choose(among: found.count) : 0
            return RedisReply(found.remove(found.sorted()[index]))
        case .smove:
            guard !found.isEmpty else { return .integer(0) }
            let target = try members(keys[1])
            guard key != keys[1], found.contains(arguments[0]) else { return RedisReply(found.contains(arguments[0])) }
            found.remove(arguments[0])
            store(.set(target.union(arguments)), at: keys[1])
            return .integer(1)
        case .srandmember:
            // The clients ask for more members than any reply may hold.
            guard found.isEmpty else { throw .overLimit }
            return .array([])
        case .smembers: return RedisReply(bulks: found.sorted())
        case .smismember: return .array(arguments.map { RedisReply(found.contains($0)) })
        default: return .integer(found.count)
        }
    }

    private mutating func performOnSortedSet(_ command: ModelCommand) throws(Failure) -> RedisReply {
        let (key, arguments) = (command.keys[0], command.arguments)
        var scores: [String: Int] =
            try contents(key) { if case .sortedSet(let scores) = $0 { scores } else { nil } } ?? [:]
        let count = scores.count
        defer { store(.sortedSet(scores), at: key) }
        switch command.verb {
        case .zadd:
            let keepsScores = arguments[0] == "NX"
            for index in stride(from: keepsScores ? 1 : 0, to: arguments.count, by: 2)
            where !keepsScores || scores[arguments[index + 1]] == nil {
                scores[arguments[index + 1]] = Int(arguments[index])
            }
            return .integer(scores.count - count)
        case .zrem: return RedisReply(scores.removeValue(forKey: arguments[0]) != nil)
        case .zincrby:
            let score = try sum(scores[arguments[1]].map { String($0) }, arguments[0])
            scores[arguments[1]] = score
            return .bulk(String(score))
        case .zrange, .zpopmin:
            var sorted = scores.sorted { ($0.value, $0.key) < ($1.value, $1.key) }
            if command.verb == .zpopmin, let first = sorted.first { (sorted, scores[first.key]) = ([first], nil) }
            return RedisReply(bulks: sorted.flatMap { [$0.key, String($0.value)] })
        default: return .integer(count)
        }
    }

    private mutating func performOnStream(_ command: ModelCommand) throws(Failure) -> RedisReply {
        let (key, arguments) = (command.keys[0], command.arguments)
        var stream = try contents(key) { if case .stream(let stream) = $0 { stream } else { nil } } ?? ModelStream()
        switch command.verb {
        case .xadd:
            guard let id = Int(arguments[0]), id > stream.lastID else { throw .invalid }
            stream = ModelStream(ids: stream.ids + [id], values: stream.values + [arguments[2]], lastID: id)
            store(.stream(stream), at: key)
            return .bulk("\(id)-0")
        case .xtrim:
            let excess = max(0, stream.ids.count - (try sum(nil, arguments[1])))
            stream.ids.removeFirst(excess)
            stream.values.removeFirst(excess)
            if exists(key) { store(.stream(stream), at: key) }
            return .integer(excess)
        case .xrange:
            return .array(zip(stream.ids, stream.values).map { .array([.bulk("\($0)-0"), .init(bulks: ["f", $1])]) })
        default: return .integer(stream.ids.count)
        }
    }
}
