"""Measure what job queues depend on, for scripts/bench-types: scripts, blocking pops and pub/sub.

docs/operations/benchmarks.md describes the methods.
"""

import collections
import concurrent.futures
import contextlib
import hashlib
import itertools
import resource
import select
import statistics
import time

from local_cluster import ClusterError
from process_usage import raise_file_limit, usage
from redis_benchmark import SYNC_ALWAYS, bench_folder, redis_benchmark, three_nodes
from redis_server import Client, encoded, redis_server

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
JOB_CALL = ["EVALSHA", hashlib.sha1(JOB_SCRIPT).hexdigest(), str(len(JOB_KEYS)), *JOB_KEYS]
SUBSCRIBERS = 10
PUBLISHERS = 8
PIPELINE = 16
MESSAGE = b"m" * 32
BLOCKED_CLIENTS = 10_000
SILENCE_SECONDS_MAX = 30

# The ports of the leader and of the other nodes, and all processes. For Redis, the one server has both roles.
Servers = collections.namedtuple("Servers", "leader others pids")


@contextlib.contextmanager
def both_stores():
    """Yields the Servers of a new cluster, and those of a new Redis."""
    raise_file_limit()
    with bench_folder() as folder, three_nodes(folder / "cluster") as cluster, \
            redis_server(*SYNC_ALWAYS, "--maxclients", str(2 * BLOCKED_CLIENTS), parent=folder) as port:
        leader = cluster.wait_leader()
        with contextlib.closing(Client(port)) as client:
            pid = int(client.call(b"INFO", b"server").partition(b"process_id:")[2].split()[0])
        yield (Servers(leader.resp, [node.resp for node in cluster.nodes if node is not leader], [node.pid for node in cluster.nodes]),
               Servers(port, [port], [pid]))


def connect(stack, port):
    return stack.enter_context(contextlib.closing(Client(port)))


def expect(reply, expected, command):
    if reply != expected:
        raise ClusterError(f"{command} returned {reply!r} instead of {expected!r}; see the server's log")


def readable(sockets, awaited):
    ready = select.select(sockets, [], [], SILENCE_SECONDS_MAX)[0]
    if not ready:
        raise ClusterError(f"{awaited} did not arrive within {SILENCE_SECONDS_MAX} s; see the server's log")
    return ready


def relative_to_redis(name, floor, rate, chosen):
    """The result of `rate(servers)`, which runs on the two stores in turn."""
    with both_stores() as stores:
        rounds = []
        for index in range(chosen.rounds):
            order = -1 if index % 2 else 1
            rounds.append([rate(servers) for servers in stores[::order]][::order])
    ours, peer = (round(statistics.median(rates)) for rates in zip(*rounds))
    return {"test": name, "ours": ours, "peer": peer, "baseline": "Redis",
            "ratio": round(statistics.median(one / other for one, other in rounds), 3), "floor": floor}


def limited(name, ours, peer, ceiling):
    return {"test": name, "ours": round(ours, 3), "peer": round(peer, 3), "baseline": None, "ratio": None, "floor": None, "ceiling": ceiling}


def job_scripts(load, chosen):
    """`load` sends JOB_CALL."""
    def rate(servers):
        with contextlib.closing(Client(servers.leader)) as client:
            expect(client.call(b"EVAL", JOB_SCRIPT, *(word.encode() for word in JOB_CALL[2:]), b"job"), b"job", "the job script")
        return load.rate(servers.leader, chosen.seconds)
    return [relative_to_redis("job scripts", 0.3, rate, chosen)]


def wake_milliseconds(servers, seconds):
    """The median time from a push's acknowledgement at the leader to the element's arrival at another node's client."""
    with contextlib.ExitStack() as stack:
        pusher, popper = connect(stack, servers.leader), connect(stack, servers.others[0])
        delays, end = [], time.monotonic() + seconds
        while not delays or time.monotonic() < end:
            popper.socket.sendall(encoded([b"BLPOP", b"wake", b"0"]))
            # Time for the pop to block.
            time.sleep(0.005)
            pusher.socket.sendall(encoded([b"RPUSH", b"wake", MESSAGE]))
            arrivals = {}
            while waiting := [client.socket for client in (pusher, popper) if client.socket not in arrivals]:
                ready = readable(waiting, "the reply to RPUSH or BLPOP")
                arrivals.update(dict.fromkeys(ready, time.perf_counter()))
            expect(pusher.read(), ":1", "RPUSH")
            expect(popper.read(), ["*", b"wake", MESSAGE], "BLPOP")
            delays.append(max(0, arrivals[popper.socket] - arrivals[pusher.socket]))
    return 1_000 * statistics.median(delays)


