"""A running market bills homes on several tariffs, corrects them afterwards, and proves each invoice."""

import asyncio
from datetime import date, timedelta
from types import SimpleNamespace

import numpy as np
import pytest
from msgspec import UNSET
from msgspec.structs import replace
from typer.testing import CliRunner

from chaincode.api.records import encode
from chaincode.auction.messages import PlaceOffer, PlaceOrder, RequestEnergy
from chaincode.auction.records import OrderTerms, Request, Side
from market.billing.bills.proof import OwnPrices, check_proof
from market.billing.bills.statement import audit
from market.billing.invoicing.documents import read_issued
from market.home_app.checks import checker
from market.home_app.checks.results import Outcome
from market.households.readings import Reading, Source
from market.meter_files.curves.quality import Quality
from market.office.documents.bill_proofs import latest_invoice
from market.office.invoice_runs.run import write_run
from market.service.duties.bills import bill_day
from market.service.duties.spot_prices import set_prices
from market.storage.clock import ReplayClock
from tests.market.billing.several_tariffs import BY_DEFAULT, energy_cents
from tests.market.home_app.checks.rig import running
from tests.market.office.invoice_runs.support import JULY_5, office_of
from tests.market.service.several_tariffs import (
    CUSTOMERS,
    NOON_KWH,
    NOON_S,
    change,
    local_cents,
    put_noon,
    town_of,
)
from tests.market.service.town import FIRST, OPENS, morning_after, opened, start_s
from tests.market.storage.support import prove
from wattloom import cli

pytestmark = pytest.mark.long


async def invoices_on(market, day):
    """Return the documents that a run on a day writes, by home."""
    await market.clock.wait_until(start_s(day))
    known = len(read_issued(market.town.invoices))
    run = await write_run(office_of(market))
    assert run.held == []
    return {each.home: each for each in read_issued(market.town.invoices)[known:]}


async def proofs_of(market):
    return {
        home: replace(await prove(market, home), invoice=latest_invoice(market.town, home, FIRST))
        for home in NOON_KWH
    }


def energy_of(issued):
    lines = (*issued.invoice.charges, *issued.invoice.income)
    return sum(line.amount_nano for line in lines if line.part not in ("peak", "fixed")) / 10**7


async def share_and_correct(folder):
    town = town_of(folder)
    async with opened(town) as market:
        put_noon(market)
        await morning_after(market, FIRST)
        seen = SimpleNamespace(hash=town.ledger().genesis().hash, period=await market.period(FIRST))
        seen.checks = await audit(market.utility, market.records.statements(0, 2**40))
        seen.first = await invoices_on(market, JULY_5)
        seen.proofs = await proofs_of(market)

        change(market, "ann", tariff="Heat pump")
        change(market, "cleo", feed_in_cents_per_kwh="19", shares="yes", tariff_since="2024-06-01")
        seen.second = await invoices_on(market, JULY_5 + timedelta(days=1))
        seen.second_proofs = await proofs_of(market)

        change(market, "bob", shares="no", tariff_since="2024-06-01")
        seen.due = market.records.due_days()
        await bill_day(market, start_s(FIRST), [])
        seen.third = await invoices_on(market, JULY_5 + timedelta(days=2))
        seen.third_proofs = await proofs_of(market)

        await invoices_on(market, date(2024, 11, 5))
        change(market, "dan", feed_in_cents_per_kwh="40", tariff_since="2024-06-01")
        seen.much_later = await invoices_on(market, date(2024, 11, 6))
    return seen


@pytest.fixture(scope="module")
def seen(tmp_path_factory):
    return asyncio.run(share_and_correct(tmp_path_factory.mktemp("tariffs")))


def test_a_day_opens_with_the_narrowest_prices_of_those_who_take_part(seen):
    period = seen.period
    assert (period.shortfall_nano_per_wh[12], list(period.sharing.fee_nano_per_wh)) == (220_000, [15_000])
    assert list(period.surplus_nano_per_wh) == [123_100]
    assert [check.wrong for check in seen.checks] == [[]] * 6


def test_each_home_pays_local_energy_as_the_ledger_did_and_the_rest_by_its_own_tariff(seen):
    assert {home: energy_of(each) for home, each in seen.first.items()} == pytest.approx(
        {
            "ann": 3 * (local_cents(8) + 3) + 3 * 29,
            "bob": 1 * (local_cents(8) + 1.5) + 1 * 22,
            "cleo": -4 * local_cents(8),
            "dan": -10 * 28.74,
            "eve": 5 * (-8 + 2 + 9),
            "finn": 0,
        },
        abs=0.001,
    )
    assert [each.tariff for each in seen.first.values()][:2] == ["Town", "Town, Heat pump"]
    assert [home for home, each in seen.first.items() if each.days[0].outside] == ["dan", "eve"]


