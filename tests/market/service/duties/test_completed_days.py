"""A day that the morning found incomplete is billed soon after the last home's readings have arrived."""

import asyncio
from datetime import timedelta

import pytest

from market.households.household import Household
from market.readings.inbox import import_inbox
from market.service.health.checks import town_checks
from market.service.run import run
from market.service.views import keeping_views
from market.storage.agenda import Duty
from market.storage.folder import SIMULATED
from tests.market.service.town import FIRST, HOMES, bill_of, make_town, opened, start_s, write_readings

SECOND = FIRST + timedelta(days=1)
BILLED_NANO = 19 * 100_000_000 + 5 * 175_000_000
"""Half a kWh in each hour of a day, of which five are dear."""


@pytest.fixture
def town(tmp_path):
    return make_town(tmp_path / "town", [*HOMES, Household(home="cid", meter="AT3")], chain_id=SIMULATED)


async def run_until(market, hour):
    """Do the duties up to an hour of the day after the first; the following day begins at 24."""
    until_s = start_s(SECOND) + hour * 3_600
    await run(market, from_s=start_s(SECOND), until_s=until_s, only=lambda event: event.duty != Duty.SESSION)


def deliver(town, *meters, kwh="0.5"):
    write_readings(town.inbox / f"{'-'.join(meters)}-{kwh}.csv", meters=meters, kwh=kwh)


def billed(market):
    return market.records.billed_homes(start_s(FIRST))


@pytest.mark.parametrize("hour", [9, 23])
async def test_a_day_is_billed_within_an_hour_after_the_last_homes_readings(town, hour):
    async with opened(town) as market:
        deliver(town, "AT1")
        await run_until(market, 8)
        deliver(town, "AT2")
        await run_until(market, hour)
        assert billed(market) == {"ann"}

        deliver(town, "AT3")
        await run_until(market, hour + 1)
        assert [(await bill_of(market, home)).amount_nano for home in ("bob", "cid")] == [BILLED_NANO] * 2
        assert market.records.last_of(Duty.BILL).note.startswith(
            f"added at {(hour + 1) % 24:02d}:00: 3 homes billed"
        )


@pytest.mark.parametrize("night", [0, 24])
async def test_nothing_is_billed_between_midnight_and_the_time_of_the_bills(town, night):
    async with opened(town) as market:
        await run_until(market, night + 1)
        deliver(town, "AT1", "AT2", "AT3")
        await run_until(market, night + 7)
        assert billed(market) == set()
        await run_until(market, night + 8)
        assert billed(market) == {"ann", "bob", "cid"}


@pytest.mark.parametrize("complete_at", [7, 9])
async def test_a_correction_waits_for_the_next_morning(town, complete_at):
    async with opened(town) as market:
        await run_until(market, complete_at)
        deliver(town, "AT1", "AT2", "AT3")
        await run_until(market, 10)
        deliver(town, "AT1", kwh="1.0")
        import_inbox(town, market.records)
        await run_until(market, 31)
        assert (await bill_of(market, "ann")).amount_nano == BILLED_NANO
        await run_until(market, 32)
        assert (await bill_of(market, "ann")).amount_nano == 2 * BILLED_NANO


async def test_a_restart_does_not_forget_the_awaited_day(town):
    async with opened(town) as market:
        await run_until(market, 9)
        clock = market.clock
    deliver(town, "AT1", "AT2", "AT3")
    async with opened(town, clock) as market:
        await run_until(market, 10)
        assert billed(market) == {"ann", "bob", "cid"}


async def test_the_check_does_not_fail_while_a_completed_day_waits_for_its_turn(town):
    def bills_check():
        return next(check for check in town_checks(town) if check.key == "market.bills")

    async with opened(town) as market, keeping_views(market) as keeper:
        await run_until(market, 9)
        await keeper.caught_up()
        assert f"{FIRST} (3 of 3 homes)" in (await asyncio.to_thread(bills_check)).sentence
        deliver(town, "AT1", "AT2", "AT3")
        import_inbox(town, market.records)
        check = await asyncio.to_thread(bills_check)
    assert check.state == "ok"
    assert check.sentence == f"the readings of {FIRST} are complete now, and are billed next"
