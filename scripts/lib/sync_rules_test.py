"""Tests of the sync proof on constructed traces."""

import struct
import unittest

from sync_rules import judge_engine, judge_nodes
from system_calls import read_events
from traced_logs import FIRST, FULL, LAST, LogError, crc32c, follow_logs


def escape(data):
    return "".join(f"\\x{byte:02x}" for byte in (data.encode() if isinstance(data, str) else data))


def chunk(payload, part=FULL):
    rest = struct.pack("<HBBIQ", len(payload), part, 0, 1, 0) + payload
    return struct.pack("<I", crc32c(rest)) + rest


ENTRY = chunk(b"\x03sync-key:0:0;value")


def write(node, data=ENTRY, offset=0):
    return f'9 pwrite64(3<{escape(f"/{node}/1.log")}>, "{escape(data)}", {len(data)}, {offset}) = {len(data)}'


def start_sync(node):
    return f"{node} fdatasync(3<{escape(f'/{node}/1.log')}> <unfinished ...>"


def end_sync(node, result="0 (DELAYED)"):
    return f"{node} <... fdatasync resumed>)   = {result}"


def sync(node):
    return start_sync(node), end_sync(node)


def send(data=b"+OK\r\n"):
    return f'8 write(5<{escape("socket:[7]")}>, "{escape(data)}", {len(data)}) = {len(data)}'


def steps(*lines):
    """Node 3 has not synced its directory."""
    opening = [f'9 rename("{escape(f"/{node}/1.tmp")}", "{escape(f"/{node}/1.log")}") = 0' for node in (1, 2, 3)]
    opening += [f"9 fsync(4<{escape(f'/{node}')}>) = 0" for node in (1, 2)]
    return follow_logs(read_events([*opening, send(b"$13\r\nsync-client:0\r\n"), *lines]), {"/1", "/2", "/3"})


class NodeTests(unittest.TestCase):
    def holds(self, *lines):
        verdict = judge_nodes(steps(write(1), *sync(1), *lines), 3)
        self.assertEqual(verdict.writes, 1)
        return not verdict.problems

    def test_two_of_three_suffice(self):
        self.assertTrue(self.holds(write(2), *sync(2), send()))

    def test_one_node_counts_once(self):
        self.assertFalse(self.holds(write(1, offset=len(ENTRY)), *sync(1), send()))

    def test_a_sync_must_end_before_the_reply(self):
        self.assertFalse(self.holds(write(2), start_sync(2), send(), end_sync(2)))

    def test_a_sync_must_start_after_the_write(self):
        self.assertFalse(self.holds(start_sync(2), write(2), end_sync(2), send()))

    def test_a_sync_must_succeed(self):
        for result in ("-1 EIO (Input/output error)", "?"):
            self.assertFalse(self.holds(write(2), start_sync(2), end_sync(2, result), send()))

    def test_the_name_of_the_segment_must_be_durable(self):
        self.assertFalse(self.holds(write(3), *sync(3), send()))

    def test_the_record_must_be_complete(self):
        self.assertFalse(self.holds(write(2, ENTRY[:-2] + bytes(50)), *sync(2), send()))

    def test_an_error_reply_answers_a_write(self):
        self.assertFalse(self.holds(write(2), *sync(2), send(b"-TIMEOUT\r\n+OK\r\n")))

    def test_a_key_may_span_blocks(self):
        data = chunk(b"\x03" + b"sync-k".rjust(32768 - 21), FIRST) + chunk(b"ey:0:0;", LAST)
        self.assertTrue(self.holds(write(2, data), *sync(2), send()))


class EngineTests(unittest.TestCase):
    BATCH = chunk(b"\x02" * 5000)

    def test_a_direct_write_may_start_inside_an_earlier_record(self):
        second = write(1, self.BATCH[4096:] + self.BATCH, 4096)
        verdict = judge_engine(steps(write(1, self.BATCH.ljust(8192, b"\0")), *sync(1), second, *sync(1)))
        self.assertEqual((verdict.writes, verdict.syncs, verdict.problems), (2, 2, []))

    def test_each_group_needs_its_own_sync(self):
        self.assertTrue(judge_engine(steps(write(1, self.BATCH), write(1, self.BATCH, 5020), *sync(1))).problems)

    def test_records_must_not_change(self):
        with self.assertRaises(LogError):
            judge_engine(steps(write(1, self.BATCH), write(1, bytes(4096), 4096)))


if __name__ == "__main__":
    unittest.main()
