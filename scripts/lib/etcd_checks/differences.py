"""The differences that are allowed between the answers of kv and of etcd 3.4. Any other difference fails the check."""

from collections.abc import Iterator

from benchmark.figure import JSON


def identities(method: str, answer: JSON) -> None:
    """Each cluster has its own ids and terms."""
    header = answer.get("header", {})
    header.update((name, "set") for name in ("cluster_id", "member_id", "raft_term") if name in header)


def remaining_time(method: str, answer: JSON) -> None:
    """The two stores are not asked at the same moment."""
    if method == "LeaseTimeToLive" and 0.9 < int(answer.get("TTL", 0)) / int(answer.get("grantedTTL", 1)) <= 1:
        answer["TTL"] = "most of it"


def order_of_leases(method: str, answer: JSON) -> None:
    """etcd promises no order for leases, or for a lease's keys."""
    for name in ("leases", "keys"):
        answer.get(name, []).sort(key=str)


def events_at_compacted_revision(events: list[JSON], compacted: int) -> list[JSON]:
    """At the compacted revision, etcd 3.4 loses deletions and previous values. kv keeps them."""
    return [event for event in events if int(event["kv"]["mod_revision"]) != compacted]


def comparable_events(events: list[JSON], compacted: int) -> JSON:
    return {"events": events_at_compacted_revision(events, compacted)}


def mask(method: str, answer: JSON) -> None:
    for difference in (identities, remaining_time, order_of_leases):
        difference(method, answer)


def mismatches(ours: object, theirs: object, path: str = "") -> Iterator[tuple[str, object, object]]:
    if isinstance(ours, dict) and isinstance(theirs, dict) and ("code" in ours) == ("code" in theirs):
        for name in ours | theirs:
            yield from mismatches(ours.get(name), theirs.get(name), f"{path}.{name}")
    elif isinstance(ours, list) and isinstance(theirs, list) and len(ours) == len(theirs):
        for index, (our, their) in enumerate(zip(ours, theirs, strict=True)):
            yield from mismatches(our, their, f"{path}[{index}]")
    elif ours != theirs:
        yield path, ours, theirs
