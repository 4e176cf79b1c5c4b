// Sizes, which show whether a refused request could have exceeded a limit.

extension ModelStore {
    /// The framing that a node may charge for each key, element and argument.
    private static let overheadBytes = 64

    /// An upper bound on the data that the commands carry, read and write.
    ///
    /// A refusal does not tell which members SPOP took, and a script may store them again.
    func bytesUsed(by commands: [ModelCommand]) -> Int {
        let bytes = bytesUsed(by: commands, popsLongest: false)
        guard commands.contains(where: { $0.verb == .spop }) else { return bytes }
        return max(bytes, bytesUsed(by: commands, popsLongest: true))
    }

    private func bytesUsed(by commands: [ModelCommand], popsLongest: Bool) -> Int {
        var (store, choices, total, last) = (self, Choices(), 0, RedisReply.null)
        for var command in commands {
            // A script skips a command whose previous reply is no text.
            if last.text == nil, command.arguments.contains(ModelCommand.previousReply) {
                last = .null
                continue
            }
            command.arguments = command.arguments.map { $0 == ModelCommand.previousReply ? last.text ?? "" : $0 }
            let before = store.size(of: command.keys)
            let seen = popsLongest && command.verb == .spop ? store.longestMember(of: command.keys[0]) : .null
            if !command.verb.isBlocking { last = store.run(command, seen: seen, &choices) }
            total += Self.size(of: command.arguments) + max(before, store.size(of: command.keys))
        }
        return store.isOverLimit ? .max : total
    }

    private func longestMember(of key: Int) -> RedisReply {
        guard case .set(let members) = entries[key].value else { return .null }
        return RedisReply(members.sorted().max { Self.size(of: [$0]) < Self.size(of: [$1]) })
    }

    private func size(of keys: [Int]) -> Int {
        keys.reduce(0) { total, key in
            let texts: [String] =
                switch entries[key].value {
                case .absent: []
                case .string(let text): [text]
                case .hash(let fields): Array(fields.keys) + fields.values
                case .list(let elements): elements
                case .set(let members): Array(members)
                case .sortedSet(let scores): Array(scores.keys)
                case .stream(let stream): stream.values
                }
            return total + Self.overheadBytes + Self.size(of: texts)
        }
    }

    private static func size(of texts: [String]) -> Int {
        texts.reduce(0) { $0 + overheadBytes + ShortForm.bytes(of: $1).count }
    }
}
