import NIOCore

// What COMMAND tells of a command, in the words of Redis 7: clients find keys by it, and those of Redis Cluster whom to ask.

/// A command, or what a container command can be asked for.
enum DescribedCommand {
    case whole(Command)
    case part(Command, Subcommand)

    var command: Command {
        switch self {
        case .whole(let command), .part(let command, _): command
        }
    }

    var name: String {
        switch self {
        case .whole(let command): command.name
        case .part(let command, let part): "\(command.name)|\(part.name)"
        }
    }

    var summary: String {
        switch self {
        case .whole(let command): command.summary
        case .part(_, let part): part.summary
        }
    }

    private var arity: Int {
        switch self {
        case .whole(let command): command.arity
        case .part(_, let part): part.arity
        }
    }

    /// The place of the first key, that of the last, and from one to the next; zeros for none.
    private var keys: (first: Int, last: Int, step: Int) {
        switch self {
        case .whole(let command): (command.firstKey, command.lastKey, command.keyStep)
        case .part(_, let part): (part.key, part.key, part.key > 0 ? 1 : 0)
        }
    }

    // MARK: Categories

    /// Categories by group.
    private static let categoriesOfGroups = [
        "generic": "keyspace", "string": "string", "connection": "connection", "transactions": "transaction",
        "scripting": "scripting",
    ]
    /// Categories that do not follow from the group.
    private static let further: [String: Set<String>] = {
        var further: [String: Set<String>] = [:]
        for (categories, names) in [
            ("connection", "asking readonly readwrite command wait"), ("dangerous", "flushall flushdb info keys"),
            ("admin dangerous", "role client|list client|kill client|no-evict config slowlog"),
            ("keyspace", "object dbsize flushall flushdb"),
        ] {
            for name in names.split(separator: " ") {
                further[String(name), default: []].formUnion(categories.split(separator: " ").map(String.init))
            }
        }
        return further
    }()

    /// The categories that ACL rules of Redis know it by.
    var categories: Set<String> {
        var found: Set = [command.flags.contains(.fast) ? "fast" : "slow"]
        // A container says nothing of what it contains.
        if case .whole = self, !command.subcommands.isEmpty {
            return command.name == "command" ? ["slow", "connection"] : found
        }
        if case .part(_, let part) = self, part.name == "help", ["config", "slowlog", "memory"].contains(command.name) {
            return found
        }
        found.formUnion(Self.further[command.name] ?? [])
        found.formUnion(Self.further[name] ?? [])
        if command.name != "wait", let category = Self.categoriesOfGroups[command.group] { found.insert(category) }
        let isHelp = name.hasSuffix("|help")
        if found.contains("keyspace") || found.contains("string") || command.name == "memory", !isHelp {
            if command.flags.contains(.write) { found.insert("write") }
            if command.flags.contains(.readOnly) { found.insert("read") }
        }
        return found
    }

    // MARK: Whom to ask

    /// What a client of Redis Cluster that is asked for it does: whom it asks, and what it makes of the answers.
    private static let tips: [String: [String]] = {
        var tips: [String: [String]] = [:]
        for (request, response, names) in [
            ("multi_shard", "", "mget"), ("multi_shard", "all_succeeded", "mset"), ("multi_shard", "agg_min", "msetnx"),
            ("multi_shard", "agg_sum", "touch del unlink exists"), ("all_shards", "", "keys randomkey"),
            ("all_shards", "agg_sum", "dbsize"), ("all_shards", "agg_min", "wait"),
            ("all_shards", "all_succeeded", "ping flushall flushdb"), ("all_shards", "special", "info"),
            ("all_shards", "one_succeeded", "script|kill"), ("all_shards", "agg_logical_and", "script|exists"),
            ("all_nodes", "all_succeeded", "script|load script|flush config|set slowlog|reset"),
            ("all_nodes", "", "slowlog|get"), ("all_nodes", "agg_sum", "slowlog|len"), ("special", "", "scan"),
        ] {
            for name in names.split(separator: " ") {
                tips[String(name)] =
                    ["request_policy:\(request)"] + (response.isEmpty ? [] : ["response_policy:\(response)"])
            }
        }
        return tips
    }()

