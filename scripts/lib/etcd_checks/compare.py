"""Send the same random calls to kv and to etcd. differences.py lists how the answers may differ."""

import contextlib
import time
from base64 import b64decode
from collections.abc import Callable, Iterator
from functools import partial

from benchmark.figure import JSON
from check_steps import CheckError, say
from etcd_checks.client import EVERYTHING, UnavailableError
from etcd_checks.compared_watches import ComparedWatches
from etcd_checks.pair import Pair, Tally
from etcd_checks.random_requests import RandomRequests
from etcd_checks.trial import Trial, in_background, ports_of

STEPS_MIN = 500
RESTARTS_MAX = 3
# No random request uses these leases or this name.
HOLDER, WAITER, UNKNOWN, BRIEF = 0xA1, 0xB2, 0xC3, 0xD4
NAME = b"name"


class Steps:
    def __init__(self, trial: Trial, pair: Pair) -> None:
        self.trial, self.pair, self.call, self.random = trial, pair, pair.call, pair.random
        self.watches = ComparedWatches(pair)
        call, random = self.call, self.random
        self.weights: dict[Callable[[], object], float] = {
            lambda: call("Range", random.read()): 25,
            lambda: call("Put", random.put()): 20,
            lambda: call("DeleteRange", random.delete()): 3,
            lambda: call("Txn", random.transaction()): 30,
            lambda: call("LeaseGrant", random.grant()): 4,
            lambda: call("LeaseRevoke", {"ID": random.lease()}): 1,
            lambda: call("LeaseTimeToLive", {"ID": random.lease(), "keys": random.chance(0.7)}): 2,
            lambda: call("LeaseLeases", {}): 0.5,
            self.renew: 1, self.grant_odd_lease: 0.3, self.watches.create: 5, self.progress: 0.3, self.compact: 1,
            self.lock: 0.4, self.elect: 0.4, self.fragments: 0.03, self.change_keys: 0.2, pair.choose_node: 2,
        }
        if not trial.options.is_quick:
            self.weights[self.expire] = 0.02
        # Even a short run takes each kind of step.
        self.untried = list(self.weights)

    def take(self) -> None:
        self.pair.choose_transport()
        chosen = self.random.choices(list(self.weights), list(self.weights.values()))[0]
        (self.untried.pop(0) if self.untried else chosen)()

    @contextlib.contextmanager
    def following(self, method: str, request: JSON) -> Iterator[Callable[..., JSON]]:
        """Yields a function that sends any further requests, and compares the next message of the two streams."""
        streams = self.pair.streams(method, request)

        def compare_next(*requests: JSON) -> JSON:
            for further in requests:
                for stream in streams:
                    stream.send(further)
            return self.pair.compare(method, request, [stream.next() for stream in streams])

        yield compare_next
        for stream in streams:
            stream.close()

    def wait_for_keys(self, count: int) -> None:
        request = {"key": NAME + b"/", "range_end": NAME + b"0"}
        self.trial.wait(
            lambda: all(int(one.call("Range", request).get("count", 0)) == count for one in self.pair.clients),
            f"both stores to have {count} keys under {NAME!r}",
        )

    def compact(self, revision: int | None = None) -> None:
        # etcd looks previous values up when it sends an event, so a compaction would race with open watches.
        self.watches.finish()
        revision = revision or self.random.revision()
        if "code" not in self.call("Compact", {"revision": revision, "physical": self.random.chance(0.3)}):
            self.random.compacted = revision

    def change_keys(self) -> None:
        self.watches.finish()
        self.call("DeleteRange", {**EVERYTHING, "prev_kv": True})
        self.compact(self.random.present)
        self.random.choose_keys()

    def progress(self) -> None:
        self.pair.is_json = False
        with self.following("Watch", {"create_request": EVERYTHING}) as compare_next:
            compare_next()
            compare_next({"cancel_request": {"watch_id": 99}}, {"progress_request": {}})

    def fragments(self) -> None:
        self.change_keys()
        for key in (b"a", b"b", b"c"):
            self.call("Put", {"key": key, "value": self.random.randbytes(800_000)})
        request = {**EVERYTHING, "prev_kv": True, "fragment": True}
        with self.following("Watch", {"create_request": request}) as compare_next:
            compare_next()
            self.call("DeleteRange", EVERYTHING)
            while compare_next().get("fragment"):
                pass
        self.call("Put", {"key": b"a", "value": bytes(1_600_000)})
        self.call("Put", {"key": b"a"})
        self.change_keys()

    def renew(self) -> None:
        with self.following("LeaseKeepAlive", {"ID": self.random.lease()}) as compare_next:
            compare_next()

    def grant_odd_lease(self) -> None:
        """The store chooses the id, and raises a TTL that is too short."""
        request = {"TTL": self.random.choice((-1, 0, 1, 2, 3))}
        answers = [client.call("LeaseGrant", request) for client in self.pair.clients]
        for client, answer in zip(self.pair.clients, answers, strict=True):
            client.call("LeaseRevoke", {"ID": int(answer.get("ID", 0))})
            answer["ID"] = int(answer.get("ID", 0)) > 0
        self.pair.compare("LeaseGrant", request, answers)

    def expire(self) -> None:
        self.call("LeaseGrant", {"ID": BRIEF, "TTL": 5})
        self.call("Txn", {"success": [{"request_put": {"key": NAME + end, "lease": BRIEF}} for end in (b"/b", b"/a")]})
        self.wait_for_keys(0)
        self.call("LeaseRevoke", {"ID": BRIEF})
        self.call("Range", EVERYTHING)

    @contextlib.contextmanager
    def contest(self, method: str, request: JSON) -> Iterator[JSON]:
        """Yields the holder's answer while a second caller waits. The block must make the holder give way."""
        for lease in (HOLDER, WAITER):
            self.call("LeaseGrant", {"ID": lease, "TTL": 3_600})
        self.call(method, {**request, "lease": UNKNOWN})
        for _ in range(self.random.randint(1, 2)):
            held = self.call(method, {**request, "lease": HOLDER})
        second = {**request, "lease": WAITER}
        waiting = [in_background(partial(client.call, method, second)) for client in self.pair.clients]
        self.wait_for_keys(2)
        self.pair.compare(method, second, [{"waits": not one.done()} for one in waiting])
        yield held
        self.pair.compare(method, second, [one.result() for one in waiting])
        for lease in (HOLDER, WAITER):
            self.call("LeaseRevoke", {"ID": lease})

    def lock(self) -> None:
        with self.contest("Lock", {"name": NAME}) as held:
            self.call("Unlock", {"key": self.random.choice((b"", b"unknown"))})
            if self.random.chance(0.5):
                self.call("Unlock", {"key": b64decode(held["key"])})
            else:
                self.call("LeaseRevoke", {"ID": HOLDER})

    def elect(self) -> None:
        self.call("Leader", {"name": NAME})
        with self.contest("Campaign", {"name": NAME, "value": self.random.value()}) as held:
            won = held["leader"]
            leader = {"name": NAME, "key": b64decode(won["key"]), "rev": int(won["rev"]), "lease": HOLDER}
            for method in ("Proclaim", "Resign"):
                self.call(method, self.random.some(0.7, leader={**leader, "rev": 1}))
            self.call("Leader", {"name": NAME})
            with self.following("Observe", {"name": NAME}) as compare_next:
                compare_next()
                self.call("Proclaim", {"leader": leader, "value": self.random.value()})
                compare_next()
                self.call("Resign", {"leader": leader})
                compare_next()


