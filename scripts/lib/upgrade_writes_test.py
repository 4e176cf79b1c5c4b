"""Show that the checker of scripts/upgrade-test accepts correct contents, and names each kind of violation."""

import unittest

from upgrade_writes import Outcome, problems

OUTCOMES = [Outcome.ACKNOWLEDGED, Outcome.UNKNOWN, Outcome.REFUSED, Outcome.ACKNOWLEDGED]
FIRST, UNKNOWN, REFUSED, LAST = (b"e0", b"1"), (b"e1", b"8"), (b"e2", b"15"), (b"e3", b"22")


class UpgradeWritesTest(unittest.TestCase):
    def expect(self, stored, *expected, keeps_order=True):
        self.assertEqual(problems(OUTCOMES, stored, keeps_order), list(expected))

    def test_a_write_with_an_unknown_outcome_may_be_missing_or_late(self):
        self.expect([FIRST, LAST])
        self.expect([FIRST, LAST, UNKNOWN])

    def test_a_lost_write_is_found(self):
        self.expect([FIRST], "1 acknowledged but missing, such as b'e3=22'")

    def test_a_repeated_write_is_found(self):
        self.expect([FIRST, LAST, LAST], "1 stored more than once, such as b'e3=22'")

    def test_a_changed_value_is_found(self):
        self.expect([FIRST, (b"e1", b"9"), LAST], "1 stored but never written, such as b'e1=9'")

    def test_a_refused_write_that_took_effect_is_found(self):
        self.expect([FIRST, REFUSED, LAST], "1 stored although refused, such as b'e2=15'")

    def test_order_counts_only_in_types_that_keep_it(self):
        self.expect([LAST, FIRST], "acknowledged writes are out of order")
        self.expect([LAST, FIRST], keeps_order=False)


if __name__ == "__main__":
    unittest.main()
