import KVBase

// One row describes each command on collections. Routing, permissions, memory estimates, keyspace events and the Redis
// command table all follow from it. COMMAND lists the rows in this order.
//
// Columns: command, arity, effect, flags, labelled options, summary. See `CollectionCommand.Row`.
//
// To add a command:
// 1. Give it a number in `CollectionCommand`.
// 2. Add its row, with a `level:` that no released version has. Older nodes cannot apply the command.
// 3. Implement it in KVCollections, starting at `Call.dispatch()`.

private typealias Row = CollectionCommand.Row

// swift-format-ignore
extension CollectionCommand.Group {
    static let all: [Self] = [hash, list, set, sortedSet, geo, stream, bitmap, hyperLogLog, string, generic]

    package static let hash = Self(type: .hash, level: FeatureLevel.collections, [
        Row(.hset, -4, .write, [.quick, .shortReply, .joinsSeries], event: .hset,
            "Sets fields, and returns how many are new."),
        Row(.hsetnx, 4, .write, [.quick, .shortReply, .joinsSeries], event: .hset, "Sets a field if it is absent."),
        Row(.hmset, -4, .write, [.quick, .shortReply, .joinsSeries], event: .hset, "Sets fields."),
        Row(.hget, 3, .read, .quick, reach: .one, "Reads a field."),
        Row(.hmget, -3, .read, .quick, reach: .named, "Reads several fields."),
        Row(.hgetall, 2, .read, [], reach: .all, "Reads all fields with their values."),
        Row(.hkeys, 2, .read, [], reach: .all, "Lists all fields."),
        Row(.hvals, 2, .read, [], reach: .all, "Lists all values."),
        Row(.hlen, 2, .read, [.quick, .shortReply], "Counts the fields."),
        Row(.hexists, 3, .read, [.quick, .shortReply], "Tests whether a field exists."),
        Row(.hstrlen, 3, .read, [.quick, .shortReply], "Returns the length of a field's value."),
        Row(.hdel, -3, .remove, [.quick, .shortReply, .joinsSeries], event: .hdel, "Removes fields."),
        Row(.hincrby, 4, .write, [.quick, .shortReply, .revealsContent, .joinsSeries], event: .hincrby,
            "Adds to the number in a field."),
        Row(.hincrbyfloat, 4, .write, [.quick, .shortReply, .revealsContent], event: .hincrbyfloat,
            "Adds a decimal number to a field, using exact arithmetic."),
        Row(.hscan, -3, .read, [], reach: .countOption(default: 100), "Goes through the fields page by page."),
        Row(.hrandfield, -2, .read, .needsSeed, reach: .countAfterKey, "Returns random fields."),
        Row(.hexpire, -6, .write, .quick, event: .hexpire, "Sets the time to live of fields in seconds."),
        Row(.hpexpire, -6, .write, .quick, event: .hexpire, "Sets the time to live of fields in milliseconds."),
        Row(.hexpireat, -6, .write, [.quick, .namesMoments], event: .hexpire,
            "Sets the expiry of fields as Unix time in seconds."),
        Row(.hpexpireat, -6, .write, [.quick, .namesMoments], event: .hexpire,
            "Sets the expiry of fields as Unix time in milliseconds."),
        Row(.hpersist, -5, .write, .quick, event: .hpersist, "Removes the expiry of fields."),
        Row(.hpexpiretime, -5, .read, .quick, "Returns when fields expire in milliseconds since 1970."),
    ])

    package static let list = Self(type: .list, level: FeatureLevel.collections, [
        Row(.lpush, -3, .write, [.quick, .shortReply, .joinsSeries], event: .lpush, "Adds elements at the front."),
        Row(.rpush, -3, .write, [.quick, .shortReply, .joinsSeries], event: .rpush, "Adds elements at the end."),
        Row(.lpushx, -3, .write, [.quick, .shortReply, .joinsSeries], event: .lpush,
            "Adds elements at the front if the list exists."),
        Row(.rpushx, -3, .write, [.quick, .shortReply, .joinsSeries], event: .rpush,
            "Adds elements at the end if the list exists."),
        Row(.lpop, -2, .remove, [.revealsContent, .joinsSeries], reach: .countAfterKey, event: .lpop,
            "Removes and returns the first elements."),
        Row(.rpop, -2, .remove, [.revealsContent, .joinsSeries], reach: .countAfterKey, event: .rpop,
            "Removes and returns the last elements."),
        Row(.lmpop, -4, .remove, .revealsContent, keys: .counted, reach: .countOption(default: 1),
            "Pops elements from the first of several lists that exists."),
        Row(.llen, 2, .read, [.quick, .shortReply], "Counts the elements."),
        Row(.lrange, 4, .read, [], reach: .range, "Reads a range of elements."),
        Row(.lindex, 3, .read, .quick, reach: .one, "Reads the element at an index."),
        Row(.lset, 4, .write, [.quick, .shortReply], event: .lset, "Replaces the element at an index."),
        Row(.lrem, 4, .remove, .shortReply, event: .lrem, "Removes elements that equal a value."),
        Row(.ltrim, 4, .remove, .shortReply, event: .ltrim, "Keeps only a range of elements."),
        Row(.lpos, -3, .read, [], "Finds the indices of a value."),
        Row(.linsert, 5, .write, .shortReply, event: .linsert, "Inserts an element next to another."),
        Row(.lmove, 5, .write, [.quick, .revealsContent], keys: .firstTwo, reach: .one,
            "Moves an element from one list to another."),
        Row(.rpoplpush, 3, .write, [.quick, .revealsContent], keys: .firstTwo, reach: .one,
            "Moves the last element of a list to the front of another."),
    ])