def compare_new_stores(trial: Trial, seed: int, numbers: Iterator[int], tally: Tally) -> None:
    options = trial.options
    ports = [trial.single_etcd()] if options.is_self_test else ports_of(trial.kv(1 if options.is_quick else 3))
    with contextlib.closing(Pair(ports, trial.single_etcd(), RandomRequests(seed), tally)) as pair:
        steps = Steps(trial, pair)
        for _ in numbers:
            due = time.monotonic() + 1 / options.rate
            steps.take()
            time.sleep(max(0, due - time.monotonic()))
        steps.change_keys()


def check(trial: Trial) -> None:
    tally, numbers = Tally(), trial.steps(STEPS_MIN)
    for restarts in range(RESTARTS_MAX + 1):
        try:
            with Trial(trial.folder, trial.options) as stores:
                compare_new_stores(stores, trial.options.seed + restarts, numbers, tally)
            break
        except UnavailableError as error:
            # An overloaded machine can make either store time out. Their states may differ afterwards.
            if restarts == RESTARTS_MAX or not str(error).startswith("etcdserver:"):
                raise
            say(f"  starting again with empty stores, because a call's outcome is unknown: {error}")
    say("  " + ", ".join(f"{method} {count:,}" for method, count in tally.answers.most_common()))
    say(f"  {tally.answers.total():,} answers, with {tally.refusals.total():,} refusals of {len(tally.refusals)} kinds")
    if tally.mismatches:
        raise CheckError(f"the answers differ: {dict(tally.mismatches)}")
