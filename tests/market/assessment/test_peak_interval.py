"""A home's bill follows the tariff's interval and its own meter, whatever meters its neighbours have."""

import json
from collections import Counter

import pytest
from msgspec import UNSET
from typer.testing import CliRunner

from market.assessment import report as report_module
from market.tariffs.errors import TariffError
from market.tariffs.files import read_tariff
from market.tariffs.marketable import require_marketable
from market.tariffs.sealed import seal, unseal
from tests.market.assessment.support import HEADER, TARIFF, VIENNA, assessed, home, rows_of, starts, write
from wattloom.cli import app

FIRST, DAYS = "2026-10-17", 10
"""The two assessed days include the 25th, on which the clock repeats an hour."""
QUARTERS = starts(FIRST, DAYS, minutes=15)
DEAR = '  - {name: Energy, part: energy, energy_from: utility, cents_per_kwh: 90, hours: "18:15-18:30"}\n'
ANN = {at: 2.0 if f"{at:%d %H:%M}" == "25 17:15" else kwh for at, kwh in home(QUARTERS, 1).items()}
NEIGHBOURS = {minutes: {"bob": home(starts(FIRST, DAYS, minutes), 2, 5)} for minutes in (10, 15, 30, 60)}


@pytest.fixture(autouse=True)
def _no_plots(monkeypatch):
    monkeypatch.setattr(report_module, "draw_figure", lambda *_, **__: None)
    monkeypatch.setattr(report_module, "as_svg", lambda _: "")


def tariff_with(minutes):
    interval = f", interval_minutes: {minutes}" if minutes else ""
    return f"{TARIFF}{DEAR}peak: [{{name: Capacity, per_kw_month: 4{interval}}}]\n"


def anns_charges(days, minutes):
    """Return Ann's charges on some days of the month, in EUR before VAT."""
    cents = 0
    intervals_kwh = Counter()
    for at, kwh in ANN.items():
        clock = at.astimezone(VIENNA)
        if clock.day in days:
            cents += kwh * (7 + (90 if f"{clock:%H:%M}" == "18:15" else 10 if 12 <= clock.hour < 16 else 18))
            intervals_kwh[at.timestamp() // (60 * minutes)] += kwh
    return cents / 100 + 4 * max(intervals_kwh.values()) * 60 / minutes


def billed(folder, meters, tariff):
    file = write(folder / "meters.csv", HEADER, *rows_of(meters))
    terms = write(folder / "tariff.yaml", tariff)
    command = ["tariff", "bill", str(file), "--tariff", str(terms), "--period", "2026-10-25", "--json"]
    result = CliRunner().invoke(app, command)
    return json.loads(result.stdout), result.stderr


@pytest.mark.parametrize("neighbours_minutes", NEIGHBOURS)
@pytest.mark.parametrize("minutes", [None, 30, 60])
def test_a_bill_has_the_tariffs_interval(tmp_path, minutes, neighbours_minutes):
    neighbours = NEIGHBOURS[neighbours_minutes]
    bills, said = billed(tmp_path, {"ann": ANN, **neighbours}, tariff_with(minutes))
    assert bills["ann"]["charges_cents"] == pytest.approx(100 * anns_charges([25], minutes or 15), abs=0.5)
    assert ("bob: the peak charge may be too low" in said) == (neighbours_minutes > (minutes or 15))
    assert "ann" not in said


@pytest.mark.parametrize("minutes", [30, 60])
def test_a_finer_neighbour_does_not_change_the_bill_of_a_coarse_meter(tmp_path, minutes):
    tariff = TARIFF + "peak: [{name: Capacity, per_kw_month: 40}]\n"
    alone, _ = billed(tmp_path, NEIGHBOURS[minutes], tariff)
    together, _ = billed(tmp_path, {"ann": ANN, **NEIGHBOURS[minutes]}, tariff)
    assert together["bob"] == alone["bob"]


@pytest.mark.parametrize("minutes", [None, 30, 60])
def test_an_assessment_has_the_tariffs_interval(tmp_path, minutes):
    file = write(tmp_path / "meters.csv", HEADER, *rows_of({"ann": ANN, **NEIGHBOURS[60]}))
    report = assessed(tmp_path, file, tariff=tariff_with(minutes))
    today, sharing = (report["cases"][case]["homes"]["ann"]["bill"] for case in ("today", "sharing"))
    bobs_kwh = {at: kwh for at, kwh in NEIGHBOURS[60]["bob"].items() if at.astimezone(VIENNA).day >= 25}
    shared_kwh = {at: min(ANN[at], max(-bobs_kwh.get(at.replace(minute=0), 0) / 4, 0)) for at in QUARTERS}
    margins = {at: (10 if 12 <= at.astimezone(VIENNA).hour < 16 else 18) + 7 - 3 - 6 for at in QUARTERS}
    saving = sum(shared_kwh[at] * margins[at] for at in QUARTERS) / 100
    assert today == pytest.approx(anns_charges([25, 26], minutes or 15), abs=0.006)
    assert sharing < today
    assert report["cases"]["sharing"]["total"]["saving"] == pytest.approx(saving, abs=0.01)
    assert report["export_kwh"] == pytest.approx(sum(max(-kwh, 0) for kwh in bobs_kwh.values()))
    assert any("peak charge may be too low" in each for each in report["cautions"]) == (minutes != 60)


@pytest.mark.parametrize(("minutes", "sealed_minutes"), [(None, UNSET), (15, UNSET), (60, 60)])
def test_a_proof_names_the_interval_unless_it_is_the_default(tmp_path, minutes, sealed_minutes):
    tariff = read_tariff(write(tmp_path / "tariff.yaml", tariff_with(minutes)))
    start_s = int(QUARTERS[0].timestamp())
    [peak] = unseal(seal(tariff, QUARTERS[-1].date()), start_s, start_s + 1)[0].peak
    assert peak.interval_minutes == sealed_minutes


def test_a_market_refuses_peaks_of_different_intervals(tmp_path):
    peaks = "peak: [{name: A, per_kw_month: 1}, {name: B, per_kw_month: 1, interval_minutes: 60}]"
    with pytest.raises(TariffError, match="differ in interval_minutes"):
        require_marketable(read_tariff(write(tmp_path / "tariff.yaml", TARIFF + peaks)))


@pytest.mark.parametrize("times", ['hours: "07:00-19:00"', "days: Monday-Friday", "months: January"])
@pytest.mark.parametrize("line", ["peak: [{name: A, per_kw_month: 1, ", "fixed: [{name: A, per_month: 1, "])
def test_a_charge_for_certain_times_is_refused_as_a_limit_and_not_as_misplaced(tmp_path, line, times):
    with pytest.raises(TariffError, match=r"a tariff cannot express .* only at certain times; remove it"):
        read_tariff(write(tmp_path / "tariff.yaml", f"{TARIFF}{line}{times}}}]"))
