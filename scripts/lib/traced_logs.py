"""Rebuild record logs (docs/formats/log.md) from traced system calls, and tell when each record becomes durable."""

import collections
import dataclasses
import os
import struct
from collections.abc import Iterable, Iterator

from system_calls import Event

CALLS = ("pwrite64", "fdatasync", "fsync", "/^rename")
BLOCK_BYTES = 32 * 1024
CHUNK_HEADER = struct.Struct("<IHB13x")
FULL, FIRST, MIDDLE, LAST = 1, 2, 3, 4


def crc_of_byte(value: int) -> int:
    for _ in range(8):
        value = value >> 1 ^ (0x82F63B78 if value & 1 else 0)
    return value


CRC_TABLE = [crc_of_byte(value) for value in range(256)]


def crc32c(data: Iterable[int]) -> int:
    crc = 0xFFFFFFFF
    for byte in data:
        crc = CRC_TABLE[(crc ^ byte) & 0xFF] ^ crc >> 8
    return crc ^ 0xFFFFFFFF


@dataclasses.dataclass(frozen=True)
class Written:
    """A write has completed these records."""

    log: str
    records: list[bytes]


@dataclasses.dataclass(frozen=True)
class Durable:
    """These records would now survive a power loss."""

    log: str
    records: list[bytes]


class LogError(Exception):
    """A write destroyed records."""


class Segment:
    """The contents of one file.

    A write cannot be decoded alone: with direct I/O, it starts at a multiple of 4 KiB and repeats earlier bytes.
    """

    def __init__(self) -> None:
        self.records: list[bytes] = []
        self.synced_count = 0
        # Recovery discards a file that still has its temporary name.
        self.is_name_durable = False
        self._reported_count = 0
        self._content = bytearray()
        self._decoded_bytes = 0
        self._record = b""

    def write(self, data: bytes, offset: int) -> list[bytes]:
        """Returns the records that the write completes."""
        if not data.startswith(self._content[offset : min(self._decoded_bytes, offset + len(data))]):
            raise LogError(f"a write at offset {offset} of a log segment changed earlier records")
        self._content.extend(bytes(max(0, offset - len(self._content))))
        self._content[offset : offset + len(data)] = data
        completed = list(self._decode())
        self.records += completed
        return completed

    def take_durable(self) -> list[bytes]:
        if not self.is_name_durable:
            return []
        start, self._reported_count = self._reported_count, self.synced_count
        return self.records[start : self.synced_count]

    def _decode(self) -> Iterator[bytes]:
        while True:
            left = -self._decoded_bytes % BLOCK_BYTES
            start = self._decoded_bytes + (left if left < CHUNK_HEADER.size else 0)
            if start + CHUNK_HEADER.size > len(self._content):
                return
            checksum, length, part = CHUNK_HEADER.unpack_from(self._content, start)
            end = start + CHUNK_HEADER.size + length
            if checksum != crc32c(self._content[start + 4 : end]):
                return
            self._decoded_bytes = end
            self._record = (self._record if part in (MIDDLE, LAST) else b"") + self._content[end - length : end]
            if part in (FULL, LAST) and self._record:
                yield self._record


def follow_logs(events: Iterable[Event], logs: set[str]) -> Iterator[Written | Durable | Event]:
    """Replaces the calls on the directories `logs` with their effects, and passes on all other events.

    A sync covers the writes or renames that had ended when it started, and counts once it has returned 0.
    """
    segments: dict[str, Segment] = collections.defaultdict(Segment)
    # The records or names that each thread's running sync covers.
    covered_counts: dict[int, int] = {}
    covered_names: dict[int, list[Segment]] = {}
    for event in events:
        is_rename = event.name.startswith("rename")
        path = os.fsdecode(event.strings[0]) if is_rename else event.file
        log = os.path.dirname(path)
        has_succeeded = event.is_end and event.result >= 0
        if path in logs and event.name == "fsync":
            if not event.is_end:
                names = [name for name in segments if os.path.dirname(name) == path and name.endswith(".log")]
                covered_names[event.thread] = [segments[name] for name in names]
            elif has_succeeded:
                for segment in covered_names[event.thread]:
                    segment.is_name_durable = True
                    yield Durable(path, segment.take_durable())
        elif log not in logs:
            yield event
        elif is_rename and has_succeeded:
            segments[os.fsdecode(event.strings[1])] = segments.pop(path, Segment())
        elif event.name == "pwrite64" and has_succeeded:
            yield Written(log, segments[path].write(event.strings[0][: event.result], event.last_argument))
        elif event.name == "fdatasync":
            segment = segments[path]
            if not event.is_end:
                covered_counts[event.thread] = len(segment.records)
            elif has_succeeded:
                segment.synced_count = max(segment.synced_count, covered_counts[event.thread])
                yield Durable(log, segment.take_durable())