def test_a_proof_names_the_tariff_and_recomputes_the_whole_invoice(seen, tmp_path):
    for home, proof in seen.proofs.items():
        result = check_proof(proof, seen.hash)
        assert (result.wrong, result.unproven) == ([], [])
        assert result.invoice_cents == seen.first[home].invoice.total_cents
    (file := tmp_path / "proof.json").write_bytes(encode(seen.proofs["eve"]))
    checked = CliRunner().invoke(cli.app, ["bill", "check", str(file), "--genesis", seen.hash.hex()])
    assert checked.exit_code == 0
    assert "Dynamic; compare that with your contract" in checked.output


def test_a_proof_cannot_hide_a_tariff_or_that_the_home_stayed_outside(seen):
    assert "asks for" in check_proof(replace(seen.proofs["bob"], own_prices=OwnPrices()), seen.hash).wrong[0]
    assert "names no tariff" in check_proof(replace(seen.proofs["dan"], own_prices=UNSET), seen.hash).wrong[0]
    proof = seen.proofs["finn"]  # its energy is zero either way, so only the hash can tell
    [period] = proof.periods
    moved = replace(period, statement=replace(period.statement, outside=True))
    assert "than the statement's" in check_proof(replace(proof, periods=[moved]), seen.hash).wrong[0]


def test_only_a_change_with_an_earlier_day_corrects_an_invoice_and_it_costs_no_more_than_the_tariff(seen):
    assert [check_proof(proof, seen.hash).invoice_cents for proof in seen.second_proofs.values()] == [
        -4 * 19 + 36 if home == "cleo" else each.invoice.total_cents for home, each in seen.first.items()
    ]
    assert seen.second.keys() == {"cleo"}
    assert seen.second["cleo"].former_tariffs is not UNSET
    assert not seen.second["cleo"].corrects_price


def test_a_home_that_is_moved_outside_afterwards_leaves_its_share_to_its_neighbours(seen):
    assert list(seen.due) == [start_s(FIRST)]
    ann, bob = (check_proof(replace(seen.third_proofs[it], invoice=None), seen.hash) for it in ("ann", "bob"))
    assert (bob.outside, bob.total_nano, bob.wrong) == ([FIRST], 2 * 22 * 10**7, [])
    assert energy_of(seen.third["ann"]) == pytest.approx(4 * (local_cents(6) + 3) + 2 * 29, abs=0.001)
    # Her bill keeps the older sums, because the difference of the two would show her Bob's readings.
    assert ann.total_nano / 10**7 == pytest.approx(energy_of(seen.first["ann"]), abs=0.001)


def test_a_change_corrects_a_month_that_runs_no_longer_look_at(seen):
    assert energy_of(seen.much_later["dan"]) == pytest.approx(-400)


async def test_orders_and_requests_bring_the_pools_prices_only_for_energy_that_flows(tmp_path):
    """Finn has no energy, and sells Ann 5 kWh. Bob requests 2 kWh, which Cleo really delivers.

    Cleo is then moved outside, but stays inside on this day, for which she has already traded.
    """
    async with opened(town_of(tmp_path, "peer-to-peer")) as market:
        await market.clock.wait_until(start_s(OPENS) + 13 * 3_600)
        await set_prices(market)
        for home, side in (("ann", Side.BUY), ("finn", Side.SELL)):
            terms = OrderTerms(
                side=side, energy_wh=5_000, price_nano_per_wh=150_000 + 15_000 * (home == "ann")
            )
            order = PlaceOrder(market_id="town", slot_start_s=NOON_S, terms=terms)
            await market.agent(home).submit("auction:place_order", order)
        wanted = RequestEnergy(market_id="town", start_s=NOON_S, duration_s=3_600, need_wh=2_000)
        asked = (await market.agent("bob").submit("auction:request_energy", wanted, Request)).result
        where = {"market_id": "town", "slot_start_s": NOON_S, "request_id": asked.request_id}
        offer = PlaceOffer(**where, energy_wh=2_000, price_nano_per_wh=150_000)
        await market.agent("cleo").submit("auction:place_offer", offer)
        for at_s in (asked.until_s + 1, NOON_S - 60):
            await market.clock.wait_until(at_s)
        change(market, "cleo", shares="no")
        put_noon(market)
        await morning_after(market, FIRST)
        issued = await invoices_on(market, JULY_5)
        proofs = await proofs_of(market)
        genesis_hash = market.town.ledger().genesis().hash

    terms = {"bob": ("Heat pump", 0), "cleo": ("", 12.31), "dan": ("", 28.74), "eve": ("Dynamic", 0)}
    gains = {
        home: energy_cents(*terms.get(home, ("", 0)), kwh * (np.arange(24) == 12)).sum()
        - energy_of(issued[home])
        for home, kwh in NOON_KWH.items()
    }
    bought_kwh = {home: each.days[0].from_neighbours_wh / 1000 for home, each in issued.items()}
    assert sum(bought_kwh.values()) == pytest.approx(2, abs=0.001)
    assert gains["finn"] < 0
    assert sum(gains.values()) <= bought_kwh["ann"] * 26 + bought_kwh["bob"] * 20.5 - 2 * 12.31 + 0.01
    assert [check_proof(proof, genesis_hash).wrong for proof in proofs.values()] == [[]] * 6


