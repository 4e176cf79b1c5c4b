"""Measure the features that job queues depend on: scripts, blocking pops and pub/sub."""

import hashlib
import itertools
import resource
import select
import socket
import time
from concurrent.futures import ThreadPoolExecutor
from statistics import median

from benchmark.comparison import compare
from benchmark.figure import Figure, Run
from benchmark.loads import RedisLoad
from benchmark.measurement import Figures, Measurement, Plan
from benchmark.testbed import (
    SILENCE_SECONDS_MAX,
    Store,
    Target,
    Testbed,
    expect,
    store_of,
)
from local_cluster import ClusterError
from process_usage import usage
from redis_server import encoded

# A job is added, taken and finished. The keys are in six different slots.
JOB_KEYS = ["queue:id", "queue:jobs", "queue:waiting", "queue:active", "queue:deadlines", "queue:events"]
JOB_SCRIPT = b"""
local id = redis.call('INCR', KEYS[1])
redis.call('HSET', KEYS[2], id, ARGV[1])
redis.call('LPUSH', KEYS[3], id)
local taken = redis.call('RPOPLPUSH', KEYS[3], KEYS[4])
redis.call('ZADD', KEYS[5], id, taken)
local data = redis.call('HGET', KEYS[2], taken)
redis.call('LREM', KEYS[4], 1, taken)
redis.call('ZREM', KEYS[5], taken)
redis.call('HDEL', KEYS[2], taken)
redis.call('XADD', KEYS[6], 'MAXLEN', '~', 1000, '*', 'completed', taken)
return data
"""
SUBSCRIBERS, PUBLISHERS, PIPELINE = 10, 8, 16
MESSAGE = b"m" * 32
BLOCKED_CLIENTS = 10_000


def readable(sockets: list[socket.socket], awaited: str) -> list[socket.socket]:
    if not (ready := select.select(sockets, [], [], SILENCE_SECONDS_MAX)[0]):
        raise ClusterError(f"{awaited} did not arrive within {SILENCE_SECONDS_MAX} s; see the server's log")
    return ready


def cost(name: str, title: str, unit: str, ours: float, peer: float) -> Figure:
    return Figure(f"types/{name}", title, ours, unit, f"Redis: {peer:.2f} {unit}", ours, peer)


def job_scripts(bed: Testbed, plan: Plan, kv: Store, redis: Store) -> Figures:
    keys = [str(len(JOB_KEYS)), *JOB_KEYS]
    calls = RedisLoad(["EVALSHA", hashlib.sha1(JOB_SCRIPT).hexdigest(), *keys, "v" * 32], keys=1)

    def load(target: Target, seconds: float) -> Run:
        expect(bed.client(target.leader).call(b"EVAL", JOB_SCRIPT, *map(str.encode, keys), b"job"), b"job", "EVAL")
        return calls(target, seconds)

    yield compare("types/job-scripts", "scripts of ten commands", plan, {"kv": (kv, load), "Redis": (redis, load)})


def wake_milliseconds(bed: Testbed, target: Target, seconds: float) -> float:
    """The median time from a push's acknowledgement at the leader to the element's arrival at another node's client."""
    pusher, popper, end = bed.client(target.leader), bed.client(target.followers[0]), time.monotonic() + seconds
    delays: list[float] = []
    while not delays or time.monotonic() < end:
        popper.socket.sendall(encoded([b"BLPOP", b"wake", b"0"]))
        # Time for the pop to block.
        time.sleep(0.005)
        pusher.socket.sendall(encoded([b"RPUSH", b"wake", MESSAGE]))
        arrivals: dict[socket.socket, float] = {}
        while waiting := [client.socket for client in (pusher, popper) if client.socket not in arrivals]:
            arrivals |= dict.fromkeys(readable(waiting, "the reply to RPUSH or BLPOP"), time.perf_counter())
        expect(pusher.read(), ":1", "RPUSH")
        expect(popper.read(), ["*", b"wake", MESSAGE], "BLPOP")
        delays.append(max(0, arrivals[popper.socket] - arrivals[pusher.socket]))
    return 1_000 * median(delays)


def blocked_pop(bed: Testbed, plan: Plan, kv: Store, redis: Store) -> Figures:
    times = (wake_milliseconds(bed, store(), plan.rounds * plan.seconds) for store in (kv, redis))
    yield cost("blocked-pop", "from a push to the blocked pop's reply, median", "ms", *times)


