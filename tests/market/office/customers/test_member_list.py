"""A community moves from eegfaktura with its list of members."""

from contextlib import closing
from datetime import date

import openpyxl
import pytest

from market.billing.customers import Customer, Language, Mandate
from market.office.customers.home_table import read_home_table
from market.office.homes.importing import import_homes, one_row
from tests.market.meter_files.splits.samples import point_id
from tests.market.office.customers.member_list import IBAN, MEMBERS, OTTO, exported
from tests.market.readings.support import official_town
from tests.market.service.town import OPENS, make_town, start_s

TEMPLATE = (
    "Netzbetreiber|Gemeinschafts-ID|PLZ|Ort|Straße|Hausnummer|Zählpunkt|Energierichtung|"
    "Zugeteilte Menge in Prozent|Name 1|Name 2|IBAN|Email|MitgliedsNr|Zählpunktstatus|registriert seit"
)


def workbook(file, **sheets):
    book = openpyxl.Workbook()
    for name, lines in sheets.items():
        sheet = book.create_sheet(name)
        for line in lines:
            sheet.append([cell or None for cell in line.split("|")])
    book.save(file)
    return file


@pytest.fixture
def market(tmp_path):
    town = make_town(tmp_path / "town")
    with closing(town.records()) as records:
        yield town, records


def take(market, table):
    return import_homes(*market, table, today=OPENS, now_s=start_s(OPENS), apply=True)


def test_the_export_gives_homes_with_their_generators_and_imports_again_without_a_change(market, tmp_path):
    table = read_home_table(workbook(tmp_path / "eeg.xlsx", RC100999=["EEG", "Kurzname"], Mitglieder=MEMBERS))
    result, (_, records) = take(market, table), market
    assert result.faults == []
    homes = records.households_of({each.home for each in result.new}).values()
    assert sorted((each.meter, each.feed_in_meter, each.since, each.until) for each in homes) == [
        (point_id(number), feed_in, date(2024, 2, 1), None)
        for number, feed_in in ((2, point_id(1)), (3, ""), (4, ""))
    ]
    ida, _, otto = (records.customers()[each.home] for each in result.new)
    assert ida == Customer(
        name="Ida Beispiel",
        address=("Feldweg 3", "4020 Linz"),
        language=Language.GERMAN,
        email="ida@example.org",
        iban=IBAN,
        mandate=Mandate(reference="M-1", signed_on=date(2025, 5, 3)),
        number="1",
    )
    assert (otto.name, otto.mandate) == ("Otto Probe", None)
    said = " ".join(each.sentence for each in result.warnings)
    for text in ("line 6 is left out", "line 5 has a B2B mandate", "Teilnahme Fkt.", "Zp. Tarifname"):
        assert text in said
    assert len(take(market, table).unchanged) == 3


def test_a_community_with_the_official_split_gets_each_member_with_all_metering_points(tmp_path):
    table = read_home_table(workbook(tmp_path / "eeg.xlsx", Mitglieder=MEMBERS), by_point=True)
    with closing((town := official_town(tmp_path)).records()) as records:
        result = take((town, records), table)
        points = {each.name: records.points()[each.home] for each in result.new}
    assert result.faults == []
    assert {name: [(each.point, each.direction) for each in own] for name, own in points.items()} == {
        "Ida Beispiel": [
            (point_id(1), "generation"),
            (point_id(2), "consumption"),
            (point_id(3), "consumption"),
        ],
        "Otto Probe": [(point_id(4), "generation")],
    }


def test_tariffs_and_reverse_charge_come_along_and_no_joining_fee_is_charged_again(tmp_path):
    firm = OTTO.replace("|||||AT61", "||||ATU12345675|AT61")
    rows = [*MEMBERS[:4], exported(firm, 4, "GENERATION")]
    table = read_home_table(workbook(tmp_path / "eeg.xlsx", Mitglieder=rows), by_point=True)
    with closing((town := official_town(tmp_path)).records()) as records:
        result = take((town, records), table)
        ida, otto = records.customers().values()
        assert {each.tariff for own in records.points().values() for each in own} == {"Standard"}
        for home in records.customers():
            take((town, records), one_row(home, {"vat_treatment": "private", "joining_fee_paid": "no"}))
        assert len(take((town, records), table).unchanged) == 2  # the treasurer's choices stay
    assert [(each.tariffs[0].name, each.joining_fee_paid) for each in (ida, otto)] == [("Basis", True)] * 2
    assert bool(ida.vat_treatments) is False
    assert otto.vat_treatments[0].name == "at-reverse-charge"
    said = " ".join(each.sentence for each in result.warnings)
    for text in ("has no tariff Basis", "has no tariff Standard", "B2B mandate", "without a VAT ID; choose"):
        assert text in said


def test_the_template_is_read_between_its_filler_rows_and_namesakes_stay_apart(tmp_path):
    filler = "[### Leerzeile für Importer ###]|Erforderlich"
    rows = [
        f"AT009999|RC1|4020|Linz|{street}|3|{point_id(number)}|{way}|100|Ida|Beispiel|||{member}|ACTIVATED|1.1.2024"
        for number, (street, way, member) in enumerate(
            [("Feldweg", "", "7"), ("Acker", "GENERATION", "8"), ("Acker", "GENERATION", "7")]
        )
    ]
    table = read_home_table(
        workbook(tmp_path / "eeg.xlsx", Stammdaten=[filler, TEMPLATE.upper(), filler, *rows])
    )
    assert [(row.line, row.cells["street"], row.cells["feed_in_meter"]) for row in table.rows] == [
        (4, "Feldweg", point_id(2)),
        (5, "Acker", ""),
    ]
