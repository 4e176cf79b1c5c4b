"""The deep mixed pipelines of `scripts/chaos --pipelines`, and their checker.

Each connection appends unique numbers to its own lists. Every reply is a length, which shows when the command ran.
"""

import contextlib
import dataclasses
import hashlib
import random
import threading
from concurrent.futures import Future, ThreadPoolExecutor

from bank import BankError, outcome_of
from local_cluster import ClusterError, LocalCluster, say
from redis_server import Client, encoded
from upgrade_load import ask_until_served, is_error
from upgrade_writes import Outcome

CONNECTIONS = 4
PIPELINES_PER_CONNECTION = 20
DEPTH_MAX = 200
PAUSE_SECONDS = 0.2
SCRIPT = b"return redis.call('RPUSH', KEYS[1], ARGV[1])"
DIGEST = hashlib.sha1(SCRIPT).hexdigest().encode()
LIBRARY = b"#!lua name=pipelines\nredis.register_function('push', function(KEYS, ARGV) %s end)" % SCRIPT


@dataclasses.dataclass(slots=True)
class Step:
    """A command or transaction that appends `values`, if any, and returns the list's length."""

    values: tuple[bytes, ...]
    outcome: Outcome = Outcome.UNKNOWN
    length: int = 0


def random_step(chance: random.Random, key: bytes, number: int) -> tuple[Step, list[list[bytes]]]:
    def push(value: bytes) -> list[bytes]:
        # An FCALL inside MULTI ends a sequence, so FCALL is rarer.
        heads = [[b"RPUSH"], [b"EVAL", SCRIPT, b"1"], [b"EVALSHA", DIGEST, b"1"], [b"FCALL", b"push", b"1"]]
        return [*chance.choices(heads, [4, 2, 4, 1])[0], key, value]

    values = tuple(b"%d.%d" % (number, part) for part in range(chance.choice([0, 0, 1, 1, 1, 2])))
    pushes, read = [push(value) for value in values], [b"LLEN", key]
    return Step(values), [[b"MULTI"], *pushes, read, [b"EXEC"]] if len(pushes) > 1 else pushes or [read]


def find_problem(steps: list[Step], stored: list[bytes]) -> str | None:
    """Compares a list with its steps. A write with an unknown outcome may take effect late, or never."""
    positions = {value: position for position, value in enumerate(stored)}
    if len(positions) < len(stored):
        return "a write was applied twice"
    if extra := set(stored) - {value for step in steps if step.outcome is not Outcome.REFUSED for value in step.values}:
        return f"{min(extra)!r} is stored, but was refused or never sent"
    seen, sent = 0, 0
    for step in steps:
        found = [positions[value] for value in step.values if value in positions]
        if found and found != list(range(found[0], found[0] + len(step.values))):
            return f"{step} was not atomic"
        sent += len(found)
        if step.outcome is Outcome.ACKNOWLEDGED:
            if step.values and not found:
                return f"{step} was lost"
            if not seen + len(found) <= step.length <= sent or (found and found[-1] + 1 != step.length):
                return f"{step} ran out of order: it is stored at {found}, and the previous reply was {seen}"
            seen = step.length
    return None


class PipelineLoad:
    def __init__(self, cluster: LocalCluster, seed: int) -> None:
        self._cluster = cluster
        self._seed = seed
        self._steps: dict[bytes, list[Step]] = {}
        self._stop = threading.Event()
        self._threads = ThreadPoolExecutor(CONNECTIONS)
        self._runs: list[Future[None]] = []

    def start(self) -> None:
        loads = [[b"SCRIPT", b"LOAD", SCRIPT], [b"FUNCTION", b"LOAD", b"REPLACE", LIBRARY]]
        if (replies := ask_until_served(self._cluster, loads)) != [DIGEST, b"pipelines"]:
            raise ClusterError(f"cannot load the scripts of the pipelines: {replies}")
        self._runs = [self._threads.submit(self._run, number) for number in range(CONNECTIONS)]

    def check(self) -> None:
        """Raises the first error that a thread has met so far."""
        for run in self._runs:
            if run.done():
                run.result()

    def stop(self) -> None:
        self._stop.set()

    def finish(self, steps_min: float) -> None:
        """Stops the load, and checks every list. All faults must have been repaired."""
        self.stop()
        self._threads.shutdown()
        self.check()
        for key, steps in self._steps.items():
            [reply] = ask_until_served(self._cluster, [[b"LRANGE", key, b"0", b"-1"]])
            if problem := find_problem(steps, reply[1:]) if isinstance(reply, list) else reply:
                raise ClusterError(f"the list {key.decode()} failed its check: {problem}")
        outcomes = [step.outcome for steps in self._steps.values() for step in steps]
        say(f"pipelines kept their order: {', '.join(f'{outcomes.count(one)} {one.name.lower()}' for one in Outcome)}")
        if outcomes.count(Outcome.ACKNOWLEDGED) < steps_min:
            raise ClusterError("too few pipelined commands succeeded")

    def _run(self, number: int) -> None:
        chance = random.Random(self._seed + number)
        while not self._stop.is_set():
            keys = [b"pipeline:%x" % chance.getrandbits(64) for _ in range(chance.choice([1, 3]))]
            try:
                with contextlib.closing(Client(chance.choice(list(self._cluster.nodes)).resp, timeout=15)) as client:
                    for _ in range(PIPELINES_PER_CONNECTION):
                        self._send(client, chance, keys)
                        if self._stop.wait(chance.uniform(0, 2 * PAUSE_SECONDS)):
                            return
            except BankError:
                raise
            except (ClusterError, OSError):
                self._stop.wait(PAUSE_SECONDS)

    def _send(self, client: Client, chance: random.Random, keys: list[bytes]) -> None:
        pipeline = []
        for key in chance.choices(keys, k=chance.randint(2, DEPTH_MAX)):
            steps = self._steps.setdefault(key, [])
            step, commands = random_step(chance, key, len(steps))
            steps.append(step)
            pipeline.append((step, commands))
        client.socket.sendall(b"".join(encoded(words) for _, commands in pipeline for words in commands))
        # If the connection breaks, the replies so far still count.
        for step, commands in pipeline:
            replies = [client.read() for _ in commands]
            # EXEC is aborted if the catalog could not be read for a queued FCALL.
            step.outcome = Outcome.REFUSED if is_error(replies[-1], "-EXECABORT") else outcome_of(replies)
            if step.outcome is Outcome.ACKNOWLEDGED:
                step.length = int((replies[-1][-1] if len(replies) > 1 else replies[0])[1:])
