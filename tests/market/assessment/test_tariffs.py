"""An assessment bills each home by the tariff and the feed-in price that the customer list gives it."""

import json
from datetime import datetime, timedelta, timezone

import pytest

from market.commands.market.assess import assess
from market.data.tables.table import DataError
from tests.market.billing.several_tariffs import SPOT_CENTS, TARIFFS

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


def assessed(folder, tariff=TARIFFS, customers=CUSTOMERS, **options):
    rows = (
        f"{meter},{start.isoformat()},{max(kwh, 0)},{max(-kwh, 0)}\n"
        for meter, noon_kwh in NOON_KWH.items()
        for start in HOURS
        for kwh in [noon_kwh if start.hour == 12 else 0]
    )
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
