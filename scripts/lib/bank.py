"""Move money between keys of different groups, and check that every transfer is stored whole or not at all.

A transfer changes two accounts, and appends `NUMBER SOURCE TARGET AMOUNT` to its teller's ledger. The sum of the
accounts must never change, and replaying the ledgers must give each balance.
"""

import collections
import random
from collections.abc import Mapping, Sequence
from typing import Any

from local_cluster import ClusterError
from redis_server import Client
from upgrade_load import REFUSALS, is_error
from upgrade_writes import Outcome

ACCOUNTS = [b"account:%d" % number for number in range(32)]
OPENING_BALANCE = 1_000
TOTAL = OPENING_BALANCE * len(ACCOUNTS)
# Both kinds of transfer write absolute balances, so that a stale read changes the sum.
TRANSFER_SCRIPT = b"""
local source, target, amount = ARGV[1]:match('^%d+ (%S+) (%S+) (%d+)$')
redis.call('SET', source, redis.call('GET', source) - amount)
redis.call('SET', target, redis.call('GET', target) + amount)
return redis.call('RPUSH', KEYS[1], ARGV[1])
"""
AUDIT_SCRIPT = b"return redis.call('MGET', unpack(ARGV))"


class BankError(ClusterError):
    """The store broke a promise, as opposed to a connection."""


def outcome_of(replies: Sequence[Any]) -> Outcome:
    """Judges the replies to a script, or to the commands from MULTI to EXEC."""
    if isinstance(replies[-1], list) and any(map(is_error, replies[-1])):
        raise BankError(f"a command in a transaction failed: {replies[-1]}")
    error = next(filter(is_error, replies), None)
    if is_error(error, "-UNKNOWN"):
        return Outcome.UNKNOWN
    if is_error(error, *REFUSALS, "-DISKFULL") or replies[-1] == "*-1":
        return Outcome.REFUSED
    if error:
        raise BankError(f"a transaction failed with an error that no fault explains: {error}")
    return Outcome.ACKNOWLEDGED


def open_accounts(client: Client) -> None:
    replies = client.ask([[b"SET", account, b"%d" % OPENING_BALANCE] for account in ACCOUNTS])
    if set(replies) != {"+OK"}:
        raise ClusterError(f"cannot open the accounts: {max(replies)}")


def check_sum(replies: Sequence[Any]) -> None:
    if not all(isinstance(reply, bytes) for reply in replies):
        raise BankError(f"an account cannot be read: {replies}")
    if (total := sum(map(int, replies))) != TOTAL:
        raise BankError(f"the accounts hold {total} instead of {TOTAL}")


class Teller:
    """Makes one transfer at a time: with WATCH and MULTI, or with a script that does not declare the accounts."""

    def __init__(self, number: int, seed: int) -> None:
        self.ledger = b"ledger:%d" % number
        self.uses_scripts = number % 2 == 1
        self.outcomes: list[Outcome] = []
        self.audits = 0
        self._random = random.Random(seed + number)

    def transfer(self, client: Client) -> None:
        (source, target), amount = self._random.sample(ACCOUNTS, 2), self._random.randint(1, 100)
        entry = b"%d %s %s %d" % (len(self.outcomes), source, target, amount)
        if self.uses_scripts:
            commands = [[b"EVAL", TRANSFER_SCRIPT, b"1", self.ledger, entry]]
        else:
            read = client.ask([[b"WATCH", source, target], [b"GET", source], [b"GET", target]])
            if outcome_of(read) is not Outcome.ACKNOWLEDGED:
                # A failed WATCH would abort the next EXEC, which may be an audit.
                client.ask([[b"UNWATCH"]])
                return
            commands = [[b"MULTI"], [b"SET", source, b"%d" % (int(read[1]) - amount)],
                        [b"SET", target, b"%d" % (int(read[2]) + amount)], [b"RPUSH", self.ledger, entry], [b"EXEC"]]
        # If the connection breaks, the outcome stays unknown.
        self.outcomes.append(Outcome.UNKNOWN)
        self.outcomes[-1] = outcome_of(client.ask(commands))

    def audit(self, client: Client) -> None:
        """Reads all accounts in one transaction, and checks their sum."""
        multi = [[b"MULTI"], *([b"GET", account] for account in ACCOUNTS), [b"EXEC"]]
        replies = client.ask([[b"EVAL", AUDIT_SCRIPT, b"0", *ACCOUNTS]] if self.uses_scripts else multi)
        if outcome_of(replies) is Outcome.ACKNOWLEDGED:
            check_sum(replies[-1][1:])
            self.audits += 1


# The outcomes of the transfers that had begun at some time, by ledger.
Outcomes = Mapping[bytes, Sequence[Outcome]]


def outcomes_of(tellers: Sequence[Teller]) -> Outcomes:
    return {teller.ledger: list(teller.outcomes) for teller in tellers}


def book_reads(outcomes: Outcomes) -> list[list[bytes]]:
    return [[b"GET", account] for account in ACCOUNTS] + [[b"LRANGE", ledger, b"0", b"-1"] for ledger in outcomes]


def check_books(outcomes: Outcomes, replies: Sequence[Any]) -> None:
    """Judges the replies to `book_reads`, from a store without running transfers. It may also hold later transfers."""
    balances, ledgers = replies[:len(ACCOUNTS)], replies[len(ACCOUNTS):]
    check_sum(balances)
    expected = dict.fromkeys(ACCOUNTS, OPENING_BALANCE)
    for (ledger, known), entries in zip(outcomes.items(), ledgers, strict=True):
        stored: collections.Counter[int] = collections.Counter()
        for serial, source, target, amount in map(bytes.split, entries[1:]):
            stored[int(serial)] += 1
            expected[source] -= int(amount)
            expected[target] += int(amount)
        for number, outcome in enumerate(known):
            if stored[number] not in {Outcome.ACKNOWLEDGED: [1], Outcome.REFUSED: [0]}.get(outcome, [0, 1]):
                raise BankError(f"{ledger.decode()} holds the {outcome.name.lower()} transfer {number} "
                                f"{stored[number]} times")
    for account, balance in zip(ACCOUNTS, map(int, balances), strict=True):
        if balance != expected[account]:
            raise BankError(f"{account.decode()} holds {balance}, but the ledgers give {expected[account]}")
