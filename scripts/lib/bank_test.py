"""Check that the books of bank.py reveal each way in which a store can break a transfer."""

import unittest

from bank import BankError, check_books, outcome_of
from upgrade_writes import Outcome

ENTRY = b"0 account:0 account:1 10"


def check(outcome, source, target, entries):
    check_books({b"ledger": [outcome]}, [b"%d" % source, b"%d" % target, *[b"1000"] * 30, ["*", *entries]])


class Books(unittest.TestCase):
    def test_a_transfer_with_an_unknown_outcome_is_whole_or_absent(self):
        check(Outcome.UNKNOWN, 990, 1010, [ENTRY])
        check(Outcome.UNKNOWN, 1000, 1000, [])
        self.assertRaisesRegex(BankError, "31990 instead of 32000", check, Outcome.UNKNOWN, 990, 1000, [ENTRY])
        self.assertRaisesRegex(BankError, "ledgers give 1000", check, Outcome.UNKNOWN, 990, 1010, [])

    def test_a_lost_transfer_is_found_although_the_sum_is_right(self):
        self.assertRaisesRegex(BankError, "0 times", check, Outcome.ACKNOWLEDGED, 1000, 1000, [])

    def test_a_repeated_transfer_is_found(self):
        self.assertRaisesRegex(BankError, "2 times", check, Outcome.UNKNOWN, 980, 1020, [ENTRY, ENTRY])

    def test_a_refused_transfer_must_have_no_effect(self):
        self.assertRaisesRegex(BankError, "refused", check, Outcome.REFUSED, 990, 1010, [ENTRY])

    def test_refusing_keys_of_several_groups_is_a_failure(self):
        self.assertRaisesRegex(BankError, "CROSSSLOT", outcome_of, ["+OK", "-CROSSSLOT keys", "-EXECABORT"])


if __name__ == "__main__":
    unittest.main()