    // MARK: Keys

    /// Where keys stand, and what happens to them.
    private struct KeySpecification {
        var flags: String
        var index: Int
        /// Behind the first key; negative: from the end.
        var last = 0
        var step = 1
    }

    private var keySpecifications: [KeySpecification] {
        if command.flags.contains(.script) { return [KeySpecification(flags: "RW access update", index: 2)] }
        let keys = keys
        if case .whole = self, !command.subcommands.isEmpty { return [] }
        guard keys.first > 0 else { return [] }
        let flags = command.name == "set" ? ["RW access update variable_flags"] : keyFlags[command.name] ?? ["RO"]
        guard flags.count == 1 else {
            return flags.enumerated().map { KeySpecification(flags: $0.element, index: keys.first + $0.offset) }
        }
        let last = keys.last < 0 ? keys.last : keys.last - keys.first
        return [KeySpecification(flags: flags[0], index: keys.first, last: last, step: keys.step)]
    }

    // MARK: As replies

    /// Writes it as COMMAND INFO does.
    func write(to output: inout ByteBuffer, isRESP3: Bool) {
        output.writeArrayHead(10)
        output.writeBulk(name)
        output.writeNumber(Int64(arity))
        output.writeWords(command.flagNames, isRESP3: isRESP3)
        for number in [keys.first, keys.last, keys.step] { output.writeNumber(Int64(number)) }
        output.writeWords(categories.sorted().map { "@\($0)" }, isRESP3: isRESP3)
        let tips = Self.tips[name] ?? []
        output.writeSetHead(tips.count, isRESP3: isRESP3)
        for tip in tips { output.writeBulk(tip) }
        let specifications = keySpecifications
        output.writeSetHead(specifications.count, isRESP3: isRESP3)
        for one in specifications { write(one, to: &output, isRESP3: isRESP3) }
        guard case .whole = self else { return output.writeArrayHead(0) }
        let parts = command.subcommands
        output.writeArrayHead(parts.count)
        for part in parts { Self.part(command, part).write(to: &output, isRESP3: isRESP3) }
    }

    private func write(_ keys: KeySpecification, to output: inout ByteBuffer, isRESP3: Bool) {
        func write(_ name: String, _ type: String, _ numbers: [(String, Int)]) {
            output.writeBulk(name)
            output.writeMapHead(2, isRESP3: isRESP3)
            output.writeBulk("type")
            output.writeBulk(type)
            output.writeBulk("spec")
            output.writeMapHead(numbers.count, isRESP3: isRESP3)
            for (name, number) in numbers {
                output.writeBulk(name)
                output.writeNumber(Int64(number))
            }
        }
        output.writeMapHead(3, isRESP3: isRESP3)
        output.writeBulk("flags")
        output.writeWords(keys.flags.split(separator: " ").map(String.init), isRESP3: isRESP3)
        write("begin_search", "index", [("index", keys.index)])
        if command.flags.contains(.script) {
            write("find_keys", "keynum", [("keynumidx", 0), ("firstkey", 1), ("keystep", 1)])
        } else {
            write("find_keys", "range", [("lastkey", keys.last), ("keystep", keys.step), ("limit", 0)])
        }
    }

    /// Writes it as COMMAND DOCS does.
    func writeDocumentation(to output: inout ByteBuffer, isRESP3: Bool) {
        output.writeBulk(name)
        output.writeMapHead(3, isRESP3: isRESP3)
        output.writeBulk("summary")
        output.writeBulk(summary)
        output.writeBulk("since")
        output.writeBulk("1.0.0")
        output.writeBulk("group")
        output.writeBulk(command.group)
    }
}

extension ByteBuffer {
    /// A set of words without spaces.
    fileprivate mutating func writeWords(_ words: [String], isRESP3: Bool) {
        writeSetHead(words.count, isRESP3: isRESP3)
        for word in words {
            writeStaticString("+")
            writeString(word)
            writeStaticString("\r\n")
        }
    }
}