async def test_a_neighbours_late_readings_leave_the_invoice_of_a_home_outside_provable(tmp_path):
    async with opened(town_of(tmp_path)) as market:
        put_noon(market)
        await morning_after(market, FIRST)
        late = Reading(net_wh=[3_000 * (hour == 12) for hour in range(24)], quality=[Quality.MEASURED] * 24)
        market.records.put_readings(start_s(FIRST), {"bob": late}, source=Source.METER)
        await bill_day(market, start_s(FIRST), [])
        issued = await invoices_on(market, JULY_5)
        proofs = await proofs_of(market)
        genesis_hash = market.town.ledger().genesis().hash
    assert issued["dan"].days[0].late_sums_nano == 0
    assert check_proof(proofs["dan"], genesis_hash).invoice_cents == issued["dan"].invoice.total_cents
    assert check_proof(proofs["ann"], genesis_hash).invoice_cents is None


async def test_estimated_feed_in_is_not_paid_to_a_home_outside_the_market(tmp_path):
    async with opened(town_of(tmp_path)) as market:
        put_noon(market, Quality.ESTIMATED)
        await morning_after(market, FIRST)
        stored = {each.home: sum(each.metered_wh) for each in market.records.statements(0, 2**40)}
    assert (stored["dan"], stored["eve"], stored["cleo"]) == (0, 5_000, -4_000)


async def test_agents_at_home_check_their_bills_on_any_tariff_and_find_a_false_one(tmp_path, monkeypatch):
    monkeypatch.setattr(checker, "CATCH_UP_S", 0)
    async with running(town_of(tmp_path), ReplayClock(start_s(OPENS) + 3_600)) as rig:
        for home in ("ann", "dan"):
            await rig.pair(home, tmp_path / home)
        put_noon(rig.market)
        await morning_after(rig.market, FIRST)
        await rig.keeper.caught_up()

        def halve(_route, answer):
            for day in answer.get("days", ()):
                day["own_tariff_nano"] = [nano // 2 for nano in day["own_tariff_nano"]]

        assert "own tariff differ" in str((await rig.report(tmp_path / "ann", halve)).faults[0])
        for home in ("ann", "dan"):
            report = await rig.report(tmp_path / home)
            assert (report.days, report.faults) == ({FIRST: Outcome.CHECKED}, [])


async def test_a_tariff_without_homes_narrows_nothing_and_a_home_that_gets_it_later_takes_part(tmp_path):
    customers = CUSTOMERS.replace("Heat pump", "").replace("12,31", "").replace("28,74", "20")
    async with opened(town_of(tmp_path, tariffs=BY_DEFAULT, customers=customers)) as market:
        change(market, "bob", tariff="Heat pump")
        put_noon(market)
        await morning_after(market, FIRST)
        period = await market.period(FIRST)
        issued = await invoices_on(market, JULY_5)
        proofs = await proofs_of(market)
        genesis_hash = market.town.ledger().genesis().hash
    assert (period.shortfall_nano_per_wh[0], list(period.surplus_nano_per_wh)) == (290_000, [80_300])
    assert [home for home, each in issued.items() if each.days[0].outside] == ["dan", "eve"]
    assert issued["bob"].days[0].from_neighbours_wh == 1_000
    for home, proof in proofs.items():
        result = check_proof(proof, genesis_hash)
        assert (result.wrong, result.invoice_cents) == ([], issued[home].invoice.total_cents)


async def test_a_cheaper_tariff_cannot_resell_its_energy_in_a_peer_to_peer_market(tmp_path):
    customers = CUSTOMERS.replace("cleo;Cleo;;12,31", "cleo;Cleo;Heat pump;")
    async with opened(town_of(tmp_path, "peer-to-peer", BY_DEFAULT, customers)) as market:
        await market.clock.wait_until(start_s(OPENS) + 13 * 3_600)
        await set_prices(market)
        for home, side, price in (("ann", Side.BUY, 230_000), ("cleo", Side.SELL, 200_000)):
            terms = OrderTerms(side=side, energy_wh=4_000, price_nano_per_wh=price)
            await market.agent(home).submit(
                "auction:place_order", PlaceOrder(market_id="town", slot_start_s=NOON_S, terms=terms)
            )
        await market.clock.wait_until(NOON_S - 60)
        put_noon(market)
        await morning_after(market, FIRST)
        issued = await invoices_on(market, JULY_5)
    assert issued["cleo"].days[0].outside
    assert energy_of(issued["ann"]) + energy_of(issued["cleo"]) >= 6 * 29 - 4 * 8.03 - 0.001