    package static let set = Self(type: .set, level: FeatureLevel.collections, [
        Row(.sadd, -3, .write, [.quick, .shortReply, .joinsSeries], event: .sadd, "Adds members."),
        Row(.srem, -3, .remove, [.quick, .shortReply, .joinsSeries], event: .srem, "Removes members."),
        Row(.smembers, 2, .read, [], reach: .all, "Lists all members."),
        Row(.sismember, 3, .read, [.quick, .shortReply], "Tests whether a value is a member."),
        Row(.smismember, -3, .read, .quick, "Tests which of several values are members."),
        Row(.scard, 2, .read, [.quick, .shortReply], "Counts the members."),
        Row(.spop, -2, .remove, .revealsContent, reach: .countAfterKey, event: .spop,
            "Removes and returns random members."),
        Row(.srandmember, -2, .read, .needsSeed, reach: .countAfterKey, "Returns random members."),
        Row(.smove, 4, .write, [.quick, .revealsContent], keys: .firstTwo, "Moves a member to another set."),
        Row(.sscan, -3, .read, [], reach: .countOption(default: 100), "Goes through the members page by page."),
        Row(.sinter, -2, .read, [], keys: .all, reach: .all, "Intersects sets in one slot."),
        Row(.sintercard, -3, .read, [], keys: .counted, "Counts the intersection of sets in one slot."),
        Row(.sinterstore, -3, .store, [], keys: .all, reach: .all, event: .sinterstore,
            "Stores the intersection of sets in one slot."),
        Row(.sunion, -2, .read, [], keys: .all, reach: .all, "Unites sets in one slot."),
        Row(.sunionstore, -3, .store, [], keys: .all, reach: .all, event: .sunionstore,
            "Stores the union of sets in one slot."),
        Row(.sdiff, -2, .read, [], keys: .all, reach: .all, "Subtracts sets from the first, all in one slot."),
        Row(.sdiffstore, -3, .store, [], keys: .all, reach: .all, event: .sdiffstore,
            "Stores the difference of sets in one slot."),
    ])

