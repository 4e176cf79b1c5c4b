import Testing

// Sample data of every type for the import tests. These helpers work against both Redis and kv.

extension RESPConnection {
    /// The first moment of the year 2100, in milliseconds.
    static let future = "4102444800000"

    /// The type, the expiry and the value of every key.
    func contents() throws -> [String: [Answer]] {
        func list(_ answer: Answer) -> [Answer] {
            if case .list(let answers) = answer { answers } else { [answer] }
        }
        var contents: [String: [Answer]] = [:]
        for case .bulk(let name) in list(try ask("KEYS", "*")) {
            let key = String(decoding: name, as: UTF8.self)
            let type = try ask("TYPE", key)
            var value: [Answer]
            switch type.description {
            case "list": value = list(try ask("LRANGE", key, "0", "-1"))
            case "zset": value = list(try ask("ZRANGE", key, "0", "-1", "WITHSCORES"))
            case "stream": value = [try ask("XRANGE", key, "-", "+"), try ask("XPENDING", key, "g")]
            case "set": value = list(try ask("SMEMBERS", key))
            case "hash":
                let flat = list(try ask("HGETALL", key))
                value = stride(from: 1, to: flat.count, by: 2).map { .list([flat[$0 - 1], flat[$0]]) }
            default: value = [try ask("GET", key)]
            }
            if ["set", "hash"].contains(type.description) { value.sort { $0.description < $1.description } }
            contents[key] = [type, try ask("PEXPIRETIME", key)] + value
        }
        return contents
    }

    func contents(database: Int) throws -> [String: [Answer]] {
        try #require(try ask("SELECT", "\(database)") == .ok)
        defer { _ = try? ask("SELECT", "0") }
        return try contents()
    }

    func run(_ lines: String...) throws {
        for line in lines {
            let answer = try ask(line.split(separator: " ").map { Array($0.utf8) })
            try #require(!answer.description.hasPrefix("-"), "\(line.prefix(80)): \(answer)")
        }
    }

    /// Stores a small and a large value of every type, to cover both Redis encodings.
    ///
    /// Also stores a list that is long enough to be imported in two parts.
    func fill() throws {
        for count in [3, 600] {
            let members = (0..<count).map { "m\($0)" }.joined(separator: " ")
            let pairs = (0..<count).map { "\($0).5 m\($0)" }.joined(separator: " ")
            try run("SET text\(count) \(String(repeating: "ab", count: count))", "HSET hash\(count) \(pairs)")
            try run("RPUSH list\(count) \(members)", "SADD set\(count) \(members)", "ZADD zset\(count) \(pairs)")
        }
        try run("RPUSH long " + (0..<5_100).map(String.init).joined(separator: " "), "SADD numbers 1 -70000")
        try run("XGROUP CREATE events g 0 MKSTREAM", "XADD events 1 f v", "XADD events 2 f w g x", "XDEL events 1")
        try run("PEXPIREAT long \(Self.future)", "PEXPIREAT text3 \(Self.future)")
    }

    /// Makes a round of writes, chosen so that losing, repeating or reordering a write changes the final data.
    func change(_ step: inout Int) throws {
        step += 1
        let (a, b) = (step % 7, step % 5)
        try run("INCR counter\(a)", "RPUSH queue\(a) \(step)", "LMOVE queue\(a) queue\(b) LEFT RIGHT")
        try run("MULTI", "HINCRBY hash3 f\(a) \(step)", "ZINCRBY scores\(b) 0.5 m\(a)", "EXEC")
        try run("ZUNIONSTORE any\(a) 2 scores\(b) zset3", "MSET any\(b) \(step) last \(step)", "DEL any\(step % 3)")
        try run(
            "SADD pool \(step) m\(step)",
            "SPOP pool",
            "RENAME last renamed\(a)",
            "PEXPIREAT counter\(b) \(Self.future)"
        )
        try run("XADD events MAXLEN 20 * f \(step)", "XREADGROUP GROUP g c\(b) COUNT 1 STREAMS events >")
        try run("MOVE renamed\(b) 5", "SELECT 5", "INCR counter\(a)", "DEL renamed\(step % 3)", "SELECT 0")
    }
}
