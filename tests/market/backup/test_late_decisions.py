"""A clerk's decisions on late corrections come back with a copy of the invoices; nothing is billed twice.

In the late file, Ann has drawn 10 kWh more, which cost 2.40 with VAT.
"""

import asyncio
import shutil
from contextlib import asynccontextmanager, closing
from datetime import timedelta
from decimal import Decimal

import pytest
from msgspec.structs import replace

from market.backup.lost_invoices import resume
from market.backup.taking import back_up
from market.billing.bills.key import BillingError
from market.billing.invoicing.invoice_terms import HomeTerms, read_terms, write_terms
from market.billing.invoicing.meter_weights import MeterWeights, add_weights, read_weights
from market.billing.invoicing.numbering import InvoicesHeld, last_number
from market.corrections.decisions.late_decision_backup import DECISIONS, LOST_CHANGES, store_decisions
from market.office.approval_requests.guarded_actions import Credit
from market.office.approval_requests.previews import Preview
from market.office.approval_requests.store import store_request, waiting_requests
from market.office.changes.change_log import SERVICE
from market.office.homes.moves import Move, move
from market.office.invoice_runs.single_documents import DocumentService
from market.storage.clock import ReplayClock
from market.storage.folder import Town
from tests.market.backup.towns import restored
from tests.market.office.invoice_runs.late_clerk import AUGUST, JUNE, SECOND, Clerk, clerk_on
from tests.market.service.town import FIRST, opened, start_s
from tests.releases.shell import run

pytestmark = pytest.mark.long

LOST_ON = AUGUST + timedelta(days=1)


@pytest.fixture(scope="module")
def invoiced(tmp_path_factory):
    """The folder of a market whose June is invoiced and closed."""

    async def make(folder):
        async with clerk_on(folder, AUGUST) as clerk:
            return clerk.town.path

    return asyncio.run(make(tmp_path_factory.mktemp("invoiced")))


class Machines:
    """A market that is backed up and then lost, and the one that is restored from it."""

    def __init__(self, invoiced, folder):
        self.folder = folder
        self.old = Town(shutil.copytree(invoiced, folder / "old"))
        self.back_up()

    def back_up(self):
        (self.folder / "backup.tar.gz").unlink(missing_ok=True)
        self.backup = back_up(self.old, self.folder / "backup.tar.gz").file

    def restore(self):
        self.new, _ = restored(self.backup, self.folder / "new", on=LOST_ON)

    def resume(self, *, lost=0):
        return resume(self.new, last_number(self.old.invoices) + lost, copy=self.old.invoices)

    def recover(self, *, lost=0):
        self.restore()
        return self.resume(lost=lost)


@pytest.fixture
def machines(invoiced, tmp_path):
    return Machines(invoiced, tmp_path)


@asynccontextmanager
async def working(town):
    async with opened(town, ReplayClock(start_s(LOST_ON))) as market:
        yield Clerk(market)


async def decide_on_late_file(town, *, is_settled, ann_wh=12_000, invoices=False):
    async with working(town) as clerk:
        clerk.hand_in(FIRST, AT1=ann_wh)
        await clerk.waiting()
        clerk.decide(is_settled=is_settled)
        if invoices:
            assert await clerk.invoice() == {"ann": 240}


@pytest.mark.parametrize(
    ("is_settled", "invoices", "still_due"),
    [(True, False, {}), (False, True, {}), (False, False, {"ann": 240})],
)
async def test_a_decision_applies_again_once_its_readings_are_back(machines, is_settled, invoices, still_due):
    await decide_on_late_file(machines.old, is_settled=is_settled, invoices=invoices)
    resumed = machines.recover()
    assert resumed.decided_homes == ("ann",)
    assert not resumed.lacks_decisions
    async with working(machines.new) as clerk:
        assert await clerk.invoice() == {}
        assert await clerk.waiting() == {"ann": str(LOST_CHANGES)}
        with pytest.raises(BillingError, match="have changed"):
            clerk.decide(is_settled=True)
        clerk.hand_in(FIRST, AT1=12_000)
        assert await clerk.invoice() == still_due
        assert await clerk.waiting() == {}


