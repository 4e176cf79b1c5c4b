"""The dialogues of scripts/compare-redis; redis_dialogues.py explains their notation.

Keys have the tag {k}, so that the same dialogue works on a single Redis and on a Redis Cluster.
"""

import random

# Questions about the server that every kind of Redis answers or refuses.
QUESTIONS = [
    "HELLO", "ROLE", "INFO", "PING", "CLUSTER INFO", "CLUSTER NODES", "CLUSTER SLOTS", "CLUSTER SHARDS", "CLUSTER MYID",
    "CLUSTER COUNTKEYSINSLOT 1", "CLUSTER GETKEYSINSLOT 1 1", "CLUSTER REPLICAS nobody", "CLUSTER NOTHING", "ASKING",
    "CONFIG GET cluster-enabled replicaof slaveof", "SELECT 0", "SELECT 1", "SELECT 0", "DBSIZE",
    "GET {k}a", "MGET a b", "SENTINEL MASTERS", "SENTINEL MYID", "SENTINEL GET-MASTER-ADDR-BY-NAME nobody",
    "SENTINEL MASTER nobody",
]
# What a Redis Cluster refuses, and a single Redis allows.
ACROSS_SLOTS = [
    "MSET a 1 b 2", "DEL a b", "EXISTS a b", "SET a 1", "RENAME a b", "COPY {k}a {k}b DB 1", "MOVE {k}a 1",
    "SUNION a1 b1", "LMOVE a1 b1 LEFT LEFT", "WATCH a b", "UNWATCH", "MULTI; SET a 2; DEL a b; EXEC; GET a",
    "EVAL 'return 1' 2 a b", "WAIT 0 0",
    """EVAL "return redis.call('SELECT', 1)" 0""",
    """EVAL "redis.call('HSET', KEYS[1], 'f', 1) return redis.call('SELECT', 1)" 1 {k}h""",
    """EVAL "redis.call('HSET', KEYS[1], 'f', 1) return redis.call('INFO'):match('redis_mode:%a+')" 1 {k}h""",
]

DATA = {
    "blocked clients are served in order": """
        b: BLPOP {k}q 0
        c: BRPOP {k}other {k}q 0
        a: RPUSH {k}q 1
        a: RPUSH {k}q 2 3
        a: LRANGE {k}q 0 -1""",
    "a blocked client comes before the rest of a pipeline": """
        b: BLPOP {k}q 0
        a: RPUSH {k}q 1; LLEN {k}q; LPOP {k}q
        b: BZPOPMIN {k}z 0
        a: ZADD {k}z 1 m; ZCARD {k}z; DEL {k}z""",
    "a blocked client sees only the end of a transaction": """
        b: BLPOP {k}q 0
        a: MULTI; RPUSH {k}q 1; LPOP {k}q; EXEC
        a: MULTI; RPUSH {k}q 2; LPUSH {k}q 3; EXEC""",
    "a moved element wakes the next client": """
        b: BLMOVE {k}q {k}p LEFT RIGHT 0
        d: BLPOP {k}p 0
        a: RPUSH {k}q 1
        a: EXISTS {k}q {k}p""",
    "blocked readers of streams": """
        a: XGROUP CREATE {k}s g $ MKSTREAM; XGROUP CREATE {k}t g $ MKSTREAM
        b: XREAD BLOCK 0 STREAMS {k}s 0
        d: XREADGROUP GROUP g one BLOCK 0 STREAMS {k}s >
        a: XADD {k}s 1-1 f v
        d: XREADGROUP GROUP g one BLOCK 0 STREAMS {k}s {k}t > >
        a: XADD {k}t 2-1 f v
        a: XPENDING {k}s g; XPENDING {k}t g""",
    "one client unblocks and kills another": """
        b: BLPOP {k}q 0
        a: CLIENT UNBLOCK $b
        b: BLPOP {k}q 0
        a: CLIENT UNBLOCK $b ERROR
        a: CLIENT UNBLOCK $b
        a: CLIENT KILL ID $b""",
    "WATCH notices every change": """
        b: WATCH {k}a
        a: SET {k}a 1; DEL {k}a
        b: MULTI; SET {k}b 1; EXEC
        a: SET {k}a 1
        b: WATCH {k}a
        a: SET {k}a 1
        b: MULTI; SET {k}b 2; EXEC
        b: WATCH {k}a
        a: GET {k}a; SET {k}c 1
        b: MULTI; SET {k}b 3; EXEC
        b: WATCH {k}a
        a: FLUSHALL
        b: MULTI; SET {k}b 4; EXEC""",
    "a script that fails keeps its writes": """
        a: EVAL "redis.call('INCR', KEYS[1]) return redis.call('LPOP', KEYS[1])" 1 {k}a
        a: EVAL "redis.call('INCR', KEYS[1]) return redis.error_reply('NO')" 1 {k}a
        b: GET {k}a""",
    "tracked keys are invalidated once": """
        b: HELLO 3
        b: CLIENT TRACKING ON
        b: GET {k}a; HGET {k}h f
        a: SET {k}a 1
        a: SET {k}a 2
        a: HSET {k}h f 1
        b: GET {k}a
        b: SET {k}a 3
        d: HELLO 3
        d: CLIENT TRACKING ON BCAST PREFIX {k}p
        a: MSET {k}p1 1 {k}p2 2 {k}q 3""",
    "NOLOOP hides only a client's own writes": """
        b: HELLO 3
        b: CLIENT TRACKING ON BCAST NOLOOP
        b: SET {k}a 1
        b: PEXPIRE {k}a 100000
        b: SADD {k}s 1
        b: MULTI; HINCRBY {k}h f 1; EXEC
        a: SET {k}a 2""",
    "subscribers get messages in order, and are counted": """
        b: SUBSCRIBE news sport
        c: HELLO 3
        c: PSUBSCRIBE n*
        d: SSUBSCRIBE news
        a: PUBLISH news 1; PUBLISH sport 2; SET {k}a 1; PUBLISH news 3; SPUBLISH news 4
        a: PUBLISH news 5; EVAL "redis.call('SET', KEYS[1], 1) return redis.call('PUBLISH', 'news', 6)" 1 {k}a
        a: PUBSUB NUMSUB news none; PUBSUB NUMPAT; PUBSUB SHARDNUMSUB news
        a: PUBSUB CHANNELS
        a: INFO stats
        b: GET {k}a
        b: UNSUBSCRIBE news
        a: PUBLISH news 7""",
    "keyspace events": """
        a: CONFIG SET notify-keyspace-events KEA
        b: PSUBSCRIBE __key*@0__:*
        a: SET {k}a 1; EXPIRE {k}a 100; RENAME {k}a {k}b; DEL {k}b
        a: RPUSH {k}q 1; LPOP {k}q""",
}

