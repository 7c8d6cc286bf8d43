"""Homes share and trade within their areas, and the report states its assumptions and the utility's side."""

import csv
import re
from datetime import timedelta

import numpy as np
import pytest
import typer

from market.assessment import cases, meter_market, selection
from market.assessment.customers import read_customers
from market.meter_files.tables.table import DataError
from market.office.customers.home_table import read_home_table
from tests.market.assessment.support import (
    HEADER,
    assessed,
    rows_of,
    saving,
    saving_by_hand,
    starts,
    street,
    write,
)

TIMES = starts("2026-05-21", 8 + 7)
"""The assessed days are 29 May to 4 June."""
HILL = street(TIMES, 7, "H", roofs=3)
VALLEY = street(TIMES, 5, "V")
CENTRE = street(TIMES, 3, "C", roofs=0)
FARM = street(TIMES, 1, "F")
TOWN = {"Valley": VALLEY, "Hill": HILL, "Centre": CENTRE, "Farm": FARM}


def assess_town(folder, town=TOWN, heading="transformer", **options):
    meters = {meter: own for area in town.values() for meter, own in area.items()}
    rows = (f"{meter},{name}" for name, area in town.items() for meter in area)
    customers = write(folder / "customers.csv", f"meter,{heading}", *rows)
    file = write(folder / "meters.csv", HEADER, *rows_of(meters))
    return assessed(folder, file, customers=customers, **options)


def first_page(folder):
    return (folder / "report" / "assessment.html").read_text("utf-8").partition('class="prices"')[0]


def table(folder, name):
    return list(csv.DictReader((folder / "report" / name).read_text("utf-8-sig").splitlines()))


def assert_as_alone(report, name, alone):
    [area] = [each for each in report["areas"] if each["name"] == name]
    for case, expected in alone["cases"].items():
        assert {meter: report["cases"][case]["homes"][meter] for meter in expected["homes"]} == expected[
            "homes"
        ]
        own = area["cases"][case]
        assert own["bill"] == expected["total"]["bill"]
        assert own["saving"] == expected["total"]["saving"]
        assert own["peak_import_kw"] == expected["peak_kw"]
        for figure in ("utility_loss", "fee_per_home_month", "local_kwh"):
            assert own[figure] == expected[figure]


def test_areas_are_ranked_by_what_their_own_homes_share(tmp_path):
    report = assess_town(tmp_path, areas="transformer")

    assert saving(report) == pytest.approx(saving_by_hand(HILL) + saving_by_hand(VALLEY), abs=0.01)
    ranking = [(area["name"], area["homes"], area["solar_homes"]) for area in report["areas"]]
    assert ranking == [("Hill", 7, 3), ("Valley", 5, 1), ("Centre", 3, 0), ("Farm", 1, 1)]
    flow_kw = np.array([list(own.values()) for own in HILL.values()]).sum(axis=0)[8 * 24 :]
    hill = table(tmp_path, "assessment-areas.csv")[0]
    assert float(hill["sharing_saving"]) == pytest.approx(saving_by_hand(HILL), abs=0.01)
    assert float(hill["today_peak_import_kw"]) == pytest.approx(flow_kw.max(), abs=0.006)
    assert float(hill["today_peak_export_kw"]) == pytest.approx(-flow_kw.min(), abs=0.006)
    assert {row["area"] for row in table(tmp_path, "assessment.csv") if row["meter"] in HILL} == {"Hill"}
    assert "only within their area" in first_page(tmp_path)
    assert report["cautions"] == []


def test_each_area_gets_the_result_of_its_own_assessment_whenever_its_readings_begin_and_end(tmp_path):
    late = {meter: dict(list(own.items())[24:-24]) for meter, own in VALLEY.items()}
    pair = street(TIMES, 2, "P")
    pair["P1"] = {
        at: kwh for at, kwh in pair["P1"].items() if not timedelta(9) <= at - TIMES[0] < timedelta(10)
    }
    town = {"Hill": HILL, "Late": late, "Pair": pair}
    report = assess_town(tmp_path, town, areas="transformer")

    for name, area in town.items():
        assert_as_alone(report, name, assess_town(tmp_path / name, {name: area}))
    assert "its area lacks the readings" in report["homes_left_out"]["P0"]


