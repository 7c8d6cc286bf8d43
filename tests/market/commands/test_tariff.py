"""`wattloom tariff`: what a clerk sees."""

import json
import re
from datetime import UTC, date, datetime, timedelta

import pytest

from market.tariffs.files import PUBLISHED, read_tariff
from market.tariffs.mistakes import ends_soon
from tests.market.commands.tariff_command import call
from tests.market.tariffs.spot_samples import SPOT_TARIFF, document, time_series


def test_every_published_tariff_is_listed_and_passes_its_check():
    listed = json.loads(call("list", "--json").stdout)
    assert len(listed) > 1
    for name in listed:
        warnings = json.loads(call("check", f"{name}+feed-in=7.8", "--json").stdout)["warnings"]
        assert [each for each in warnings if not each.startswith("the tariff end")] == []


def test_a_day_is_shown_from_each_change_of_price_to_the_next(tmp_path):
    file = tmp_path / "mine.yaml"
    night = '  - {name: Energy, part: energy, energy_from: utility, cents_per_kwh: 5, hours: "22:00-06:00"}\n'
    text = (PUBLISHED / "at-upper-austria-2025.yaml").read_text("utf-8")
    file.write_text(text.replace("charges:\n", "charges:\n" + night))
    shown = json.loads(call("show", file, "--at", "2025-07-01", "--json").stdout)
    assert [(each["from"], each["until"], each["from_utility"]) for each in shown["cents_per_kwh"]] == [
        ("00:00", "06:00", 14.08),
        ("06:00", "22:00", 24.08),
        ("22:00", "00:00", 14.08),
    ]


def test_list_and_check_say_that_a_published_tariff_has_ended():
    assert "2025-12-31 (ended)" in call("list").stdout
    checked = call("check", "at-upper-austria-2025")
    assert checked.exit_code == 0
    assert "the tariff ended on 2025-12-31" in checked.stderr


@pytest.mark.parametrize(
    ("today", "verb"), [(date(2026, 10, 31), None), (date(2026, 12, 31), "ends"), (date(2027, 1, 1), "ended")]
)
def test_the_end_of_a_tariff_is_reported_from_60_days_before(today, verb):
    warnings = ends_soon(read_tariff("de-leipzig-2026"), today)
    assert [str(each).split()[2] for each in warnings] == ([verb] if verb else [])


@pytest.mark.parametrize(("day", "is_warned"), [("2025-10-31", False), ("2025-12-01", True)])
def test_showing_a_day_near_the_end_of_a_published_tariff_warns(day, is_warned):
    shown = call("show", "at-upper-austria-2025", "--at", day)
    assert shown.exit_code == 0
    assert ("the tariff ends on 2025-12-31" in shown.stderr) == is_warned


def test_fixed_charges_are_shown_by_the_month_or_day_that_they_are_due_for():
    shown = call("show", "au-energyaustralia-2017", "--at", "2017-08-01").stdout
    assert " a day" in shown
    assert "0 a month" not in shown


def test_a_tariff_that_changes_the_past_does_not_replace_another(tmp_path):
    file = tmp_path / "new.yaml"
    text = (PUBLISHED / "at-upper-austria-2025.yaml").read_text("utf-8")
    file.write_text(text.replace("cents_per_kwh: 15.00", "cents_per_kwh: 16.00"))
    result = call("check", file, "--replaces", "at-upper-austria-2025")
    assert result.exit_code == 2
    assert "changes what was due on 2025-01-01" in result.stderr


