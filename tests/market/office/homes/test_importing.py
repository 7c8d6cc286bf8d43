# ruff: noqa: F811 - fixtures of other files

import json
from datetime import date, datetime, timedelta

import openpyxl
import pytest
from msgspec.structs import replace
from typer.testing import CliRunner

from identity.credentials import SigningKey
from market.billing.customers import Customer, Language, Mandate
from market.commands.market.main import app
from market.households.household import FormerMeter, HomeBattery
from market.households.readings import Reading, Source
from market.meter_files.tables.table import DataError
from market.office.cells import CellProblem, read_day
from market.office.customers.lookup import customers_of
from market.office.homes.importing import FieldChange, export_homes, import_homes, one_row, template
from market.office.homes.search import HomeState, describe_homes, find_homes
from market.service.duties.erasure import erase_due
from market.service.health.files import check_customers
from market.storage.records.transaction import Transaction
from market.storage.size_cache import SizeCache
from tests.market.office.homes.importing import IBAN, OTHER_IBAN, UTILITY, records, said, take, town  # noqa: F401 - fixtures
from tests.market.service.town import FIRST, OPENS, start_s

HEADER = "meter,name,address,language,iban,mandate_reference,mandate_signed_on"
ROWS = f"""{HEADER}
0071,Zoë Müller,"Hauptstraße 1, 4020 Linz",de,{IBAN},M-1,2024-05-03
0072,Carl Berg,"Am Weg 2, 4020 Linz",en,,,
"""
ZOE = Customer(
    name="Zoë Müller",
    address=("Hauptstraße 1", "4020 Linz"),
    language=Language.GERMAN,
    iban=IBAN,
    mandate=Mandate(reference="M-1", signed_on=date(2024, 5, 3)),
)


def run(*words):
    result = CliRunner().invoke(app, list(map(str, words)))
    return result.exit_code, result.stdout, result.stderr


def test_a_preview_changes_nothing_and_an_import_can_be_run_again(town, records, take):
    assert [each.home for each in take(ROWS).new] == ["home0001", "home0002"]
    assert len(records.households()) == 2
    assert not (town.keys / "home0001").exists()
    assert take(ROWS, apply=True).is_applied
    home = records.household("home0001")
    assert home.meter == "0071"
    assert home.since == FIRST
    assert records.customers()["home0001"] == ZOE
    again = take(ROWS, apply=True, today=OPENS + timedelta(days=9))
    assert (again.new, again.changed, again.unchanged) == ([], [], ["home0001", "home0002"])


def test_changes_are_shown_by_field_and_leave_what_the_file_does_not_name(records, take):
    take(ROWS, apply=True)
    battery = HomeBattery(capacity_kwh=5, power_kw=2)
    records.change_household("home0001", battery=battery)
    result = take(f'meter,iban,connection_kw\n0071,{OTHER_IBAN.lower()},"17,5 kW"\n', apply=True)
    assert result.changed[0].fields == [
        FieldChange("connection_kw", "14", "17.5"),
        FieldChange("iban", IBAN, OTHER_IBAN),
    ]
    assert "the mandate stays" in result.warnings[0].sentence
    home, customer = records.household("home0001"), records.customers()["home0001"]
    assert (home.connection_kw, home.battery) == (17.5, battery)
    assert (customer.iban, customer.mandate, customer.address) == (OTHER_IBAN, ZOE.mandate, ZOE.address)


@pytest.mark.parametrize("cell", ["0001-01-01", "01.01.0001 00:00:00", "0001-01-01T00:00:00", "9999-12-31"])
def test_the_first_and_last_day_of_a_database_mean_no_day(cell):
    assert read_day(cell, "since") is None


def test_a_german_spreadsheet_is_read_as_csv_and_as_workbook(records, take, tmp_path):
    header = "Kundennr.;Zählpunkt;Vorname;Name;Straße;Hausnr.;PLZ;Ort;Sprache;IBAN;Mandat;Mandatsdatum;Auszug"
    row = "17;0071;Zoë;Müller;Hauptstraße;1;4020;Linz;Deutsch;AT61 1904 3002 3457 3201;M-1;3.5.24;31.12.9999"
    result = take(f"Kunden 2024;;\r\n\r\n{header}\r\n{row}\r\n;;;\r\n".encode("cp1252"), apply=True)
    assert records.customers() == {"home0001": replace(ZOE, number="17")}
    assert said(result.warnings) == []
    book = openpyxl.Workbook()
    book.active.append(["Notes"])
    sheet, cells = book.create_sheet("Kunden"), row.split(";")
    sheet.append(header.split(";"))
    sheet.append([*cells[:5], 1, 4020, *cells[7:11], datetime(2024, 5, 3), None])  # noqa: DTZ001
    book.save(tmp_path / "homes.xlsx")
    assert take((tmp_path / "homes.xlsx").read_bytes()).unchanged == ["home0001"]
    sheet.append([18, 123456789012345e3, "Carl", "Berg"])
    book.save(tmp_path / "homes.xlsx")
    [fault] = said(take((tmp_path / "homes.xlsx").read_bytes()).faults)
    assert fault.startswith("3 Zählpunkt: 1234567890123449") and "rounded by a spreadsheet" in fault  # noqa: PT018


