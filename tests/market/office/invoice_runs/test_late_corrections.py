"""Changes after the ledger's deadline wait for a clerk, and are then invoiced once; on a real ledger."""

from contextlib import closing
from datetime import date, datetime, timedelta
from decimal import Decimal
from fractions import Fraction

import pytest

from market.billing.bills.key import BillingError
from market.billing.invoicing.meter_weights import MeterWeights, add_weights
from market.billing.pdf.invoice_sentences import day_sentences
from market.billing.wording import Language, Wording
from market.corrections.amounts.late_amounts import LateCorrection
from market.corrections.decisions.late_invoicing import (
    add_late_correction,
    choose,
    mark_outdated,
    marked_homes,
)
from market.corrections.marks.late_marking import mark_late
from market.households.household import Household
from market.office.documents.bill_proofs import latest_invoice
from market.office.homes.moves import MeterChange, Move, change_meter, move
from market.service.duties.erasure import erase_due
from tests.market.office.invoice_runs.late_clerk import AUGUST, DECEMBER, JUNE, SECOND, clerk_on
from tests.market.office.invoice_runs.support import without_late_opening
from tests.market.service.duties.invoiced_month import CUSTOMERS
from tests.market.service.town import FIRST, ZONE, make_town, start_s

pytestmark = pytest.mark.long


@pytest.mark.parametrize("today", [AUGUST, DECEMBER])
async def test_late_readings_are_invoiced_once_a_clerk_confirms(tmp_path, today):
    async with clerk_on(tmp_path, today) as clerk:
        before = clerk.latest("ann")
        imported = clerk.hand_in(FIRST, AT1=-1_000, AT2=1_000, AT3=-5_000)
        assert "closed, of ann (2024-06-02), sun (2024-06-02); a clerk" in str(imported.warnings[-1])
        # Each day has cost Ann 28 cents after her rebate. She gets one day back, and 6 cents for feed-in.
        assert before.invoice.total_cents == 2 * 28
        assert await clerk.waiting() == {"ann": -34, "sun": -6}
        await clerk.go_to(today + timedelta(days=1))
        assert await clerk.invoice() == {}
        assert "ann, 2024-06: a late correction of -0.34 waits for a clerk" in clerk.run.warnings

        clerk.decide("ann")
        assert await clerk.invoice() == {"ann": -34}
        assert await clerk.invoice() == {}
        assert await clerk.waiting() == {"sun": -6}
        correction = clerk.latest("ann")
        assert correction.rebate_nano == before.rebate_nano / 2
        assert correction.payment.ledger_nano == 0
        assert abs(correction.reconciliation.rounding_nano) <= 10**7
        assert [day.metered_wh for day in correction.days] == [-1_000, 2_000]
        sentences = " ".join(day_sentences(correction, Wording(Language.ENGLISH, "EUR")))
        assert "the ledger has no proof of the change: 2" in sentences
        assert latest_invoice(clerk.town, "ann", FIRST).off_ledger

        clerk.decide("sun")
        clerk.hand_in(
            FIRST, AT1=2_000, AT3=-6_000
        )  # this takes back one change, and overtakes a confirmation
        assert await clerk.invoice() == {}
        assert await clerk.waiting() == {"ann": 34, "sun": -12}
        clerk.decide()
        assert await clerk.invoice() == {"ann": 34, "sun": -12}
        assert clerk.records.open_corrections() == []
        with pytest.raises(BillingError, match="decided already"):
            clerk.decide()


async def test_a_settled_amount_is_never_invoiced_and_a_further_change_is(tmp_path):
    async with clerk_on(tmp_path, AUGUST) as clerk:
        add_late_correction(clerk.town, FIRST)  # an earlier stop makes no later change automatic
        clerk.hand_in(FIRST, AT1=12_000)
        assert await clerk.waiting() == {"ann": 240}
        clerk.decide(is_settled=True)
        assert await clerk.invoice() == {}
        assert clerk.run.small == []
        clerk.hand_in(SECOND, AT1=3_000)
        assert await clerk.waiting() == {"ann": 24}
        clerk.decide()
        assert await clerk.invoice() == {"ann": 24}
        invoice = clerk.latest("ann").invoice
        assert (invoice.charges[-1].name, invoice.charges[-1].cents) == ("Already settled", -200)
        assert sum(line.cents for line in invoice.charges) == invoice.net_cents


async def test_late_readings_of_a_recent_day_that_the_tariff_has_billed_wait_too(tmp_path):
    day = date(2024, 6, 20)  # the ledger never opened it
    async with clerk_on(tmp_path, AUGUST) as clerk:
        clerk.town.add_homes([Household(home="cleo", meter="AT4", since=day, until=day)], now_s=start_s(day))
        clerk.hand_in(day, AT4=1_000)
        with without_late_opening():
            assert await clerk.invoice() == {"cleo": 24}
        assert "a clerk must confirm" in str(clerk.hand_in(day, AT4=11_000).warnings[-1])
        assert await clerk.invoice() == {}
        assert await clerk.waiting() == {"cleo": 240}
        clerk.decide()
        assert await clerk.invoice() == {"cleo": 240}
        assert clerk.latest("cleo").late_days == (day,)


def test_a_common_meters_late_change_reaches_the_next_tenant_and_no_erased_home(tmp_path):
    homes = [
        Household(home="ann", meter="AT1", until=FIRST),
        Household(home="cleo", meter="AT1", since=SECOND),
        Household(home="stairs", meter="AT2"),
    ]
    town = make_town(tmp_path / "town", homes)
    weights = {"ann": Decimal(1), "erased": Decimal(1)}
    add_weights(town.invoices, MeterWeights(meter="stairs", since=JUNE, weights=weights, entered_on=JUNE))
    with closing(town.records()) as records:
        with records.transaction() as transaction:
            mark_late(town, transaction, {"stairs": [SECOND]})
        assert marked_homes(records, SECOND) == {"ann", "cleo", "stairs"}


