"""A town under a spot tariff: prices come in time, late or never, and the service stops in between."""

import json
import os
import sys
from contextlib import closing
from datetime import date
from fractions import Fraction

import pytest
from typer.testing import CliRunner

from chaincode.auction.messages import SlotRef
from chaincode.auction.records import Tariff as BookTariff
from market.commands.market.main import app
from market.service.duties.registration import usual_mandate
from market.service.duties.spot_prices import set_prices
from market.service.run import run
from market.storage.agenda import WAITS, Duty, Event
from market.tariffs.stored_prices import Origin, StoredPrices
from network.client import Refused
from tests.market.billing.papers import table_rows
from tests.market.service.duties.invoiced_month import invoices_of
from tests.market.service.duties.spot_market import EUR_PER_MWH, TARIFF, at, publish
from tests.market.service.duties.support import june, open_on, state, town_of
from tests.market.service.town import FIRST, HOMES, OPENS, morning_after, opened, start_s, write_readings

FALLBACK = 103_000 + 85_000
"""Nano per Wh from the utility at the fallback price."""


async def prices_of(market, day):
    return (await market.period(day)).shortfall_nano_per_wh.values


async def session_notes(market, until_s):
    """Run the service, at first from a little before noon; return what it says of sessions."""
    heard, from_s = [], at(market.day(until_s), 11)
    await market.clock.wait_until(from_s)
    await run(
        market, from_s=from_s, until_s=until_s, told=lambda event, note: heard.append((event.duty, note))
    )
    return [note for duty, note in heard if duty is Duty.SESSION]


async def book_of(market, day):
    slot = SlotRef(market_id="town", slot_start_s=start_s(day))
    return await market.utility.evaluate("auction:read_tariff", slot, BookTariff)


async def test_the_session_and_the_order_book_wait_for_prices_which_are_set_once(tmp_path):
    async with opened(town_of(tmp_path, tariff=TARIFF)) as market:
        assert await prices_of(market, june(8)) == (FALLBACK,)
        publish(market.town, OPENS)
        notes = await session_notes(market, at(OPENS, 13))
        assert notes[-1].endswith("prices.csv lacks that day; the session waits until 18:00")
        with pytest.raises(Refused, match="NOT_FOUND"):
            await book_of(market, FIRST)
        publish(market.town, FIRST, june(3))
        [note] = await session_notes(market, at(OPENS, 14))
        assert note.endswith("2024-06-02 goes by the exchange's spot prices")
        assert not market.records.entries(WAITS)
        publish(market.town, FIRST, prices=[1] * 24)
        await session_notes(market, at(OPENS, 15))
        assert (await prices_of(market, FIRST))[11:13] == (64_400, -430_000)
        assert (await book_of(market, FIRST)).feed_in_nano_per_wh[12] == -510_000
        assert (await market.period(june(3))).provisional
        assert market.tariff.nearest(market.slots_of(june(3))).spot[12] == -500_000


@pytest.mark.skipif(sys.platform != "linux", reason="other systems take only valid file names")
async def test_a_file_with_a_latin_1_name_among_the_prices_stops_no_duty(tmp_path):
    town = town_of(tmp_path, tariff=TARIFF.replace("prices.csv", "prices"))
    (town.path / "prices").mkdir()
    (town.path / "prices" / os.fsdecode(b"M\xe4rz.pdf")).touch()
    async with opened(town) as market:
        [note] = await session_notes(market, at(OPENS, 12))
        assert "M?rz.pdf: is passed over" in note


def test_the_journal_takes_any_note(tmp_path):
    with closing(town_of(tmp_path).records()) as records:
        records.note(Event(1, Duty.BILL, 0, 1), WAITS, "M\udce4rz\0")
        assert records.last_entry().note == "M?rz?"


@pytest.mark.long
@pytest.mark.parametrize(("rule", "price"), [("previous-day", -430_000), ("fallback", FALLBACK)])
async def test_prices_that_do_not_come_are_replaced_by_the_tariffs_rule(tmp_path, rule, price):
    tariff = TARIFF.replace("prices.csv,", f"prices.csv, if_missing: {rule}, wait_until: '15:00',")
    async with opened(town_of(tmp_path, tariff=tariff)) as market:
        publish(market.town, FIRST)
        notes = await session_notes(market, at(FIRST, 14))
        assert notes[-1].endswith("waits until 15:00")
        [note] = await session_notes(market, at(FIRST, 15))
        assert (
            f"2024-06-03 goes by the {'fallback' if rule == 'fallback' else 'spot prices of the prev'}"
            in note
        )
        assert (await prices_of(market, june(3)) * 24)[12] == price
    facts = json.loads(CliRunner().invoke(app, ["status", str(market.town.path), "--json"]).stdout)
    assert facts["spot_prices"] == f"set up to 2024-06-03; not the exchange's on 2024-06-03 ({rule})"


