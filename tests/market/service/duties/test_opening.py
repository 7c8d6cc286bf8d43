"""Tariffs change and end, and the service is away: each day is billed as it was opened, or left out."""

import time
from datetime import date
from unittest.mock import patch

import pytest
from msgspec.structs import replace

from chaincode.accounts.records import Party
from chaincode.auction.messages import OpenMarket
from chaincode.registry.records import AgentIds, Mandates
from identity.certificates import Authority
from identity.credentials import SigningKey
from identity.parsing import parse
from identity.tls import TlsAuthority, TlsIdentity, renew_tls
from market.service.duties.opening import open_days, prepare
from market.service.run import run
from market.storage.agenda import WAITS
from market.storage.clock import ReplayClock
from market.storage.folder import SETTINGS, Town
from market.storage.ledger import running_ledger
from market.tariffs.files import read_tariff
from network.client import AsyncClient
from tests.market.service.duties.invoiced_month import invoices_of
from tests.market.service.duties.support import bill, june, open_on, state, town_of
from tests.market.service.town import FIRST, HOMES, OPENS, make_town, opened, start_s
from tests.market.simulation.replay.days import TARIFF
from wattloom import DAY_S

pytestmark = pytest.mark.long

DEARER = TARIFF.replace("kwh: 20}", "kwh: 30}")
SPELLED_OTHERWISE = "  - {name: ENERGY, part: energy, energy_from: utility, cents_per_kwh: 2}\n"
DISCOUNT = "  - {name: Discount, part: grid, energy_from: neighbours, cents_per_kwh: -1}\nfeed_in:"
DAY_CENTS, DEARER_DAY_CENTS = (19 * 20 + 5 * 35) / 2, (19 * 30 + 5 * 35) / 2
"""What half a kWh in each hour costs."""


async def test_a_restarted_service_leaves_no_refused_transaction_on_the_ledger(tmp_path):
    async with opened(town_of(tmp_path, june(8), june(9))) as market:
        with patch.object(AsyncClient, "submit", autospec=True, side_effect=AsyncClient.submit) as submit:
            await prepare(market)
    assert {call.args[1] for call in submit.call_args_list} <= {"accounts:set_credit_limit"}


async def test_a_price_that_comes_too_late_holds_from_the_next_day_that_is_opened(tmp_path):
    async with opened(town_of(tmp_path, june(8), june(9))) as market:
        state(market.town, DEARER)
        assert await open_on(market, 2) == ["the changed tariff holds from 2024-06-09 on"]
        await bill(market, 8, 9)
        _, issued = await invoices_of(market, date(2024, 7, 5))
    assert [each.invoice.net_cents for each in issued] == [DAY_CENTS + DEARER_DAY_CENTS] * 2


async def test_a_market_that_billed_by_a_file_which_is_refused_today_goes_on_with_its_prices(tmp_path):
    twice = DEARER.replace("charges:\n", f"charges:\n{SPELLED_OTHERWISE}")
    town = town_of(tmp_path, june(8), june(9), twice)
    town.tariffs.add(read_tariff(town.path / "tariff.yaml", stored=True), FIRST)  # as 861bf0a has kept it
    async with opened(town) as market:
        (note,) = await open_on(market, 2)
        await bill(market, 8, 9)
        _, issued = await invoices_of(market, date(2024, 7, 5))
    assert note.startswith("the old tariff stays: ")
    assert "both would be charged" in note
    assert [each.invoice.net_cents for each in issued] == [2 * (DEARER_DAY_CENTS + 24)] * 2


async def test_the_next_months_tariff_and_vat_leave_this_month_as_it_was(tmp_path):
    async with opened(town_of(tmp_path, june(30), june(31))) as market:
        state(market.town, DEARER.replace("2024-01-01", "2024-07-01").replace("percent: 20", "percent: 10"))
        await open_on(market, 28)
        await bill(market, 30, 31)
        await invoices_of(market, date(2024, 7, 5))
        _, issued = await invoices_of(market, date(2024, 8, 5))
    anns = [(each.invoice.net_cents, each.invoice.vat_percent) for each in issued if each.home == "ann"]
    assert anns == [(DAY_CENTS + 0.5, 20), (DEARER_DAY_CENTS + 0.5, 10)]


async def test_invoices_bill_a_day_that_was_opened_late_and_wait_for_one_without_readings(tmp_path):
    tariff = f"{TARIFF}fixed: [{{name: Meter, per_day: 1}}]"
    async with opened(town_of(tmp_path, june(8), june(11), tariff)) as market:
        await open_on(market, 9)
        await bill(market, 8, 9, 11)
        note, issued = await invoices_of(market, date(2024, 7, 5))
        assert "ann: 2024-06-10: the ledger has no bill" in note
        assert not issued
        await bill(market, 10)
        note, issued = await invoices_of(market, date(2024, 8, 5))
    assert "by hand" not in note
    assert [(each.left_out, each.tariff_days) for each in issued] == [([], [])] * 2
    assert issued[0].invoice.net_cents == 4 * (DAY_CENTS + 100)