def delivery_rate(bed: Testbed, target: Target, messages: int) -> float:
    """Messages per second that the subscribers receive together. They only count bytes, so that Python keeps up."""
    # The subscribers of an earlier round may still be counted on its channel.
    channel, missing = b"news:%d" % time.monotonic_ns(), {}
    for subscriber in map(bed.client, itertools.islice(itertools.cycle(target.followers), SUBSCRIBERS)):
        expect(subscriber.call(b"SUBSCRIBE", channel), ["*", b"subscribe", channel, ":1"], "SUBSCRIBE")
        missing[subscriber.socket] = messages * len(encoded([b"message", channel, MESSAGE]))
    expect(bed.client(target.leader).call(b"PUBSUB", b"NUMSUB", channel), ["*", channel, f":{SUBSCRIBERS}"], "PUBSUB")
    publish = RedisLoad(["PUBLISH", channel.decode(), MESSAGE.decode()], 1, PIPELINE, PUBLISHERS)
    publishing = bed.enter_context(ThreadPoolExecutor()).submit(publish.send, target.leader, messages)
    readable(list(missing), "the first published message")
    buffer, began = bytearray(1 << 20), time.monotonic()
    while waiting := [connection for connection, size in missing.items() if size > 0]:
        for connection in readable(waiting, "a published message"):
            if not (size := connection.recv_into(buffer)):
                raise ClusterError("the server disconnected a subscriber; see its log")
            missing[connection] -= size
    seconds = time.monotonic() - began
    publishing.result()
    return SUBSCRIBERS * messages / seconds


def subscribers(bed: Testbed, plan: Plan, kv: Store, redis: Store) -> Figures:
    def load(target: Target, seconds: float) -> Run:
        batch = PUBLISHERS * PIPELINE
        with bed.part() as part:
            return Run(delivery_rate(part, target, batch * max(10, int(200_000 * seconds / batch))))

    yield compare("types/subscribers", "messages to ten subscribers", plan, {"kv": (kv, load), "Redis": (redis, load)})


def blocking_cost(bed: Testbed, target: Target, count: int, seconds: float) -> list[float]:
    """The increase in `usage` while this many clients block, each on a key of its own."""
    with bed.part() as part:
        # Anything that the first blocking pop sets up belongs to the idle state.
        wake_milliseconds(part, target, 0)
        pusher, idle, clients = part.client(target.leader), usage(target.pids, seconds), []
        for index in range(count):
            clients.append(part.client(target.ports[index % len(target.ports)]))
            clients[-1].socket.sendall(encoded([b"BLPOP", b"idle:%d" % index, b"0"]))
        time.sleep(seconds / 5)
        blocked = usage(target.pids, seconds)
        # A sample shows that the clients were still waiting.
        for index in range(0, count, 100):
            expect(pusher.call(b"RPUSH", b"idle:%d" % index, MESSAGE), ":1", "RPUSH")
            expect(clients[index].read(), ["*", b"idle:%d" % index, MESSAGE], "BLPOP")
    return [max(0, after - before) for before, after in zip(idle, blocked, strict=True)]


def blocked_clients(bed: Testbed, plan: Plan, kv: Store, redis: Store) -> Figures:
    count = plan.count(BLOCKED_CLIENTS, least=100)
    if resource.getrlimit(resource.RLIMIT_NOFILE)[0] < count + 100:
        raise ClusterError(f"{count:,} clients need as many file descriptors; raise `ulimit -Hn`, or lower --scale")
    ours, peer = (blocking_cost(bed, store(), count, 2 * plan.rounds * plan.seconds) for store in (kv, redis))
    yield cost("blocked-memory", f"{count:,} blocked clients, memory", "MB", ours[0], peer[0])
    yield cost("blocked-processor", f"{count:,} blocked clients, share of a processor", "%", ours[1], peer[1])


def messaging(bed: Testbed, plan: Plan) -> Figures:
    for name in plan.only:
        with bed.part() as part:
            redis = part.redis("--maxclients", str(2 * BLOCKED_CLIENTS))
            yield from WORKLOADS[name](part, plan, store_of(part.cluster()), redis)


WORKLOADS = {"job-scripts": job_scripts, "blocked-pop": blocked_pop, "subscribers": subscribers,
             "blocked-clients": blocked_clients}
MEASUREMENTS = [
    Measurement("messaging", "Scripts, blocking pops and pub/sub, next to redis-server with appendfsync always",
                messaging, "kvnode redis-server redis-benchmark", rounds=5, workloads=WORKLOADS),
]