BAD_CELLS = [
    ("meter", "1,2E+17", "rounded by a spreadsheet"),
    ("meter", "123456789012345000", "rounded by a spreadsheet"),
    ("meter", "71", "is 0071 without its leading zeros"),
    ("meter", "", "is blank"),
    ("meter", "AT1", "ann has this meter"),
    ("feed_in_meter", "AT2", "bob has this meter"),
    ("feed_in_meter", "M9", "is the home's meter"),
    ("home", "Müller", "cannot be a name on the ledger"),
    ("home", "5e" * 32, "cannot be a name on the ledger"),
    ("home", "bank", "is taken"),
    ("home", "grid-operator", "is taken"),
    ("name", "", "is blank"),
    ("name", "x" * 71, "longer than 70"),
    ("name", "#REF!", "a spreadsheet's error"),
    ("name", "Eve\x1b[2J", "Eve\N{REPLACEMENT CHARACTER}[2J holds an invisible character"),
    ("address", "a, b, c, d, e, f", "more than 5 lines"),
    ("postcode", "1067", "lost its leading zero"),
    ("postcode", "10.115", "formatted as a number"),
    *(("postcode", each, "a spreadsheet's error") for each in ("nan", "-inf")),
    ("meter", "10002.0", "formatted as a number"),
    ("since", "03/04/2026", "may begin with the day or with the month"),
    ("since", "46023", "is no day"),
    ("since", "30.2.2026", "is no day"),
    ("until", "2024-05-01", "the home has left"),
    ("until", "2024-06-01", "before the first day"),
    ("connection_kw", "nan kW", "no connection limit"),
    *(("connection_kw", each, "no connection limit") for each in ("nan", "NaN", "inf", "-inf", "1e400")),
    ("connection_kw", "1.500", "no connection limit"),
    ("language", "fr", "write en or de"),
    ("email", "a@example.org, b", "no e-mail address"),
    ("iban", IBAN[:-1] + "2", "no valid IBAN"),
    ("iban", "", "a mandate needs its IBAN"),
    ("mandate_reference", "m-1", "home0001 has another mandate"),
    ("mandate_reference", "M 9", "without spaces"),
    ("mandate_signed_on", "", "is blank"),
    ("owes_vat", "maybe", "write yes or no"),
]


def test_each_bad_cell_is_named_with_its_line_column_and_remedy(take):
    take(ROWS, apply=True)
    good = {
        "home": "new",
        "meter": "M9",
        "name": "Eve",
        "address": "Weg 1",
        "country": "DE",
        "iban": OTHER_IBAN,
    }
    good |= {"mandate_reference": "M-9", "mandate_signed_on": "2024-05-01"}
    for column, cell, sentence in BAD_CELLS:
        cells = good | {column: cell}
        [fault] = take(f"{';'.join(cells)}\n{';'.join(cells.values())}\n").faults
        assert fault.line == 2, (cell, fault)
        assert fault.column == column, (cell, fault)
        assert sentence in fault.sentence, (cell, fault)


def test_a_bad_row_stops_all_unless_the_good_ones_are_asked_for(records, take):
    text = f"{ROWS}0073,,Weg 3,fr,,,\n0072,Twice,,,,,\n0074,Weg 4, Linz,,en,,,x\n0075,Cut"
    result = take(text, apply=True)
    assert [(each.line, each.column) for each in result.faults] == [
        *((4, "name"), (4, "language"), (5, "meter"), (6, ""), (7, ""))
    ]
    assert result.is_applied is False
    assert result.bad_rows == 4
    assert records.customers() == {}
    assert take(text, apply=True, skip_bad_rows=True).is_applied
    assert list(records.customers()) == ["home0001", "home0002"]


def test_files_that_are_no_table_of_homes_are_refused(take):
    for content, sentence in (
        (b"", "is no table of homes"),
        (b"\0\1\2" * 50, "is no table of homes"),
        (template(), "has no rows"),
        ("meter,Zähler,name\n1,2,A\n", "meter and Zähler mean the same"),
        ("meter,name,PLZ\n1,A,4020\n", "without their streets"),
        ("meter,name\n" + "1,A\n" * 100_001, "more than 100000 rows"),
    ):
        with pytest.raises(CellProblem, match=sentence):
            take(content)
    with pytest.raises(DataError, match="line 2: has a stray quote"):
        take('meter,name,note\n1,A,"5 inch\n2,B,\n3,C,\n')


