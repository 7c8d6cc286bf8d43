"""Follow every answer that the reader offers for the files of unknown publishers."""

from dataclasses import replace

import numpy as np
import pytest

from market.meter_files.columns import FlowDirection, Unit
from market.meter_files.curves.recording import Answers
from market.meter_files.meter_table.layouts import draft_text
from market.meter_files.tables.table import DataError, Unclear
from tests.market.meter_files.meter_table.support import TIMES, outcomes, read, sums

AS_USE, AS_NET = Answers(direction=FlowDirection.USE), Answers(direction=FlowDirection.NET)
USE = np.random.default_rng(1).integers(20, 90, 24) / 100
SUN = np.array([0] * 8 + [0.3, 0.7, 1.2, 1.6, 1.7, 1.5, 1.1, 0.6] + [0] * 8)
NIGHT = np.array([1.5] * 4 + [0] * 20)


def rows(*columns):
    return [";".join(map(str, cells)) for cells in zip(*np.broadcast_arrays(TIMES, *columns), strict=True)]


FILES = {
    "directions in unknown words": ("Inward;Outward", rows(USE, SUN), USE, SUN),
    "stated twice": ("Import billed;Import raw;Export", rows(USE, USE, SUN), USE, SUN),
    "stated twice in unknown words": ("Alpha kWh;Beta kW", rows(USE, USE), USE, 0),
    "a part beside the whole": ("Consumption;Consumption garage", rows(USE + NIGHT, NIGHT), USE + NIGHT, 0),
    "a column of directions": ("Value;Smer", rows(USE, "odber") + rows(SUN, "dodavka"), USE, SUN),
    "one direction at a time": (
        "Value;Smer",
        rows(np.where(SUN, SUN, USE), np.where(SUN, "dodavka", "odber")),
        USE * (SUN == 0),
        SUN,
    ),
    "a column of zeros": (
        "Type;Profile value;Dial value",
        rows("Anytime", USE, 0) + rows("Hotwater", NIGHT, 0) + rows("Solar", SUN, 0),
        USE + NIGHT,
        SUN,
    ),
    "long numbers": ("Punkt;Toode;Kogus", rows("383000000000000007", "8716867000030", USE), USE, 0),
    "unit rates": ("Consumption;Unit Rate (p)", rows(USE, 28.5), USE, 0),
}


@pytest.mark.parametrize("kind", FILES)
def test_the_right_answer_is_offered_and_no_answer_adds_use_without_a_warning(tmp_path, kind):
    header, lines, use_kwh, sun_kwh = FILES[kind]
    right_answers = []
    for answers, found in outcomes(tmp_path, [f"Start;{header}", *lines], Answers(unit=Unit.KWH)):
        totals = np.sum([[kwh or 0 for kwh in home] for home in sums(found).values()], axis=0)
        if any("unknown words" not in warning.text for warning in found.findings.warnings):
            continue
        assert totals[0] <= use_kwh.sum() + 0.001, answers
        if len(found.homes) == 1 and np.allclose(totals, [use_kwh.sum(), np.sum(sun_kwh)]):
            right_answers.append(answers)
    assert right_answers


def test_adding_up_is_not_offered_for_the_same_values(tmp_path):
    with pytest.raises(DataError, match="nearly the same values") as question:
        read(tmp_path, ["Start;Import billed kWh;Import raw kWh", *rows(USE, USE)])
    assert "=use" not in str(question.value.remedy)


def test_tariffs_that_take_turns_are_added_to_a_register_that_always_counts(tmp_path):
    lines = [*rows(np.where(SUN, "Peak", "Offpeak"), USE), *rows("Controlled", NIGHT)]
    found = read(tmp_path, ["Start;Type;Import kWh", *lines])
    assert found.homes[0].load.values == pytest.approx(USE + NIGHT)
    assert found.findings.warnings == []


