"""An assessment pairs a home's meters by the customer list, and leaves out the meters that are not homes."""

import csv
import json
import random
from datetime import UTC, datetime, timedelta
from functools import partial

import pytest

from market.assessment.customers import read_customers
from market.assessment.report import ITEMISED_EXAMPLE
from market.commands.market.assess import assess
from market.meter_files.columns import FlowDirection
from market.meter_files.tables.table import DataError

HOURS = [datetime(2026, 5, 31, 22, tzinfo=UTC) + timedelta(hours=hour) for hour in range(10 * 24)]
CHANCE = random.Random(1)
USE_KWH = {meter: [CHANCE.randint(300, 900) / 1e3 for _ in HOURS] for meter in ("AT000001", "B", "C")}
SUN_KWH = [(8 <= start.hour < 14) * CHANCE.randint(500, 3_000) / 1e3 for start in HOURS]
NOTHING = [0] * len(HOURS)
NEIGHBOURS = {meter: (USE_KWH[meter], NOTHING) for meter in "BC"}
ONE_METER = NEIGHBOURS | {"AT000001": (USE_KWH["AT000001"], SUN_KWH)}
TWO_METERS = NEIGHBOURS | {"AT000001": (USE_KWH["AT000001"], NOTHING), "X": (NOTHING, SUN_KWH)}
PRODUCTION = {"P": ([0 if kwh else 0.002 for kwh in SUN_KWH], SUN_KWH)}
LIST = "Zählpunkt;Einspeisezähler;Name\nAT 000 001;X;Ann\nB;;Bob\nC;;Cy\n"


@pytest.fixture
def assessed(tmp_path):
    """Return a function that assesses meters, each with its import and export, under both registers."""

    def run(meters, customers=None, **options):
        rows = (
            f"{meter},{start.isoformat()},{import_kwh},{export_kwh}\n"
            for meter, registers in meters.items()
            for start, import_kwh, export_kwh in zip(HOURS, *registers, strict=False)
        )
        (tmp_path / "meters.csv").write_text("meter,start,import_kwh,export_kwh\n" + "".join(rows))
        (tmp_path / "tariff.yaml").write_text(ITEMISED_EXAMPLE.read_text() + "bill_both_registers: true\n")
        if customers:
            options["customers"] = tmp_path / "customers.csv"
            options["customers"].write_text(customers, "utf-8")
        assess([tmp_path / "meters.csv"], str(tmp_path / "tariff.yaml"), to=tmp_path, **options)
        return json.loads((tmp_path / "assessment.json").read_bytes())

    return run


def test_two_paired_meters_give_the_result_of_one_and_an_unlisted_meter_is_left_out(assessed, tmp_path):
    expected = assessed(ONE_METER)
    report = assessed(TWO_METERS | PRODUCTION, LIST)
    assert report["cases"] == expected["cases"]
    assert (report["homes"], report["solar_homes"]) == (3, 1)
    assert report["export_kwh"] == pytest.approx(sum(SUN_KWH[8 * 24 :]))
    assert report["feed_in_meters"] == {"AT000001": "X"}
    assert "not in the customer list, and are left out: P" in report["findings"][-1]
    rows = csv.DictReader((tmp_path / "assessment.csv").read_text("utf-8-sig").splitlines())
    assert {row["meter"]: row["days"] for row in rows} == {"AT000001": "2", "B": "2", "C": "2", "P": "0"}


def test_a_production_meter_gets_a_caution_whose_option_leaves_it_out(assessed):
    report = assessed(ONE_METER | PRODUCTION)
    assert report["likely_producers"] == ["P"]
    [caution] = [each for each in report["cautions"] if "almost nothing" in each]
    assert "import almost nothing: P." in caution
    assert "--read P=ignore" in caution
    report = assessed(ONE_METER | PRODUCTION, meanings=["P=ignore"])
    assert (report["homes"], report["meters_left_out"], report["file_warnings"]) == (3, ["P"], [])
    assert "almost nothing" not in " ".join(report["cautions"])


@pytest.mark.parametrize("heading", ["meter", "Zählernummer", "Meters of the pilot\nMesspunkt"])
def test_a_column_of_meter_ids_is_a_customer_list(assessed, heading):
    report = assessed(ONE_METER | PRODUCTION, f"{heading}\nAT000001\nB\nC\n")
    assert (report["homes"], report["meters_left_out"]) == (3, ["P"])


def test_a_title_is_not_the_heading_of_a_column_of_meter_ids(tmp_path):
    (tmp_path / "customers.csv").write_text("Zähler;;\n" + LIST, "utf-8")
    assert read_customers(tmp_path / "customers.csv").homes == {"AT000001": "X", "B": "", "C": ""}


def test_meter_ids_without_a_heading_are_refused_with_the_heading_to_write(assessed):
    with pytest.raises(DataError, match="write the heading meter above"):
        assessed(ONE_METER, "AT000001\nB\nC\n")


def test_a_production_meter_with_a_row_of_its_own_gets_a_caution(assessed):
    caution = assessed(TWO_METERS | PRODUCTION, LIST + "P;;Ann\n")["cautions"][-1]
    assert "import almost nothing: P." in caution
    assert "list no production meter" in caution


def test_an_unlisted_meter_that_is_ignored_gets_no_caution(assessed):
    report = assessed(TWO_METERS | PRODUCTION, LIST, meanings=["P=ignore"])
    assert "customer list" not in " ".join(report["cautions"])


def test_a_refusal_for_lack_of_export_names_the_export_meter_that_the_list_lacks(assessed):
    with pytest.raises(DataError, match=r"lacks meters such as X.*not read: Rückspeisung"):
        assessed(TWO_METERS, LIST.replace("Einspeisezähler", "Rückspeisung"))


