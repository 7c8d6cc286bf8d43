"""The downloads of Norway's Elhub, with invented data."""

from datetime import UTC, datetime, timedelta
from zoneinfo import ZoneInfo

import pytest

from market.meter_files.meter_file import read_meter_file
from market.meter_files.tables.table import Unclear

OSLO, FIRST = ZoneInfo("Europe/Oslo"), datetime(2026, 10, 24, 22, tzinfo=UTC)
"""The day has 25 hours."""
USE, GENERATION = [(at % 7 + 1) / 8 for at in range(25)], [0.5 * (9 < at < 15) for at in range(25)]
QUALITIES = ["Estimert", "Beregnet", *["Målt"] * 23]


def times(at, minutes=60):
    return [(FIRST + timedelta(minutes=minutes * each)).astimezone(OSLO) for each in (at, at + 1)]


def read(tmp_path, lines):
    (file := tmp_path / "707057500000000001.csv").write_text("\n".join(lines), encoding="utf-8-sig")
    found = read_meter_file(file)
    assert (found.start_s, found.zone) == (FIRST.timestamp(), OSLO)
    return found.homes[0]


@pytest.mark.parametrize("header", ["Fra;Til;Målenavn;Volum;Enhet", "Frå;Til;Målenamn;Volum;Eining"])
@pytest.mark.parametrize("minutes", [60, 15])
def test_use_and_generation_are_kinds_of_rows(tmp_path, header, minutes):
    kinds = [("KWH", "Forbruk", USE), ("KWH", "Produksjon", GENERATION), ("KVARH", "Forbruk", USE)]
    lines = [f"{header};Kvalitet;Registreringstidspunkt"]
    for unit, kind, energies in kinds:
        for at, kwh in enumerate(energies):
            start, end = (each.isoformat() for each in times(at, minutes))
            cells = f"{unit} {minutes} {kind};{kwh:.3f};{'kWh' if unit == 'KWH' else 'kVArh'}".replace(
                ".", ","
            )
            lines.append(f"{start};{end};{cells};{QUALITIES[at]};2026-10-27T06:20:22+01:00")
    home = read(tmp_path, lines)
    assert (home.load.values.tolist(), home.pv.values.tolist()) == (USE, GENERATION)
    assert home.load.qualities.tolist() == [1, 2, *[3] * 23]


def test_the_older_form_has_a_column_for_each_direction_and_local_times(tmp_path):
    lines = ["Fra,Til,KWH 60 Forbruk,KWH 60 Produksjon,Kvalitet"]
    for at, (start, end) in enumerate(map(times, range(25))):
        cells = f'"{USE[at]:.3f}","{GENERATION[at]:.3f}"'.replace(".", ",")
        lines.append(f"{start:%d.%m.%Y %H:%M},{end:%d.%m.%Y %H:%M},{cells},Målt")
    home = read(tmp_path, lines)
    assert (home.load.values.tolist(), home.pv.values.tolist()) == (USE, GENERATION)
    assert set(home.load.qualities) == {3}


def test_hours_beside_their_own_quarter_hours_are_not_added(tmp_path):
    lines = ["Fra;Til;Målenavn;Volum;Enhet"]
    for minutes in (60, 15):
        for at in range(25 * 60 // minutes):
            start, end = (each.isoformat() for each in times(at, minutes))
            lines.append(f"{start};{end};KWH {minutes} Forbruk;0,{at % 3 + 1};kWh")
    with pytest.raises(Unclear, match="has the same direction and times as"):
        read(tmp_path, lines)
