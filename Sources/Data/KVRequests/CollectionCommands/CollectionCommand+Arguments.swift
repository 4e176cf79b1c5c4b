import KVBase

// The properties of a command that depend on its arguments.

extension CollectionCommand {
    /// Whether the command accepts this many arguments after its name.
    package func accepts(argumentCount: Int) -> Bool {
        let arity = arity
        return arity >= 0 ? argumentCount + 1 == arity : argumentCount + 1 >= -arity
    }

    /// Whether these arguments make a write command read-only, as with SORT without STORE.
    package func changesNothing(count: Int, _ argument: (Int) -> UnsafeRawBufferPointer) -> Bool {
        switch self {
        case .sort: SortKeys(count: count, argument).destination == nil
        case .bitfield:
            !(0..<count).dropFirst().contains { isWord(argument($0), "SET") || isWord(argument($0), "INCRBY") }
        default: false
        }
    }

    /// The command that runs a client's call with these arguments, which is usually `self`.
    ///
    /// GEORADIUS without STORE becomes its `_RO` variant, which does not go through the log. An option that is newer
    /// than its command selects a variant, because the command itself refuses that option in old log entries.
    package func variant(count: Int, _ argument: (Int) -> UnsafeRawBufferPointer) -> CollectionCommand {
        switch self {
        case .georadius where radiusDestination(count: count, argument) == nil: .georadiusRO
        case .georadiusbymember where radiusDestination(count: count, argument) == nil: .georadiusbymemberRO
        case .xadd where Self.hasReferencePolicy(count: count, argument): .xaddWithPolicy
        case .xtrim where Self.hasReferencePolicy(count: count, argument): .xtrimWithPolicy
        case .zscan where Self.omitsScores(count: count, argument): .zscanMembers
        default: self
        }
    }

    /// Whether the options of XADD or XTRIM include a `ReferencePolicy`; an entry's fields are not options.
    private static func hasReferencePolicy(count: Int, _ argument: (Int) -> UnsafeRawBufferPointer) -> Bool {
        var index = 1
        while index < count {
            let word = argument(index)
            if isWord(word, "MAXLEN") || isWord(word, "MINID") {
                let hasSign =
                    index + 2 < count && (isWord(argument(index + 1), "~") || isWord(argument(index + 1), "="))
                index += hasSign ? 3 : 2
            } else if isWord(word, "LIMIT") {
                index += 2
            } else if isWord(word, "NOMKSTREAM") {
                index += 1
            } else {
                return ReferencePolicy(word) != nil
            }
        }
        return false
    }

    /// Whether the options of ZSCAN include NOSCORES; every other option has one value.
    private static func omitsScores(count: Int, _ argument: (Int) -> UnsafeRawBufferPointer) -> Bool {
        stride(from: 2, to: count, by: 2).contains { isWord(argument($0), "NOSCORES") }
    }

    /// Returns the index of the destination key in the arguments of GEORADIUS or GEORADIUSBYMEMBER.
    ///
    /// The destination is the argument that follows the last STORE or STOREDIST option.
    func radiusDestination(count: Int, _ argument: (Int) -> UnsafeRawBufferPointer) -> Int? {
        // Start after the required arguments, so that a member named "store" is not mistaken for the option.
        var (index, destination): (Int, Int?) = (-arity - 1, nil)
        while index + 1 < count {
            if isWord(argument(index), "STORE") || isWord(argument(index), "STOREDIST") {
                index += 1
                destination = index
            }
            index += 1
        }
        return destination
    }

    /// The maximum number of elements that the command returns or copies from one key.
    ///
    /// This is `Int.max` if the arguments set no limit.
    func elementsReached(by arguments: [UnsafeRawBufferPointer]) -> Int {
        func count(at index: Int) -> Int? { decimal(arguments[index]).map { Int(clamping: $0.magnitude) } }
        let last = arguments.count - 1
        switch reach {
        case .nothing: return 0
        case .one, .string: return 1
        case .named: return last
        case .countAfterKey: return last > 0 ? count(at: 1) ?? 0 : 1
        case .countOption(let usual):
            return last > 0 && isWord(arguments[last - 1], "COUNT") ? count(at: last) ?? 0 : usual
        case .range: return elementsInRange(arguments)
        case .streams: return (try? StreamReadOptions(self, count: arguments.count) { arguments[$0] })?.countMax ?? 0
        case .all: return .max
        }
    }

    private func elementsInRange(_ arguments: [UnsafeRawBufferPointer]) -> Int {
        let options = arguments.dropFirst(3)
        if let limit = options.dropLast(2).lastIndex(where: { isWord($0, "LIMIT") }) {
            return decimal(arguments[limit + 2]).flatMap { $0 < 0 ? nil : Int($0) } ?? .max
        }
        guard self == .lrange || self == .zrange || self == .zrevrange,
            options.allSatisfy({ isWord($0, "WITHSCORES") }),
            let start = decimal(arguments[1]), let stop = decimal(arguments[2]), (start < 0) == (stop < 0)
        else { return .max }
        return stop < start ? 0 : Int(clamping: UInt64(stop - start) + 1)
    }
}