def test_export_that_is_read_as_use_is_named_until_the_list_pairs_it(tmp_path, capsys):
    meters = USE_KWH | {"X": SUN_KWH, "Y": [kwh / 2 for kwh in SUN_KWH]}
    rows = (
        f"{meter},{start.isoformat()},{kwh}\n"
        for meter, values in meters.items()
        for start, kwh in zip(HOURS, values, strict=True)
    )
    (tmp_path / "meters.csv").write_text("meter,start,kwh\n" + "".join(rows))
    (tmp_path / "customers.csv").write_text(LIST, "utf-8")
    run = partial(assess, [tmp_path / "meters.csv"], to=tmp_path, direction=FlowDirection.USE)
    with pytest.raises(DataError, match=r"surplus to export.*--read X=generation"):
        run()

    run(meanings=["X=generation"])
    assert "--read Y=generation" in capsys.readouterr().err

    run(customers=tmp_path / "customers.csv")
    assert json.loads((tmp_path / "assessment.json").read_bytes())["file_warnings"] == []


def test_a_gap_of_the_feed_in_meter_costs_its_home_that_day(assessed):
    report = assessed(TWO_METERS | {"X": (NOTHING, SUN_KWH[:-24])}, LIST)
    assert report["days_by_home"] == {"AT000001": 1, "B": 2, "C": 2}


@pytest.mark.parametrize(
    ("meters", "customers", "percent"),
    [
        (ONE_METER, None, 100),
        (ONE_METER | {"C": (USE_KWH["C"][:-24], NOTHING)}, None, 83.3),  # one of six days
        (ONE_METER | {"P": (NOTHING[:-24], SUN_KWH)}, LIST.replace("X", ""), 100),
        (TWO_METERS, LIST + "D;;Di\n", 75),
    ],
)
def test_readings_that_no_file_has_lower_the_share_that_is_used(assessed, meters, customers, percent):
    assert assessed(meters, customers)["readings_used_percent"] == percent


def test_a_misspelt_heading_is_named_when_its_meters_are_left_out(assessed):
    report = assessed(
        ONE_METER | PRODUCTION, LIST.replace("X", "P").replace("Einspeisezähler", "Rückspeisung")
    )
    assert "these columns are not read: Rückspeisung" in report["cautions"][-1]


def test_a_listed_meter_that_is_ignored_does_not_count_as_missing(assessed):
    report = assessed(ONE_METER | PRODUCTION, LIST.replace("X", "P"), meanings=["P=ignore"])
    assert report["readings_used_percent"] == 100
    assert "customer list" not in " ".join(report["cautions"])


def test_a_production_meter_in_the_list_and_meters_without_readings_get_cautions(assessed):
    findings = " ".join(assessed(ONE_METER | PRODUCTION, LIST.replace("X", "P") + "D;;Di\n")["findings"])
    assert "main meter exports although they have a feed-in meter: AT000001" in findings
    assert "have no readings: D" in findings


def test_a_list_of_other_meters_is_refused_with_an_id_of_each_side(assessed):
    with pytest.raises(DataError, match=r"IDs such as 1, and the meter files have IDs such as AT000001"):
        assessed(ONE_METER, "meter,name\n1,Ann\n2,Bob\n")


@pytest.mark.parametrize(
    ("row", "problem"),
    [
        ("D;X;Di", "column Einspeisezähler: X also belongs to another home"),
        ("X;;Di", "column Zählpunkt: X also belongs to another home"),
        ("D;B;Di", "B also belongs to another home"),
        ("D;D;Di", "is the home's meter"),
        ("AT000001;Y;Di", "another feed-in meter"),
        (";;Di", "is blank"),
        ("1.23E+17;;Di", "rounded by a spreadsheet"),
        ("D;;Di;more", "more cells than the heading"),
    ],
)
def test_a_row_that_cannot_be_a_home_is_refused_with_its_line(tmp_path, row, problem):
    (tmp_path / "customers.csv").write_text(LIST + row, "utf-8")
    with pytest.raises(DataError, match=f"line 5.*{problem}"):
        read_customers(tmp_path / "customers.csv")


def test_successive_tenants_are_one_home_and_its_connection_applies_to_both_meters(tmp_path):
    rows = "meter,feed_in_meter,connection_kw,until\nA,X,90,2026-01-31\nA,,,\n"
    (tmp_path / "customers.csv").write_text(rows)
    customers = read_customers(tmp_path / "customers.csv")
    assert customers.homes == {"A": "X"}
    assert customers.connections_kw == {"A": 90, "X": 90}


def test_a_row_of_totals_is_not_a_home(tmp_path):
    (tmp_path / "customers.csv").write_text("meter,connection_kw\nA,900\nB,900\nTotal,1800\n")
    assert list(read_customers(tmp_path / "customers.csv").homes) == ["A", "B"]


@pytest.mark.long
def test_a_list_may_have_more_rows_than_an_import(tmp_path):
    rows = (f"M{number},X{number}\n" for number in range(50_000))
    (tmp_path / "customers.csv").write_text("meter,feed_in_meter\n" + "".join(rows))
    assert len(read_customers(tmp_path / "customers.csv").homes) == 50_000


def test_the_page_leaves_a_warnings_options_to_the_json_file(assessed, tmp_path):
    report = assessed(ONE_METER | {"C": ([*USE_KWH["C"][:-1], 60], NOTHING)})
    finding, _, advice = report["file_warnings"][0].partition("; ")
    page = (tmp_path / "assessment.html").read_text("utf-8").partition('id="left-out"')[2]
    assert "--connection-kw" in advice
    assert finding in page
    assert "--" not in page
