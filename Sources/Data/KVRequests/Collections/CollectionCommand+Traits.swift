import KVBase

extension CollectionCommand {
    /// Which arguments are keys.
    package enum KeyLayout: Sendable {
        case first
        case firstTwo
        case all
        /// A count, then that many keys.
        case counted
        /// A destination, a count, then that many keys.
        case firstAndCounted
        /// All arguments but the first.
        case allButFirst
        /// The first argument, and the one after STORE.
        case sort
        /// The first argument, and the one after STORE or STOREDIST.
        case radius
        /// The first half of the arguments after STREAMS.
        case streams
    }

    /// The number of arguments as Redis counts it: with the name, and negative for a minimum.
    package var arity: Int {
        switch self {
        case .hgetall, .hkeys, .hvals, .hlen, .llen, .smembers, .scard, .zcard, .encoding, .size, .purge: 2
        case .hget, .hexists, .hstrlen, .lindex, .rpoplpush, .sismember, .zscore, .getbit: 3
        case .hsetnx, .hincrby, .hincrbyfloat, .lset, .lrem, .ltrim, .lrange, .smove, .zincrby, .zremrangebyscore,
            .zremrangebyrank, .zremrangebylex, .zcount, .zlexcount, .setbit, .page:
            4
        case .linsert, .lmove: 5
        case .hrandfield, .lpop, .rpop, .spop, .srandmember, .sinter, .sunion, .sdiff, .zpopmin, .zpopmax, .zrandmember,
            .bitfield, .bitfieldRO, .bitcount, .sort, .sortRO:
            -2
        case .hdel, .hmget, .hscan, .lpush, .rpush, .lpushx, .rpushx, .lpos, .sadd, .srem, .sinterstore, .sunionstore,
            .sdiffstore, .smismember, .sscan, .sintercard, .zrem, .zmscore, .zrank, .zrevrank, .zscan, .zinter, .zunion,
            .zdiff, .zintercard, .bitpos, .lcs:
            -3
        case .hset, .hmset, .lmpop, .zadd, .zmpop, .zinterstore, .zunionstore, .zdiffstore, .zrange, .zrevrange,
            .zrangebyscore, .zrevrangebyscore, .zrangebylex, .zrevrangebylex, .bitop:
            -4
        case .hpersist, .hpexpiretime, .zrangestore: -5
        case .hexpire, .hpexpire, .hexpireat, .hpexpireat, .load: -6
        case .pfadd, .pfcount, .pfmerge, .geohash, .geopos: -2
        case .geodist: -4
        case .geoadd, .georadiusbymember, .georadiusbymemberRO: -5
        case .georadius, .georadiusRO: -6
        case .geosearch: -7
        case .geosearchstore: -8
        case .xlen, .xlast, .xinfoGroups: 2
        case .xgroupDestroy, .xinfoConsumers: 3
        case .xgroupCreateConsumer, .xgroupDelConsumer: 4
        case .xinfoStream: -2
        case .xdel, .xsetid, .xpending, .xready: -3
        case .xtrim, .xack, .xrange, .xrevrange, .xread, .xgroupCreate, .xgroupSetID: -4
        case .xadd: -5
        case .xclaim, .xautoclaim, .xload: -6
        case .xreadgroup: -7
        }
    }

    package var keyLayout: KeyLayout {
        switch self {
        case .lmove, .rpoplpush, .smove, .zrangestore, .lcs: .firstTwo
        case .sinter, .sunion, .sdiff, .sinterstore, .sunionstore, .sdiffstore: .all
        case .lmpop, .zmpop, .sintercard, .zinter, .zunion, .zdiff, .zintercard: .counted
        case .zinterstore, .zunionstore, .zdiffstore: .firstAndCounted
        case .bitop: .allButFirst
        case .sort, .sortRO: .sort
        case .xread, .xreadgroup: .streams
        case .pfcount, .pfmerge: .all
        case .geosearchstore: .firstTwo
        case .georadius, .georadiusbymember: .radius
        default: .first
        }
    }