@pytest.mark.long
async def test_an_invoice_has_one_line_with_the_weighted_mean_and_its_table_every_slot(tmp_path):
    """The service is away until the morning after each day; the second day has no prices at all."""
    tariff = TARIFF.replace("prices.csv,", "prices.csv, if_missing: fallback,")
    async with opened(town_of(tmp_path, FIRST, june(3), tariff)) as market:
        publish(
            market.town,
            FIRST,
            prices=[price + more for price in EUR_PER_MWH for more in (-3, 1, 1, 1)],
            step=1,
        )
        for day in (FIRST, june(3)):
            await market.clock.wait_until(at(day, 30))
            await set_prices(market)
            write_readings(market.town.inbox / f"{day}.csv", day)
            await morning_after(market, day)
        (market.town.path / "prices.csv").unlink()
        _, [ann, _] = await invoices_of(market, date(2024, 7, 5))
    spot = [Fraction(str(price)) / 1_000 for price in [*EUR_PER_MWH, *[100] * 24]]
    prices = [round(price * Fraction("1.03") + Fraction("0.015") + Fraction(1, 10**9), 6) for price in spot]
    [line] = [each for each in ann.invoice.charges if each.part == "energy"]
    assert (line.name, line.quantity, line.price) == ("Energy, spot price", 24, None)
    assert Fraction(line.amount_nano, 10**9) == sum(prices) / 2
    assert float(line.mean_price) == pytest.approx(sum(prices) / 48)
    rows = table_rows(market.town.invoices / "2024-06/ann-1.csv.gz")
    assert [(Fraction(row["spot_price"]), Fraction(row["energy_price"])) for row in rows] == [
        *zip(spot, prices, strict=True)
    ]


@pytest.mark.long
@pytest.mark.parametrize("step", ["submit", "finish"])
async def test_a_stop_while_prices_are_set_leaves_town_and_ledger_with_the_same(tmp_path, monkeypatch, step):
    def stop(*_):
        raise InterruptedError

    town = town_of(tmp_path, tariff=TARIFF)
    async with opened(town) as market:
        publish(town, FIRST)
        await market.clock.wait_until(at(OPENS, 13))
        with monkeypatch.context() as patch:
            patch.setattr(type(market.utility) if step == "submit" else StoredPrices, step, stop)
            with pytest.raises(InterruptedError):
                await set_prices(market)
    publish(town, FIRST, prices=[1] * 24)
    async with opened(town) as market:
        assert await set_prices(market) == []
        assert (await prices_of(market, FIRST))[12] == -430_000
        assert tuple(town.tariff().prices(market.slots_of(FIRST)).utility) == await prices_of(market, FIRST)


@pytest.mark.long
async def test_a_town_changes_to_spot_prices_and_back_and_a_source_is_mended_at_once(tmp_path):
    town = town_of(tmp_path)
    fixed = (town.path / "tariff.yaml").read_text()
    async with opened(town) as market:
        state(town, TARIFF.replace("prices.csv", "mistyped.csv"))
        await open_on(market, 2)
        state(town, TARIFF.replace("cents_per_kwh: 10", "cents_per_kwh: 30"))
        await open_on(market, 3)
        publish(town, june(9))
        await market.clock.wait_until(at(june(8), 13))
        await set_prices(market)
        state(town, fixed)
        await open_on(market, 8)
        assert town.spot_prices.read(june(9)).origin is Origin.EXCHANGE
        assert town.spot_prices.waiting_days() == [june(10)]
        for day in map(june, range(8, 12)):
            by_town = town.tariff().prices(market.slots_of(day)).utility
            assert tuple(by_town) == (await prices_of(market, day) * 24)[:24]


def test_an_agent_may_trade_at_the_prices_of_a_spot_tariff(tmp_path):
    tariff = town_of(tmp_path, tariff=TARIFF.replace("kwh: 10", "kwh: -9")).tariff()
    mandate = usual_mandate(HOMES[0], tariff, now_s=start_s(FIRST))
    assert mandate.lowest_nano_per_wh <= -510_000 < 4_000_000 <= mandate.highest_nano_per_wh
