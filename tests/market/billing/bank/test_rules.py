"""The days of a direct debit, counted from Monday 2 March 2026."""

from datetime import date

import pytest
from msgspec.structs import replace

from market.billing.bank.renewing import list_files
from market.billing.bank.rules import after_notice, due_date
from tests.market.billing.bank.support import ANN, UTILITY

MONDAY = date(2026, 3, 2)


@pytest.mark.parametrize(("notice_days", "day"), [(1, 4), (14, 16)])
def test_a_debit_waits_for_the_notice_and_for_two_banking_days(notice_days, day):
    assert after_notice(replace(UTILITY, notice_days=notice_days), MONDAY) == date(2026, 3, day)


@pytest.mark.parametrize(("pay_within_days", "day"), [(7, 16), (28, 30)])
def test_an_invoice_with_a_debit_is_due_after_both_its_term_and_the_notice(pay_within_days, day):
    utility = replace(UTILITY, pay_within_days=pay_within_days)
    assert due_date(utility, ANN, MONDAY, due_cents=100) == date(2026, 3, day)


async def test_a_file_of_debits_can_be_handed_in_from_14_days_before_they_are_due(office):
    [debits] = [file for file in list_files(office.folder, today=MONDAY) if file.cents > 0]
    assert debits.day == date(2026, 3, 18)
    assert debits.hand_in_from == date(2026, 3, 4)
