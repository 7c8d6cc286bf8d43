"""Tariff files as clerks write them: read as they were meant, or refused with line, field and remedy."""

import json
import unicodedata
from contextlib import nullcontext
from datetime import date

import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from market.local_time import day_start_s
from market.tariffs.cautions import current_cautions
from market.tariffs.files import read_tariff
from market.tariffs.history import TariffHistory
from market.tariffs.invoice_lines import Delivered, make_invoice
from market.tariffs.mistakes import doubts
from market.tariffs.tariff import TariffError
from market.tariffs.unit_slips import require_cents
from tests.market.commands.tariff_command import call
from tests.market.tariffs.samples import ENERGY, tariff

HEAD = """\
name: Grünau
source: invented
currency: EUR
time_zone: +10:00
valid_from: 2026-01-01
vat_percent: 10
charges:
  - {name: Energy, part: energy, energy_from: utility, cents_per_kwh: 28}
"""
MONDAY = date(2026, 4, 6)
NIGHT = 'hours: "23:00-05:00"'


def line(rest, name="Energy", part="energy", source="utility"):
    return f"  - {{name: {name}, part: {part}, energy_from: {source}, {rest}}}\n"


@pytest.fixture
def write(tmp_path):
    def written(text, encoding="utf-8"):
        (tmp_path / "mine.yaml").write_bytes(text.encode(encoding))
        return tmp_path / "mine.yaml"

    return written


def hours_of_week(found):
    return day_start_s(MONDAY, found.zone) + 3_600 * np.arange(7 * 24)


def week(found):
    """Return the utility's cents per kWh by day and hour."""
    return found.prices(hours_of_week(found)).utility.reshape(7, 24) / 10_000


@pytest.mark.parametrize(("written", "cents"), [("014", 14), ("08", 8), ("014.5", 14.5), ('"14"', 14)])
def test_digits_are_decimal_also_after_a_leading_zero(write, written, cents):
    assert week(read_tariff(write(HEAD + line(f"cents_per_kwh: {written}, {NIGHT}"))))[0, 0] == cents


@pytest.mark.parametrize(
    ("days", "cheap"),
    [
        ("mon-fri", "1111100"),
        ("Monday \u2013 Friday", "1111100"),
        ("Mo-Fr", "1111100"),
        ("Weekdays", "1111100"),
        ("weekends", "0000011"),
        ("sat", "0000010"),
        ("fri-mon", "1000111"),
        ('"mon, wed-thu, weekend"', "1011011"),
    ],
)
def test_days_are_named_as_price_sheets_name_them(write, days, cheap):
    noon = week(read_tariff(write(HEAD + line(f"cents_per_kwh: 1, days: {days}"))))[:, 12]
    assert noon.tolist() == [1 if each == "1" else 28 for each in cheap]


@pytest.mark.parametrize(
    ("months", "cents"), [("April", 1), ("October-March", 28), ('"jan-feb, apr"', 1), ('"mar, may"', 28)]
)
def test_months_may_be_written_out_and_listed(write, months, cents):
    assert week(read_tariff(write(HEAD + line(f"cents_per_kwh: 1, months: {months}"))))[0, 0] == cents


def test_one_price_for_nights_and_weekends_is_due_once_on_a_weekend_night(write):
    lines = line("cents_per_kwh: 18, days: weekend") + line(f"cents_per_kwh: 18.0, {NIGHT}")
    found = read_tariff(write(HEAD + lines))
    assert set(week(found)[5:].flat) == {18}
    invoice = make_invoice(found, Delivered.alone(hours_of_week(found), 3_600, np.full(7 * 24, 1_000)))
    assert [each.quantity for each in invoice.charges] == [5 * 18, 2 * 24, 5 * 6]
    assert invoice.net_cents == 90 * 28 + 78 * 18


WINDOWS = st.tuples(st.integers(0, 6), st.integers(0, 6), st.integers(0, 23), st.integers(1, 23))


@settings(deadline=None, max_examples=40, derandomize=True)
@given(st.lists(WINDOWS, min_size=1, max_size=4))
def test_windows_of_one_price_hold_wherever_any_of_them_does(windows):
    names, expected, lines = ("mon", "tue", "wed", "thu", "fri", "sat", "sun"), np.full((7, 24), 20), []
    for day, more_days, hour, hours in windows:
        days = f"{names[day]}-{names[(day + more_days) % 7]}"
        lines.append(
            ENERGY | {"cents_per_kwh": 7, "days": days, "hours": f"{hour}:00-{(hour + hours) % 24}:00"}
        )
        expected[np.ix_((day + np.arange(more_days + 1)) % 7, (hour + np.arange(hours)) % 24)] = 7
    assert week(tariff(charges=lines)).tolist() == expected.tolist()


