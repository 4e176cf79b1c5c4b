// These numbers are written to the log, so never change or reuse one. docs/formats/collections.md lists them.

/// A command that `KVCollections` runs; it takes the arguments of the Redis command with the same name.
///
/// This enum only assigns the stored numbers. CollectionCommandTable.swift describes each command.
package enum CollectionCommand: UInt8, Sendable, CaseIterable {
    // Hashes.
    case hset = 1
    case hsetnx = 2
    case hmset = 3
    case hdel = 4
    case hincrby = 5
    case hincrbyfloat = 6
    case hexpire = 7
    case hpexpire = 8
    case hexpireat = 9
    case hpexpireat = 10
    case hpersist = 11
    case hget = 12
    case hmget = 13
    case hgetall = 14
    case hkeys = 15
    case hvals = 16
    case hlen = 17
    case hexists = 18
    case hstrlen = 19
    case hscan = 20
    case hrandfield = 21
    /// HPEXPIRETIME, which also implements HTTL, HPTTL and HEXPIRETIME.
    ///
    /// These commands differ only in how they format the expiry times.
    case hpexpiretime = 22
    case hgetdel = 23
    case hgetex = 24
    case hsetex = 25

    // Lists.
    case lpush = 32
    case rpush = 33
    case lpushx = 34
    case rpushx = 35
    case lpop = 36
    case rpop = 37
    case lset = 38
    case lrem = 39
    case ltrim = 40
    case linsert = 41
    case lmove = 42
    case rpoplpush = 43
    case lmpop = 44
    case llen = 45
    case lrange = 46
    case lindex = 47
    case lpos = 48

    // Sets.
    case sadd = 64
    case srem = 65
    case spop = 66
    case smove = 67
    case sinterstore = 68
    case sunionstore = 69
    case sdiffstore = 70
    case smembers = 71
    case sismember = 72
    case smismember = 73
    case scard = 74
    case srandmember = 75
    case sscan = 76
    case sinter = 77
    case sintercard = 78
    case sunion = 79
    case sdiff = 80

    // Sorted sets.
    case zadd = 96
    case zincrby = 97
    case zrem = 98
    case zrangestore = 99
    case zremrangebyscore = 100
    case zremrangebyrank = 101
    case zremrangebylex = 102
    case zpopmin = 103
    case zpopmax = 104
    case zmpop = 105
    case zinterstore = 106
    case zunionstore = 107
    case zdiffstore = 108
    case zscore = 109
    case zmscore = 110
    case zcard = 111
    case zcount = 112
    case zlexcount = 113
    case zrank = 114
    case zrevrank = 115
    case zrange = 116
    case zrevrange = 117
    case zrangebyscore = 118
    case zrevrangebyscore = 119
    case zrangebylex = 120
    case zrevrangebylex = 121
    case zrandmember = 122
    case zscan = 123
    case zinter = 124
    case zunion = 125
    case zdiff = 126
    case zintercard = 127
    /// ZSCAN with the option NOSCORES.
    case zscanMembers = 128

    // Strings.
    case setbit = 144
    case bitop = 145
    case bitfield = 146
    case getbit = 147
    case bitcount = 148
    case bitpos = 149
    case bitfieldRO = 150
    case lcs = 151
    /// SET with IFEQ, IFNE, IFDEQ or IFDNE.
    ///
    /// The arguments are `key comparison operand value expiry-kind milliseconds [NX | XX] [GET]`.
    case setIf = 152
    /// DELEX with a condition; the arguments are `key comparison operand`.
    case deleteIf = 153
    case delifeq = 154
    case digest = 155
    /// GETRANGE; a long range is only opened, see `OpenedString`.
    case getRange = 156
    /// Stores a part of an `UploadedValue`; the arguments are `key offset bytes`.
    case upload = 157

    // Commands that are not specific to one collection type.
    case sort = 160
    case sortRO = 161

    // The following commands have no counterpart in Redis.
    /// Writes a value from its elements; see `CollectionLoad`.
    ///
    /// The arguments are `key type mode expiry-kind milliseconds element…`.
    case load = 176
    /// Reads the next elements of a value; see `CollectionPage`.
    ///
    /// The arguments are `key cursor count`.
    case page = 177
    /// Takes a key, and returns the name that Redis would use for the encoding of its value.
    case encoding = 178
    /// Takes a key, and returns the estimated size of its value in bytes.
    case size = 179
    /// Takes the key of a hash, and removes some of that hash's expired fields.
    case purge = 180

    // HyperLogLogs, which are strings.
    case pfadd = 184
    case pfcount = 185
    case pfmerge = 186

    // Geo commands, which work on sorted sets.
    case geoadd = 187
    case geodist = 188
    case geohash = 189
    case geopos = 190
    case geosearch = 191
    case geosearchstore = 192
    case georadius = 193
    case georadiusRO = 194
    case georadiusbymember = 195
    case georadiusbymemberRO = 196

    // Stream commands. The arguments of a subcommand do not include the subcommand's name.
    case xadd = 200
    case xtrim = 201
    case xdel = 202
    case xsetid = 203
    case xreadgroup = 204
    case xack = 205
    case xclaim = 206
    case xautoclaim = 207
    case xgroupCreate = 208
    case xgroupSetID = 209
    case xgroupDestroy = 210
    case xgroupCreateConsumer = 211
    case xgroupDelConsumer = 212
    /// The variant of `load` for streams.
    case xload = 213
    case xackdel = 214
    case xdelex = 215
    /// XADD with KEEPREF, DELREF or ACKED.
    case xaddWithPolicy = 216
    /// XTRIM with KEEPREF, DELREF or ACKED.
    case xtrimWithPolicy = 217
    case xlen = 220
    case xrange = 221
    case xrevrange = 222
    case xread = 223
    case xpending = 224
    case xinfoStream = 225
    case xinfoGroups = 226
    case xinfoConsumers = 227
    /// Tells whether a stream has entries to read.
    ///
    /// With the arguments `key id`, it returns 1 if any entry follows that id, and otherwise 0. With `key > group`, it
    /// returns the number of entries not yet delivered to that consumer group.
    case xready = 228
    /// Takes a key, and returns the stream's last id, or 0-0 if the key is absent.
    case xlast = 229
}
