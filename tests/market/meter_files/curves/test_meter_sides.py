"""A home is read from the registers of its meter, or from behind the meter, but never silently from both."""

import numpy as np
import pytest

from market.meter_files.columns import Unit
from market.meter_files.curves.recording import Answers
from market.meter_files.tables.table import Unclear
from tests.market.meter_files.meter_table.support import TIMES, outcomes, read, sums

CONSUMPTION = np.random.default_rng(1).integers(40, 90, 24) / 100
GENERATION = np.array([0] * 6 + [0.1, 0.3, 0.8, 1.5, 2.2, 2.6, 2.7, 2.5, 2.1, 1.4, 0.7, 0.2] + [0] * 6)
IMPORT = np.maximum(CONSUMPTION - GENERATION, 0).round(2)
EXPORT = np.maximum(GENERATION - CONSUMPTION, 0).round(2)
ALL_FOUR = (GENERATION, EXPORT, IMPORT, CONSUMPTION)
IN_KWH = Answers(unit=Unit.KWH)


def lines(header, columns):
    return [f"Start;{header}", *(";".join(map(str, row)) for row in zip(TIMES, *columns, strict=True))]


def net_kwh(found):
    return sum((use or 0) - (generation or 0) for use, generation in sums(found).values())


@pytest.mark.parametrize(
    "header",
    [
        "Generation_kWh;Grid_Feed-In_kWh;Grid_Supply_kWh;Overall_Consumption_Calc_kWh",
        "PV production;Grid feed-in;Grid consumption;Total consumption",
        "Erzeugung;Netzabgabe kWh;Netzbezug;Verbrauch",
        "Inverter yield;Export site;Import site;Building load",
    ],
)
def test_four_columns_in_balance_are_read_as_import_and_export(tmp_path, header):
    found = read(tmp_path, lines(header, ALL_FOUR), IN_KWH)
    assert sums(found) == {"ann": pytest.approx((IMPORT.sum(), EXPORT.sum()))}
    assert found.homes[0].has_registers
    assert found.findings.warnings == []


def test_a_fourth_column_that_does_not_balance_is_asked_about(tmp_path):
    columns = (GENERATION, EXPORT, IMPORT[::-1] / 2, CONSUMPTION)
    with pytest.raises(Unclear, match="column Zork kWh: does not say whether it is use"):
        read(tmp_path, lines("Generation;Export;Zork kWh;Consumption", columns), IN_KWH)


@pytest.mark.parametrize(
    ("header", "columns"),
    [
        ("Generation;Export;Consumption", (GENERATION, EXPORT, CONSUMPTION)),
        ("Generation;Export;Consumption", (GENERATION, EXPORT, IMPORT)),
        ("Generation;Import;Consumption", (GENERATION, IMPORT, CONSUMPTION)),
        ("Generation;Import;Consumption", (EXPORT, IMPORT, CONSUMPTION)),
    ],
)
def test_the_first_answer_for_three_columns_gives_the_net_energy(tmp_path, header, columns):
    _, found = next(outcomes(tmp_path, lines(header, columns), IN_KWH))
    assert net_kwh(found) == pytest.approx(CONSUMPTION.sum() - GENERATION.sum())
    assert found.findings.warnings == []


def test_a_home_with_a_battery_is_offered_each_side_as_a_whole(tmp_path):
    columns = (GENERATION, (EXPORT / 2).round(2), (IMPORT / 2).round(2), CONSUMPTION)
    with pytest.raises(Unclear) as question:
        read(tmp_path, lines("Yield;Export;Grid use;Load", columns), IN_KWH)
    assert "--read Load=ignore --read Yield=ignore to read import and export" in str(question.value.remedy)
    assert "if it is within another" not in str(question.value.remedy)


@pytest.mark.parametrize(
    ("answers", "remedy"),
    [
        (("Supply=use", "Load=ignore", "Export=ignore"), "read Export in place of Yield"),
        (("Supply=ignore", "Yield=ignore"), "read Yield in place of Export"),
    ],
)
def test_answers_that_mix_the_sides_are_warned_of(tmp_path, answers, remedy):
    found = read(
        tmp_path, lines("Yield;Export;Supply;Load", ALL_FOUR), Answers(unit=Unit.KWH, meanings=answers)
    )
    assert remedy in found.findings.warnings[0].text


def test_import_beside_gross_generation_is_warned_of_until_it_is_called_a_register(tmp_path):
    table = lines("Import kWh;PV kWh", (IMPORT, GENERATION))
    [warning] = read(tmp_path, table).findings.warnings
    assert "column PV kWh seems to be behind the meter" in warning.text
    assert read(tmp_path, table, Answers(meanings=("PV kWh=generation, register",))).findings.warnings == []


@pytest.mark.parametrize("sells_all", [False, True])
def test_consumption_beside_export_is_warned_of_if_the_export_is_a_surplus(tmp_path, sells_all):
    consumption = np.random.default_rng(1).integers(20, 150, 14 * 24) / 100
    export = np.maximum(np.tile(GENERATION, 14) - consumption * (not sells_all), 0)
    rows = [
        f"2025-06-{1 + hour // 24:02d}T{hour % 24:02d}:00+02:00;{consumption[hour]};{export[hour]:.2f}"
        for hour in range(export.size)
    ]
    warnings = read(tmp_path, ["Start;Consumption;Export", *rows], IN_KWH).findings.warnings
    is_told = ["column Consumption seems to be behind the meter" in each.text for each in warnings]
    assert is_told == ([] if sells_all else [True])


@pytest.mark.parametrize(
    ("header", "columns"),
    [
        ("Import;Generation", (IMPORT, EXPORT)),
        ("Import;Generation", (CONSUMPTION, GENERATION)),  # a home that sells all its power
        ("Consumption;Export", (IMPORT, EXPORT)),
        ("Consumption;Generation", (CONSUMPTION, GENERATION)),
    ],
)
def test_a_pair_that_gives_the_net_energy_has_no_warning(tmp_path, header, columns):
    assert read(tmp_path, lines(header, columns), IN_KWH).findings.warnings == []
