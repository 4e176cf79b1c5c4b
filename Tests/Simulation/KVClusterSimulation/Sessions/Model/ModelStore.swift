/// The keys of a Redis server that runs one command at a time, written without any of the product's code.
struct ModelStore {
    enum Value: Hashable {
        case absent
        case string(String)
        case hash([String: String])
        case list([String])
        case set(Set<String>)
        case sortedSet([String: Int])
        case stream(ModelStream)
    }

    struct ModelStream: Hashable {
        var ids: [Int] = []
        var values: [String] = []
        var lastID = 0
    }

    struct Entry: Hashable {
        var value = Value.absent
        /// The duration with which the key's expiry was set; only those of PEXPIRE end within the run.
        var expiry: String?
    }

    enum Failure: Error {
        case wrongType
        case invalid
        /// The whole request must be refused.
        case overLimit
    }

    var entries: [Entry]
    /// The keys that commands have changed, even if later commands have changed them back.
    var changedKeys: NumberSet = []
    /// Whether a command has exceeded a limit, so that its request cannot have taken effect.
    private(set) var isOverLimit = false

    init(keyCount: Int) { entries = Array(repeating: Entry(), count: keyCount) }

    /// Runs a step; `seen` is the client's reply, if known, which tells the outcome of random choices.
    mutating func run(_ step: ModelStep, seen: RedisReply?, _ choices: inout Choices) -> RedisReply {
        switch step {
        case .command(let command): return run(command, seen: seen, &choices)
        case .script(let commands, let fails):
            // The reply of a failed script does not show its random choices.
            let seen = seen?.errorLine == nil ? seen : nil
            var replies: [RedisReply] = []
            for (index, var command) in commands.enumerated() {
                if let position = command.arguments.firstIndex(of: ModelCommand.previousReply) {
                    guard let text = replies.last?.text else {
                        replies.append(.null)
                        continue
                    }
                    command.arguments[position] = text
                }
                replies.append(run(command, seen: seen?.element(index), &choices))
                if replies.last?.errorLine != nil { break }
            }
            return fails || replies.last?.errorLine != nil ? ModelStep.scriptFailure : .array(replies)
        }
    }

    mutating func run(_ command: ModelCommand, seen: RedisReply?, _ choices: inout Choices) -> RedisReply {
        let before = command.verb.isReadOnly ? [] : command.keys.map { ($0, entries[$0]) }
        defer { changedKeys.formUnion(NumberSet(numbers: before.filter { entries[$0] != $1 }.map(\.0))) }
        do {
            return try perform(command, seen: seen, &choices)
        } catch {
            if error == .overLimit { isOverLimit = true }
            return .error(error == .wrongType ? "WRONGTYPE" : "ERR")
        }
    }

    func exists(_ key: Int) -> Bool { entries[key].value != .absent }

    /// Changes a value and keeps its expiry; an empty collection is removed, unless it is a stream.
    mutating func store(_ value: Value, at key: Int) {
        switch value {
        case .hash([:]), .list([]), .set([]), .sortedSet([:]): entries[key] = Entry()
        default: entries[key].value = value
        }
    }

    /// The contents of a key that must be absent or have the type that `extract` accepts.
    func contents<Contents>(_ key: Int, _ extract: (Value) -> Contents?) throws(Failure) -> Contents? {
        guard exists(key) else { return nil }
        guard let found = extract(entries[key].value) else { throw .wrongType }
        return found
    }
}

/// Enumerates all outcomes of a request's random choices, in one run of the request for each outcome.
struct Choices {
    private var path: [(chosen: Int, count: Int)] = []
    private var depth = 0

    mutating func choose(among count: Int) -> Int {
        if depth == path.count { path.append((0, count)) }
        depth += 1
        return path[depth - 1].chosen
    }

    /// Prepares the next run; returns false if all outcomes have been tried.
    mutating func advance() -> Bool {
        depth = 0
        while let last = path.popLast() {
            guard last.chosen + 1 < last.count else { continue }
            path.append((last.chosen + 1, last.count))
            return true
        }
        return false
    }
}

extension RedisReply {
    /// An element of an array; null if there is no such element.
    func element(_ index: Int) -> RedisReply { elements.flatMap { index < $0.count ? $0[index] : nil } ?? .null }
}
