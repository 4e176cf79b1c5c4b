import KVRequests

extension CommandRun {
    struct AddOptions {
        var onlyNew = false
        var onlyPresent = false
        var onlyGreater = false
        var onlyLess = false
        var countsChanges = false
        var increments = false
        /// The index of the first score.
        var first = 1
    }

    /// ZADD and ZINCRBY.
    func addScores() throws {
        let options = try addOptions()
        guard arguments.count > options.first + 2 else {
            return try addScores(
                CollectionOfOne((score: try score(options.first), member: arguments.view(options.first + 1))),
                options
            )
        }
        let pairs = try stride(from: options.first, to: arguments.count, by: 2).map {
            (score: try score($0), member: arguments.view($0 + 1))
        }
        try addScores(pairs, options)
    }

    func addScores(_ pairs: some Sequence<(score: Double, member: BytesView)>, _ options: AddOptions) throws {
        let set = try editOrCreate(arguments[0], .sortedSet)
        var (count, last): (Int, Double?) = (0, nil)
        for (given, member) in pairs {
            try set.updateScore(of: member) { old in
                guard old == nil ? !options.onlyPresent : !options.onlyNew else { return nil }
                let score = options.increments ? given + (old ?? 0) : given
                guard !score.isNaN else { throw ServiceError.refused("resulting score is not a number (NaN)") }
                if let old, (options.onlyGreater && score <= old) || (options.onlyLess && score >= old) { return nil }
                if old == nil || (options.countsChanges && old != score) { count += 1 }
                last = score
                return score
            }
        }
        reply(options.increments ? last.map { .score($0) } ?? .null : .integer(Int64(count)))
    }

    private func addOptions() throws -> AddOptions {
        var options = AddOptions(increments: command == .zincrby)
        // Every option starts with a letter, so skip option parsing if the argument after the key does not.
        guard arguments.view(1).first ?? 0 > UInt8(ascii: "9") else { return try checked(options) }
        while options.first < arguments.count {
            switch arguments[options.first] {
            case let word where word.matches("NX"): options.onlyNew = true
            case let word where word.matches("XX"): options.onlyPresent = true
            case let word where word.matches("GT"): options.onlyGreater = true
            case let word where word.matches("LT"): options.onlyLess = true
            case let word where word.matches("CH"): options.countsChanges = true
            case let word where word.matches("INCR"): options.increments = true
            default: return try checked(options)
            }
            options.first += 1
        }
        throw ServiceError.syntax
    }

    private func checked(_ options: AddOptions) throws -> AddOptions {
        let count = arguments.count - options.first
        guard count.isMultiple(of: 2) else { throw ServiceError.syntax }
        if options.onlyNew, options.onlyPresent {
            throw ServiceError.refused("XX and NX options at the same time are not compatible")
        }
        if (options.onlyNew && (options.onlyGreater || options.onlyLess)) || (options.onlyGreater && options.onlyLess) {
            throw ServiceError.refused("GT, LT, and/or NX options at the same time are not compatible")
        }
        if options.increments, count > 2 {
            throw ServiceError.refused("INCR option supports a single increment-element pair")
        }
        return options
    }

    /// ZMSCORE.
    func getScores() throws {
        let set = try read(arguments[0], .sortedSet)
        reply(.array(arguments.count - 1))
        for member in arguments.dropFirst() { reply(try set?.score(of: member).map { .score($0) } ?? .null) }
    }

    /// ZRANK and ZREVRANK.
    func getRank(isReversed: Bool) throws {
        guard arguments.count <= 3 else { throw ServiceError.wrongArity(command) }
        let withScore = arguments.count == 3
        guard !withScore || arguments[2].matches("WITHSCORE") else { throw ServiceError.syntax }
        guard let set = try read(arguments[0], .sortedSet), let score = try set.score(of: arguments[1]) else {
            return reply(withScore ? .nullArray : .null)
        }
        let rank = try set.rank(of: SortableScore(score), arguments[1])
        if withScore { reply(.array(2)) }
        reply(isReversed ? set.count - 1 - rank : rank)
        if withScore { reply(.score(score)) }
    }

