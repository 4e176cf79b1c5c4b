"""Show that the checker of `scripts/chaos --pipelines` names each kind of violation."""

import unittest

from pipeline_load import Step, find_problem
from upgrade_writes import Outcome


def judge(stored, read=1):
    done = Outcome.ACKNOWLEDGED
    steps = [Step((b"a",), done, 1), Step((), done, read), Step((b"x", b"y")), Step((b"r",), Outcome.REFUSED),
             Step((b"b",), done, 2)]
    return find_problem(steps, stored.split())


class PipelineCheckerTest(unittest.TestCase):
    def test_an_unknown_write_may_be_late_or_absent(self):
        self.assertIsNone(judge(b"a b"))
        self.assertIsNone(judge(b"a b x y"))

    def test_wrong_lists(self):
        cases = {b"a b b": "twice", b"a": "lost", b"b a": "order", b"a b r": "refused", b"a b x": "atomic"}
        for stored, word in cases.items():
            self.assertIn(word, judge(stored))

    def test_early_and_late_reads(self):
        for read in (0, 2):
            self.assertIn("order", judge(b"a b", read))


if __name__ == "__main__":
    unittest.main()