@pytest.mark.parametrize("writes_invoices", [False, True])
def test_a_late_change_holds_an_erasure_back_only_where_it_can_be_invoiced(tmp_path, writes_invoices):
    town = make_town(tmp_path / "town", [Household(home="ann", meter="AT1", until=FIRST)])
    if writes_invoices:
        (town.path / "customers.yaml").write_text(CUSTOMERS)
    with closing(town.records()) as records:
        records.change_household("ann", wants_erasure=True)
        with records.transaction() as transaction:
            mark_late(town, transaction, {"ann": [FIRST]})
        [note] = map(str, erase_due(town, records, DECEMBER))
        assert ("a late correction is open" if writes_invoices else "ann is erased") in note
        assert len(records.open_corrections()) == writes_invoices


@pytest.mark.parametrize("today", [AUGUST, DECEMBER])
async def test_a_late_move_waits_for_a_clerk_for_both_tenants(tmp_path, today):
    async with clerk_on(tmp_path, today) as clerk:
        refund_cents = Fraction(clerk.latest("ann").invoice.total_cents, 2)
        result = move(
            clerk.town, clerk.records, Move(home="ann", last_day=FIRST, next_home="cleo"), today=today
        )
        move(clerk.town, clerk.records, Move(home="cleo", last_day=SECOND), today=today)
        assert result.late_days[0] == SECOND
        await clerk.go_to(today + timedelta(days=1))
        assert await clerk.invoice() == {}
        amounts = await clerk.waiting()
        assert amounts == {"ann": pytest.approx(-refund_cents, abs=1), "cleo": 2 * 24}
        clerk.decide()
        assert await clerk.invoice() == amounts
        assert await clerk.invoice() == {}
        assert clerk.latest("ann").late_days == (SECOND,)
        assert clerk.records.open_corrections() == []


async def test_a_late_move_that_is_taken_back_leaves_nothing_to_confirm(tmp_path):
    async with clerk_on(tmp_path, DECEMBER) as clerk:
        move(clerk.town, clerk.records, Move(home="ann", last_day=FIRST), today=DECEMBER)
        await clerk.go_to(DECEMBER + timedelta(days=1))
        move(clerk.town, clerk.records, Move(home="ann", last_day=SECOND), today=DECEMBER)
        assert await clerk.invoice() == {}
        assert clerk.records.open_corrections() == []


async def test_a_late_change_of_meters_waits_for_the_new_meters_readings(tmp_path):
    async with clerk_on(tmp_path, DECEMBER) as clerk:
        change = MeterChange(home="bob", meter="AT8", at=datetime(2024, 6, 3, 11, tzinfo=ZONE))
        change_meter(clerk.town, clerk.records, change, today=DECEMBER)
        assert await clerk.waiting() == {"bob": "2024-06-03: readings are missing; import them"}
        clerk.hand_in(SECOND, AT8=6_000)
        assert await clerk.waiting() == {"bob": 5 * 24}
        clerk.decide()
        assert await clerk.invoice() == {"bob": 120}


@pytest.fixture
def closed_missed_days():
    """Keep the skipped days off the ledger, where a late move would have to return their bills."""
    with without_late_opening():
        yield


@pytest.mark.parametrize("is_confirmed_first", [False, True])
@pytest.mark.usefixtures("closed_missed_days")
async def test_a_yearly_invoice_has_late_readings_only_once_they_are_confirmed(tmp_path, is_confirmed_first):
    async with clerk_on(tmp_path, DECEMBER, is_yearly=True) as clerk:
        clerk.hand_in(FIRST, AT1=7_000)
        assert await clerk.waiting() == {"ann": 120}
        if is_confirmed_first:
            clerk.decide()
        assert await clerk.invoice() == {}
        clerk.records.change_household("ann", until=SECOND)  # this ends her year
        assert (await clerk.invoice()).keys() == {"ann"}
        assert clerk.latest("ann").days[0].metered_wh == (7_000 if is_confirmed_first else 2_000)
        if not is_confirmed_first:
            clerk.decide()
            assert await clerk.invoice() == {"ann": 120}
        assert clerk.records.open_corrections() == []


async def test_a_difference_from_before_the_upgrade_waits_until_somebody_looks_for_it(tmp_path, monkeypatch):
    async with clerk_on(tmp_path, AUGUST) as clerk:
        with monkeypatch.context() as earlier_release:
            earlier_release.setattr("market.corrections.marks.late_marking.mark_late", lambda *_: None)
            clerk.hand_in(FIRST, AT2=11_000)
            clerk.records.settle_day(start_s(FIRST), clerk.records.due_days()[start_s(FIRST)])
        assert await clerk.invoice() == {}
        assert await clerk.waiting() == {}
        mark_outdated(clerk.town, clerk.records, FIRST)
        assert await clerk.invoice() == {}
        assert await clerk.waiting() == {"bob": 240}


def test_an_unknown_amount_can_be_settled_only_if_no_run_will_invoice_it():
    lacks_readings = LateCorrection(home="ann", month=JUNE, problem="2024-06-03: readings are missing")
    never_invoiced = LateCorrection(home="bob", month=JUNE, problem="in any words", is_never_invoiced=True)
    assert choose([lacks_readings, never_invoiced], is_settled=True) == [never_invoiced]
    assert choose([lacks_readings, never_invoiced], is_settled=False) == []
