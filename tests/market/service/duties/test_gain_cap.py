"""A new market caps gains, and all that recomputes its bills agrees with them."""

import asyncio
from contextlib import closing
from datetime import date
from types import SimpleNamespace

import pytest
from msgspec import UNSET
from msgspec.structs import replace

from chaincode.api.records import encode
from chaincode.api.versions import NEWEST_RULES
from chaincode.auction.messages import PlaceOffer, PlaceOrder, RequestEnergy
from chaincode.auction.records import OrderTerms, Request, Side
from chaincode.metering.records import GainCap, PeriodRef
from market.billing.bills.key import BillingError
from market.billing.bills.proof import ProofInvalid, check_proof
from market.billing.bills.settlement import settle
from market.billing.bills.statement import audit, read_gain_cap
from market.households.household import Household
from market.office.documents.bill_proofs import latest_invoice
from market.portal.context import Portal
from market.portal.money.home_bills import day_bill
from market.read_model.views import Views
from market.service.duties.cap_switch import waits_for_partners
from market.service.views import keeping_views, open_views
from tests.market.service.duties.invoiced_month import CUSTOMERS, invoices_of
from tests.market.service.town import FIRST, make_town, morning_after, open_days_without_cap, opened, start_s
from tests.market.storage.support import METERS, prove

SLOT_S, TOP, FEED_IN = start_s(FIRST) + 8 * 3_600, 200_000, 60_000
PEAK = "peak:\n  - {name: Power, per_kw_month: 0.5}\n"


async def trade_there_and_back(market):
    """Let Ann buy 9,000 Wh from Bob at the tariff's price, and sell 8,999 back at the feed-in price."""
    ann, bob = market.agent("ann"), market.agent("bob")
    for home, side in ((ann, Side.BUY), (bob, Side.SELL)):
        terms = OrderTerms(side=side, energy_wh=9_000, price_nano_per_wh=TOP)
        await home.submit(
            "auction:place_order", PlaceOrder(market_id="town", slot_start_s=SLOT_S, terms=terms)
        )
    wanted = RequestEnergy(market_id="town", start_s=SLOT_S, duration_s=3_600, need_wh=8_999)
    asked = (await bob.submit("auction:request_energy", wanted, Request)).result
    where = {"market_id": "town", "slot_start_s": SLOT_S, "request_id": asked.request_id}
    await ann.submit("auction:place_offer", PlaceOffer(**where, energy_wh=8_999, price_nano_per_wh=FEED_IN))
    for at_s in (asked.until_s + 1, SLOT_S - 60):
        await market.clock.wait_until(at_s)


async def live(folder):
    homes = [Household(home=home, meter=meter, since=FIRST, until=FIRST) for home, meter in METERS.items()]
    town = make_town(folder / "town", homes)
    (town.path / "customers.yaml").write_text(f"{CUSTOMERS}  cleo: {{name: Cleo}}\n")
    async with opened(town) as market:
        await trade_there_and_back(market)
        kwh = {("AT1", 8): "0.001,0", ("AT2", 8): "0,0.001", ("AT3", 9): "1,0"}
        rows = [
            f"{FIRST}T{hour:02d}:00+01:00,{meter},{kwh.get((meter, hour), '0,0')}"
            for meter in METERS.values()
            for hour in range(24)
        ]
        (town.inbox / "day.csv").write_text("\n".join(["slot_start,home_id,load_kwh,pv_kwh", *rows]))
        await morning_after(market, FIRST)
        statements = {each.home: each for each in market.records.statements(0, 2**40)}
        unnamed = [replace(each, gain_cap=UNSET) for each in statements.values()]
        with pytest.raises(BillingError, match="changes 1 statements"):
            await settle(market.utility, unnamed)
        checks = await audit(market.utility, list(statements.values()))
        _, issued = await invoices_of(market, date(2024, 7, 5))
        proofs = {
            home: replace(await prove(market, home), invoice=latest_invoice(town, home, FIRST))
            for home in METERS
        }
        async with keeping_views(market) as keeper:
            await keeper.caught_up()
        with closing(open_views(town)) as views:
            portal = Portal(town, market.records, Views(views), None, market.clock.seconds, None)
            page = day_bill(portal, homes[1], FIRST)
        return SimpleNamespace(
            hash=town.ledger().genesis().hash,
            statements=statements,
            checks=checks,
            invoices={each.home: each for each in issued},
            proofs=proofs,
            page=page,
        )


