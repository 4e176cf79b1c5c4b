"""Compare kv with Valkey when both keep the same number of synced copies."""

import shutil
from dataclasses import replace

from benchmark.comparison import compare_metered
from benchmark.loads import RANDOM, RedisLoad
from benchmark.measurement import Figures, Measurement, Plan
from benchmark.testbed import Store, Target, Testbed, store_of, wait_until

SCRIPT = "redis.call('hincrby',KEYS[1],'n',1) redis.call('lpush',KEYS[2],ARGV[1]) return redis.call('rpop',KEYS[2])"
SET, GET = ["-t", "set", "-d", "256"], ["-t", "get", "-d", "256"]
# The title, the connections, the depth of the pipeline, and the command.
WORKLOADS = {
    "lone-set": ("SET, 1 connection", 1, 1, SET),
    "many-sets": ("SET", 64, 1, SET),
    "piped-sets": ("SET, pipelined by 16", 64, 16, SET),
    "many-gets": ("GET", 64, 1, GET),
    "piped-gets": ("GET, pipelined by 16", 64, 16, GET),
    "many-hsets": ("HSET", 64, 1, ["hset", f"h:{RANDOM}", "f", "value"]),
    "piped-zadds": ("ZADD into one large set, pipelined by 16", 64, 16, ["zadd", "z", RANDOM, f"m:{RANDOM}"]),
    "many-xadds": ("XADD with MAXLEN", 64, 1, ["xadd", "x", "maxlen", "~", "10000", "*", "f", "value"]),
    "many-scripts": ("a script of three commands on two slots", 64, 1,
                     ["eval", SCRIPT, "2", f"c:{RANDOM}", f"q:{RANDOM}", "job"]),
}
COPIES = {"one": 1, "three": 3}
SYNC_SECONDS_MAX = 60


def replicated(bed: Testbed, program: str, copies: int) -> Store:
    """A primary and its replicas, which all sync every write."""
    primary = bed.redis("--repl-diskless-sync-delay", "0", program=program)()
    replicas = [bed.redis("--replicaof", "127.0.0.1", str(primary.leader), program=program)()
                for _ in range(copies - 1)]
    clients = [bed.client(replica.leader) for replica in replicas]
    wait_until(lambda: all(b"master_link_status:up" in client.call(b"INFO", b"replication") for client in clients),
               "the replicas to connect", SYNC_SECONDS_MAX)
    processes = {"leader": primary.pids, "followers": [pid for replica in replicas for pid in replica.pids]}
    return lambda: Target([primary.leader], processes)


def equal_work(bed: Testbed, plan: Plan) -> Figures:
    # Debian 12 has no Valkey.
    peer, program = ("Valkey", "valkey-server") if shutil.which("valkey-server") else ("Redis", "redis-server")
    keys = plan.count(100_000, least=256)
    for table, copies in COPIES.items():
        group = f"Equal work: {table} synced {'copy' if copies == 1 else 'copies'} in kv and in {peer}"
        with bed.part() as part:
            stores = {"kv": store_of(part.cluster(nodes=copies)), peer: replicated(part, program, copies)}
            for store in stores.values():
                RedisLoad(SET, keys, pipeline=16).send(store().leader, 4 * keys)
            for name in plan.only:
                title, connections, pipeline, words = WORKLOADS[name]
                load = RedisLoad(words, keys, pipeline, connections, is_growing=words[0] == "zadd")
                sides = {side: (store, load) for side, store in stores.items()}
                yield replace(compare_metered(f"{table}/{name}", title, plan, sides), group=group)


EQUAL_WORK = Measurement(
    "equal", "Equal work: kv and Valkey with the same number of copies", equal_work,
    "kvnode redis-server redis-benchmark", rounds=5, seconds=1, workloads=list(WORKLOADS),
    method="redis-benchmark sends to kv's leader and to the primary, by default over 64 connections, with 100,000 keys "
    "and 256-byte values. Every server syncs every write, but the primary does not wait for its replicas. The peer is "
    "valkey-server if that is on PATH, and redis-server otherwise.",
)
