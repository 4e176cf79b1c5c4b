"""Compare kv with Valkey when both keep the same number of synced copies."""

import shutil
from dataclasses import replace

from benchmark.certificates import Certificates
from benchmark.comparison import compare_metered
from benchmark.loads import RANDOM, RedisLoad
from benchmark.measurement import Figures, Measurement, Plan
from benchmark.testbed import QUIET, Store, Target, Testbed, store_of, wait_until
from local_cluster import free_ports

SCRIPT = "redis.call('hincrby',KEYS[1],'n',1) redis.call('lpush',KEYS[2],ARGV[1]) return redis.call('rpop',KEYS[2])"
SET, GET = ["-t", "set", "-d", "256"], ["-t", "get", "-d", "256"]
# The title, the connections, the depth of the pipeline, and the command.
WORKLOADS = {
    "lone-set": ("SET, 1 connection", 1, 1, SET),
    "many-sets": ("SET", 64, 1, SET),
    "piped-sets": ("SET, pipelined by 16", 64, 16, SET),
    "lone-get": ("GET, 1 connection", 1, 1, GET),
    "many-gets": ("GET", 64, 1, GET),
    "piped-gets": ("GET, pipelined by 16", 64, 16, GET),
    "many-hsets": ("HSET", 64, 1, ["hset", f"h:{RANDOM}", "f", "value"]),
    "piped-zadds": ("ZADD into one large set, pipelined by 16", 64, 16, ["zadd", "z", RANDOM, f"m:{RANDOM}"]),
    "many-xadds": ("XADD with MAXLEN", 64, 1, ["xadd", "x", "maxlen", "~", "10000", "*", "f", "value"]),
    "many-scripts": ("a script of three commands on two slots", 64, 1,
                     ["eval", SCRIPT, "2", f"c:{RANDOM}", f"q:{RANDOM}", "job"]),
}
SYNC_SECONDS_MAX = 60


def choose_peer() -> tuple[str, str]:
    """The other system's name and program. Debian 12 has no Valkey."""
    return ("Valkey", "valkey-server") if shutil.which("valkey-server") else ("Redis", "redis-server")


def replicated(bed: Testbed, program: str, copies: int, tls: Certificates | None) -> Store:
    """A primary and its replicas, which all sync every write. With TLS, the plain ports serve only this script."""

    def start(*flags: str) -> tuple[Target, int]:
        """The server, and its port for the load and for replicas."""
        if not tls:
            server = bed.redis(*flags, program=program)()
            return server, server.leader
        port = free_ports(1)[0]
        return bed.redis(*flags, *tls.redis_server_flags(port), program=program)(), port

    primary, port = start("--repl-diskless-sync-delay", "0")
    replicas = [start("--replicaof", "127.0.0.1", str(port))[0] for _ in range(copies - 1)]
    clients = [bed.client(replica.leader) for replica in replicas]
    wait_until(lambda: all(b"master_link_status:up" in client.call(b"INFO", b"replication") for client in clients),
               "the replicas to connect", SYNC_SECONDS_MAX)
    processes = {"leader": primary.pids, "followers": [pid for replica in replicas for pid in replica.pids]}
    return lambda: Target([port], processes)


def compare_copies(bed: Testbed, plan: Plan, table: str, copies: int, tls: Certificates | None = None) -> Figures:
    """`table` is the figures' table in minimums.toml."""
    peer, program = choose_peer()
    keys = plan.count(100_000, least=256)
    amount = "one synced copy" if copies == 1 else "three synced copies"
    group = f"Equal work{' with TLS' if tls else ''}: {amount} in kv and in {peer}"
    settings, flags = (QUIET | tls.node_settings, tls.redis_benchmark_flags) if tls else (QUIET, [])
    with bed.part() as part:
        stores = {"kv": store_of(part.cluster(settings, nodes=copies)), peer: replicated(part, program, copies, tls)}
        for store in stores.values():
            RedisLoad([*flags, *SET], keys, pipeline=16).send(store().leader, 4 * keys)
        for name in plan.only:
            title, connections, pipeline, words = WORKLOADS[name]
            load = RedisLoad([*flags, *words], keys, pipeline, connections, is_growing=words[0] == "zadd")
            sides = {side: (store, load) for side, store in stores.items()}
            yield replace(compare_metered(f"{table}/{name}", title, plan, sides), group=group)


def equal_work(bed: Testbed, plan: Plan) -> Figures:
    yield from compare_copies(bed, plan, "one", 1)
    yield from compare_copies(bed, plan, "three", 3)


def equal_work_with_tls(bed: Testbed, plan: Plan) -> Figures:
    return compare_copies(bed, plan, "three-tls", 3, Certificates(bed.new_folder("certificates")))


EQUAL_WORK = Measurement(
    "equal", "Equal work: kv and Valkey with the same number of copies", equal_work,
    "kvnode redis-server redis-benchmark", rounds=5, seconds=1, workloads=list(WORKLOADS),
    method="redis-benchmark sends to kv's leader and to the primary, by default over 64 connections, with 100,000 keys "
    "and 256-byte values. Every server syncs every write, but the primary does not wait for its replicas. The peer is "
    "valkey-server if that is on PATH, and redis-server otherwise.",
)
# Each run includes its handshakes, which would distort a run of one second.
EQUAL_WORK_WITH_TLS = replace(
    EQUAL_WORK, name="equal-tls", title="Equal work with TLS: kv and Valkey with three copies", run=equal_work_with_tls,
    seconds=3, workloads=["many-sets", "piped-sets", "many-gets", "piped-gets"],
    method=f"{EQUAL_WORK.method} Both sides use TLS for clients and between their three servers.",
)
