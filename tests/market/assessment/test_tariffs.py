"""An assessment bills each home by the tariff and the feed-in price that the customer list gives it."""

import asyncio
import json
import random
from contextlib import closing
from datetime import datetime, timedelta, timezone

import pytest

from market.billing.invoicing.documents import read_issued
from market.commands.market.assess import assess
from market.meter_files.tables.table import DataError
from market.office.customers.home_table import read_home_table
from market.office.homes.importing import import_homes
from market.office.invoice_runs.run import write_run
from market.simulation.replay.run import replaying
from market.simulation.replay.town import open_town
from tests.market.billing.several_tariffs import SPOT_CENTS, TARIFFS
from tests.market.office.homes.importing import UTILITY
from tests.market.office.invoice_runs.support import office_of

pytestmark = pytest.mark.long

FIRST_HOUR = datetime(2026, 6, 1, tzinfo=timezone(timedelta(hours=1)))
HOURS = [FIRST_HOUR + timedelta(hours=hour) for hour in range(10 * 24)]
DAYS = 2  # the first eight are history
NOON_KWH = {"ann": 6, "bob": 2, "cleo": -4, "dan": -10, "eve": 5}
CUSTOMERS = """\
Zählpunkt;Name;Tarif;Einspeisevergütung
ann;Ann;Town;
bob;Bob;heat pump;
cleo;Cleo;;12,31
dan;Dan;;28,74
eve;Eve;Dynamic;
"""

# Cleo's 4 kWh meet a need of 8, so the session expects the highest price that suits the heat pump's tariff.
HIGHEST_CENTS, LOWEST_CENTS = 22 - 1.5, 12.31
LOCAL_CENTS = (3 * HIGHEST_CENTS + (HIGHEST_CENTS + LOWEST_CENTS) / 2) / 4
DAILY_SAVING_CENTS = {
    "ann": 3 * (29 - LOCAL_CENTS - 3),
    "bob": 1 * (22 - LOCAL_CENTS - 1.5),
    "cleo": 4 * (LOCAL_CENTS - 12.31),
    "dan": 0,
    "eve": 0,
}


def at_noon_kwh(meter, start):
    return NOON_KWH[meter] * (start.hour == 12)


def varying_kwh(meter, start):
    """Return a net energy that no forecast meets. The market has a surplus only in some hours."""
    chance = random.Random(f"{meter} {start}")
    usual_kwh = NOON_KWH[meter] / 2 * (10 <= start.hour < 15)
    if meter == "cleo" and start.hour > 12:
        usual_kwh *= 3
    return round(0.3 + usual_kwh * chance.uniform(0.1, 1), 3)


def assessed(folder, tariff=TARIFFS, customers=CUSTOMERS, net_kwh=at_noon_kwh, **options):
    readings = ((meter, start, net_kwh(meter, start)) for meter in NOON_KWH for start in HOURS)
    rows = (f"{meter},{start.isoformat()},{max(kwh, 0)},{max(-kwh, 0)}\n" for meter, start, kwh in readings)
    (folder / "meters.csv").write_text("meter,start,import_kwh,export_kwh\n" + "".join(rows))
    later = (FIRST_HOUR + timedelta(hours=hour) for hour in range(-3 * 24, 13 * 24))
    prices = (f"{start.isoformat()},{10 * SPOT_CENTS[start.hour]}\n" for start in later)
    (folder / "prices.csv").write_text("start,eur_per_mwh\n" + "".join(prices))
    (folder / "tariff.yaml").write_text(tariff)
    (folder / "customers.csv").write_text(customers, "utf-8")
    options["customers"] = folder / "customers.csv"
    assess([folder / "meters.csv"], str(folder / "tariff.yaml"), to=folder, **options)
    report = json.loads((folder / "assessment.json").read_bytes())
    return report | {"page": (folder / "assessment.html").read_text("utf-8")}


@pytest.fixture(scope="module")
def report(tmp_path_factory):
    return assessed(tmp_path_factory.mktemp("tariffs"), battery_kwh=5.0, jobs=1)


def test_todays_bills_follow_each_homes_prices_peak_and_standing_charge(report):
    standing_eur = 9 * DAYS / 30
    assert {home: each["bill"] for home, each in report["cases"]["today"]["homes"].items()} == pytest.approx(
        {
            "ann": DAYS * 6 * 0.29 + standing_eur,
            "bob": DAYS * 2 * 0.22 + 2 * 2,
            "cleo": DAYS * -4 * 0.1231 + standing_eur,
            "dan": DAYS * -10 * 0.2874 + standing_eur,
            "eve": DAYS * 5 * (-0.08 + 0.02 + 0.09) + standing_eur,
        },
        abs=0.006,
    )


