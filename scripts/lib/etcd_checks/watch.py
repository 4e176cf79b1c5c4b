"""Watch a keyspace through every node while its leader is killed repeatedly."""

import contextlib
import itertools
from base64 import b64decode
from functools import partial
from random import Random

from benchmark.figure import JSON
from check_steps import eventually, expect, say
from etcd_checks.client import EVERYTHING, GRPCClient, UnavailableError, revision_of
from etcd_checks.trial import PATIENCE_SECONDS, Trial, in_background, ports_of

WRITERS = 3
KEYS = [b"key-%d" % number for number in range(30)]
LAST_KEY = b"last"


class Writes:
    """Each transaction puts a unique value into two keys, and deletes a third key."""

    def __init__(self, clients: list[GRPCClient], seed: int) -> None:
        self.clients, self.random, self.numbers = clients, Random(seed), itertools.count()
        self.acknowledged: dict[bytes, int] = {}

    def write(self) -> None:
        value, (deleted, *keys) = b"%d" % next(self.numbers), self.random.sample(KEYS, 3)
        steps = [{"request_put": {"key": key, "value": value}} for key in keys]
        steps.append({"request_delete_range": {"key": deleted}})
        with contextlib.suppress(UnavailableError):
            self.acknowledged[value] = revision_of(self.random.choice(self.clients).must("Txn", success=steps))


class Watcher:
    """Rebuilds the keyspace from events. If its node fails, it resumes on the next node, as etcd's clients do."""

    def __init__(self, clients: list[GRPCClient]) -> None:
        self.clients = clients
        self.revision, self.streams = 1, 0
        self.keys: dict[bytes, JSON] = {}
        self.revisions: dict[bytes, int] = {}

    def run(self, trial: Trial) -> None:
        clients = itertools.cycle(self.clients)
        while LAST_KEY not in self.keys:
            trial.wait(lambda: self.follow(next(clients)), "a node to accept a watch")

    def follow(self, client: GRPCClient) -> bool:
        """Returns whether the node accepted the watch."""
        request, before = {**EVERYTHING, "start_revision": self.revision + 1, "prev_kv": True}, self.streams
        stream = client.stream("Watch", {"create_request": request})
        with contextlib.closing(stream), contextlib.suppress(UnavailableError):
            expect("`created` in the first message", stream.next().get("created"), True)
            self.streams += 1
            while LAST_KEY not in self.keys:
                self.take(answer := stream.next())
                if "events" in answer and self.revision % 10 == 0:
                    stream.send({"progress_request": {}})
        return self.streams > before

    def take(self, answer: JSON) -> None:
        if "events" not in answer:
            expect("a message without events", answer, {"header": answer.get("header"), "watch_id": "-1"})
            expect("the revisions that progress overtook", max(0, revision_of(answer) - self.revision), 0)
        for revision, events in itertools.groupby(answer.get("events", []), lambda one: int(one["kv"]["mod_revision"])):
            expect("the next revision", revision, self.revision + 1)
            self.revision = revision
            for event in events:
                key = b64decode(event["kv"]["key"])
                expect(f"the previous value at revision {revision}", event.get("prev_kv"), self.keys.pop(key, None))
                if event.get("type") != "DELETE":
                    self.keys[key] = event["kv"]
                if value := b64decode(event["kv"].get("value", "")):
                    expect(f"the revision of write {value!r}", self.revisions.setdefault(value, revision), revision)

    def check(self, acknowledged: dict[bytes, int]) -> None:
        missed = acknowledged.items() - self.revisions.items()
        expect("the set of acknowledged writes without an event", missed, set())
        stored = self.clients[0].must("Range", **EVERYTHING, revision=self.revision)["kvs"]
        expect("the keyspace that the events give", [self.keys[key] for key in sorted(self.keys)], stored)


def check(trial: Trial) -> None:
    cluster = trial.kv()
    clients = [trial.enter_context(contextlib.closing(GRPCClient(port))) for port in ports_of(cluster)]
    writes = Writes(clients, trial.options.seed)
    watchers = [Watcher(clients[first:] + clients[:first]) for first in range(len(clients))]
    trial.loops += [in_background(partial(watcher.run, trial)) for watcher in watchers]
    with contextlib.ExitStack() as writers:
        for _ in range(WRITERS):
            writers.enter_context(trial.repeating(writes.write, WRITERS / trial.options.rate))
        kills = trial.kill_leaders(cluster, lambda: len(writes.acknowledged), writes_between=40)
    eventually(lambda: clients[0].must("Put", key=LAST_KEY), PATIENCE_SECONDS)
    for loop in trial.loops:
        loop.result()
    for watcher in watchers:
        eventually(partial(watcher.check, writes.acknowledged))
    say(f"  {kills} leaders were killed; {len(watchers)} watchers saw all {len(writes.acknowledged):,} acknowledged "
        f"writes, on {sum(watcher.streams for watcher in watchers)} streams")
