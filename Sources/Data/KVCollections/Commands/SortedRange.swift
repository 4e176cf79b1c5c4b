import KVRequests

/// A range of a sorted set, parsed from a command's arguments.
enum SortedRange {
    enum Kind { case byRank, byScore, byMember }

    enum MemberBound {
        case lowest, highest
        /// A bound that sorts just before this member.
        case before(Bytes)
    }

    case ranks(start: Int, stop: Int)
    /// The lower bound is inclusive, and the upper bound exclusive.
    case scores(SortableScore, SortableScore)
    case members(MemberBound, MemberBound)

    init(_ kind: Kind, _ minimum: Bytes, _ maximum: Bytes) throws {
        switch kind {
        case .byRank:
            guard let start = minimum.integer, let stop = maximum.integer else { throw ServiceError.notAnInteger }
            self = .ranks(start: Int(start), stop: Int(stop))
        case .byScore: self = .scores(try Self.score(minimum, isUpper: false), try Self.score(maximum, isUpper: true))
        case .byMember:
            self = .members(try Self.member(minimum, isUpper: false), try Self.member(maximum, isUpper: true))
        }
    }

    private static func score(_ text: Bytes, isUpper: Bool) throws -> SortableScore {
        let isExclusive = text.first == UInt8(ascii: "(")
        // Redis reads bounds more leniently than scores: they may be empty, start with spaces, or overflow.
        let number = text.dropFirst(isExclusive ? 1 : 0)
        guard let score = number.lenientScore else { throw ServiceError.refused("min or max is not a float") }
        return isExclusive == isUpper ? SortableScore(score) : SortableScore(score).next
    }

    private static func member(_ text: Bytes, isUpper: Bool) throws -> MemberBound {
        switch text.first {
        case UInt8(ascii: "-") where text.count == 1: return .lowest
        case UInt8(ascii: "+") where text.count == 1: return .highest
        case UInt8(ascii: "("), UInt8(ascii: "["):
            let isExclusive = text.first == UInt8(ascii: "(")
            return .before(isExclusive == isUpper ? text.dropFirst() : text.dropFirst() + [0])
        default: throw ServiceError.refused("min or max not valid string range item")
        }
    }

    /// Converts the range to ranks in `set`.
    ///
    /// If `isReversed` is set, the command's rank arguments count from the highest score.
    func resolve(in set: StoredCollection, isReversed: Bool = false) throws -> Range<Int> {
        let bounds: (Int, Int)
        switch self {
        case .ranks(let start, let stop):
            let range = KVCollections.ranks(from: start, through: stop, count: set.count)
            return isReversed ? set.count - range.upperBound..<set.count - range.lowerBound : range
        case .scores(let lower, let upper): bounds = (try set.rank(of: lower), try set.rank(of: upper))
        case .members(let lower, let upper):
            func rank(_ bound: MemberBound) throws -> Int {
                switch bound {
                case .lowest: 0
                case .highest: set.count
                case .before(let member): try set.rank(ofFirstMemberNotBelow: member)
                }
            }
            bounds = (try rank(lower), try rank(upper))
        }
        return bounds.0..<max(bounds.0, bounds.1)
    }
}

extension Bytes {
    /// These bytes parsed as a number, by the lenient rules of C's `strtod`; nil if they are not a number.
    var lenientScore: Double? {
        if isEmpty { return 0 }
        return score ?? Double(drop { $0 == UInt8(ascii: " ") }.text).flatMap { $0.isNaN ? nil : $0 }
    }
}

extension CommandRun {
    /// ZCOUNT and ZLEXCOUNT.
    func countRange(_ kind: SortedRange.Kind) throws {
        let range = try SortedRange(kind, arguments[1], arguments[2])
        reply(try read(arguments[0], .sortedSet).map { try range.resolve(in: $0).count } ?? 0)
    }

    func removeRange(_ kind: SortedRange.Kind) throws {
        let range = try SortedRange(kind, arguments[1], arguments[2])
        guard let set = try edit(arguments[0], .sortedSet) else { return reply(0) }
        let ranks = try range.resolve(in: set)
        try set.remove(ranks)
        reply(ranks.count)
    }

    /// ZRANGE, its older forms, and ZRANGESTORE.
    ///
    /// If `kind` or `isReversed` is nil, the command's options decide.
    func sortedRange(_ kind: SortedRange.Kind?, isReversed: Bool?) throws {
        let source = command.storesInFirstKey ? 1 : 0
        let options = try RangeOptions(self, from: source + 3, kind: kind, isReversed: isReversed)
        let (kind, isReversed) = (options.kind ?? .byRank, options.isReversed ?? false)
        let (first, second) = (arguments[source + 1], arguments[source + 2])
        let isSwapped = isReversed && kind != .byRank
        let range = try SortedRange(kind, isSwapped ? second : first, isSwapped ? first : second)
        let set = try read(arguments[source], .sortedSet)
        var ranks = try set.map { try range.resolve(in: $0, isReversed: isReversed) } ?? 0..<0
        if kind != .byRank {
            let skipped = options.offset < 0 ? ranks.count : options.offset
            let count = options.count < 0 ? ranks.count : options.count
            ranks = isReversed ? ranks.dropLast(skipped).suffix(count) : ranks.dropFirst(skipped).prefix(count)
        }
        guard command.storesInFirstKey else {
            guard let set else { return reply(.array(0)) }
            return try list(ranks, of: set, options.withScores ? .scores : .members, isReversed: isReversed)
        }
        let destination = replace(arguments[0], .sortedSet)
        try set?.visit(ranks) { element in
            try destination.add(element)
            return true
        }
        reply(ranks.count)
    }
}

private struct RangeOptions {
    var kind: SortedRange.Kind?
    var isReversed: Bool?
    var withScores = false
    var offset = 0
    var count = -1

    init(_ run: CommandRun, from start: Int, kind: SortedRange.Kind?, isReversed: Bool?) throws {
        self.kind = kind
        self.isReversed = isReversed
        var index = start
        while index < run.arguments.count {
            if !run.command.storesInFirstKey, run.isOption(index, "WITHSCORES") {
                withScores = true
            } else if run.isOption(index, "LIMIT", values: 2) {
                (offset, count) = (try run.integer(index + 1), try run.integer(index + 2))
                index += 2
            } else if self.isReversed == nil, run.isOption(index, "REV") {
                self.isReversed = true
            } else if self.kind == nil {
                self.kind = try run.choice(index, "BYSCORE", or: "BYLEX") ? .byScore : .byMember
            } else {
                throw ServiceError.syntax
            }
            index += 1
        }
        if count != -1, self.kind ?? .byRank == .byRank {
            throw ServiceError.refused(
                "syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX"
            )
        }
        if withScores, self.kind == .byMember {
            throw ServiceError.refused("syntax error, WITHSCORES not supported in combination with BYLEX")
        }
    }
}