def test_a_large_area_does_not_change_the_orders_of_a_small_one(tmp_path, monkeypatch):
    monkeypatch.setattr(meter_market, "MAX_BATCHED_ORDERS", 15)
    monkeypatch.setattr(selection, "LARGE_AREA", 5)
    report = assess_town(tmp_path, areas="transformer")
    assert_as_alone(report, "Valley", assess_town(tmp_path, {"Valley": VALLEY}))


def test_chosen_areas_get_the_same_results_without_a_caution_about_the_others(tmp_path):
    whole = assess_town(tmp_path, areas="transformer")
    report = assess_town(tmp_path, areas="Transformer", only_areas=["valley", "Farm"])
    assert report["areas"] == [whole["areas"][1], whole["areas"][3]]
    assert report["cautions"] == []
    assert report["meters_left_out"] == []
    assert "leaves out the 10 homes of other areas" in first_page(tmp_path)


def test_one_areas_longer_intervals_do_not_apply_to_the_others(tmp_path):
    valley = street(starts("2026-05-21", 8 + 7, minutes=15), 2, "V")
    report = assess_town(tmp_path, {"Hill": HILL, "Valley": valley}, areas="transformer")
    assert report["slot_minutes"] == 15
    assert report["cautions"] == []
    assert saving(report) == pytest.approx(saving_by_hand(HILL) + saving_by_hand(valley), abs=0.01)


def test_an_area_without_readings_is_named(tmp_path):
    report = assess_town(tmp_path, {"Hill": HILL, "New": {"N1": {}, "N2": {}}}, areas="transformer")
    assert report["areas_not_assessed"] == ["New"]


def test_batteries_work_area_by_area_after_the_command_has_said_how_long_they_take(tmp_path, capsys):
    times = starts("2026-06-01", 8 + 1)
    town = {"Hill": street(times, 3, "H"), "Centre": street(times, 2, "C", 0), "Farm": street(times, 1, "F")}
    report = assess_town(tmp_path, town, areas="transformer", battery_kwh=5)

    assert re.search(r"will take roughly (5|26) s with --jobs 1", capsys.readouterr().err)  # 21 s to compile
    savings = {area["name"]: area["cases"]["sharing with batteries"]["saving"] for area in report["areas"]}
    assert savings["Farm"] > savings["Centre"] == 0
    assert_as_alone(report, "Hill", assess_town(tmp_path, {"Hill": town["Hill"]}, battery_kwh=5))


def test_one_pool_is_stated_with_the_unused_columns_and_replaces_an_earlier_ranking(tmp_path):
    assess_town(tmp_path, areas="transformer")
    town = {f"{name},Heat pump,x": area for name, area in TOWN.items()}
    report = assess_town(tmp_path, town, "Trafostation,Tarif,Notiz")

    assert saving(report) == pytest.approx(saving_by_hand(HILL | VALLEY | CENTRE | FARM), abs=0.01)
    assert "give --areas Trafostation" in report["cautions"][0]
    page = first_page(tmp_path)
    assert "All homes form one pool" in page
    assert "All homes join, and all have one tariff" in page
    assert "each area needs a market of its own" in page
    assert "look like areas, and were not used: Trafostation." in page
    assert "has tariffs such as Heat pump, but all homes are assessed on one tariff." in page
    assert not (tmp_path / "report" / "assessment-areas.csv").exists()


def test_the_fee_covers_the_utilitys_loss_and_customers_keep_the_rest(tmp_path):
    sharing = assess_town(tmp_path, {"Hill": HILL, "Centre": CENTRE})["cases"]["sharing"]

    grid_saving = 0.04 * sharing["local_kwh"]
    utility_loss = saving_by_hand(HILL | CENTRE) - grid_saving
    assert sharing["fee_per_home_month"] == pytest.approx(utility_loss / 10 / 7 * 365 / 12, abs=0.01)
    assert sharing["saving_after_fee"] == pytest.approx(grid_saving, abs=0.01)
    losers = sum(home["saving"] < utility_loss / 10 for home in sharing["homes"].values())
    assert 0 < sharing["homes_worse_off_after_fee"] == losers
    assert f"loss <b>{sharing['fee_per_home_month']:.2f}&nbsp;EUR" in first_page(tmp_path)


