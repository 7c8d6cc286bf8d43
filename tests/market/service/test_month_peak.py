"""A running market steers a car across the end of a month, and invoices the peak that the family saw."""

from contextlib import asynccontextmanager, closing
from datetime import date, datetime
from decimal import Decimal
from unittest.mock import Mock, patch

import pytest

from market.billing.invoicing.documents import invoices_of
from market.households.devices import HomeCar
from market.households.household import Household
from market.households.readings import Reading, Source
from market.portal.app import create_app
from market.portal.context import Portal
from market.portal.home.agent_api import _peak_wh
from market.portal.money.home_bills import slot_figures
from market.read_model.views import Views
from market.service.views import open_views
from market.simulation.replay.houses import MeasuredHouses
from market.simulation.replay.run import simulating
from market.simulation.sample_homes.measurements import read_homes
from market.users.user_accounts import Accounts, Role
from tests.market.portal.conftest import PASSWORD, QUICK_HASH
from tests.market.portal.request_street import DAY, request_street
from tests.market.portal.request_street import TARIFF as STREET_TARIFF
from tests.market.service.duties.invoiced_month import CUSTOMERS
from tests.market.service.duties.invoiced_month import invoices_of as write_due_invoices
from tests.market.service.town import ZONE, make_town, morning_after, start_s, write_registers
from tests.market.simulation.replay.days import TARIFF, write_days

SINCE, JULY, UNTIL = date(2024, 6, 28), date(2024, 7, 1), date(2024, 7, 2)
PEAK = "peak: [{name: Capacity, per_kw_month: 3.37, least_kw: 2.5}]\n"
HOUR_S = 3_600


def invoiced_peaks(town, home):
    """Return the kW and the amount in nano of each peak line on a home's invoices."""
    lines = [line for issued in invoices_of(town.invoices, home) for line in issued.invoice.charges]
    return [(line.quantity, line.amount_nano) for line in lines if line.part == "peak"]


def as_invoiced(peak):
    return Decimal(peak["billed_w"]) / 1_000, round(peak["charge_nano"] / 1.2)


@asynccontextmanager
async def running(town, houses):
    """Start the service where it was stopped. Yield it, and a function that runs it and shows Ann's peak."""
    async with simulating(town, houses, start_s=start_s(SINCE) - 23 * HOUR_S) as simulation:
        market = simulation.market
        with closing(open_views(town)) as views, closing(Accounts(town.accounts_url)) as accounts:
            now_s = Mock(return_value=market.clock.seconds())
            portal = Portal(town, market.records, Views(views), accounts, now_s, lambda: None)
            browser = create_app(portal).test_client()

            async def peak_at(at_s, *, early_s=0):
                """With `early_s`, the page's clock is still in the slot that has just been stored."""
                await simulation.run_until(at_s, lambda *_: None)
                now_s.return_value = at_s - early_s
                browser.post("/sign-in", data={"name": "ann", "password": PASSWORD})
                return browser.get("/today.json").json["peak"]

            yield market, peak_at


