"""Each day is billed by the prices that held on it, through the service's own loop with stops and pauses."""

from datetime import date

import pytest

from market.billing.invoicing.documents import read_issued
from market.office.documents.bill_proofs import latest_invoice
from market.office.invoice_runs.months import InvoiceRunContext
from market.office.invoice_runs.run import write_run
from market.service.health.files import check_files
from market.service.health.moment import CheckMoment
from market.service.run import run
from market.storage.clock import ReplayClock
from market.storage.folder import Town
from market.tariffs.stored_prices import Origin, Stage
from tests.market.service.duties.priced_days import at, fixed, serve, spot
from tests.market.service.duties.support import june, state, town_of
from tests.market.service.town import FIRST, ZONE, opened, write_readings
from tests.market.tariffs.spot_samples import table

pytestmark = pytest.mark.long


def publish(town, days, eur_per_mwh=300, name="prices.csv"):
    (town.path / name).write_text(table({june(day): [eur_per_mwh] * 24 for day in days}, ZONE))


def deliver(town, days):
    for day in map(june, days):
        write_readings(town.inbox / f"{day}.csv", day, kwh="1")


async def restart(town, at_s, until_s):
    async with opened(town, ReplayClock(at_s)) as market:
        return await serve(market, until_s)


def net_cents(town, home="ann"):
    return [each.invoice.net_cents for each in read_issued(town.invoices) if each.home == home]


@pytest.mark.parametrize("away", ["stopped", "paused"])
async def test_a_new_tariff_holds_from_its_day_although_the_service_is_away(tmp_path, away):
    """21 days of 24 kWh: nine at 20 cents, and twelve at 30, of which the ledger has opened none."""
    town = town_of(tmp_path, june(2), june(22), fixed(20))
    async with opened(town) as market:
        state(town, fixed(30, june(11)))
        deliver(town, range(2, 23))
        await serve(market, *((at(1, 12),) if away == "stopped" else (at(35, 9), {at(1, 12): at(35, 8.5)})))
    if away == "stopped":
        await restart(town, at(35, 8.5), at(35, 9))
    assert net_cents(town) == [9 * 24 * 20 + 12 * 24 * 30] == [12_960]


