"""A run prices a home's month again exactly if something that it rests on has changed."""

import dataclasses
from datetime import date, timedelta
from decimal import Decimal
from unittest.mock import patch

import numpy as np
import pytest
from msgspec.structs import replace

from chaincode.api.records import decode, encode
from market.billing.invoicing import issuer
from market.billing.invoicing.issued import IssuedInvoice
from market.billing.invoicing.months import Month, bill_home, days_of
from market.billing.invoicing.off_ledger_days import TariffDay
from market.billing.invoicing.unchanged import MonthHashes, PassedChecks
from market.tariffs.admission import Admission
from market.tariffs.charges import SharedFee
from market.tariffs.errors import TariffError
from market.tariffs.files import read_tariff
from market.tariffs.sealed import FixedPrices
from tests.market.billing.hamlet import CUSTOMERS, FIRST, NAMES, TODAY, Hamlet
from tests.market.billing.several_tariffs import TARIFFS

DAYS = 3
EVERYBODY = set(NAMES)


class Runs:
    """Invoices the hamlet's three days, and then runs again with what the last run has noted."""

    def __init__(self, hamlet, billed):
        self.hamlet, self.customers, self.issued, self.passed = hamlet, CUSTOMERS, [], set()
        self.month = Month(FIRST, hamlet.tariff, billed, left_out=set(days_of(FIRST)[DAYS:]))

    def _make(self, checks, **options):
        made = issuer.Issuer(self.customers, issued=self.issued, accounts={}, today=TODAY, checks=checks)
        month = made.add(self.month, **options)
        small = made.finish(last_chance=date.min)
        return [each.issued for each in made.new], small, month.wrong, month.imbalances, month.balance

    def run(self, **options):
        """Return the homes that a run prices. Its results must be those of a run that skips nothing."""
        checks = PassedChecks(self.passed)
        with patch.object(issuer, "bill_home", wraps=bill_home) as pricing:
            found = self._make(checks, **options)
        assert found == self._make(PassedChecks(), **options)
        self.issued += [decode(encode(each), IssuedInvoice) for each in found[0]]
        self.passed, self.skipped = checks.passed, checks.skipped
        return {call.args[1] for call in pricing.call_args_list}

    def change_month(self, **changes):
        self.month = dataclasses.replace(self.month, **changes)

    def change_customer(self, home, **changes):
        homes = self.customers.homes | {home: replace(self.customers.homes[home], **changes)}
        self.customers = replace(self.customers, homes=homes)

    def change_first_bill(self, **changes):
        first, *others = self.month.billed
        self.change_month(billed=[dataclasses.replace(first, bill=replace(first.bill, **changes)), *others])


@pytest.fixture
async def runs(tmp_path):
    hamlet = Hamlet(tmp_path, days=DAYS)
    await hamlet.settle()
    runs = Runs(hamlet, await hamlet.billed())
    assert runs.run() == EVERYBODY
    return runs


async def test_a_month_that_is_read_again_is_neither_priced_nor_added_up(runs):
    for _ in range(2):
        runs.change_month(billed=await runs.hamlet.billed())
        assert runs.run() == set()
        assert runs.skipped == len(NAMES) + DAYS
    assert len(runs.issued) == len(NAMES)


async def test_a_corrected_reading_has_all_homes_priced_and_only_its_day_added_up(runs):
    runs.hamlet.metered_wh[0, 1, 10] += 9_000
    await runs.hamlet.settle(days=[1])
    runs.change_month(billed=await runs.hamlet.billed())
    assert runs.run() == EVERYBODY
    assert runs.skipped == DAYS - 1
    assert runs.issued[len(NAMES)].corrects == 1


def test_a_changed_customer_is_priced_alone(runs):
    runs.change_customer("bob", since=FIRST + timedelta(days=1))
    assert runs.run() == {"bob"}
    assert runs.issued[-1].corrects == 2
    assert runs.run() == set()


def test_a_changed_price_reaches_every_home(runs):
    runs.change_month(tariff=replace(runs.month.tariff, vat_percent=Decimal(10)))
    assert runs.run() == EVERYBODY
    assert len(runs.issued) == 2 * len(NAMES)


def test_a_members_share_of_a_fee_follows_the_days_of_the_others(runs):
    fee = SharedFee(name="Software", per_month=Decimal(90))
    runs.change_month(tariff=replace(runs.month.tariff, shared_fees=(fee,)))
    runs.run()
    runs.change_customer("bob", since=FIRST + timedelta(days=2))
    assert runs.run() == EVERYBODY


def test_readings_that_a_deadline_leaves_to_the_tariff_are_billed(runs):
    start_s = runs.hamlet.start_s(FIRST)
    day = TariffDay(FIRST, range(start_s, start_s + 86_400, 3_600), np.full(24, 5_000), np.zeros(24, int))
    runs.change_month(by_tariff={"ann": {FIRST: day}})
    assert "ann" in runs.run()
    assert runs.issued[-1].tariff_days == [FIRST]


def test_a_wrong_bill_is_reported_by_every_run(runs):
    runs.change_first_bill(digest="0" * 64)
    assert [runs.run(), runs.run()] == [{"ann"}, {"ann"}]


def test_the_payment_of_a_bill_is_no_change(runs):
    runs.change_first_bill(paid_nano=0, scheduled=True)
    assert runs.run() == set()


def test_a_lost_invoice_is_not_taken_for_written(runs):
    runs.issued.pop()
    assert runs.run() == {"sun"}


def test_a_home_is_held_although_its_month_is_unchanged(runs):
    assert runs.run(held={"bob": ["readings are held"]}) == set()
    assert runs.run() == {"bob"}


def test_a_home_that_has_left_is_priced_by_every_run(runs):
    runs.change_customer("sun", until=FIRST + timedelta(days=DAYS))
    assert [runs.run(), runs.run()] == [{"sun"}, {"sun"}]


@pytest.fixture
def tariff(tmp_path):
    (tmp_path / "tariff.yaml").write_text(TARIFFS)
    return read_tariff(tmp_path / "tariff.yaml").with_spot(FixedPrices({}))


def hash_of(tariff):
    return MonthHashes(Month(FIRST, tariff, ())).common


def test_only_the_months_own_spot_prices_and_admissions_count(tariff):
    def admitted(last):
        unused = Admission(valid_from=FIRST, valid_until=last, unused=frozenset({"heat pump"}))
        return hash_of(tariff.with_admissions([unused]))

    def priced(day):
        return hash_of(tariff.with_spot(FixedPrices({day: np.full(96, 100_000)})))

    assert admitted(date(2026, 2, 27)) != admitted(date(2026, 2, 28)) == admitted(date(2026, 3, 20))
    assert priced(date(2026, 2, 28)) != priced(date(2026, 3, 1)) == hash_of(tariff)
    assert hash_of(tariff.with_holidays({FIRST})) != hash_of(tariff)


def test_a_month_with_a_lost_file_of_prices_has_no_hash(tariff):
    with patch.object(FixedPrices, "of_day", side_effect=TariffError("lost")):
        assert hash_of(tariff) is None
