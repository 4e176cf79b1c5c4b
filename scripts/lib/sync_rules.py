"""The rules of scripts/sync-proof, and its controls: altered traces that must break those rules."""

import collections
import dataclasses
from collections.abc import Iterable, Iterator

from sync_load import GREETING, KEY, key_of
from system_calls import Event
from traced_logs import Durable, Written

SENDING_CALLS = ("write", "writev", "sendto", "sendmsg")
BATCH, RAFT_ENTRIES = 2, 3

Step = Written | Durable | Event


@dataclasses.dataclass
class Verdict:
    writes: int = 0
    syncs: int = 0
    problems: list[str] = dataclasses.field(default_factory=list)


def judge_engine(steps: Iterable[Step]) -> Verdict:
    """Each group of batches must be durable before the next one is written."""
    verdict, unsynced = Verdict(), 0
    for step in steps:
        if isinstance(step, Event) or not (count := sum(record[0] == BATCH for record in step.records)):
            continue
        if isinstance(step, Durable):
            unsynced -= count
            verdict.syncs += 1
            continue
        if unsynced:
            verdict.problems.append(f"batch {verdict.writes + 1} was written while {unsynced} were not synced")
        unsynced += count
        verdict.writes += count
    if unsynced:
        verdict.problems.append(f"{unsynced} batches were never synced")
    return verdict


def judge_nodes(steps: Iterable[Step], nodes: int) -> Verdict:
    """Each write must be durable in a majority of the logs when a node starts to send its +OK."""
    verdict = Verdict()
    holders: dict[bytes, set[str]] = collections.defaultdict(set)
    clients: dict[str, int] = {}
    reply_counts: collections.Counter[int] = collections.Counter()
    for step in steps:
        if isinstance(step, Durable):
            keys = [key for record in step.records if record[0] == RAFT_ENTRIES for key in KEY.findall(record)]
            verdict.syncs += bool(keys)
            for key in keys:
                holders[key].add(step.log)
        elif isinstance(step, Event) and step.name in SENDING_CALLS and not step.is_end:
            sent = b"".join(step.strings)
            if greeting := GREETING.fullmatch(sent):
                clients[step.file] = int(greeting[1])
            elif (client := clients.get(step.file)) is not None:
                for reply in sent.splitlines():
                    key = key_of(client, reply_counts[client])
                    reply_counts[client] += 1
                    if reply != b"+OK":
                        continue
                    verdict.writes += 1
                    if (count := len(holders[key])) * 2 <= nodes:
                        verdict.problems.append(f"{key.decode()} was acknowledged when {count} of {nodes} had synced")
    return verdict


def with_late_syncs(steps: Iterable[Step]) -> Iterator[Step]:
    """The trace of a program whose records become durable one sync later than it assumes."""
    held: dict[str, Durable] = {}
    for step in steps:
        if not isinstance(step, Durable):
            yield step
        elif step.records:
            if step.log in held:
                yield held[step.log]
            held[step.log] = step
    yield from held.values()


def with_minority_syncs(steps: Iterable[Step], logs: set[str]) -> Iterator[Step]:
    """The trace of a cluster in which one node fewer than a majority syncs."""
    minority = sorted(logs)[: len(logs) // 2]
    return (step for step in steps if not isinstance(step, Durable) or step.log in minority)
