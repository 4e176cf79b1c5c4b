"""Describe the writes of scripts/upgrade-test for each data type, and compare what is stored with their outcomes."""

import collections
import dataclasses
import enum
from collections.abc import Callable
from typing import Any

Command = list[bytes]
# A stored element: the name that its write gave it, and its value.
Element = tuple[bytes, bytes]


class Outcome(enum.Enum):
    ACKNOWLEDGED = enum.auto()
    # The write may take effect at any later time, or never.
    UNKNOWN = enum.auto()
    REFUSED = enum.auto()


@dataclasses.dataclass(frozen=True)
class DataType:
    """How to add an element to a key of this type, and how to read all elements back."""

    name: str
    write: Callable[[bytes, Element], Command]
    read: Callable[[bytes], Command]
    # Takes a reply of `redis_server.Client`, whose aggregates start with their type's character.
    elements: Callable[[Any], list[Element]]
    keeps_order: bool = False


def element(number: int) -> Element:
    """The element of a key's write with this number. Its value is a valid score."""
    return b"e%d" % number, b"%d" % (7 * number + 1)


def pairs(words: list[bytes]) -> list[Element]:
    return list(zip(words[::2], words[1::2], strict=True))


def split(words: list[bytes]) -> list[Element]:
    return [(name, value) for name, _, value in (word.partition(b"=") for word in words)]


# Every release has strings.
STRING = DataType(
    "strings",
    write=lambda key, new: [b"APPEND", key, b"%s=%s " % new],
    read=lambda key: [b"GET", key],
    elements=lambda reply: split(reply.split()) if isinstance(reply, bytes) else [],
    keeps_order=True,
)
COLLECTIONS = [
    DataType(
        "hashes",
        write=lambda key, new: [b"HSET", key, *new],
        read=lambda key: [b"HGETALL", key],
        elements=lambda reply: pairs(reply[1:]),
    ),
    DataType(
        "lists",
        write=lambda key, new: [b"RPUSH", key, b"=".join(new)],
        read=lambda key: [b"LRANGE", key, b"0", b"-1"],
        elements=lambda reply: split(reply[1:]),
        keeps_order=True,
    ),
    DataType(
        "sets",
        write=lambda key, new: [b"SADD", key, b"=".join(new)],
        read=lambda key: [b"SMEMBERS", key],
        elements=lambda reply: split(reply[1:]),
    ),
    DataType(
        "sorted sets",
        write=lambda key, new: [b"ZADD", key, new[1], new[0]],
        read=lambda key: [b"ZRANGE", key, b"0", b"-1", b"WITHSCORES"],
        elements=lambda reply: pairs(reply[1:]),
        keeps_order=True,
    ),
    DataType(
        "streams",
        write=lambda key, new: [b"XADD", key, b"*", *new],
        read=lambda key: [b"XRANGE", key, b"-", b"+"],
        elements=lambda reply: [field for _, _, fields in reply[1:] for field in pairs(fields[1:])],
        keeps_order=True,
    ),
]


def problems(outcomes: list[Outcome], stored: list[Element], keeps_order: bool) -> list[str]:
    """Compares a key's elements with the outcomes of its writes, which are numbered from 0 and never repeated."""
    written = {element(number): outcome for number, outcome in enumerate(outcomes)}
    acknowledged = [one for one, outcome in written.items() if outcome is Outcome.ACKNOWLEDGED]
    counts = collections.Counter(stored)
    wrong = {
        "acknowledged but missing": [one for one in acknowledged if one not in counts],
        "stored more than once": [one for one, count in counts.items() if count > 1],
        "stored but never written": [one for one in counts if one not in written],
        "stored although refused": [one for one in counts if written.get(one) is Outcome.REFUSED],
    }
    found = [f"{len(some)} {what}, such as {b'='.join(some[0])!r}" for what, some in wrong.items() if some]
    stored_acknowledged = [one for one in stored if written.get(one) is Outcome.ACKNOWLEDGED]
    if keeps_order and not found and stored_acknowledged != acknowledged:
        return ["acknowledged writes are out of order"]
    return found