@pytest.mark.parametrize(
    ("seen", "unseen", "cents"),
    [
        (None, fixed(30, june(10)), [20, 20, 30, 30]),
        (None, fixed(30, june(3)), [20, 30, 30, 30]),
        (None, fixed(30), [20, 20, 20, 20]),
        (fixed(30), None, [20, 30, 30, 30]),
        (fixed(30, june(10)), fixed(40, june(11)), [20, 20, 30, 40]),
        (fixed(30, june(10)), fixed(40, june(60)), [20, 20, 30, 30]),
        (fixed(30, june(10)), "[", [20, 20, 30, 30]),
    ],
    ids=["named", "too late", "no day", "no day, seen", "two", "next waits", "broken since"],
)
async def test_a_file_that_is_changed_before_or_during_a_stop_reaches_no_day_before_its_own(
    tmp_path, seen, unseen, cents
):
    """The service stops on the evening of 1 June, with 8 June open; `cents` are of that day and the next."""
    town = town_of(tmp_path, tariff=fixed(20))
    async with opened(town) as market:
        await run(market, from_s=at(1, 12), until_s=at(1, 14), told=lambda *_: state(town, seen or fixed(20)))
    state(town, unseen or seen)
    async with opened(town, ReplayClock(at(20, 9))):
        prices = town.tariff().prices([at(day, 0) for day in range(8, 12)])
    assert (prices.utility // 10_000).tolist() == cents


async def test_a_clerks_run_follows_the_file_without_the_service_and_no_later_file_alters_it(tmp_path):
    town = town_of(tmp_path, june(9), june(10), fixed(20))
    async with opened(town) as market:
        deliver(town, (9, 10))
        await serve(market, at(2, 8))
        state(town, fixed(30, june(10)))
        await market.clock.wait_until(at(33, 9))
        office = InvoiceRunContext(town, market.records, market.utility, market.member("bank"), at(33, 9))
        await write_run(office)
        assert net_cents(town) == []  # the invoices wait until the service has opened the missed days
        state(town, fixed(50, june(11)))
        await write_run(office)
        await serve(market, at(35, 9), {at(2, 9): at(35, 8.5)})
    assert net_cents(town) == [24 * (20 + 30)]
    assert town.tariffs.first_days() == [FIRST, june(10), date(2024, 7, 1)]


async def test_after_a_pause_of_four_days_the_ledger_bills_by_the_prices_in_the_file(tmp_path):
    town = town_of(tmp_path, june(2), june(4), spot())
    publish(town, range(2, 8))
    async with opened(town) as market:
        deliver(town, (2, 3, 4))
        await serve(market, at(5, 13), {at(1, 12): at(5, 19)})
        assert [(await market.period(june(day))).shortfall_nano_per_wh.values for day in (2, 3, 4)] == [
            (300_000,)
        ] * 3
        await serve(market, at(35, 9), {at(5, 14): at(35, 8.5)})
    assert net_cents(town) == [3 * 24 * 30] == [2_160]


async def test_no_day_is_billed_while_its_prices_cannot_be_set(tmp_path):
    town = town_of(tmp_path, june(3), june(3), spot())
    publish(town, range(2, 8))
    async with opened(town) as market:
        deliver(town, [3])
        (town.spot_prices.path / f"{june(3)}{Stage.PENDING}").write_text("x")
        notes = await serve(market, at(4, 8), {at(1, 12): at(4, 8)})
        assert "no bills: its spot prices are not set" in notes[-1]
        town.spot_prices.forget(june(3), Stage.PENDING)
        notes = await serve(market, at(5, 8))
    assert "2024-06-03: 2 homes billed, 2 by their meters, 14.40 in all" in "".join(notes)


async def test_prices_that_come_after_the_invoice_correct_it(tmp_path):
    town = town_of(tmp_path, june(2), june(3), spot())
    publish(town, [2])
    async with opened(town) as market:
        deliver(town, (2, 3))
        await serve(market, at(35, 9), {at(4, 8): at(35, 8)})
        publish(town, [2, 3])
        await serve(market, at(36, 9))
        (town.path / "prices.csv").unlink()
        await serve(market, at(37, 9))
    assert net_cents(town) == [960, 1_440]
    assert town.spot_prices.read(june(3)).origin is Origin.FALLBACK
    last = read_issued(town.invoices)[-1]
    assert last.late_price_days == [june(3)]
    assert (last.reconciliation.late_prices_nano, last.reconciliation.rounding_nano) == (480 * 10**7, 0)
    assert latest_invoice(town, "ann", FIRST).off_ledger


async def test_late_prices_leave_each_neighbour_its_rebate(tmp_path):
    """Ann draws 2 kWh an hour, and Bob feeds in 1. The fallback lets a shared kWh save 4 cents."""
    town = town_of(tmp_path, FIRST, FIRST, spot() + "\nfeed_in: [{spot_factor: 1, cents_per_kwh: -4}]")
    async with opened(town) as market:
        rows = [f"{FIRST}T{hour:02d}:00+01:00,{row}" for row in ("AT1,2,0", "AT2,0,1") for hour in range(24)]
        (town.inbox / "day.csv").write_text("\n".join(["slot_start,home_id,import_kwh,export_kwh", *rows]))
        await serve(market, at(3, 8), {at(1, 12): at(3, 8)})
        publish(town, [2], eur_per_mwh=-50)
        await serve(market, at(35, 9), {at(3, 12): at(35, 8)})
    ann, bob = read_issued(town.invoices)
    assert ann.rebate_nano == 30 * 10**7
    assert bob.rebate_nano == (24 * 4 - 30) * 10**7
    assert ann.invoice.net_cents == 48 * -5 - 30
    assert bob.invoice.income_cents == -24 * (-5 - 4) - 66
    assert ann.reconciliation.rounding_nano == bob.reconciliation.rounding_nano == 0


async def test_a_tariff_that_begins_later_does_not_lend_its_source_to_earlier_days(tmp_path):
    town = town_of(tmp_path, tariff=spot())
    publish(town, [2])
    publish(town, [2], 999, "other-zone.csv")
    async with opened(town) as market:
        state(town, spot(june(20)).replace("prices.csv", "other-zone.csv"))
        await serve(market, at(1, 12))
        assert (await market.period(FIRST)).shortfall_nano_per_wh.values == (300_000,)


async def test_a_restored_market_finds_the_substitute_that_the_ledger_has(tmp_path):
    town = town_of(tmp_path, tariff=spot())
    async with opened(town) as market:
        opening = town.spot_prices.read(FIRST, Stage.PROVISIONAL)
        await serve(market, at(1, 18))
    town.spot_prices.forget(FIRST, Stage.FINAL)
    town.spot_prices.write(FIRST, Stage.PROVISIONAL, opening)
    publish(town := Town(town.path), [2])
    await restart(town, at(2, 7), at(2, 8))
    assert town.spot_prices.read(FIRST).origin is Origin.FALLBACK
    assert set(town.spot_prices.read(FIRST, Stage.LATE).nano_per_wh) == {300_000}


async def test_a_check_warns_four_hours_ahead_and_a_second_source_ends_that(tmp_path):
    town = town_of(tmp_path, tariff=spot())
    publish(town, [1])

    def check(hour):
        moment = CheckMoment(town, at(1, hour), is_served=True, service=None, last=None)
        return next(each for each in check_files(moment) if each.name.endswith("spot_prices"))

    async with opened(town) as market:
        await run(market, from_s=at(1, 11), until_s=at(1, 14))
        assert check(13.9).state == "ok"
        assert (check(14).state, check(14).sentence) == (
            "warning",
            "no prices for 2024-06-02 yet; at 18:00 it gets a substitute",
        )
        publish(town, [2], name="other.csv")
        state(town, spot().replace("prices.csv,", "prices.csv, second_prices: other.csv,"))
        await run(market, until_s=at(1, 15))
        assert (await market.period(FIRST)).shortfall_nano_per_wh.values == (300_000,)
        assert check(15).state == "ok"
        await run(market, until_s=at(2, 18))
    assert "until the prices of 2024-06-03 come" in check(42).sentence