def test_an_areas_name_stays_text_on_the_page_and_in_a_spreadsheet(tmp_path):
    assess_town(tmp_path, {"=1+<i>": HILL, "007": VALLEY}, areas="transformer")
    assert "<i>" not in (tmp_path / "report" / "assessment.html").read_text("utf-8")
    assert [row["area"] for row in table(tmp_path, "assessment-areas.csv")] == ["'=1+<i>", '="007"']


def test_any_column_can_name_the_areas_and_an_import_reads_the_list_as_before(tmp_path):
    file = write(
        tmp_path / "list.csv", "meter;Straße;Trafo", "A;Mill Lane;Hill  1", "B;mill lane;HILL 1", "C;Ring;2"
    )
    assert read_customers(file, "trafo").areas == {"A": "Hill 1", "B": "Hill 1", "C": "2"}
    assert read_customers(file, "Strasse").areas == {"A": "Mill Lane", "B": "Mill Lane", "C": "Ring"}
    assert read_home_table(file).rows[0].cells == {"meter": "A", "street": "Mill Lane"}


@pytest.mark.parametrize(
    ("row", "problem"),
    [
        ("B,", "names no area"),
        ("B", "names no area"),
        ("B,n/a", "names no area"),
        ("B,#REF!", "a spreadsheet's error"),
        ("B,1.23E+17", "rounded by a spreadsheet"),
        ("B,012", "may be the area 12"),
        ("B,12.0", "may be the area 12"),
        ("A,Valley", "puts this home into another area"),
    ],
)
def test_a_row_without_one_clear_area_is_refused_with_its_line(tmp_path, row, problem):
    file = write(tmp_path / "list.csv", "meter,Trafo", "A,12", row)
    with pytest.raises(DataError, match=f"line 3, column Trafo: .*{problem}"):
        read_customers(file, "Trafo")


@pytest.mark.parametrize("header", ["meter,station,x", "meter,trafo,Trafo"])
def test_a_column_of_areas_must_exist_once(tmp_path, header):
    with pytest.raises(DataError, match=r"has no column trafo, or has several; .*headings: .*meter"):
        read_customers(write(tmp_path / "list.csv", header, "A,1,2"), "trafo")


def test_a_single_chosen_home_is_refused_as_too_few(tmp_path):
    with pytest.raises(DataError, match="a market needs at least two; choose another area too"):
        assess_town(tmp_path, areas="transformer", only_areas=["Farm"])


def test_an_unknown_area_is_refused_with_the_closest_name(tmp_path):
    with pytest.raises(DataError, match=r"has no area Vally; .*such as Valley"):
        assess_town(tmp_path, areas="transformer", only_areas=["Vally"])


@pytest.mark.parametrize("options", [{"areas": "transformer"}, {"only_areas": ["Hill"]}])
def test_areas_need_a_list_and_its_column(tmp_path, options, capsys):
    with pytest.raises(typer.Exit):
        assessed(tmp_path, tmp_path / "meters.csv", **options)
    assert "customer list" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("jobs", "is_compiled", "duration"),
    [(1, True, "62 s"), (1, False, "83 s"), (2, True, "36 s"), (8, True, "36 s")],
)
def test_the_forecast_counts_the_start_the_compiler_and_only_the_cores_that_exist(
    monkeypatch, jobs, is_compiled, duration
):
    monkeypatch.setattr("loky.cpu_count", lambda: 2)
    monkeypatch.setattr("market.homes.batch.background.is_compiled", lambda **_: is_compiled)
    assert f"roughly {duration} with" in cases._battery_forecast([10_000] * 6, jobs)
