"""Show that the checker of `scripts/chaos --watch` accepts correct histories, and names each kind of violation."""

import unittest

from watch_history import Event, Write, problems

WRITES = [Write("k", 2, "a"), Write("k", None, None), Write("k", 7, "b"), Write("k", 9, "c")]
A, GONE = Event("k", 2, False, None, True), Event("k", 4, True, None, True)
B, C = Event("k", 7, False, "b", False), Event("k", 9, False, "c", False)


class WatchHistoryTest(unittest.TestCase):
    def expect(self, events, *expected, other=(A, GONE, B, C)):
        found = problems(WRITES, {"one": events, "other": other})
        self.assertEqual([text.removeprefix("consumer one, key k: ") for text in found], list(expected))

    def test_repeats_after_resuming_are_correct(self):
        self.expect([A, GONE, B, GONE, B, C])

    def test_a_write_that_takes_effect_after_the_end_is_correct(self):
        self.expect([A, GONE, B, C, C._replace(revision=12)])

    def test_a_missed_write(self):
        self.expect([A, GONE, C], "the acknowledged write of revision 7 was not told")

    def test_a_missed_deletion(self):
        self.expect([A, B, C], "the acknowledged deletion before revision 7 was not told", "revision 4 was told only to other consumers")

    def test_a_missed_write_whose_outcome_was_unknown(self):
        self.expect([A, GONE, B, C], "revision 8 was told only to other consumers", other=[A, GONE, B, B._replace(revision=8), C])

    def test_a_wrong_order(self):
        self.expect([A, GONE, C, B], "revision 7 came after revision 9")

    def test_a_wrong_value(self):
        wrong = B._replace(value="c")
        self.expect([A, GONE, wrong, C], f"revision 7 wrote 'b', but was told as {wrong}")

    def test_a_consumer_that_heard_nothing(self):
        self.assertEqual(len(list(problems(WRITES, {"one": []}))), 4)


if __name__ == "__main__":
    unittest.main()