    /// Whether it can change anything, and so goes through the log.
    package var isWrite: Bool {
        switch self {
        case .hset, .hsetnx, .hmset, .hincrby, .hincrbyfloat, .hexpire, .hpexpire, .hexpireat, .hpexpireat, .hpersist,
            .lpush, .rpush, .lpushx, .rpushx, .lset, .linsert, .lmove, .rpoplpush, .sadd, .smove, .zadd, .zincrby,
            .setbit, .bitfield, .sort, .load:
            true
        case .pfadd, .pfmerge, .geoadd, .georadius, .georadiusbymember: true
        case .xadd, .xsetid, .xreadgroup, .xclaim, .xautoclaim, .xgroupCreate, .xgroupSetID, .xgroupCreateConsumer,
            .xload:
            true
        default: isRemoval || storesInFirstKey
        }
    }

    /// Whether it is a write that only reads with these arguments.
    package func changesNothing(count: Int, _ argument: (Int) -> UnsafeRawBufferPointer) -> Bool {
        switch self {
        case .sort: SortKeys(count: count, argument).destination == nil
        case .bitfield:
            !(0..<count).dropFirst().contains { isWord(argument($0), "SET") || isWord(argument($0), "INCRBY") }
        default: false
        }
    }

    /// Whether it only removes elements, so that a full disk still accepts it.
    package var isRemoval: Bool {
        switch self {
        case .hdel, .lpop, .rpop, .lrem, .ltrim, .lmpop, .srem, .spop, .zrem, .zremrangebyscore, .zremrangebyrank,
            .zremrangebylex, .zpopmin, .zpopmax, .zmpop, .purge:
            true
        case .xtrim, .xdel, .xack, .xgroupDestroy, .xgroupDelConsumer: true
        default: false
        }
    }

    /// Whether it overwrites its first key with a result that it computes from the other keys.
    package var storesInFirstKey: Bool {
        switch self {
        case .sinterstore, .sunionstore, .sdiffstore, .zrangestore, .zinterstore, .zunionstore, .zdiffstore, .bitop:
            true
        case .geosearchstore: true
        default: false
        }
    }

    /// Whether its work depends on the number of its arguments alone, and only logarithmically on the size of the collection.
    package var isQuick: Bool {
        switch self {
        case .hset, .hsetnx, .hmset, .hdel, .hincrby, .hincrbyfloat, .hexpire, .hpexpire, .hexpireat, .hpexpireat,
            .hpersist, .hget, .hmget, .hlen, .hexists, .hstrlen, .hpexpiretime, .lpush, .rpush, .lpushx, .rpushx, .lset,
            .lmove, .rpoplpush, .llen, .lindex, .sadd, .srem, .smove, .sismember, .smismember, .scard, .zadd, .zincrby,
            .zrem, .zscore, .zmscore, .zcard, .zcount, .zlexcount, .zrank, .zrevrank, .getbit, .bitfieldRO, .encoding,
            .size:
            true
        case .xadd, .xdel, .xsetid, .xack, .xclaim, .xlen, .xready, .xlast: true
        case .pfadd, .pfcount, .geoadd, .geodist, .geohash, .geopos: true
        default: false
        }
    }

    /// Whether it is a write whose reply contains stored elements, values or scores.
    package var revealsContent: Bool {
        switch self {
        case .hincrby, .hincrbyfloat, .lpop, .rpop, .lmpop, .lmove, .rpoplpush, .spop, .smove, .zincrby, .zpopmin,
            .zpopmax, .zmpop, .setbit, .bitfield:
            true
        case .xreadgroup, .xclaim, .xautoclaim: true
        default: false
        }
    }

    /// Whether an argument can be a moment since 1970.
    var namesMoments: Bool {
        self == .hexpireat || self == .hpexpireat || self == .load || self == .xload || self == .xclaim
    }

    /// Whether it draws elements at random, and so needs a seed from its caller; writes take theirs from the shard.
    package var needsSeed: Bool { self == .hrandfield || self == .srandmember || self == .zrandmember }

    /// The lowest feature level at which every node knows it.
    package var featureLevel: UInt8 { rawValue < 184 ? FeatureLevel.collections : FeatureLevel.applications }

    /// Whether it accepts this many arguments, the name not counted.
    package func accepts(argumentCount: Int) -> Bool {
        let arity = arity
        return arity >= 0 ? argumentCount + 1 == arity : argumentCount + 1 >= -arity
    }
}
