"""Send transactions and scripts while scripts/upgrade-test restarts nodes, and check that each is stored whole."""

import contextlib
import dataclasses
import itertools
import threading
from collections.abc import Callable

from bank import BankError, Teller, book_reads, check_books, open_accounts, outcome_of, outcomes_of
from local_cluster import ClusterError, LocalCluster
from redis_server import Client
from upgrade_load import POLL_SECONDS, Writer, ask_until_served, is_error
from upgrade_writes import COLLECTIONS, STRING, Command, DataType, Outcome, element, problems

# Enough sets of keys to reach every group.
KEY_SETS = 8
TELLERS = 4
PIPELINE_DEPTH = 8
SESSION_MILLISECONDS = b"86400000"
HASH, LIST, SET = COLLECTIONS[:3]


def transaction(writes: list[Command]) -> list[Command]:
    return [[b"MULTI"], *writes, [b"EXEC"]]


def script(writes: list[Command]) -> list[Command]:
    """A script that runs the writes, and returns the reply of the last one."""
    arguments = itertools.count(1)
    calls = [b"redis.call('%s', KEYS[%d]%s)" % (name, key, b"".join(b", ARGV[%d]" % next(arguments) for _ in words))
             for key, (name, _, *words) in enumerate(writes, 1)]
    source = b" ".join([*calls[:-1], b"return " + calls[-1]])
    keys, values = [write[1] for write in writes], [word for write in writes for word in write[2:]]
    return [[b"EVAL", source, b"%d" % len(keys), *keys, *values]]


@dataclasses.dataclass(frozen=True)
class Shape:
    """A request that adds the same element to one key of each type."""

    name: str
    wrap: Callable[[list[Command]], list[Command]]
    types: list[DataType]
    has_one_slot: bool = True
    is_in_session: bool = False


SHAPES = [
    Shape("EXECs in one slot", transaction, [STRING, LIST]),
    Shape("EXECs in several slots", transaction, [STRING, LIST, HASH], has_one_slot=False),
    Shape("EXECs in a session", transaction, [STRING, LIST], is_in_session=True),
    Shape("one-line scripts", script, [STRING]),
    Shape("scripts on collections", script, [LIST, SET, HASH]),
    Shape("scripts in several slots", script, [STRING, LIST, SET], has_one_slot=False),
]


def repeat_at_any_node(cluster: LocalCluster, first: int, stop: threading.Event, act: Callable[[Client], bool]) -> None:
    """Calls `act` until `stop` is set, and moves to the next node if `act` returns false or loses its connection."""
    for node in itertools.islice(itertools.cycle(cluster.nodes), first, None):
        try:
            with contextlib.closing(Client(node.resp)) as client:
                while not stop.is_set() and act(client):
                    pass
        except BankError:
            raise
        except ClusterError:
            # The node is restarting.
            pass
        if stop.wait(POLL_SECONDS):
            return


class AtomicWriter:
    """Sends requests of one shape. In a session, it repeats each request until two replies have arrived."""

    def __init__(self, cluster: LocalCluster, number: int, shape: Shape) -> None:
        self.name = shape.name
        self.count = 0
        self._cluster, self._number, self._shape = cluster, number, shape
        self._outcomes: list[list[Outcome]] = [[] for _ in range(KEY_SETS)]
        self._sequence = 0
        self._is_pending = False
        self._first_reply: object = None
        self._session = b""
        if shape.is_in_session:
            [opened] = ask_until_served(cluster, [[b"KV.SESSION", b"OPEN", SESSION_MILLISECONDS]])
            self._session = opened.removeprefix(":").encode()

    def _keys(self, key_set: int) -> list[bytes]:
        form = b"{atomic:%d:%d}%d" if self._shape.has_one_slot else b"atomic:%d:%d:%d"
        return [form % (self._number, key_set, index) for index in range(len(self._shape.types))]

    def run(self, stop: threading.Event) -> None:
        repeat_at_any_node(self._cluster, self._number, stop, self._write)

    def _write(self, client: Client) -> bool:
        if not self._is_pending:
            self._sequence += 1
            # If the connection breaks, the outcome stays unknown.
            self._outcomes[self._sequence % KEY_SETS].append(Outcome.UNKNOWN)
            self._is_pending, self._first_reply = self._shape.is_in_session, None
        key_set = self._sequence % KEY_SETS
        outcomes = self._outcomes[key_set]
        pairs = zip(self._shape.types, self._keys(key_set), strict=True)
        commands = self._shape.wrap([one.write(key, element(len(outcomes) - 1)) for one, key in pairs])
        if self._shape.is_in_session:
            sequence = b"%d" % self._sequence
            commands[-1] = [b"KV.SESSION", b"DO", self._session, sequence, sequence, b"EXEC"]
        replies = client.ask(commands)
        outcome = outcome_of(replies)
        # In a session, a refusal says nothing about the earlier attempts.
        if outcome is Outcome.ACKNOWLEDGED or not self._shape.is_in_session:
            outcomes[-1] = outcome
        if outcome is not Outcome.ACKNOWLEDGED:
            return False
        if self._shape.is_in_session and self._first_reply is None:
            self._first_reply = replies[-1]
            return True
        if self._shape.is_in_session and replies[-1] != self._first_reply:
            raise BankError(f"a retry in a session got {replies[-1]} instead of {self._first_reply}")
        self._is_pending = False
        self.count += 1
        return True

    def verify(self) -> None:
        for key_set, outcomes in enumerate(self._outcomes):
            stored = []
            for one, key in zip(self._shape.types, self._keys(key_set), strict=True):
                [reply] = ask_until_served(self._cluster, [one.read(key)])
                if is_error(reply):
                    raise ClusterError(f"cannot read the key {key.decode()}: {reply}")
                stored.append(one.elements(reply))
                if found := problems(outcomes, stored[-1], one.keeps_order):
                    raise ClusterError(f"{self.name}: the key {key.decode()} has wrong elements: {'; '.join(found)}")
                if halves := set(stored[0]) ^ set(stored[-1]):
                    raise ClusterError(f"{self.name}: {len(halves)} are half applied; see the key {key.decode()}")


