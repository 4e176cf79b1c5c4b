// The commands in which a client sends its requests.

extension ClientRequest {
    /// The request's commands; `wrapper` is put before the last of them, as KV.SESSION DO is.
    func words(_ keys: SessionKeys, wrapper: [String] = []) -> [[String]] {
        switch self {
        case .step(let step): [wrapper + step.words(keys)]
        case .transaction(let steps, _): [["multi"]] + steps.map { $0.words(keys) } + [wrapper + ["exec"]]
        case .watch(let key, _): [["watch", keys.names[key]]]
        case .other(let words): [words]
        }
    }
}

extension ModelStep {
    /// Runs the commands in ARGV, each of which follows its number of words.
    private static let interpreter = """
        local replies, at, last = {}, 2, false
        while at <= #ARGV do
          local words, runs = {unpack(ARGV, at + 1, at + ARGV[at])}, true
          for i, word in ipairs(words) do
            if word == '\(ModelCommand.previousReply)' then words[i], runs = last, type(last) == 'string' end
          end
          at, last = at + #words + 1, runs and redis.call(unpack(words))
          replies[#replies + 1] = last
        end
        if ARGV[1] == 'fail' then error('\(purposefulError)') end
        return replies
        """

    fileprivate func words(_ keys: SessionKeys) -> [String] {
        guard case .script(let commands, let fails) = self else { return commands[0].words(keys) }
        let used = commands.flatMap(\.keys).filter { keys.database(of: $0) == keys.database(of: commands[0].keys[0]) }
        // Some scripts declare only their first key, so that the node finds the others while they run.
        let declared = commands.count.isMultiple(of: 3) ? [used[0]] : Set(used).sorted()
        // Nodes remember where a script had to run, so scripts on different types get different sources.
        let source = "-- \(keys.kinds[used[0]])\n" + Self.interpreter
        let calls = commands.map { $0.words(keys) }.flatMap { [String($0.count)] + $0 }
        return ["eval", source, String(declared.count)] + declared.map { keys.names[$0] } + [fails ? "fail" : "ok"]
            + calls
    }
}

extension ModelCommand {
    fileprivate func words(_ all: SessionKeys) -> [String] {
        let names = verb.namesKeys ? keys.map { all.names[$0] } : []
        switch verb {
        case .mset, .msetnx: return [verb.rawValue] + zip(names, arguments).flatMap { [$0, $1] }
        case .unlink: return [verb.rawValue, names[0] + String(repeating: "x", count: Self.keyPaddingBytes)]
        case .bitop: return [verb.rawValue] + arguments + names
        case .move: return [verb.rawValue, names[0], String(all.database(of: keys[1]))]
        default: return [verb.rawValue] + names + arguments
        }
    }
}