OTHER_USE = USE[::-1].copy()
SIGNED = np.round(OTHER_USE - SUN, 2)
IMPORT, EXPORT = np.maximum(SIGNED, 0), np.maximum(-SIGNED, 0)
METERS = {"501": USE.sum(), "502": SIGNED.sum()}
BUILDING = {"Flat 1": USE.sum(), "Flat 2": OTHER_USE.sum(), "PV": -SUN.sum()}
WIDE_FILES = {
    "import and export": (
        "501 import;501 export;502 import;502 export",
        rows(USE, 0, IMPORT, EXPORT),
        METERS,
    ),
    "some without export": ("Bezug 501;Bezug 502;Einspeisung 502", rows(USE, IMPORT, EXPORT), METERS),
    "a unit in two words": ("501 K Wh;502 K Wh", rows(USE, SIGNED), METERS),
    "signed": ("501;502", rows(USE, SIGNED), METERS),
    "named as net": ("501 net kWh;502 net kWh", rows(USE, SIGNED), METERS),
    "flats and a roof": ("Flat 1;Flat 2;PV", rows(USE, OTHER_USE, SUN), BUILDING),
    "with units": ("Flat 1 (kWh);Flat 2 (kWh);PV (kWh)", rows(USE, OTHER_USE, SUN), BUILDING),
    "meter IDs and a heat pump": (
        "50000001;50000002;Heat pump",
        rows(USE, OTHER_USE, NIGHT),
        {"50000001": USE.sum(), "50000002": OTHER_USE.sum(), "Heat pump": NIGHT.sum()},
    ),
}


@pytest.mark.parametrize("kind", WIDE_FILES)
def test_at_most_two_answers_read_a_column_for_each_meter(tmp_path, kind):
    header, lines, net_kwh = WIDE_FILES[kind]
    right_answers = []
    for answers, found in outcomes(tmp_path, [f"Start;{header}", *lines], Answers(unit=Unit.KWH)):
        found_kwh = {home: (use or 0) - (fed or 0) for home, (use, fed) in sums(found).items()}
        if found_kwh == pytest.approx(net_kwh) and not found.findings.warnings:
            right_answers.append(answers)
    assert min(len(each.meanings) + bool(each.direction) for each in right_answers) <= 2


def test_the_net_column_of_another_meter_is_not_ignored_without_a_warning(tmp_path):
    lines = ["Start;501 import kWh;501 export kWh;502 net kWh", *rows(USE, 0, SIGNED)]
    assert (
        "502 net kWh does not count; give --home-columns" in read(tmp_path, lines).findings.warnings[0].text
    )
    found = read(tmp_path, lines, replace(AS_NET, home_columns=True))
    assert sums(found)["502"] == pytest.approx((IMPORT.sum(), EXPORT.sum()))


def test_use_is_not_offered_if_negative_values_come_after_the_sampled_rows(tmp_path, monkeypatch):
    monkeypatch.setattr("market.meter_files.tables.table.LOOK_AT_LINES", 3)
    monkeypatch.setattr("market.meter_files.tables.table.BLOCK_CELLS", 1)
    with pytest.raises(Unclear, match="--direction net") as question:
        read(tmp_path, ["Start;501 kWh;502 kWh", *rows(USE, SIGNED)])
    assert "--direction use" not in str(question.value.remedy)


@pytest.mark.parametrize(
    ("column", "answers", "option"),
    [("Usage kWh", Answers(), "--read 'Usage kWh=net'"), ("kWh", AS_USE, "--direction net")],
)
def test_negative_use_names_the_option_for_net_energy(tmp_path, column, answers, option):
    with pytest.raises(DataError, match=f"if negative values are feed-in, give {option}"):
        read(tmp_path, [f"Start;{column}", *rows(SIGNED)], answers)


def test_a_negative_sum_names_the_column_that_is_negative(tmp_path):
    answers = Answers(unit=Unit.KWH, meanings=("501=use", "502=use"))
    with pytest.raises(DataError, match=r"column 502: .* give --read 502=net$"):
        read(tmp_path, ["Start;501;502", *rows(USE, SIGNED)], answers)


def test_net_energy_with_the_opposite_sign_is_warned_of(tmp_path):
    found = read(tmp_path, ["Start;kWh", *rows(-SIGNED)], AS_NET)
    assert "reverse the signs" in found.findings.warnings[0].text


def test_a_drafted_layout_keeps_the_answers_for_a_column_for_each_meter(tmp_path):
    lines = ["Start;Flat 1 kWh;Flat 2 kWh;PV kWh", *rows(USE, SIGNED, SUN)]
    found = read(tmp_path, lines, replace(AS_NET, home_columns=True, meanings=("PV kWh=generation",)))
    layout = tmp_path / "building.yaml"
    layout.write_text(draft_text(found.findings))
    assert sums(read(tmp_path, lines, Answers(layouts=(layout,)))) == sums(found)


def test_the_offered_counter_is_quoted_for_the_shell(tmp_path):
    with pytest.raises(Unclear, match=r"--counter 'Import kWh'$"):
        read(tmp_path, ["Start;Import kWh", *rows(np.round(USE.cumsum(), 2))])
