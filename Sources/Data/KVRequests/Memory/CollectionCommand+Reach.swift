import KVBase

extension CollectionCommand {
    /// Which arguments limit the number of stored elements that a command returns or copies.
    enum Reach: Equatable {
        case nothing
        case one
        /// One element for each argument after the key.
        case named
        /// The argument after the key; one element without it.
        case countAfterKey
        /// A final `COUNT n`; this many elements without it.
        case countOption(default: Int)
        /// Two ranks, or `LIMIT offset count`.
        case range
        /// The options of XREAD.
        case streams
        case all
    }

    var reach: Reach {
        switch self {
        case .hget, .lindex, .lmove, .rpoplpush: .one
        case .hmget, .xclaim: .named
        case .lpop, .rpop, .spop, .zpopmin, .zpopmax, .hrandfield, .srandmember, .zrandmember: .countAfterKey
        case .lmpop, .zmpop: .countOption(default: 1)
        case .xautoclaim, .hscan, .sscan, .zscan, .page, .xinfoStream: .countOption(default: 100)
        case .xrange, .xrevrange: .countOption(default: .max)
        case .lrange, .zrange, .zrevrange, .zrangebyscore, .zrevrangebyscore, .zrangebylex, .zrevrangebylex: .range
        case .xread, .xreadgroup: .streams
        case .hgetall, .hkeys, .hvals, .smembers, .sinter, .sunion, .sdiff, .zinter, .zunion, .zdiff, .sort, .sortRO,
            .sinterstore, .sunionstore, .sdiffstore, .zrangestore, .zinterstore, .zunionstore, .zdiffstore, .geosearch,
            .geosearchstore, .georadius, .georadiusRO, .georadiusbymember, .georadiusbymemberRO:
            .all
        default: .nothing
        }
    }

    /// The most elements that it returns or copies from one key; `Int.max` if its arguments set no limit.
    func elementsReached(by arguments: [UnsafeRawBufferPointer]) -> Int {
        func count(at index: Int) -> Int? { decimal(arguments[index]).map { Int(clamping: $0.magnitude) } }
        let last = arguments.count - 1
        switch reach {
        case .nothing: return 0
        case .one: return 1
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
