/// The Redis command groups that this server lacks entirely, so that an error can name the missing feature.
///
/// The command table is searched first: a command that it has is never looked up here.
let unsupportedGroups: [(about: String, commands: Set<String>)] = [
    (
        "blocking commands",
        ["blmove", "blmpop", "blpop", "brpop", "brpoplpush", "bzmpop", "bzpopmax", "bzpopmin"]
    ),
    (
        "geo commands",
        [
            "geoadd", "geodist", "geohash", "geopos", "georadius", "georadiusbymember", "geosearch", "geosearchstore",
            "georadius_ro", "georadiusbymember_ro",
        ]
    ),
    (
        "streams",
        [
            "xack", "xadd", "xautoclaim", "xclaim", "xdel", "xgroup", "xinfo", "xlen", "xpending", "xrange", "xread",
            "xreadgroup", "xrevrange", "xsetid", "xtrim", "xackdel", "xdelex",
        ]
    ),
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
