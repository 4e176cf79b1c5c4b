// Commands that Redis has and this server has not, so that whoever sends one is told why and what there is.

/// The commands of Redis that are refused, by what they are about.
let foreignCommands: [(about: String, commands: Set<String>)] = [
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
    ("bits", ["bitcount", "bitfield", "bitfield_ro", "bitop", "bitpos", "getbit", "setbit"]),
    ("counting by HyperLogLog", ["pfadd", "pfcount", "pfmerge", "pfdebug", "pfselftest"]),
    (
        "vector sets",
        [
            "vadd", "vcard", "vdim", "vemb", "vgetattr", "vinfo", "vismember", "vlinks", "vrandmember", "vrange",
            "vrem",
            "vsetattr", "vsim",
        ]
    ),
    (
        "publishing",
        [
            "psubscribe", "publish", "pubsub", "punsubscribe", "spublish", "ssubscribe", "subscribe", "sunsubscribe",
            "unsubscribe",
        ]
    ),
]

/// Commands on strings and keys that are refused for a reason of their own; each is a row of docs/redis-compatibility.md.
let refusedCommands: [String: String] = [
    "lcs": "it is not supported: read both values and compare them",
    "dump": "the format of Redis's values is not spoken: use GET and PTTL, or kvctl export",
    "restore": "the format of Redis's values is not spoken: use SET with PX, or kvctl import",
    "restore-asking": "the format of Redis's values is not spoken: use SET with PX, or kvctl import",
    "migrate": "it is not supported: kvctl export and import copy keys to another cluster",
    "move": "there is one database, 0",
    "swapdb": "there is one database, 0",
    "sort": "there are no lists or sets to sort",
    "sort_ro": "there are no lists or sets to sort",
    "waitaof": "every write is on a majority's disks before it is answered: nothing is left to wait for",
    "delex": "it is not supported: use WATCH, or HTTP's If-Match",
    "digest": "it is not supported: use GET, or the version that HTTP answers as ETag",
    "msetex": "it is not supported: use MULTI with SET … EX",
    "save": "every write is on a majority's disks before it is answered; backups are made by kvctl snapshot save",
    "bgsave": "every write is on a majority's disks before it is answered; backups are made by kvctl snapshot save",
    "bgrewriteaof": "the log is cut by itself",
    "replicaof": "members are changed by kvctl member",
    "slaveof": "members are changed by kvctl member",
    "failover": "leadership is handed over by kvctl member transfer-leader",
    "shutdown": "stop the process by a signal, or by kvctl member stop",
    "acl": "users and what they may do are the whole cluster's: kvctl user",
    "module": "there are no modules",
    "lolwut": "it is not supported: INFO tells the version",
    "latency": "it is not supported: see the metrics and SLOWLOG",
    "psync": "members are changed by kvctl member",
    "replconf": "members are changed by kvctl member",
    "sync": "members are changed by kvctl member",
    "debug": "it is not supported",
    "monitor": "it is not supported: see the metrics and SLOWLOG",
    "lastsave": "every write is on a majority's disks before it is answered; backups are made by kvctl snapshot save",
    "fcall": functions, "fcall_ro": functions, "function": functions,
]

private let functions = "functions are not kept here: send the script by EVAL"

/// What Redis's container commands can be asked for and these cannot.
let refusedSubcommands: [String: String] = {
    var reasons: [String: String] = [:]
    for (container, parts, reason) in [
        ("client", "pause unpause", "clients are not held back: a write is answered once a majority has it"),
        ("client", "unblock", "no command blocks"), ("client", "caching trackinginfo", "keys are not tracked"),
        ("cluster", "meet forget", "members are changed by kvctl member"),
        (
            "cluster", "addslots addslotsrange delslots delslotsrange flushslots setslot migration",
            "slots are moved by kvctl shard"
        ),
        ("cluster", "failover", "leadership is handed over by kvctl member transfer-leader"),
        ("cluster", "replicate", "the cluster places replicas by itself"),
        ("cluster", "replicas slaves", "see CLUSTER NODES"),
        ("cluster", "count-failure-reports slot-stats", "it is not supported: see kvctl status and the metrics"),
        ("cluster", "bumpepoch reset saveconfig set-config-epoch", "the nodes keep their state by themselves"),
        ("memory", "doctor malloc-stats purge stats", "it is not supported: see INFO memory and the metrics"),
        ("script", "debug", "there is no debugger"),
    ] {
        for part in parts.split(separator: " ") { reasons["\(container)|\(part)"] = reason }
    }
    return reasons
}()

/// What is answered to a command of Redis that this server has not; nil for what Redis does not know either.
func foreignCommandLine(_ name: String) -> String? {
    if let reason = refusedCommands[name] { return "ERR '\(name)' is refused: \(reason)" }
    guard let group = foreignCommands.first(where: { $0.commands.contains(name) }) else { return nil }
    return "ERR '\(name)' is about \(group.about); only strings are kept here: see COMMAND for what there is"
}