    package static let sortedSet = Self(type: .sortedSet, level: FeatureLevel.collections, [
        Row(.zadd, -4, .write, [.quick, .shortReply, .joinsSeries], event: .zadd,
            "Adds members, or changes their scores."),
        Row(.zincrby, 4, .write, [.quick, .shortReply, .revealsContent, .joinsSeries], event: .zincr,
            "Adds to a member's score."),
        Row(.zrem, -3, .remove, [.quick, .shortReply, .joinsSeries], event: .zrem, "Removes members."),
        Row(.zscore, 3, .read, [.quick, .shortReply], "Returns a member's score."),
        Row(.zmscore, -3, .read, .quick, "Returns the scores of several members."),
        Row(.zcard, 2, .read, [.quick, .shortReply], "Counts the members."),
        Row(.zcount, 4, .read, [.quick, .shortReply], "Counts the members in a range of scores."),
        Row(.zlexcount, 4, .read, .quick, "Counts the members in a lexicographic range."),
        Row(.zrank, -3, .read, .quick, "Returns a member's rank, counted from the lowest score."),
        Row(.zrevrank, -3, .read, .quick, "Returns a member's rank, counted from the highest score."),
        Row(.zrange, -4, .read, [], reach: .range, "Reads a range by rank, score or member."),
        Row(.zrangestore, -5, .store, [], keys: .firstTwo, reach: .all, event: .zrangestore,
            "Stores a range under another key."),
        Row(.zrevrange, -4, .read, [], reach: .range, "Reads a range of ranks, highest score first."),
        Row(.zrangebyscore, -4, .read, [], reach: .range, "Reads a range of scores."),
        Row(.zrevrangebyscore, -4, .read, [], reach: .range, "Reads a range of scores, highest first."),
        Row(.zrangebylex, -4, .read, [], reach: .range, "Reads a lexicographic range."),
        Row(.zrevrangebylex, -4, .read, [], reach: .range, "Reads a lexicographic range in reverse."),
        Row(.zremrangebyscore, 4, .remove, .shortReply, event: .zremrangebyscore, "Removes a range of scores."),
        Row(.zremrangebyrank, 4, .remove, .shortReply, event: .zremrangebyrank, "Removes a range of ranks."),
        Row(.zremrangebylex, 4, .remove, .shortReply, event: .zremrangebylex, "Removes a lexicographic range."),
        Row(.zpopmin, -2, .remove, [.revealsContent, .joinsSeries], reach: .countAfterKey, event: .zpopmin,
            "Removes and returns the members with the lowest scores."),
        Row(.zpopmax, -2, .remove, [.revealsContent, .joinsSeries], reach: .countAfterKey, event: .zpopmax,
            "Removes and returns the members with the highest scores."),
        Row(.zmpop, -4, .remove, .revealsContent, keys: .counted, reach: .countOption(default: 1),
            "Pops members from the first of several sorted sets that exists."),
        Row(.zrandmember, -2, .read, .needsSeed, reach: .countAfterKey, "Returns random members."),
        Row(.zscan, -3, .read, [], reach: .countOption(default: 100), "Goes through the members page by page."),
        Row(.zinter, -3, .read, [], keys: .counted, reach: .all, "Intersects sorted sets in one slot."),
        Row(.zintercard, -3, .read, [], keys: .counted, "Counts the intersection of sorted sets in one slot."),
        Row(.zinterstore, -4, .store, [], keys: .firstAndCounted, reach: .all, event: .zinterstore,
            "Stores the intersection of sorted sets in one slot."),
        Row(.zunion, -3, .read, [], keys: .counted, reach: .all, "Unites sorted sets in one slot."),
        Row(.zunionstore, -4, .store, [], keys: .firstAndCounted, reach: .all, event: .zunionstore,
            "Stores the union of sorted sets in one slot."),
        Row(.zdiff, -3, .read, [], keys: .counted, reach: .all,
            "Subtracts sorted sets from the first, all in one slot."),
        Row(.zdiffstore, -4, .store, [], keys: .firstAndCounted, reach: .all, event: .zdiffstore,
            "Stores the difference of sorted sets in one slot."),
    ])

    package static let geo = Self(type: .sortedSet, level: FeatureLevel.applications, [
        Row(.geoadd, -5, .write, .quick, event: .zadd, "Adds places, or moves them."),
        Row(.geodist, -4, .read, .quick, "Returns the distance between two places."),
        Row(.geohash, -2, .read, .quick, "Returns the geohashes of places."),
        Row(.geopos, -2, .read, .quick, "Returns the coordinates of places."),
        Row(.geosearch, -7, .read, [], reach: .all, "Finds the places in a circle or a box."),
        Row(.geosearchstore, -8, .store, [], keys: .firstTwo, reach: .all, event: .geosearchstore,
            "Stores the places in a circle or a box under another key."),
        Row(.georadius, -6, .write, [], keys: .radius, reach: .all,
            "Finds the places around a point, and can store them."),
        Row(.georadiusRO, -6, .read, [], reach: .all, name: "georadius_ro", "Finds the places around a point."),
        Row(.georadiusbymember, -5, .write, [], keys: .radius, reach: .all,
            "Finds the places around a member, and can store them."),
        Row(.georadiusbymemberRO, -5, .read, [], reach: .all, name: "georadiusbymember_ro",
            "Finds the places around a member."),
    ])