@pytest.mark.parametrize(
    ("right", "wrong", "sentence"),
    [
        ("energy_from: any", "energy_from: all", "'all' is unknown; write one of any, neighbours, utility"),
        (
            "valid_from: 2025-01-01",
            "valid_from: 01.01.2025",
            "line 7, valid_from: is '01.01.2025'; write a day",
        ),
        ("currency: EUR", "", "lacks currency; add it"),
        ("charges:", "charges", "line 11: is not valid YAML"),
    ],
)
def test_a_mistake_in_a_tariff_is_reported_with_its_remedy(tmp_path, right, wrong, sentence):
    file = tmp_path / "mine.yaml"
    text = (PUBLISHED / "at-upper-austria-2025.yaml").read_text("utf-8")
    assert right in text
    file.write_text(text.replace(right, wrong, 1))
    result = call("check", file)
    assert result.exit_code == 2
    assert sentence in result.stderr


@pytest.fixture
def march(tmp_path):
    """Two homes in the month in which the clock changes, in UTC: Ann draws 0.4 kWh an hour, Bob feeds in."""
    start, lines = datetime(2025, 2, 28, 23, tzinfo=UTC), ["slot_start,home_id,load_kwh,pv_kwh"]
    for hour in range(31 * 24 - 1):
        when = (start + timedelta(hours=hour)).isoformat()
        lines += [f"{when},ann,0.4,0", f"{when},bob,0,0.1"]
    (tmp_path / "homes.csv").write_text("\n".join(lines) + "\n")
    return tmp_path / "homes.csv"


def test_a_month_of_readings_is_billed_by_the_tariffs_clock(march):
    bills = json.loads(
        call("bill", march, "--tariff", "at-upper-austria-2025", "--period", "2025-03", "--json").stdout
    )
    drawn_kwh = 0.4 * (31 * 24 - 1)
    assert bills["ann"]["lines"][0]["quantity"] == pytest.approx(drawn_kwh)
    assert bills["ann"]["total_cents"] == round(drawn_kwh * 24.08 * 1.2)
    assert bills["bob"]["total_cents"] == 0


def test_readings_that_lack_hours_of_the_tariffs_clock_are_refused_with_its_name(march):
    told = call("bill", march, "--tariff", "au-energyaustralia-2017", "--period", "2025-03").stderr
    assert "from 2025-03-01 00:00 on, by the clock of Australia/Sydney" in told


def test_one_home_sees_all_lines_of_its_bill(march):
    options = ("--tariff", "at-upper-austria-2025", "--period", "2025-03-30", "--home", "ann")
    shown = call("bill", march, *options).stdout
    assert "Electricity duty" in shown
    assert "9.200" in shown


@pytest.mark.parametrize(
    ("options", "sentence"),
    [
        (("--period", "March"), "write a month such as 2025-06"),
        (("--period", "2025-03", "--home", "eve"), "it has ann, bob"),
        (("--period", "2025-05"), "no rows"),
    ],
)
def test_a_bill_that_cannot_be_made_names_the_reason(march, options, sentence):
    result = call("bill", march, "--tariff", "at-upper-austria-2025", *options)
    assert result.exit_code == 2
    assert sentence in result.stderr


def test_a_day_is_shown_with_its_bidding_zone_and_both_hours_when_clocks_go_back(tmp_path):
    points = {position: position for position in range(1, 26)}
    series = time_series(points, day=date(2026, 10, 25), area="10YAT-APG------L")
    (tmp_path / "prices.xml").write_text(document(series))
    (file := tmp_path / "spot.yaml").write_text(SPOT_TARIFF.replace("prices.csv", "prices.xml"))
    shown = call("show", file, "--at", "2026-10-25").stdout
    assert "bidding zone AT" in shown
    assert re.search(r"02:00 \(UTC\+02:00\) +02:00 \(UTC\+01:00\)", shown)
    assert re.search(r"02:00 \(UTC\+01:00\) +03:00 ", shown)
    facts = json.loads(call("show", file, "--at", "2026-10-25", "--json").stdout)
    assert facts["bidding_zone"] == "AT"
    assert [(each["from"], each["start"]) for each in facts["cents_per_kwh"][2:4]] == [
        ("02:00", "2026-10-25T02:00+02:00"),
        ("02:00", "2026-10-25T02:00+01:00"),
    ]