@pytest.fixture(scope="module")
def day(tmp_path_factory):
    return asyncio.run(live(tmp_path_factory.mktemp("capped")))


@pytest.mark.long
def test_the_friend_is_paid_for_one_watt_hour_by_ledger_invoice_and_page(day):
    assert day.invoices["bob"].reconciliation.ledger_nano == day.page.total_nano == -TOP
    assert day.invoices["bob"].invoice.total_cents == 0
    assert [(line.way, line.energy_wh, line.amount_nano) for line in day.page.lines] == [("agreed", -1, -TOP)]


@pytest.mark.long
def test_audit_and_proofs_agree_with_all_bills(day):
    assert [each.wrong for each in day.checks] == [[], [], []]
    for home, proof in day.proofs.items():
        verdict = check_proof(proof, day.hash)
        assert (verdict.wrong, verdict.invoice_cents) == ([], day.invoices[home].invoice.total_cents)


@pytest.mark.long
def test_only_a_bill_that_the_cap_changes_states_it(day):
    assert [home for home, each in day.statements.items() if b"gain_cap" in encode(each)] == ["bob"]


@pytest.mark.long
def test_a_proof_cannot_hide_the_cap(day):
    proof = day.proofs["bob"]
    values = [each for each in proof.state.values if not each.key.startswith("gain_cap/")]
    hidden = replace(proof, state=replace(proof.state, values=values))
    with pytest.raises(ProofInvalid, match="lacks the ledger's record gain_cap"):
        check_proof(hidden, day.hash)
    [proven] = proof.periods
    unnamed = replace(proven, statement=replace(proven.statement, gain_cap=UNSET))
    assert "than the statement's" in check_proof(replace(hidden, periods=[unnamed]), day.hash).wrong[0]


async def test_days_are_opened_with_a_cap_that_has_no_margin_for_the_peak_price(tmp_path):
    town = make_town(tmp_path / "town")
    tariff = town.path / "tariff.yaml"
    tariff.write_text(tariff.read_text() + PEAK)
    async with opened(town) as market:
        ref = PeriodRef(organisation="town", slot_start_s=start_s(FIRST))
        assert await market.period(FIRST) is not None
        assert await read_gain_cap(market.utility, ref) == GainCap()


@pytest.mark.parametrize(
    ("is_on_network", "lacks_vote", "first_capped"), [(False, True, 2), (True, False, 9), (True, True, None)]
)
async def test_the_markets_of_a_network_begin_to_cap_gains_on_one_day(
    tmp_path, monkeypatch, is_on_network, lacks_vote, first_capped
):
    """The ledger's rules have been in force since 1 June, on which the days up to 8 June could be opened."""
    monkeypatch.setattr("market.service.duties.cap_switch.ALL_MARKETS_CAP", NEWEST_RULES + lacks_vote)
    with monkeypatch.context() as earlier_release:
        open_days_without_cap(earlier_release)
        async with opened(make_town(tmp_path / "town")) as market:
            if is_on_network:
                ledger = replace(market.settings.ledger, gateways=("node.example:7460",))
                market.settings = replace(market.settings, ledger=ledger)
            days = [date(2024, 6, day) for day in range(3, 13)]
            waiting = [day.day for day in days if await waits_for_partners(market, day)]
            assert not await waits_for_partners(market, FIRST), "a market's first day has the cap"
    assert waiting == list(range(3, first_capped or 13))