async def test_other_readings_than_the_settled_ones_wait_with_only_their_difference(machines):
    await decide_on_late_file(machines.old, is_settled=True)
    await decide_on_late_file(machines.old, is_settled=True, ann_wh=13_000)
    machines.recover()
    async with working(machines.new) as clerk:
        clerk.hand_in(FIRST, AT1=15_000)
        assert await clerk.waiting() == {"ann": 2 * 24}
        clerk.decide()
        assert await clerk.invoice() == {"ann": 2 * 24}


async def test_a_decision_on_readings_that_the_backup_has_applies_at_once(machines):
    async with working(machines.old) as clerk:
        clerk.hand_in(FIRST, AT1=12_000)
        await clerk.waiting()
    machines.back_up()
    async with working(machines.old) as clerk:
        clerk.decide(is_settled=True)
    machines.restore()
    async with working(machines.new) as clerk:
        with pytest.raises(InvoicesHeld):
            clerk.decide()
        assert machines.resume().decided_homes == ()
        assert clerk.records.open_corrections() == []
        assert await clerk.invoice() == {}


async def test_readings_may_be_imported_before_the_copy_is_given(machines):
    await decide_on_late_file(machines.old, is_settled=True)
    machines.restore()
    async with working(machines.new) as clerk:
        clerk.hand_in(FIRST, AT1=12_000)
        clerk.hand_in(SECOND, AT1=3_000)
        assert machines.resume().decided_homes == ()
        assert await clerk.waiting() == {"ann": 24}


async def test_an_older_copy_takes_no_decision_back(machines):
    await decide_on_late_file(machines.old, is_settled=True)
    older = shutil.copytree(machines.old.invoices, machines.folder / "older")
    await decide_on_late_file(machines.old, is_settled=True, ann_wh=13_000)
    machines.back_up()
    machines.restore()
    resume(machines.new, last_number(older), copy=older)
    assert (machines.new.invoices / DECISIONS).read_bytes() == (
        machines.old.invoices / DECISIONS
    ).read_bytes()
    async with working(machines.new) as clerk:
        assert await clerk.waiting() == {}
        assert await clerk.invoice() == {}


@pytest.mark.parametrize("is_confirmed_in_backup", [False, True])
async def test_nobody_is_asked_to_charge_an_issued_correction_if_later_invoices_are_lost(
    machines, is_confirmed_in_backup
):
    await decide_on_late_file(machines.old, is_settled=False)
    if is_confirmed_in_backup:
        machines.back_up()
    async with working(machines.old) as clerk:
        assert await clerk.invoice() == {"ann": 240}
    machines.recover(lost=1)
    async with working(machines.new) as clerk:
        clerk.hand_in(FIRST, AT1=12_000)
        assert await clerk.invoice() == {}
        assert await clerk.waiting() == {}


async def test_a_settled_move_is_billed_to_neither_tenant(machines):
    async def enter_move(clerk):
        move(clerk.town, clerk.records, Move(home="ann", last_day=FIRST, next_home="cleo"), today=LOST_ON)
        move(clerk.town, clerk.records, Move(home="cleo", last_day=SECOND), today=LOST_ON)
        await clerk.go_to(LOST_ON + timedelta(days=1))

    async with working(machines.old) as clerk:
        await enter_move(clerk)
        assert (await clerk.waiting()).keys() == {"ann", "cleo"}
        clerk.decide(is_settled=True)
    assert machines.recover().decided_homes == ("ann", "cleo")
    async with working(machines.new) as clerk:
        assert await clerk.invoice() == {}
        await enter_move(clerk)
        assert await clerk.invoice() == {}
        assert await clerk.waiting() == {}


def paid_by_ann(meter):
    return MeterWeights(meter=meter, since=JUNE, weights={"ann": Decimal(1)}, entered_on=AUGUST)


async def test_the_payer_of_a_common_meter_waits_for_that_meters_readings(machines):
    add_weights(machines.old.invoices, paid_by_ann("bob"))
    async with working(machines.old) as clerk:
        await clerk.invoice()
    machines.back_up()
    async with working(machines.old) as clerk:
        clerk.hand_in(FIRST, AT2=11_000)
        assert await clerk.waiting() == {"ann": 240}
        clerk.decide(is_settled=True)
    machines.recover()
    async with working(machines.new) as clerk:
        assert await clerk.invoice() == {}
        clerk.hand_in(FIRST, AT2=11_000)
        assert await clerk.invoice() == {}
        assert await clerk.waiting() == {}