REPLICA = {
    "a replica redirects": """
        r: SET {k}a 1
        r: READONLY
        r: GET {k}a
        r: SET {k}a 1
        r: READWRITE
        r: GET {k}a""",
    "each node counts its own subscribers": """
        b: SUBSCRIBE news
        c: PSUBSCRIBE n*
        r: PUBSUB NUMSUB news; PUBSUB NUMPAT; PUBSUB CHANNELS
        r: INFO stats
        r: PUBLISH news 1
        r: SUBSCRIBE news
        a: PUBSUB NUMSUB news; PUBLISH news 2""",
    "a replica reports its master's writes": """
        a: CONFIG SET notify-keyspace-events KEA
        r: CONFIG SET notify-keyspace-events KEA
        r: SUBSCRIBE __keyevent@0__:set
        a: SET {k}a 1""",
}


def fixed_dialogues(mode: str, has_replica: bool, master_name: str) -> dict[str, list[str]]:
    """The dialogues for a listener's role, by title."""
    questions = list(QUESTIONS)
    if mode == "sentinel":
        topics = ("MASTER", "REPLICAS", "SLAVES", "SENTINELS", "GET-MASTER-ADDR-BY-NAME", "CKQUORUM")
        questions += [f"SENTINEL {topic} {master_name}" for topic in topics]
        questions += ["MULTI", "ACL WHOAMI", "CLIENT SETNAME n", "SUBSCRIBE +switch-master"]
    else:
        questions += ACROSS_SLOTS
    dialogues = {}
    for protocol in (2, 3):
        dialogues[f"the server in RESP{protocol}"] = [f"a: {line}" for line in [f"HELLO {protocol}", *questions]]
        if has_replica:
            dialogues[f"a replica in RESP{protocol}"] = [f"r: {line}" for line in [f"HELLO {protocol}", *QUESTIONS]]
    texts = {} if mode == "sentinel" else DATA | (REPLICA if has_replica else {})
    return dialogues | {title: [line.strip() for line in text.strip().splitlines()] for title, text in texts.items()}


def random_dialogue(generator: random.Random, length: int) -> list[str]:
    """Steps in which a writes, b and c block or watch, and d tracks and subscribes."""
    pick = generator.choice

    def write() -> str:
        queue, string, number = pick(["{k}q", "{k}p"]), pick(["{k}a", "{k}b"]), generator.randrange(100)
        return pick([
            f"RPUSH {queue} {number}", f"LPUSH {queue} {number} x", f"LPOP {queue}", f"LLEN {queue}", f"DEL {queue}",
            f"ZADD {{k}}z {number} m{number}", "ZCARD {k}z", f"SET {string} {number}", f"INCR {string}",
            f"DEL {string}", f"PUBLISH {pick(['news', 'sport'])} {number}",
        ])

    def step() -> str:
        writes = "; ".join(write() for _ in range(generator.randint(1, 4)))
        waiter, string = pick("bc"), pick(["{k}a", "{k}b"])
        return pick([
            f"a: {writes}", f"a: {writes}", f"a: {writes}", f"a: MULTI; {writes}; EXEC",
            f"{waiter}: {pick(['BLPOP {k}q 0', 'BRPOP {k}p 0', 'BLMPOP 0 1 {k}q LEFT COUNT 2', 'BZPOPMIN {k}z 0'])}",
            f"{waiter}: WATCH {string}", f"{waiter}: MULTI; INCR {{k}}count; EXEC", f"d: GET {string}",
            f"d: {pick(['SUBSCRIBE', 'UNSUBSCRIBE'])} {pick(['news', 'sport'])}",
        ])

    return ["d: HELLO 3", "d: CLIENT TRACKING ON", *(step() for _ in range(length))]