def blocked_pop(chosen):
    with both_stores() as stores:
        return [limited("blocked pop, median ms", *(wake_milliseconds(servers, chosen.rounds * chosen.seconds) for servers in stores), 0.3)]


def delivery_rate(servers, messages):
    """Messages per second that the subscribers receive together. They only count bytes, so that Python keeps up."""
    with contextlib.ExitStack() as stack:
        # The subscribers of an earlier round may still be counted on its channel.
        channel = b"news:%d" % time.monotonic_ns()
        missing = {}
        for port in itertools.islice(itertools.cycle(servers.others), SUBSCRIBERS):
            subscriber = connect(stack, port)
            expect(subscriber.call(b"SUBSCRIBE", channel), ["*", b"subscribe", channel, ":1"], "SUBSCRIBE")
            missing[subscriber.socket] = messages * len(encoded([b"message", channel, MESSAGE]))
        expect(connect(stack, servers.leader).call(b"PUBSUB", b"NUMSUB", channel), ["*", channel, f":{SUBSCRIBERS}"], "PUBSUB NUMSUB")
        publishing = stack.enter_context(concurrent.futures.ThreadPoolExecutor()).submit(
            redis_benchmark, servers.leader, ["PUBLISH", channel.decode(), MESSAGE.decode()], 1, PUBLISHERS, PIPELINE, messages)
        buffer, began = bytearray(1 << 20), None
        while missing:
            for connection in readable(list(missing), "a published message"):
                began = began or time.monotonic()
                size = connection.recv_into(buffer)
                if not size:
                    raise ClusterError("the server disconnected a subscriber; see its log")
                missing[connection] -= size
                if missing[connection] <= 0:
                    del missing[connection]
        seconds = time.monotonic() - began
        publishing.result()
    return SUBSCRIBERS * messages / seconds


def published_messages(chosen):
    batch = PUBLISHERS * PIPELINE
    messages = batch * max(10, int(200_000 * chosen.seconds / batch))
    return [relative_to_redis("messages to ten subscribers", 0.85, lambda servers: delivery_rate(servers, messages), chosen)]


def blocking_cost(servers, count, seconds):
    """The increase in `usage` while this many clients block, each on a key of its own."""
    if resource.getrlimit(resource.RLIMIT_NOFILE)[0] < count + 100:
        raise ClusterError(f"{count:,} clients need as many file descriptors; raise `ulimit -Hn`, or lower --scale")
    with contextlib.ExitStack() as stack:
        pusher = connect(stack, servers.leader)
        # Anything that the first blocking pop sets up belongs to the idle state.
        wake_milliseconds(servers, 0)
        idle = usage(servers.pids, seconds)
        clients = []
        for index, port in zip(range(count), itertools.cycle([servers.leader, *servers.others])):
            clients.append(connect(stack, port))
            clients[-1].socket.sendall(encoded([b"BLPOP", b"idle:%d" % index, b"0"]))
        time.sleep(seconds / 5)
        blocked = usage(servers.pids, seconds)
        # A sample shows that the clients were still waiting.
        for index in range(0, count, 100):
            expect(pusher.call(b"RPUSH", b"idle:%d" % index, MESSAGE), ":1", "RPUSH")
            expect(clients[index].read(), ["*", b"idle:%d" % index, MESSAGE], "BLPOP")
    return [max(0, after - before) for before, after in zip(idle, blocked)]


def blocked_clients(chosen):
    count = max(100, int(BLOCKED_CLIENTS * chosen.scale))
    with both_stores() as stores:
        memory, processor = zip(*(blocking_cost(servers, count, 2 * chosen.rounds * chosen.seconds) for servers in stores))
    return [limited(f"{count:,} blocked clients, MB", *memory, 100), limited(f"{count:,} blocked clients, % CPU", *processor, 2)]
