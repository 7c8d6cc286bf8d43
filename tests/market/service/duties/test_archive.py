"""Days that a pruned node has dropped are proven, invoiced, audited and shown from the utility's copy."""

import asyncio
from contextlib import ExitStack
from datetime import date
from types import SimpleNamespace
from unittest.mock import patch

import pytest
from msgspec.structs import replace

from chaincode.accounts.records import CreditLimit
from chaincode.api import Page
from chaincode.api.records import encode
from chaincode.auction.messages import PlaceOrder
from chaincode.auction.records import OrderTerms, Side
from chaincode.metering.archive_records import ArchivePhase
from chaincode.metering.records import Period
from market.billing.bills.archive import WithArchive
from market.billing.bills.billed import read_billed
from market.billing.bills.proof import ProofInvalid, _Findings, check_proof
from market.grid.operator import read_event
from market.office.documents.bill_proofs import latest_invoice
from market.read_model.views import Views
from market.service.duties.archive import archive_days, copy_again, unarchived_periods
from market.service.duties.erasure import _erase
from market.service.duties.grid_services import audit_event
from market.service.views import keeping_views, open_views
from market.storage.settings import TEMPLATE
from network.chain import merkle
from tests.chaincode.metering.world import DELIVERY_S, HOUR_S, UTILITY, World
from tests.identity.postgres import running_postgres
from tests.market.service.duties.grid_week import DAYS, EVENT, at, serve, small_town
from tests.market.service.duties.invoiced_month import invoices_of
from tests.market.service.duties.support import lose_copies, refusal_of, wait_for
from tests.market.service.town import FIRST, morning_after, opened, start_s
from tests.market.storage.support import prove, with_value
from tests.network.community import as_pruned_node
from tests.releases.shell import attempt

pytestmark = pytest.mark.long


async def live(folder):
    """Live five days with an order, two events and unpaid bills, and let the ledger drop four."""
    town, seen = small_town(folder / "town"), SimpleNamespace()
    async with opened(town) as market:
        for home, side, price in (("ann", Side.BUY, 160_000), ("bob", Side.SELL, 100_000)):
            terms = OrderTerms(side=side, energy_wh=300, price_nano_per_wh=price)
            order = PlaceOrder(market_id="town", slot_start_s=at(FIRST, 8), terms=terms)
            await market.agent(home).submit("auction:place_order", order)
        await market.clock.wait_until(at(FIRST, 8) - 60)
        limit = CreditLimit(party_id="town.bob", limit_nano=2 * 10**9)
        await market.utility.submit("accounts:set_credit_limit", limit)
        await serve(market)
        _, (_, seen.invoice) = await invoices_of(market, date(2024, 7, 5))
        statements = market.records.statements(0, 2**40)
        seen.billed, seen.early = await read_billed(market.utility, statements), await prove(market, "bob")

        await morning_after(market, date(2024, 8, 4))
        await wait_for(market, ArchivePhase.CHECKED, 4)
        lose_copies(market.records)
        assert await archive_days(market) == []
        await market.clock.wait_until(start_s(date(2024, 9, 5)))
        await wait_for(market, ArchivePhase.DROPPED, 4)

        archive = WithArchive(market.utility, market.records)
        seen.invoiced, _ = await invoices_of(market, date(2024, 9, 5))
        seen.on_ledger = await refusal_of(read_billed(market.utility, statements))
        seen.from_copies = await read_billed(archive, statements)
        seen.audit = await audit_event(
            market.utility, market.records, town.settings, await read_event(archive, EVENT)
        )
        async with keeping_views(market) as keeper:
            await keeper.caught_up()
        market.records.make_due(start_s(FIRST))
        seen.late = await morning_after(market, date(2024, 9, 5))
        seen.due = market.records.due_days()

        seen.exported = market.records.archived_of_home("ann")
        _erase(town, market.records, "ann")
        seen.erased = market.records.archived_of_home("ann")
        seen.proof = replace(await prove(market, "bob"), invoice=latest_invoice(town, "bob", FIRST))
        lose_copies(market.records)
        seen.lost_days = await copy_again(town, market.records, market.utility)
        seen.copied_again = [bool(market.records.archived_of_home(home)) for home in ("ann", "bob")]
        seen.lost = (
            await refusal_of(prove(market, "bob")),
            await refusal_of(read_billed(WithArchive(market.utility, market.records), statements)),
        )
    seen.town, seen.hash = town, town.ledger().genesis().hash
    return seen


@pytest.fixture(scope="module", params=["sqlite", "postgresql"])
def seen(request, tmp_path_factory):
    with ExitStack() as stack:
        settings = TEMPLATE.template
        if request.param == "postgresql":
            postgres = stack.enter_context(running_postgres())
            urls = "".join(f'{name} = "{postgres.new_database()}"\n' for name in ("records", "views"))
            settings += f"[databases]\n{urls}"
        with patch.object(TEMPLATE, "template", settings), as_pruned_node():
            seen = asyncio.run(live(tmp_path_factory.mktemp("archived")))
        assert seen.town.records_url.startswith(request.param)
        yield seen