@pytest.mark.parametrize(
    ("change", "encoding"),
    [
        (lambda text: text.replace("\n", "\r\n"), "utf-8-sig"),
        (lambda text: text.replace("\n", "\r"), "utf-16"),
        (lambda text: text.replace(" ", "\u00a0"), "utf-8"),
        (lambda text: unicodedata.normalize("NFD", text), "utf-8"),
        (lambda text: text.replace("utility", "Utility"), "utf-8"),
    ],
)
def test_what_editors_change_unseen_changes_nothing(write, change, encoding):
    assert read_tariff(write(change(HEAD), encoding)) == read_tariff(write(HEAD))


METERING = (
    "fixed:\n  - {name: Meter, per_month: 2}\n  - {name: Meter, per_month: 3, valid_from: 2026-07-01}\n"
)


@pytest.mark.parametrize(
    ("more", "sentence"),
    [
        (line(f"cents_per_kwh: 9, {NIGHT}", "ENERGY"), r"lines 8 and 9, charges\[1\].name: .*the same name"),
        (line(f"cents_per_kwh: 9, {NIGHT}", "En\u200bergy."), r"lines 8 and 9, .*both would be charged"),
        (line(f"cents_per_kwh: 9, {NIGHT}", source="any"), r"lines 8 and 9, .*the same energy_from"),
        (line("cents_per_kwh: 9, valid_from: 2026-07-01"), "lines 8 and 9, .*2026-07-01; give the older a"),
        (
            line("cents_per_kwh: 9, days: weekend") + line(f"cents_per_kwh: 8, months: may, {NIGHT}"),
            r"lines 9 and 10, charges\[2\]: two prices .* on Saturdays in May at 00:00; change months",
        ),
        (
            line("cents_per_kwh: 9, days: weekend") + line("cents_per_kwh: 9, days: sun", part="grid"),
            "lines 9 and 10, .*two prices",
        ),
        (METERING, r"lines 10 and 11, fixed\[1\]: 'Meter' would be charged twice from 2026-07-01; give"),
        (
            line("cents_per_kwh: 9, days: holidays"),
            r"line 9, charges\[1\].days: .*write weekdays, weekend, or",
        ),
        (line("cents_per_kwh: 9, days: sat, sun"), "line 9, .*put that text in quotes"),
        (line("cents_per_kwh: 9, days: [sat, sun]"), 'line 9, .*is a list; write .*"mon, wed-fri"'),
        (line("cents_per_kwh: 9, months: apr-"), "line 9, .*has no end; write months such as apr-sep"),
        (line('cents_per_kwh: 9, hours: "6:00-8:00, 17:00-20:00"'), "line 9, .*a line of its own"),
        (line("cents_per_kwh: 1:30"), r"line 9, .*cents_per_kwh: is '1:30'; write a number such as"),
        (line("cents_per_kwh: 0x10"), "line 9, .*write a number such as"),
        (line("cents_per_kwh: 9 ct"), "line 9, .*without a unit"),
        (line("cents_per_kwh: 9,5"), "line 9, .*decimals with a point"),
        ("valid_until: 2026-02-30\n", "line 9, valid_until: .*which the calendar lacks"),
        ("valid_until: 03/04/2026\n", "line 9, valid_until: .*year-month-day"),
        ("valid_untill: 2026-12-31\n", r"line 9, valid_untill: .*did you mean valid_until\?"),
        ("hours: 22:00-06:00\n", "line 9, hours: is unknown here; write it under charges or under feed_in"),
    ],
)
def test_a_slip_is_refused_with_line_field_and_remedy(write, more, sentence):
    with pytest.raises(TariffError, match=rf"mine\.yaml, {sentence}"):
        read_tariff(write(HEAD + more))


@pytest.mark.parametrize("vat", ["0.1", "-10", "10 %"])
def test_vat_is_a_number_of_percent(write, vat):
    with pytest.raises(TariffError, match=r"line 6, vat_percent: .*such as 20"):
        read_tariff(write(HEAD.replace("percent: 10", f"percent: {vat}")))


def test_names_that_look_alike_may_follow_each_other_or_be_on_other_energy(write):
    lines = (
        line("cents_per_kwh: 1, valid_until: 2026-03-31", "Grid", "grid")
        + line("cents_per_kwh: 2, valid_from: 2026-04-01", "grid", "grid")
        + line("cents_per_kwh: 3", "GRID", "grid", "neighbours")
    )
    found = read_tariff(write(HEAD + lines))
    assert set(week(found).flat) == {30}
    assert doubts(found) == []


@pytest.mark.parametrize(
    ("text", "warning"),
    [
        (
            HEAD + line(f"cents_per_kwh: 9, {NIGHT}", "Night"),
            "'Night' is added to 'Energy': together 37 cents",
        ),
        (HEAD + "fixed: [{name: Meter}]", "'Meter' costs nothing"),
        (
            HEAD + "feed_in: [{cents_per_kwh: 5, valid_from: 2027-01-01}]\nvalid_until: 2026-12-31",
            "has ended",
        ),
        (HEAD + "feed_in: [{cents_per_kwh: 29}]", "neighbours share nothing then"),
    ],
)
def test_check_warns_of_what_is_valid_but_seldom_meant(write, text, warning):
    checked = call("check", write(text))
    assert checked.exit_code == 0
    assert "is fine" not in checked.stdout
    assert warning in checked.stderr
    warnings = json.loads(call("check", write(text), "--json").stdout)["warnings"]
    (told,) = set(warnings) - set(current_cautions(read_tariff(write(text))))
    assert warning in told