class PipelineWriter(AtomicWriter):
    """Sends pipelines that alternate between transactions and scripts, which upgraded nodes run as sequences."""

    def __init__(self, cluster: LocalCluster, number: int) -> None:
        super().__init__(cluster, number, Shape("pipelined EXECs and scripts", transaction, [STRING, LIST]))

    def _write(self, client: Client) -> bool:
        self._sequence += 1
        key_set = self._sequence % KEY_SETS
        outcomes, pairs = self._outcomes[key_set], list(zip(self._shape.types, self._keys(key_set), strict=True))
        first = len(outcomes)
        requests = [wrap([one.write(key, element(number)) for one, key in pairs])
                    for number, wrap in enumerate([transaction, script] * (PIPELINE_DEPTH // 2), first)]
        outcomes += [Outcome.UNKNOWN] * len(requests)
        replies = iter(client.ask([command for request in requests for command in request]))
        outcomes[first:] = [outcome_of(list(itertools.islice(replies, len(request)))) for request in requests]
        acknowledged = outcomes[first:].count(Outcome.ACKNOWLEDGED)
        self.count += acknowledged
        return acknowledged == len(requests)


class Bank:
    """Tellers that compete for accounts in all groups, with WATCH and with scripts."""

    def __init__(self, cluster: LocalCluster) -> None:
        self._cluster = cluster
        self.tellers = [Teller(number, seed=0) for number in range(TELLERS)]
        with contextlib.closing(Client(cluster.nodes[0].resp)) as client:
            open_accounts(client)

    def verify(self) -> None:
        outcomes = outcomes_of(self.tellers)
        check_books(outcomes, ask_until_served(self._cluster, book_reads(outcomes)))


class TransferWriter:
    """Runs one teller of a bank."""

    def __init__(self, cluster: LocalCluster, bank: Bank, number: int) -> None:
        self._cluster, self._bank, self._number, self._teller = cluster, bank, number, bank.tellers[number]
        self.name = "transfers in scripts" if self._teller.uses_scripts else "transfers with WATCH"
        self.count = 0

    def run(self, stop: threading.Event) -> None:
        repeat_at_any_node(self._cluster, self._number, stop, self._transfer)

    def _transfer(self, client: Client) -> bool:
        before = len(self._teller.outcomes)
        self._teller.transfer(client)
        is_done = self._teller.outcomes[before:] == [Outcome.ACKNOWLEDGED]
        self.count += is_done
        return is_done

    def verify(self) -> None:
        self._bank.verify()


def atomic_writers(cluster: LocalCluster) -> list[Writer]:
    """The writers of all kinds of transactions and scripts. They need the feature level for requests across groups."""
    bank = Bank(cluster)
    return [*(AtomicWriter(cluster, number, shape) for number, shape in enumerate(SHAPES)),
            PipelineWriter(cluster, len(SHAPES)),
            *(TransferWriter(cluster, bank, number) for number in range(TELLERS))]