async def test_a_tariff_that_is_extended_on_its_last_evening_loses_no_day(tmp_path):
    async with opened(town_of(tmp_path, OPENS, tariff=f"{TARIFF}valid_until: {OPENS}")) as market:
        notes = []
        await run(market, until_s=start_s(OPENS) + 12 * 3_600, told=lambda _, note: notes.append(note))
        assert f"the market is closed from {FIRST} on" in notes[-1]
        assert market.records.entries(WAITS) == []
        await run(market, until_s=start_s(OPENS) + 14 * 3_600, told=lambda *_: state(market.town, TARIFF))
        assert await market.period(FIRST) is not None


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("EUR", "USD"),
        ('"+01:00"', "Europe/Vienna"),
        ("percent: 20", "percent: 10"),
        ("01-01", "02-30"),
        ("feed_in:", DISCOUNT),
    ],
)
async def test_while_its_file_is_wrong_the_old_tariff_stays_also_after_a_stop(tmp_path, old, new):
    town = town_of(tmp_path)
    async with opened(town):
        state(town, DEARER.replace(old, new))
    async with opened(town) as market:
        [note] = await open_on(market, 2)
        assert note.startswith("the old tariff stays: ")
        assert (await market.period(june(9))).shortfall_nano_per_wh.values[0] == 200_000


@pytest.mark.parametrize(("old", "new"), [("2024-01-01", "2024-06-04"), ("feed_in:", DISCOUNT)])
async def test_a_market_starts_although_it_cannot_open_tomorrow(tmp_path, old, new):
    async with opened(town_of(tmp_path, tariff=TARIFF.replace(old, new))) as market:
        [note] = map(str, await open_days(market))
        assert note.startswith(f"the market is closed from {FIRST} on: ")


async def test_days_open_although_another_utility_has_order_books_of_the_market_s_name(tmp_path):
    town, clock = town_of(tmp_path), ReplayClock(start_s(OPENS) + 3_600)
    other = Authority.load(town.keys / "ca").issue_client(
        "other", role="utility", not_before_s=parse(town.member("utility").certificate).not_before_s
    )
    async with running_ledger(town, clock) as endpoint, endpoint.client(other) as client:
        await client.submit("accounts:open", Party(party_id=town.party("other")))
        await client.submit(
            "auction:open_market", OpenMarket(market_id=town.settings.market_id, gate_closure_s=600)
        )
    async with opened(town) as market:
        assert await market.period(FIRST) is not None
        assert await open_days(market) == []


@pytest.mark.parametrize("cents", [-1, 25])
async def test_a_feed_in_price_may_be_negative_or_above_the_purchase_price(tmp_path, cents):
    async with opened(town_of(tmp_path, tariff=TARIFF.replace("kwh: 6}", f"kwh: {cents}}}"))) as market:
        assert await open_days(market) == []
        assert (await market.period(june(8))).surplus_nano_per_wh.values == (cents * 10_000,)


async def test_a_tariff_that_the_ledger_refuses_is_not_kept(tmp_path, monkeypatch):
    async with opened(town_of(tmp_path)) as market:
        state(market.town, TARIFF.replace("feed_in:", DISCOUNT))
        with monkeypatch.context() as patch:  # as if the members had voted for a lower price cap
            patch.setattr("market.service.duties.opening.require_marketable", lambda _: None)
            assert "closed from 2024-06-09 on" in (await open_on(market, 2))[0]
        state(market.town, DEARER.replace("2024-01-01", "2024-07-01"))
        assert await open_days(market) == []


async def test_a_damaged_copy_holds_up_new_days_until_it_is_mended(tmp_path):
    async with opened(town_of(tmp_path)) as market:
        [copy] = market.town.tariffs.path.glob("*.yaml")
        state(market.town, DEARER)
        await open_on(market, 2)
        copy.write_text("[")
        state(market.town, TARIFF)
        assert copy.name in (await open_on(market, 3))[0]
        copy.write_text(TARIFF)
        assert await open_days(market) == []
        assert market.tariff.prices([start_s(june(10))]).utility.tolist() == [200_000]


async def test_a_sharing_key_is_mended_while_the_market_runs(tmp_path):
    path = town_of(tmp_path).path
    (path / SETTINGS).write_text((path / SETTINGS).read_text().replace("# sharing", "sharing"))
    (path / "sharing.yaml").write_text("inside_cents_per_kwh: 5")
    async with opened(Town(path)) as market:
        assert "choose inside_cents_per_kwh" in str((await open_days(market))[0])
        (path / "sharing.yaml").write_text("inside_cents_per_kwh: 10")
        assert await open_days(market) == []


async def test_the_ledgers_certificate_is_extended_at_the_start_and_at_noon(tmp_path):
    town = town_of(tmp_path)
    tls = town.ledger().tls_path

    def let_end(*, in_days):
        renew_tls(tls, TlsAuthority.load(tls), not_before_s=int(time.time()) - 9 * DAY_S, days=9 + in_days)
        return TlsIdentity.load(tls).certificate

    let_end(in_days=-1)
    async with opened(town) as market:
        ending = let_end(in_days=20)
        await run(market, until_s=start_s(OPENS) + 12 * 3_600)
    assert TlsIdentity.load(tls).certificate != ending


async def test_a_home_that_has_paired_before_its_registration_gets_no_hosted_agent(tmp_path):
    paired = replace(HOMES[0], own_agent=SigningKey.generate().public_key.spki.hex())
    async with opened(make_town(tmp_path / "town", [paired, HOMES[1]])) as market:
        asked = AgentIds(client_ids=[market.agent_key(home).client_id for home in ("ann", "bob")])
        found = await market.utility.evaluate("registry:read_mandates", asked, Mandates)
    assert [each is not None for each in found.mandates] == [False, True]