def test_what_may_be_right_is_taken_with_a_warning(take):
    result = take(
        "meter,name,address,language,iban,since\n"
        "10071,JÃ¶rg,Weg 1,de,,25/06/2024\n"
        "10072,Swiss,Weg 2,de,CH9300762011623852957,03/07/2024\n"
        "73,Short,Weg 3,de,,\n"
    )
    assert [(each.line, each.column) for each in result.warnings] == [
        *((2, "name"), (3, "bic"), (3, "address"), (4, "meter"))
    ]
    assert FieldChange("since", "", "2024-07-03") in result.new[1].fields


def test_an_import_never_rewrites_days_that_are_billed(records, take, monkeypatch):
    take(ROWS, apply=True, today=OPENS)
    monkeypatch.setattr(records, "first_billed_days", lambda: {"home0001": start_s(FIRST)})
    later = OPENS + timedelta(days=9)
    for column, cell, remedy in (
        ("meter", "0099", "change-meter"),
        ("feed_in_meter", "0099", "change-meter"),
        ("since", "2024-06-20", "move"),
        ("until", str(later), "move"),
    ):
        [fault] = take(f"home,{column}\nhome0001,{cell}\n", apply=True, today=later).faults
        assert (fault.column, fault.remedy, fault.home) == (column, remedy, "home0001")
    text = "meter,name,since,until\n0071,Next,2024-07-01,\n0071,Zoë Müller,,2024-06-30\n"
    assert not take(text, apply=True, today=later).faults
    assert (records.household("home0001").until, records.household("home0003").meter) == (
        *(date(2024, 6, 30), "0071"),
    )
    assert len(take(text, today=later).unchanged) == 2
    assert "home0001, home0003 have had this meter" in take(ROWS, today=later).faults[0].sentence
    assert take("home,meter\nhome0003,0098\n", apply=True, today=later).is_applied  # it has not begun


def test_an_old_list_undoes_neither_a_move_nor_a_change_of_meters(records, take):
    take(ROWS, apply=True)
    former = (FormerMeter(meter="0071", until_s=start_s(FIRST) + 3_600),)
    records.change_household("home0001", meter="0099", former_meters=former, until=date(2024, 6, 30))
    assert take("meter,name,until\n0071,Zoë Müller,\n").unchanged == ["home0001"]


def test_a_confirmation_holds_only_for_the_changes_that_were_shown(records, take):
    digest = take(ROWS).digest
    take("meter,name\n0001,Faster\n", apply=True)
    assert not take(ROWS, apply=True, digest=digest).is_applied
    assert take(ROWS, apply=True, digest=take(ROWS).digest).is_applied


@pytest.mark.parametrize(
    ("owner", "step", "passes"), [(SigningKey, "save", 3), (Transaction, "put_households", 0)]
)
def test_an_import_that_was_stopped_is_finished_by_the_next(
    town, records, take, monkeypatch, owner, step, passes
):
    steps = iter([getattr(owner, step)] * passes)
    with monkeypatch.context() as patch:
        patch.setattr(owner, step, lambda *given, **named: next(steps, power_cut)(*given, **named))
        with pytest.raises(KeyboardInterrupt):
            take(ROWS, apply=True)
    assert (town.keys / "home0001").exists()
    assert records.customers() == {}
    assert [each.home for each in take(ROWS, apply=True).new] == ["home0001", "home0002"]
    assert town.member("home0002").key.public_key.spki != town.agent("home0002").key.public_key.spki
    assert not list(town.keys.glob("*.new"))


def power_cut(*_given, **_named):
    raise KeyboardInterrupt


@pytest.mark.parametrize("separator", [",", ";"])
def test_an_export_holds_no_formula_and_imports_again_unchanged(town, records, take, separator):
    (town.path / "customers.yaml").write_text(
        f"{UTILITY}homes:\n  ann: {{name: Ann, address: ['Via Roma, 5'], iban: AT61 1904 3002 3457 3201}}\n"
    )
    take(ROWS, apply=True)
    odd = {"name": "=1+1;@SUM(A1),'-2", "address": "Via Roma, 5\n+Bozen", "vat_id": "0123"}
    import_homes(town, records, one_row("home0002", odd), today=OPENS, now_s=0, apply=True)
    exported = export_homes(town, records, separator=separator)
    assert "'=1+1;'@SUM(A1),''-2" in exported.decode()
    assert '"=""0071"""' in exported.decode()
    result = take(exported)
    assert (len(result.unchanged), result.faults, result.warnings) == (4, [], [])