def test_the_copies_answer_as_the_ledger_did_with_trades_services_and_unpaid_bills(seen):
    assert seen.on_ledger.code == "ARCHIVED"
    assert seen.from_copies == seen.billed
    dropped = [each for each in seen.billed if each.period.slot_start_s < start_s(DAYS[4])]
    assert {bool(each.bill.due_nano) for each in dropped} == {True, False}
    assert any(each.served for each in dropped)
    assert any(any(each.trades.energy_wh) for each in dropped)


def test_a_proof_of_an_archived_day_has_the_hash_of_no_neighbours_row(seen):
    guesses = {merkle.leaf_hash(encode(leaf.row)) for leaf in seen.exported}
    shown = {aunt for row in seen.proof.archived for aunt in merkle.Proof.decode(row.path).aunts}
    assert any(leaf.row.key.startswith("traded/") for leaf in seen.exported)
    assert shown
    assert guesses.isdisjoint(shown)


def test_invoices_and_audits_find_nothing_changed(seen):
    assert (seen.invoiced, seen.audit) == ("no invoices: nothing is new", [])


def test_a_late_reading_of_a_dropped_day_is_too_late_once(seen):
    assert f"{FIRST}: readings came too late" in seen.late
    assert not seen.due


def test_a_read_model_that_is_built_afterwards_has_what_bills_are_computed_from(seen):
    database = open_views(seen.town)
    views = Views(database)
    found = [views.basis(bill) for bill in views.bills("town.bob", 0, 2**40)]
    database.close()
    own = [each for each in seen.billed if each.bill.party_id == "town.bob"]
    assert [(each.period, each.sums) for each in found] == [(each.period, each.sums) for each in own]


def test_a_later_proof_shows_what_the_earlier_one_does_although_a_neighbour_is_erased(seen):
    early, late = (check_proof(each, seen.hash) for each in (seen.early, seen.proof))
    assert (bool(seen.early.archived), bool(seen.proof.archived)) == (False, True)
    assert (late.wrong, late.unproven, late.invoice_cents) == ([], [], seen.invoice.invoice.total_cents)
    assert (late.bills, late.total_nano, late.rebate_nano) == (
        early.bills,
        early.total_nano,
        early.rebate_nano,
    )
    assert {each.row.key.partition("/")[0] for each in seen.exported} == {
        "bill",
        "commitment",
        "promise",
        "traded",
    }
    assert seen.erased == []
    assert not any(name in encode(seen.proof) for name in (b"town.ann", b"/ann"))


def test_the_command_checks_such_a_proof_with_the_genesis_hash_alone(seen, tmp_path):
    (tmp_path / "proof.json").write_bytes(encode(seen.proof))
    done = attempt(f"bill check {tmp_path / 'proof.json'} --genesis {seen.hash.hex()}")
    assert done.exit_code == 0, done.output


def with_row(proof, prefix, change):
    rows = list(proof.archived)
    place = next(place for place, each in enumerate(rows) if each.row.key.startswith(prefix))
    rows[place : place + 1] = change(rows[place])
    return replace(proof, archived=rows)


def cheaper(proven):
    return [replace(proven, row=replace(proven.row, value=proven.row.value.replace('nano":', 'nano":1')))]


FORGERIES = {
    "amount": (lambda p: with_row(p, "bill/", cheaper), "has not archived"),
    "other day": (
        lambda p: with_row(p, "bill/", lambda r: [replace(r, slot_start_s=start_s(DAYS[1]))]),
        "has not archived",
    ),
    "path": (lambda p: with_row(p, "bill/", lambda r: [replace(r, path=r.path[:-1])]), "Proof"),
    "no trades": (
        lambda p: replace(p, archived=[r for r in p.archived if "traded/" not in r.row.key]),
        "lacks",
    ),
    "no root": (lambda p: with_value(p, "archive/", lambda _: []), "lacks"),
}


@pytest.mark.parametrize(("forge", "words"), FORGERIES.values(), ids=FORGERIES)
def test_a_changed_or_missing_row_proves_nothing(seen, forge, words):
    with pytest.raises(ProofInvalid, match=words):
        check_proof(forge(seen.proof), seen.hash)


def test_a_root_that_the_utility_has_only_stated_proves_nothing(seen):
    state = {each.key: each.value.replace('"dropped"', '"stated"') for each in seen.proof.state.values}
    with pytest.raises(ProofInvalid, match="has not checked"):
        _Findings(state, own_prices=None).take_archived(seen.proof)


def test_a_lost_copy_is_named_and_not_taken_for_a_day_without_bills(seen):
    assert ["lack its copy" in str(each) for each in seen.lost] == [True, True]
    assert seen.lost_days == DAYS[:4]


def test_a_day_that_the_ledger_still_has_is_copied_again_without_an_erased_home(seen):
    assert seen.copied_again == [False, True]


async def test_the_search_for_days_to_archive_skips_those_that_are_archived(monkeypatch):
    monkeypatch.setattr("market.service.duties.archive.PERIODS_PAGE", 2)
    world = World()
    periods = [world.open_period(slot_start_s=DELIVERY_S + hour * HOUR_S) for hour in range(30)]
    archives = periods[1:10] + periods[11:28]
    pages = []

    async def evaluate(function, request, _kind):
        pages.append(world.evaluate(UTILITY, function, request, Page[Period]))
        return pages[-1]

    found = [each async for each in unarchived_periods(SimpleNamespace(evaluate=evaluate), "north", archives)]
    assert found == [periods[0], periods[10], *periods[28:]]
    assert len(pages) == 3
