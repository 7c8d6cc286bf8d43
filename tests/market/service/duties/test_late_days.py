"""Days that are opened after delivery, after a stop or from before the market's first start."""

from datetime import date, timedelta

import pytest

from chaincode.metering.records import GainCap, PeriodRef
from market.billing.bills.statement import read_gain_cap
from market.billing.invoicing.documents import read_issued
from market.office.documents.bill_proofs import sealed_tariff
from market.office.invoice_runs.run import preview_run, write_run
from market.readings.inbox import import_inbox
from market.service.duties.late_days import mark_missed_days_due
from market.storage.folder import Town
from market.tariffs.sealed import digest_of
from tests.market.office.invoice_runs.support import JULY_5, office_of, without_late_opening
from tests.market.service.duties import spot_market
from tests.market.service.duties.support import PLAIN_PRICES, june, town_of
from tests.market.service.town import (
    FIRST,
    OPENS,
    bill_of,
    make_town,
    morning_after,
    opened,
    start_s,
    write_readings,
    write_registers,
)

EARLY = OPENS - timedelta(days=85)


pytestmark = pytest.mark.long


async def test_a_day_before_the_first_start_is_shared_and_corrected(tmp_path):
    file = make_town(tmp_path / "town").path / "market.toml"
    text = file.read_text().replace(
        "# bill_closed_days_from = 2026-01-01", f"bill_closed_days_from = {EARLY}"
    )
    file.write_text(text)
    town = Town(file.parent)
    async with opened(town) as market:
        write_readings(town.inbox / "ann.csv", EARLY, meters=["AT1"])
        sunny = write_readings(town.inbox / "bob.csv", EARLY, meters=["AT2"], kwh="0,0.5")
        sunny.write_text(sunny.read_text().replace("load_kwh", "load_kwh,pv_kwh"))
        await morning_after(market, OPENS)
        shared, alone_nano = (
            await bill_of(market, "ann", EARLY),
            500 * market.tariff.prices(market.slots_of(EARLY)).utility.sum(),
        )
        assert 0 < shared.amount_nano < alone_nano
        ref = PeriodRef(organisation="town", slot_start_s=shared.slot_start_s)
        assert await read_gain_cap(market.utility, ref) == GainCap()
        write_readings(town.inbox / "again.csv", EARLY, meters=["AT1"], kwh="0.25")
        await morning_after(market, FIRST)
        assert 0 < (await bill_of(market, "ann", EARLY)).amount_nano < shared.amount_nano


MISSED = june(20)
SHARED = {"ann": 10 * (30 - 10) * 1.2, "bob": -10 * (6 + 10)}
"""Cents for 10 kWh from Bob to Ann. Each gets half of what sharing saves, which is 30 - 4 - 6 for a kWh."""


def stopped_town(tmp_path, tariff=PLAIN_PRICES):
    town = town_of(tmp_path, MISSED, MISSED, tariff)
    write_registers(town.inbox / "grid.csv", MISSED, AT1=(10, 0), AT2=(0, 10))
    return town


def totals(market):
    return {each.home: each.invoice.total_cents for each in read_issued(market.town.invoices)}


@pytest.mark.parametrize("back_on", [JULY_5, date(2024, 12, 5)])
async def test_the_invoices_wait_until_the_days_of_a_stop_are_shared(tmp_path, back_on):
    async with opened(stopped_town(tmp_path)) as market:
        import_inbox(market.town, market.records)
        await market.clock.wait_until(start_s(JULY_5) - 1)
        run = await write_run(office_of(market))
        assert [each.reasons for each in run.held] == [[f"{MISSED}: readings are not billed yet"]] * 2
        await morning_after(market, back_on)
        await write_run(office_of(market))
        assert totals(market) == SHARED


@pytest.mark.parametrize("is_archived", [False, True])
async def test_a_day_that_was_open_when_a_stop_of_months_began_is_shared(tmp_path, is_archived):
    town = town_of(tmp_path, FIRST, FIRST, PLAIN_PRICES)
    async with opened(town) as market:
        await market.clock.wait_until(start_s(date(2024, 9, 4)))
        if is_archived:
            await morning_after(market, date(2024, 9, 3))
        write_registers(town.inbox / "grid.csv", FIRST, AT1=(10, 0), AT2=(0, 10))
        import_inbox(town, market.records)
        assert (await write_run(office_of(market))).invoices == []
        await morning_after(market, date(2024, 9, 4))
        await write_run(office_of(market))
        assert totals(market) == ({"ann": 10 * 30 * 1.2, "bob": -10 * 6} if is_archived else SHARED)


async def test_a_day_that_an_earlier_release_has_passed_over_is_shared_after_the_upgrade(tmp_path):
    async with opened(stopped_town(tmp_path)) as market:
        with without_late_opening():
            await morning_after(market, june(30))
        await mark_missed_days_due(market)  # as at the start of the service
        assert (await preview_run(office_of(market))).invoices == []
        await morning_after(market, june(31))
        await write_run(office_of(market))
        assert totals(market) == SHARED


async def test_a_missed_day_that_an_invoice_has_billed_by_the_tariff_stays_so(tmp_path):
    async with opened(stopped_town(tmp_path)) as market:
        with without_late_opening():
            await morning_after(market, june(30))
            await write_run(office_of(market))
        write_registers(market.town.inbox / "better.csv", MISSED, AT1=(20, 0))
        await morning_after(market, june(31))
        assert await market.period(MISSED) is None
        await write_run(office_of(market))
        assert totals(market) == {"ann": 20 * 30 * 1.2, "bob": -10 * 6}


async def test_a_missed_day_waits_for_its_spot_prices_and_is_then_billed_like_an_open_one(tmp_path):
    on_time = june(2)
    town = town_of(tmp_path, on_time, MISSED, spot_market.TARIFF)
    spot_market.publish(town, on_time, prices=[200] * 24)
    for day in (on_time, MISSED):
        write_registers(town.inbox / f"{day}.csv", day, AT1=(10, 0), AT2=(0, 10))
    async with opened(town) as market:
        await morning_after(market, on_time)
        assert f"no spot prices for {MISSED}" in await morning_after(market, MISSED)
        assert await market.period(MISSED) is None
        spot_market.publish(town, MISSED, prices=[200] * 24)
        await morning_after(market, june(21))
        for home in ("ann", "bob"):
            late, usual = [await bill_of(market, home, day) for day in (MISSED, on_time)]
            assert late.amount_nano == usual.amount_nano
        alone_nano = 10_000 * market.town.tariff().prices(market.slots_of(MISSED)).utility[12]
        assert 0 < (await bill_of(market, "ann", MISSED)).amount_nano < alone_nano
        sealed = sealed_tariff(town, MISSED, town.spot_prices)
        assert (await market.period(MISSED)).tariff_digest == digest_of(sealed)