async def test_a_car_is_steered_over_a_restart_and_a_new_month_to_the_peak_that_the_family_saw(tmp_path):
    data = write_days(tmp_path / "data", days=9, homes=2, start=datetime(2024, 6, 26, tzinfo=ZONE))
    houses = MeasuredHouses(read_homes(data / "homes.csv", days=9))
    ann = Household(home="ann", meter="h1", since=SINCE, until=UNTIL)
    town = make_town(tmp_path / "town", [ann, Household(home="bob", meter="h0", since=SINCE, until=UNTIL)])
    (town.path / "tariff.yaml").write_text(TARIFF + PEAK)
    (town.path / "customers.yaml").write_text(CUSTOMERS)
    with closing(town.records()) as records:  # an agent steers once it knows a day of the home
        usual = Reading(net_wh=[400] * 24, load_wh=[400] * 24, sun_wh=[0] * 24)
        records.put_readings(start_s(SINCE) - 48 * HOUR_S, {"ann": usual}, source=Source.LIVE)
    with (
        closing(Accounts(town.accounts_url)) as accounts,
        patch("market.users.user_accounts.generate_password_hash", QUICK_HASH),
    ):
        accounts.accept(accounts.invite(Role.HOME, "ann", now_s=0), "ann", PASSWORD, now_s=0)

    async with running(town, houses) as (market, peak_at):
        await peak_at(start_s(SINCE) + 12 * HOUR_S)
        market.records.change_household("ann", car=HomeCar(need_kwh=40, power_kw=11))
        before_restart = await peak_at(start_s(JULY) - 2 * HOUR_S)
    async with running(town, houses) as (market, peak_at):
        after_restart = await peak_at(start_s(JULY) - HOUR_S)
        paid_peak_w = market.records.plans("ann")["ann"].course.car.paid_peak_w
        in_june = await peak_at(start_s(JULY), early_s=1)
        at_midnight = await peak_at(start_s(JULY))
        new_paid_peak_w = market.records.plans("ann")["ann"].course.car.paid_peak_w
        in_july = await peak_at(start_s(UNTIL) + 24 * HOUR_S, early_s=1)
        await peak_at(start_s(UNTIL) + 36 * HOUR_S)
        days = market.records.readings(start_s(JULY), start_s(UNTIL) + 1, source=Source.LIVE, home="ann")
        await write_due_invoices(market, date(2024, 8, 5))

    assert after_restart["power_w"] >= before_restart["power_w"] > 3_000
    assert in_june["power_w"] < 4_500  # at the weekend, the car leaves three hours later
    assert paid_peak_w == pytest.approx(after_restart["power_w"])
    assert (at_midnight["power_w"], at_midnight["billed_w"], new_paid_peak_w) == (0, 2_500, 2_500)
    assert invoiced_peaks(town, "ann") == [as_invoiced(in_june), as_invoiced(in_july)]
    assert 4_500 < in_july["power_w"] < 5_300  # 40 kWh in 9 of the 10 cheap hours, beside about 0.4 kW
    assert [day["ann"].car_wh[6] >= 39_990 for day in days.values()] == [True, True]


@pytest.mark.parametrize(
    ("energy_from", "both_registers", "peak_kw"),
    [("any", "false", 5), ("any", "true", 7), ("utility", "true", 4)],
)
def test_the_page_counts_the_same_energy_as_the_invoice(tmp_path, energy_from, both_registers, peak_kw):
    """At noon, Ann's meter counts 7 kWh of import and 2 kWh of export, and Bob gives her 3 kWh."""
    peak = PEAK.replace("}]", f", energy_from: {energy_from}}}]")
    tariff = f"{STREET_TARIFF}{peak}bill_both_registers: {both_registers}\n"
    with request_street(tmp_path / "town", tariff=tariff) as street:
        town = street.market.town
        write_registers(town.inbox / "day.csv", DAY, ANN=(7, 2), BOB=(0, 3), CID=(0, 0))
        street._follow(morning_after(street.market, DAY))
        [bill] = street.portal.views.bills(town.party("ann"), start_s(DAY), start_s(DAY) + 1)
        neighbours_wh = slot_figures(street.portal, "ann", bill).neighbours_wh
        for_agent_wh = _peak_wh(
            street.portal, street.market.records.household("ann"), start_s(DAY), neighbours_wh
        )
        street.market.records.change_household("ann", until=date(2024, 6, 4))
        shown = street.browser("ann").get("/today.json").json["peak"]
        street.market.records.change_household("ann", until=DAY)
        street._follow(write_due_invoices(street.market, date(2024, 7, 5)))
    assert max(for_agent_wh) == 1_000 * peak_kw
    assert (shown["power_w"], shown["start_s"]) == (1_000 * peak_kw, start_s(DAY) + 12 * HOUR_S)
    assert invoiced_peaks(town, "ann") == [as_invoiced(shown)]
