/// The Redis command groups that this server lacks entirely, so that an error can name the missing feature.
///
/// The command table is searched first: a command that it has is never looked up here.
let unsupportedGroups: [(about: String, commands: Set<String>)] = [
    (
        "lists",
        [
            "blmove", "blmpop", "blpop", "brpop", "brpoplpush", "lindex", "linsert", "llen", "lmove", "lmpop", "lpop",
            "lpos", "lpush", "lpushx", "lrange", "lrem", "lset", "ltrim", "rpop", "rpoplpush", "rpush", "rpushx",
        ]
    ),
    (
        "hashes",
        [
            "hdel", "hexists", "hexpire", "hexpireat", "hexpiretime", "hget", "hgetall", "hgetdel", "hgetex", "hincrby",
            "hincrbyfloat", "hkeys", "hlen", "hmget", "hmset", "hpersist", "hpexpire", "hpexpireat", "hpexpiretime",
            "hpttl", "hrandfield", "hscan", "hset", "hsetex", "hsetnx", "hstrlen", "httl", "hvals",
        ]
    ),
    (
        "sets",
        [
            "sadd", "scard", "sdiff", "sdiffstore", "sinter", "sintercard", "sinterstore", "sismember", "smembers",
            "smismember", "smove", "spop", "srandmember", "srem", "sscan", "sunion", "sunionstore",
        ]
    ),
    (
        "sorted sets",
        [
            "bzmpop", "bzpopmax", "bzpopmin", "zadd", "zcard", "zcount", "zdiff", "zdiffstore", "zincrby", "zinter",
            "zintercard", "zinterstore", "zlexcount", "zmpop", "zmscore", "zpopmax", "zpopmin", "zrandmember", "zrange",
            "zrangebylex", "zrangebyscore", "zrangestore", "zrank", "zrem", "zremrangebylex", "zremrangebyrank",
            "zremrangebyscore", "zrevrange", "zrevrangebylex", "zrevrangebyscore", "zrevrank", "zscan", "zscore",
            "zunion", "zunionstore", "geoadd", "geodist", "geohash", "geopos", "georadius", "georadiusbymember",
            "geosearch", "geosearchstore", "georadius_ro", "georadiusbymember_ro",
        ]
    ),
    (
        "streams",
        [
            "xack", "xadd", "xautoclaim", "xclaim", "xdel", "xgroup", "xinfo", "xlen", "xpending", "xrange", "xread",
            "xreadgroup", "xrevrange", "xsetid", "xtrim", "xackdel", "xdelex",
        ]
    ),
    ("bitmaps", ["bitcount", "bitfield", "bitfield_ro", "bitop", "bitpos", "getbit", "setbit"]),
    ("HyperLogLog", ["pfadd", "pfcount", "pfmerge", "pfdebug", "pfselftest"]),
    (
        "vector sets",
        [
            "vadd", "vcard", "vdim", "vemb", "vgetattr", "vinfo", "vismember", "vlinks", "vrandmember", "vrange",
            "vrem",
            "vsetattr", "vsim",
        ]
    ),
    (
        "pub/sub",
        [
            "psubscribe", "publish", "pubsub", "punsubscribe", "spublish", "ssubscribe", "subscribe", "sunsubscribe",
            "unsubscribe",
        ]
    ),
]