    package static let stream = Self(type: .stream, level: FeatureLevel.applications, [
        Row(.xadd, -5, .write, [.quick, .shortReply], event: .xadd, "Appends an entry, and can trim the stream."),
        Row(.xlen, 2, .read, [.quick, .shortReply], "Counts the entries."),
        Row(.xrange, -4, .read, [], reach: .countOption(default: .max), "Reads a range of entries."),
        Row(.xrevrange, -4, .read, [], reach: .countOption(default: .max),
            "Reads a range of entries, the newest first."),
        Row(.xtrim, -4, .remove, .shortReply, event: .xtrim, "Removes the oldest entries."),
        Row(.xdel, -3, .remove, [.quick, .shortReply], event: .xdel, "Removes entries by their ids."),
        Row(.xsetid, -3, .write, .quick, event: .xsetid, "Sets the stream's last id and its counters."),
        Row(.xack, -4, .remove, [.quick, .shortReply], "Acknowledges entries that a group has delivered."),
        Row(.xpending, -3, .read, [], "Lists the entries that are delivered but not acknowledged."),
        Row(.xclaim, -6, .write, [.quick, .revealsContent, .namesMoments], reach: .named,
            "Gives pending entries to another consumer."),
        Row(.xautoclaim, -6, .write, .revealsContent, reach: .countOption(default: 100),
            "Finds idle pending entries and gives them to a consumer."),
        Row(.xread, -4, .read, [], keys: .streams, reach: .streams,
            "Reads new entries of several streams, and can wait for them."),
        Row(.xreadgroup, -7, .write, .revealsContent, keys: .streams, reach: .streams,
            "Reads entries as a consumer of a group, and can wait for them."),
        Row(.xgroupCreate, -4, .write, [], name: "xgroup|create",
            usage: "key group id|$ [MKSTREAM] [ENTRIESREAD count]", "Creates a group."),
        Row(.xgroupSetID, -4, .write, [], name: "xgroup|setid",
            usage: "key group id|$ [ENTRIESREAD count]", "Sets the id after which the group reads on."),
        Row(.xgroupDestroy, 3, .remove, [], name: "xgroup|destroy",
            usage: "key group", "Removes a group with its consumers and pending entries."),
        Row(.xgroupCreateConsumer, 4, .write, [], name: "xgroup|createconsumer",
            usage: "key group consumer", "Creates a consumer."),
        Row(.xgroupDelConsumer, 4, .remove, [], name: "xgroup|delconsumer",
            usage: "key group consumer", "Removes a consumer with its pending entries."),
        Row(.xinfoStream, -2, .read, [], reach: .countOption(default: 100), name: "xinfo|stream",
            usage: "key [FULL [COUNT count]]", "Describes a stream."),
        Row(.xinfoGroups, 2, .read, [], name: "xinfo|groups", usage: "key", "Lists the stream's groups."),
        Row(.xinfoConsumers, 3, .read, [], name: "xinfo|consumers",
            usage: "key group", "Lists the consumers of a group."),
        Row(.xload, -6, .write, .namesMoments, event: .restore, nil),
        Row(.xready, -3, .read, .quick, nil),
        Row(.xlast, 2, .read, .quick, nil),
    ])

    package static let bitmap = Self(level: FeatureLevel.collections, [
        Row(.setbit, 4, .write, [.shortReply, .revealsContent, .changesBitmap], event: .setbit,
            "Sets or clears a bit, and returns its old value."),
        Row(.getbit, 3, .read, [.quick, .shortReply], "Reads a bit."),
        Row(.bitcount, -2, .read, [], "Counts the bits that are set."),
        Row(.bitpos, -3, .read, [], "Finds the first bit that is set or clear."),
        Row(.bitop, -4, .store, .changesBitmap, keys: .allButFirst, event: .set,
            "Combines strings in one slot bit by bit, and stores the result."),
        Row(.bitfield, -2, .write, [.revealsContent, .changesBitmap], event: .setbit,
            "Reads and changes integers of any width."),
        Row(.bitfieldRO, -2, .read, .quick, name: "bitfield_ro", "Reads integers of any width."),
    ])

    package static let hyperLogLog = Self(level: FeatureLevel.applications, [
        Row(.pfadd, -2, .write, [.quick, .shortReply], event: .pfadd, "Adds elements to a HyperLogLog."),
        Row(.pfcount, -2, .read, .quick, keys: .all,
            "Estimates the number of distinct elements in one or more HyperLogLogs."),
        Row(.pfmerge, -2, .merge, [], keys: .all, "Merges HyperLogLogs into the first."),
    ])

    package static let string = Self(level: FeatureLevel.collections, [
        Row(.lcs, -3, .read, [], keys: .firstTwo, "Finds the longest common subsequence of two strings in one slot."),
    ])

    package static let generic = Self(level: FeatureLevel.collections, [
        Row(.sort, -2, .write, [], keys: .sort, reach: .all, event: .sortstore, type: .list,
            "Sorts a list, set or sorted set, and can store the result."),
        Row(.sortRO, -2, .read, [], keys: .sort, reach: .all, name: "sort_ro", "Sorts a list, set or sorted set."),
        Row(.load, -6, .write, .namesMoments, event: .restore, nil),
        Row(.page, 4, .read, [], reach: .countOption(default: 100), nil),
        Row(.encoding, 2, .read, .quick, nil),
        Row(.size, 2, .read, .quick, nil),
        Row(.purge, 2, .remove, [], event: .hexpired, nil),
    ])
}