def test_homes_share_at_the_narrowest_prices_and_those_outside_save_nothing(report):
    homes = report["cases"]["sharing"]["homes"]
    expected = {home: DAYS * cents / 100 for home, cents in DAILY_SAVING_CENTS.items()}
    assert {home: each["saving"] for home, each in homes.items()} == pytest.approx(expected, abs=0.006)


def test_no_case_changes_the_bill_of_a_home_outside(report):
    assert len(report["cases"]) == 6
    assert {
        case["homes"][home]["saving"] for case in report["cases"].values() for home in ("dan", "eve")
    } == {0}
    assert report["cases"]["peer-to-peer"]["local_kwh"] == pytest.approx(DAYS * 4, rel=0.1)


def test_the_report_has_each_tariffs_saving_and_the_utilitys_loss(report):
    tariffs = {each["name"]: each for each in report["tariffs"]}
    counts = {name: (each["homes"], each["homes_outside"]) for name, each in tariffs.items()}
    assert counts == {"Town": (3, 1), "Heat pump": (1, 0), "Dynamic": (1, 1)}
    margin_cents = 1 * (17 - LOCAL_CENTS)
    assert tariffs["Heat pump"]["cases"]["sharing"]["utility_loss"] == pytest.approx(
        DAYS * margin_cents / 100, abs=0.011
    )
    for name, case in report["cases"].items():
        by_tariff = [each["cases"][name] for each in tariffs.values()]
        assert sum(each["saving"] for each in by_tariff) == pytest.approx(case["total"]["saving"], abs=0.021)
        assert sum(each["utility_loss"] for each in by_tariff) == pytest.approx(
            case["utility_loss"], abs=0.031
        )
    assert "By tariff" in report["page"]
    assert "all have one tariff" not in report["page"]


def test_an_unknown_tariff_is_refused(tmp_path):
    with pytest.raises(DataError, match="has the unknown tariff Dynamik; add it under tariffs"):
        assessed(tmp_path, customers=CUSTOMERS.replace("Dynamic", "Dynamik"))


def test_with_one_tariff_the_lists_names_get_a_caution_and_its_feed_in_prices_count(tmp_path):
    report = assessed(tmp_path, TARIFFS.partition("tariffs:")[0])
    assert any("has tariffs such as Dynamic, but all homes are" in each for each in report["findings"])
    assert report["cases"]["today"]["homes"]["dan"]["bill"] == pytest.approx(DAYS * (-2.874 + 0.3), abs=0.006)


async def invoiced_cents(folder, kind):
    """Run a market on the files of an assessment, and return its invoices' totals by meter."""
    replayed = open_town(
        folder / "town",
        folder / "meters.csv",
        days=DAYS,
        tariff=str(folder / "tariff.yaml"),
        most_homes=len(NOON_KWH),
        kind=kind,
        battery_kwh=0,
        meter_only=True,
    )
    town = replayed.town
    (town.path / "customers.yaml").write_text(UTILITY)
    with closing(town.records()) as records:
        table = read_home_table(folder / "customers.csv")
        today = replayed.first - timedelta(days=1)
        result = import_homes(town, records, table, today=today, now_s=replayed.start_s, apply=True)
        assert result.is_applied, result.faults
        meters = {each.home: each.meter for each in records.households()}
    async with replaying(replayed) as simulation:
        await simulation.run_until(replayed.end_s, lambda *_: None)
        for home in meters:  # so that the month is complete
            simulation.market.records.change_household(home, since=replayed.first, until=HOURS[-1].date())
        await simulation.market.clock.wait_until(int((FIRST_HOUR + timedelta(days=34)).timestamp()))
        run = await write_run(office_of(simulation.market))
    assert run.held == []
    return {meters[each.home]: each.invoice.total_cents for each in read_issued(town.invoices)}


@pytest.mark.parametrize("kind", ["sharing", "peer-to-peer"])
def test_a_running_market_invoices_each_home_what_the_assessment_says(tmp_path, kind):
    case = assessed(tmp_path, net_kwh=varying_kwh, jobs=1)["cases"][kind]
    assert case["total"]["saving"] > 0.5
    expected_cents = {meter: 100 * each["bill_with_vat"] for meter, each in case["homes"].items()}
    assert asyncio.run(invoiced_cents(tmp_path, kind)) == pytest.approx(expected_cents, abs=1.001)