@pytest.mark.parametrize(
    ("currency", "cents", "count"), [("EUR", "200", 0), ("EUR", "200.01", 1), ("SEK", "285", 0)]
)
def test_a_price_above_200_cents_must_be_confirmed_in_currencies_like_the_euro(write, currency, cents, count):
    text = HEAD.replace("EUR", currency).replace("28", cents)
    assert call("check", write(text)).exit_code == 2 * count
    assert call("check", write(f"{text}confirmed_cents: [{cents}]\n")).exit_code == 0


@pytest.mark.parametrize(
    ("more", "night_cents"),
    [
        (line(f"cents_per_kwh: 014, {NIGHT}"), 12),
        (line(f"cents_per_kwh: 9, {NIGHT}", "energy"), 37),
        (line(f"cents_per_kwh: 9, {NIGHT}", source="any"), 37),
        (line("cents_per_kwh: 1", "Grid\u00a0fee") + line(f"cents_per_kwh: 2, {NIGHT}", "Grid fee"), 31),
        (line("cents_per_kwh: 9, months: apr-") + METERING, 9),
    ],
)
def test_days_that_were_billed_keep_their_prices_whatever_a_new_file_would_mean(tmp_path, more, night_cents):
    (tmp_path / "2026-01-01.yaml").write_text(HEAD.replace("+10:00", '"+10:00"') + more, "utf-8")
    history = TariffHistory(tmp_path)
    assert week(history.newest())[0, 0] == night_cents
    history.add(tariff(time_zone="+10:00"), date(2026, 4, 7))
    assert week(history.joined())[:2, 0].tolist() == [night_cents, 20]


def test_a_file_that_mends_a_slip_is_compared_with_the_refused_one(write, tmp_path):
    old, head = tmp_path / "old.yaml", HEAD.replace("+10:00", "UTC").replace("2026-01-01", "2020-01-01")
    old.write_text(head + line(f"cents_per_kwh: 9, {NIGHT}", "energy"), "utf-8")
    mended = head + line(f"cents_per_kwh: 9, {NIGHT}")
    assert "changes what was due on 2020-01-01" in call("check", write(mended), "--replaces", old).stderr
    assert call("check", write(mended.replace("2020", "2999")), "--replaces", old).exit_code == 0


def test_a_day_is_shown_with_the_fixed_charges_of_that_day(write):
    file = write(HEAD + METERING.replace("per_month: 2", "per_month: 2, valid_until: 2026-06-30"))
    assert json.loads(call("show", file, "--at", "2026-07-01", "--json").stdout)["others"] == [
        "Meter: 3 a month"
    ]


@pytest.mark.parametrize(
    ("lines", "message"),
    [
        ("discounts: [{name: A, percent: 60}, {name: B, percent: 50}]", "more than 100 percent"),
        ("discounts: [{name: A, percent: -1}]", "percentage from 0 to 100"),
        ("shared_fees: [{name: A, per_month: 0.001}]", "at most 2 decimals"),
        ("shared_fees: [{name: A, per_month: 1}, {name: a, per_month: 2}]", "charged twice"),
        ("grid_prices: [{cents_per_kwh: 0, grid_percent: 5}]", "cannot follow another price"),
        (
            "feed_in: [{cents_per_kwh: 0, grid_percent: 5}]\ngrid_prices: [{cents_per_kwh: 9, days: sun}]",
            "are missing",
        ),
    ],
)
def test_wrong_percentages_and_shared_fees_are_refused(tmp_path, lines, message):
    (file := tmp_path / "tariff.yaml").write_text(
        "name: T\nsource: S\ncurrency: EUR\ntime_zone: UTC\nvalid_from: 2026-01-01\nvat_percent: 0\n"
        f"charges: [{{name: Energy, part: energy, energy_from: any, cents_per_kwh: 9}}]\n{lines}\n"
    )
    with pytest.raises(TariffError, match=message):
        read_tariff(file)


@pytest.mark.parametrize(
    ("cents", "is_refused"), [("0.28", True), ("-0.28", True), ("1", False), ("0", False)]
)
def test_a_price_below_one_cent_is_refused_until_it_is_confirmed(write, cents, is_refused):
    text = f"{HEAD}feed_in: [{{cents_per_kwh: {cents}}}]\n"
    with pytest.raises(TariffError, match="28 cents") if is_refused else nullcontext():
        require_cents(read_tariff(write(text)), "tariff.yaml")
    require_cents(read_tariff(write(f"{text}confirmed_cents: [{cents}]\n")), "tariff.yaml")