    /// ZPOPMIN and ZPOPMAX.
    func popScores(isLowest: Bool) throws {
        guard arguments.count <= 2 else { throw ServiceError.syntax }
        let count = arguments.count == 2 ? try integer(1, atLeast: 0, ServiceError.mustBePositive) : nil
        guard let set = try edit(arguments[0], .sortedSet) else { return reply(.array(0)) }
        let ranks = set.end(count ?? 1, isFront: isLowest)
        if count != nil { reply(.pairs(ranks.count)) }
        try take(ranks, of: set, isReversed: !isLowest) { element in
            if count == nil { try replyAsArray(element) } else { try reply(element, .scores) }
        }
    }

    /// ZMPOP.
    func popFromFirstSortedSet() throws {
        guard let (set, ranks, isReversed) = try firstToPop(.sortedSet, "MIN", or: "MAX") else {
            return reply(.nullArray)
        }
        reply(.array(2))
        try reply(key: set.key)
        reply(.array(ranks.count))
        try take(ranks, of: set, isReversed: isReversed, replyAsArray)
    }

    private func replyAsArray(_ element: Element) throws {
        reply(.array(2))
        try reply(element.member)
        reply(.score(element.score))
    }

    /// ZINTER, ZUNION and ZDIFF, their STORE forms, and ZINTERCARD.
    func combineScores(_ operation: Algebra.Operation) throws {
        let first = command.storesInFirstKey ? 2 : 1
        let keyCount = try integer(first - 1)
        guard keyCount > 0 else {
            throw ServiceError.refused("at least 1 input key is needed for '\(command.name)' command")
        }
        guard keyCount <= arguments.count - first else { throw ServiceError.syntax }
        let sets = try arguments[first..<first + keyCount].map { try read($0, .sortedSet, or: .set) }
        var algebra = Algebra(operation, sets, workspace)
        let (withScores, limit) = try algebraOptions(from: first + keyCount, &algebra, operation)
        if command == .zintercard { return reply(try algebra.count(limit: limit)) }
        if command.storesInFirstKey { return try store(algebra, as: .sortedSet) }
        var elements: [Element] = []
        try algebra.visit { element in
            try workspace.hold(element.member.count)
            elements.append(element)
            return true
        }
        elements.sort { $0.score != $1.score ? $0.score < $1.score : $0.member.compared(to: $1.member) < 0 }
        reply(withScores ? .pairs(elements.count) : .array(elements.count))
        for element in elements { try reply(element, withScores ? .scores : .members) }
    }

    private func algebraOptions(
        from start: Int,
        _ algebra: inout Algebra,
        _ operation: Algebra.Operation
    ) throws -> (withScores: Bool, limit: Int) {
        var (withScores, limit, index) = (false, 0, start)
        let isWeighted = operation != .difference && command != .zintercard
        while index < arguments.count {
            if isWeighted, isOption(index, "WEIGHTS", values: algebra.weights.count) {
                algebra.weights = try arguments[(index + 1)...].prefix(algebra.weights.count).map {
                    guard let weight = $0.score else { throw ServiceError.refused("weight value is not a float") }
                    return weight
                }
                index += algebra.weights.count
            } else if isWeighted, isOption(index, "AGGREGATE", values: 1) {
                index += 1
                algebra.aggregate =
                    arguments[index].matches("SUM") ? .sum : try choice(index, "MIN", or: "MAX") ? .minimum : .maximum
            } else if !command.storesInFirstKey, command != .zintercard, isOption(index, "WITHSCORES") {
                withScores = true
            } else if command == .zintercard, isOption(index, "LIMIT", values: 1) {
                index += 1
                limit = try integer(index, atLeast: 0, "LIMIT can't be negative")
            } else {
                throw ServiceError.syntax
            }
            index += 1
        }
        return (withScores, limit)
    }
}