def test_the_records_go_before_the_file_and_a_check_says_so(town, records, take):
    def checked():
        return check_customers(town, records, records.households()).sentence

    file = town.path / "customers.yaml"
    file.write_text(f"{UTILITY}homes:\n  ann: {{name: Ann, iban: {IBAN}, until: 2024-07-01}}\n")
    take(f"{ROWS}AT2,Bob,,,,,\n", apply=True)
    assert checked() == "3 in the records, 1 in customers.yaml"
    take("home,name\nann,Ann Miller\n", apply=True)
    homes = customers_of(town, records).homes
    assert (homes["ann"].name, homes["ann"].iban, homes["home0001"].since) == ("Ann Miller", IBAN, FIRST)
    assert homes["ann"].until == date(2024, 7, 1)
    assert records.customers()["ann"].until is None
    assert "delete ann from customers.yaml" in checked()
    file.unlink()
    assert "your own details are missing, so 4 customers get no invoice" in checked()


def test_an_erased_customer_is_gone_and_keeps_the_name_taken(town, records, take):
    take(ROWS, apply=True)
    records.change_household("home0001", until=FIRST, wants_erasure=True)
    assert list(map(str, erase_due(town, records, date.max))) == ["home0001 is erased"]
    assert list(records.customers()) == ["home0002"]
    assert take("meter,name\n0071,Next\n").new[0].home == "home0003"


def test_homes_are_found_by_name_address_and_meter(town, records, take):
    take(ROWS, apply=True)
    for day, source in ((OPENS, Source.METER), (FIRST, Source.METER), (date(2024, 6, 3), Source.LIVE)):
        records.put_readings(start_s(day), {"ann": Reading(net_wh=[0] * 24)}, source=source)

    def found(search="", **options):
        return [each.home for each in find_homes(town, records, today=OPENS, search=search, **options)]

    assert found("zoe MÜLLER") == found("hauptstrasse linz") == found("0071") == ["home0001"]
    assert found("linz") == found(state=HomeState.COMING) == ["home0001", "home0002"]
    assert found("linz", with_people=False) == found("%") == []
    (town.path / "customers.yaml").write_text("homes: [")
    listed = describe_homes(town, records, find_homes(town, records, today=OPENS), today=OPENS)
    assert [each.last_reading for each in listed.homes] == [FIRST, None, None, None]
    assert (listed.homes[2].name, len(listed.problems)) == ("Zoë Müller", 1)


def test_a_cached_search_follows_a_change_and_never_shows_people_to_an_auditor(town, records, take):
    cache = SizeCache()

    def found(search, **options):
        homes = find_homes(town, records, today=OPENS, search=search, cache=cache, **options)
        rows = describe_homes(town, records, homes, today=OPENS, cache=cache, **options).homes
        return [(each.household.home, each.name) for each in rows]

    take(ROWS, apply=True)
    assert found("Müller") == [("home0001", "Zoë Müller")]
    assert found("Müller", with_people=False) == []
    assert found("home0001", with_people=False) == [("home0001", "")]
    take("home,name\nhome0001,Zoë Berger\n", apply=True)
    assert found("Müller") == []
    assert found("Berger") == [("home0001", "Zoë Berger")]


def test_commands_import_search_edit_and_export(town, records, tmp_path):
    (file := tmp_path / "homes.csv").write_text(f"{ROWS}0073,Bad,,,AT1,,\n")
    code, _, errors = run("import-homes", town.path, file, "--write")
    assert code == 2
    assert f"{file}, line 4, column iban: AT1 is no valid IBAN" in errors
    assert "imported: 2 new" in run("import-homes", town.path, file, "--write", "--skip-bad-rows")[1]
    assert (
        "name: Carl Berg -> Carl Tal" in run("customer", town.path, "home0002", "--set", "name=Carl Tal")[1]
    )
    assert "Carl Berg" in run("customer", town.path, "home0002")[1]
    assert run("customer", town.path, "home0002", "--set", "meter=9")[0] == 2
    assert run("customer", town.path, "home0001", "--set", "iban=", "--write")[0] == 2
    run("customer", town.path, "home0002", "--set", "name=Carl Tal", "--write")
    [home] = json.loads(run("homes", town.path, "--search", "tal", "--json")[1])
    assert (home["home"], home["meter"], home["state"], home["open_cents"]) == (
        "home0002",
        "0072",
        "coming",
        0,
    )
    assert run("export-homes", town.path, file)[0] == 2
    run("export-homes", town.path, tmp_path / "all.csv")
    assert (
        len(json.loads(run("import-homes", town.path, tmp_path / "all.csv", "--json")[1])["unchanged"]) == 4
    )


def test_a_wide_list_gets_few_warnings_or_is_refused(take):
    assert len(take("meter,name" + ",a" * 49_998 + "\nM1,Ann\n").warnings) < 210
    with pytest.raises(DataError, match="has more than 50,000 columns"):
        take("meter,name" + ",a" * 49_999 + "\nM1,Ann\n")