async def test_weights_and_terms_come_back_with_the_invoices_that_were_written_by_them(machines):
    yearly = HomeTerms(period="year", instalment_cents=5_000, instalments_from=AUGUST.replace(day=1))
    add_weights(machines.old.invoices, paid_by_ann("bob"))
    async with working(machines.old) as clerk:
        assert (await clerk.invoice()).keys() == {"ann"}
    add_weights(machines.old.invoices, paid_by_ann("newcomer"))
    write_terms(machines.old.invoices, {"sun": yearly, "newcomer": yearly})
    resumed = machines.recover()
    async with working(machines.new) as clerk:
        assert await clerk.invoice() == {}
    assert resumed.unknown_meters == ("newcomer",)
    assert read_weights(machines.new.invoices) == [paid_by_ann("bob")]
    assert read_terms(machines.new.invoices, "month").homes == {"sun": yearly}


def test_a_copy_without_new_invoices_takes_no_terms_back(machines):
    write_terms(machines.old.invoices, {"ann": HomeTerms(period="quarter")})
    older = shutil.copytree(machines.old.invoices, machines.folder / "older")
    write_terms(machines.old.invoices, {"ann": HomeTerms(period="year")})
    machines.back_up()
    machines.restore()
    resume(machines.new, last_number(older), copy=older)
    assert read_terms(machines.new.invoices, "month").period_of("ann") == "year"


async def test_an_erased_home_gets_no_correction_back(machines):
    await decide_on_late_file(machines.old, is_settled=True)
    with closing(machines.old.records()) as records:
        records.erase("ann")
    machines.back_up()
    assert machines.recover().decided_homes == ()


async def test_no_decision_is_stored_if_an_import_has_just_changed_the_correction(machines):
    async with working(machines.old) as clerk:
        clerk.hand_in(FIRST, AT1=12_000)
        [seen] = clerk.records.open_corrections()
        clerk.hand_in(FIRST, AT1=13_000)
        assert not store_decisions(clerk.town, clerk.records, [(seen, replace(seen, decisions=1))])
        assert not (clerk.town.invoices / DECISIONS).exists()


async def test_a_damaged_file_of_decisions_stops_the_copy_and_the_next_decision(machines):
    await decide_on_late_file(machines.old, is_settled=True)
    (machines.old.invoices / DECISIONS).write_text("[{")
    with pytest.raises(BillingError, match=r"decisions\.json: is damaged"):
        machines.recover()
    assert not (machines.new.invoices / DECISIONS).exists()
    with pytest.raises(BillingError, match=r"decisions\.json: is damaged"):
        await decide_on_late_file(machines.old, is_settled=True, ann_wh=13_000)
    async with working(machines.old) as clerk:
        assert await clerk.waiting() == {"ann": 24}


@pytest.mark.parametrize(("lost", "still_waiting"), [(0, ["bob"]), (1, [])])
def test_a_credit_that_may_have_been_granted_cannot_be_approved_again(machines, lost, still_waiting):
    with closing(machines.old.records()) as records:
        for home in ("ann", "bob"):
            credit = Credit(
                home=home, text="Goodwill", net_cents=-500, vat_percent=None, day=AUGUST, invoice=None
            )
            store_request(records, SERVICE, credit, Preview(lines=[]))
        machines.back_up()
        DocumentService(machines.old, records, AUGUST).charge("ann", "Goodwill", -500, write=True)
    assert len(machines.recover(lost=lost).ended_requests) == 2 - len(still_waiting)
    with closing(machines.new.records()) as records:
        assert [each.action.home for each in waiting_requests(records)] == still_waiting


@pytest.mark.parametrize(
    ("copy_format", "said"), [(10, "repeat the late readings or moves of: ann"), (9, "mark it again")]
)
async def test_the_command_says_what_to_repeat(machines, copy_format, said):
    await decide_on_late_file(machines.old, is_settled=True)
    copy = machines.old.invoices
    if copy_format == 9:
        (copy / DECISIONS).unlink()
        shutil.rmtree(machines.old.path / "inventory")
        (copy / "FORMAT").write_text('{"format": 9}')
    machines.restore()
    assert said in run(
        f"market resume-invoices --last-invoice {last_number(copy)} --copy", copy, machines.new.path
    )
