"""Compare commands on collections with SET and GET, on 64 connections and with values of 32 bytes."""

import contextlib
import random
import selectors
import time
from collections.abc import Callable
from functools import partial
from typing import NamedTuple

from benchmark.comparison import compare
from benchmark.figure import Figure, Run
from benchmark.loads import CONNECTIONS, RANDOM, Commands, Load, RedisLoad, send_all
from benchmark.measurement import Figures, Measurement, Plan
from benchmark.testbed import (
    SILENCE_SECONDS_MAX,
    Target,
    Testbed,
    connect,
    receive,
    settle,
    store_of,
)
from local_cluster import ClusterError
from redis_server import encoded

VALUE = "v" * 32
ELEMENTS = {"HSET": [RANDOM, VALUE], "SADD": [RANDOM], "LPUSH": [VALUE], "ZADD": [RANDOM, RANDOM]}
# For each read: the command that fills its keys, and its arguments.
READS = {"HGET": ("HSET", [f"{5:012}"]), "LRANGE": ("LPUSH", ["0", "9"]), "ZRANGE": ("ZADD", ["0", "9"])}


class Workload(NamedTuple):
    title: str
    load: Load
    # The name of the workload that this one is relative to.
    baseline: str = ""
    data: Callable[[], Commands] = tuple


def additions(command: str, key: str, numbers: range) -> Commands:
    """Commands that add an element for each of the numbers, a thousand at a time."""
    for start in range(0, len(numbers), 1_000):
        words = [f"{number:012}" if word == RANDOM else word
                 for number in numbers[start:start + 1_000] for word in ELEMENTS[command]]
        yield [word.encode() for word in (command, key, *words)]


def small_collections(command: str, prefix: str, keys: int) -> Commands:
    return (words for key in range(keys) for words in additions(command, f"{prefix}:{key:012}", range(10)))


def send_pairs(pair: Callable[[], bytes], reply_lines: int, target: Target, seconds: float) -> Run:
    """A load of two commands in turn, which redis-benchmark cannot send."""
    with selectors.DefaultSelector() as poll, contextlib.ExitStack() as stack:
        lines = {stack.enter_context(connect(target.leader)): 0 for _ in range(CONNECTIONS)}
        began, commands = time.monotonic(), 0
        for connection in lines:
            # With a timeout, Python would poll before each call.
            connection.settimeout(None)
            poll.register(connection, selectors.EVENT_READ, connection)
            connection.sendall(pair())
        while poll.get_map():
            if not (ready := poll.select(SILENCE_SECONDS_MAX)):
                raise ClusterError(f"port {target.leader} has not replied for {SILENCE_SECONDS_MAX} s")
            for connection in (key.data for key, _ in ready):
                # No value contains a minus sign, so one marks an error or a null.
                if b"-" in (piece := receive(connection)):
                    raise ClusterError(f"a command on port {target.leader} failed: {piece[-200:]!r}")
                lines[connection] += piece.count(b"\n")
                if lines[connection] < reply_lines:
                    continue
                lines[connection], commands = 0, commands + 2
                if time.monotonic() - began < seconds:
                    connection.sendall(pair())
                else:
                    poll.unregister(connection)
        return Run(commands / (time.monotonic() - began), commands)


def queue(key: str, size: int, baseline: str = "") -> Workload:
    pair = encoded([b"LPUSH", key.encode(), VALUE.encode()]) + encoded([b"RPOP", key.encode()])
    load = partial(send_pairs, lambda: pair, 3)
    return Workload(f"queue of {size:,}", load, baseline, partial(additions, "LPUSH", key, range(size)))


def leaderboard(key: str, size: int, baseline: str = "") -> Workload:
    increment, top = [b"ZINCRBY", key.encode(), b"7"], encoded([b"ZREVRANGE", key.encode(), b"0", b"9"])
    load = partial(send_pairs, lambda: encoded([*increment, b"%012d" % random.randrange(size)]) + top, 23)
    return Workload(f"leaderboard of {size:,}", load, baseline, partial(additions, "ZADD", key, range(size)))


def workloads(plan: Plan) -> dict[str, Workload]:
    keys, write = plan.count(100_000, least=200), ["SET", f"key:{RANDOM}", VALUE]
    found = {
        "set": Workload("SET", RedisLoad(write, keys)),
        "set-pipelined": Workload("SET, pipelined by 16", RedisLoad(write, keys, 16)),
        "get": Workload("GET", RedisLoad(["GET", f"GET:{RANDOM}"], keys),
                        data=lambda: ([b"SET", b"GET:%012d" % key, VALUE.encode()] for key in range(keys))),
    }
    for command, element in ELEMENTS.items():
        name, title = command.lower(), f"{command}, pipelined by 16"
        small = partial(RedisLoad, [command, f"{command}:{RANDOM}", *element], keys, is_growing=True)
        # The range is ten times the initial size, so most commands add an element.
        large = RedisLoad([command, command, *element], 10 * keys, 16, is_growing=True)
        found[name] = Workload(command, small(), "set")
        found[f"{name}-small"] = Workload(f"{title}, many small keys", small(pipeline=16), "set-pipelined")
        found[f"{name}-large"] = Workload(f"{title}, one large key", large, "set-pipelined",
                                          partial(additions, command, command, range(0, 10 * keys, 10)))
    for read, (command, arguments) in READS.items():
        load, data = RedisLoad([read, f"{read}:{RANDOM}", *arguments], keys), partial(small_collections, command, read)
        found[read.lower()] = Workload(f"{read}, keys of 10 elements", load, "get", partial(data, keys))
    for name, make in (("queue", queue), ("leaderboard", leaderboard)):
        found[name] = make(f"{name}:short", 1_000)
        found[f"{name}-long"] = make(f"{name}:long", plan.count(1_000_000, least=1_000), name)
    return found


def measure(bed: Testbed, plan: Plan, name: str) -> Figure:
    known, cluster, redis = workloads(plan), bed.cluster(), bed.redis()
    workload = known[name]
    sides = {"kv": (store_of(cluster), workload)}
    if baseline := known.get(workload.baseline):
        sides[baseline.title] = (store_of(cluster), baseline)
    elif plan.previous and name.startswith(("set", "get")):
        sides["the previous kvnode"] = (store_of(bed.cluster(program=plan.previous)), workload)
        name = f"previous:{name}"
    for store, one in (*sides.values(), (redis, workload)):
        send_all(store().leader, one.data())
    # The compactions that filling has caused are not a cost of the workload.
    settle(cluster, 30)
    loads = {side: (store, one.load) for side, (store, one) in sides.items()}
    figure = compare(f"types/{name}", workload.title, plan, loads, extra_rounds=2 * plan.rounds)
    figure.more["redis"] = workload.load(redis(), plan.seconds).rate
    figure.detail = f"{figure.detail}; Redis: {figure.more['redis']:,.0f}/s".removeprefix("; ")
    return figure


def collections(bed: Testbed, plan: Plan) -> Figures:
    for name in plan.only:
        # With new servers, no workload pays for the compactions of another.
        with bed.part() as part:
            yield measure(part, plan, name)


MEASUREMENTS = [
    Measurement("collections", "Collections, relative to strings or to a short collection", collections,
                "kvnode redis-server redis-benchmark", rounds=5, workloads=list(workloads(Plan()))),
]
