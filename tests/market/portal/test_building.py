"""A vZEV in a real building: dated prices, other meters, printed numbers, the year's end and the backup.

In each hour, Ann draws 0.5 kWh, the stairs and her garage draw 0.25 kWh each, and Bob feeds in 0.5 kWh.
"""

# ruff: noqa: F811 - the fixture `town` is imported

import asyncio
import io
import re
import zipfile
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from datetime import date
from decimal import Decimal

import pytest
from msgspec.structs import replace
from typer.testing import CliRunner

from market.backup.printed_numbers import count_lost
from market.backup.tar_file import BackupError, read_manifest
from market.billing.bank.collection import read_accounts
from market.billing.bills.key import BillingError
from market.billing.invoicing.documents import pdf_of, read_issued
from market.billing.invoicing.ranges import UnknownNumber, find_numbers
from market.commands.market.main import app as commands
from market.corrections.decisions.correcting_prices import plan_correction, save_correction
from market.corrections.decisions.correction_effect import correction_effect
from market.office.bank.bookkeeping import export_month
from market.office.changes.change_log import command_user
from market.office.customers.home_table import read_home_table
from market.office.homes.importing import import_homes
from market.office.invoice_runs.months import InvoiceRunContext
from market.office.invoice_runs.run import clerks_run, write_run
from market.office.invoice_runs.single_documents import DocumentService
from market.readings.inbox import import_inbox
from market.service.on_demand import answer_request
from market.service.views import keeping_views
from market.storage.folder import Town
from market.storage.records.change_log import ChangeSubject
from market.tariffs.price_lines import INSIDE
from market.users.user_accounts import Role
from tests.market.billing.papers import lacking, read_pdf
from tests.market.office.official import UTILITY
from tests.market.portal.conftest import PASSWORD, with_ledger
from tests.market.portal.price_forms import enter, faults, portal_of, prefilled, rows_of
from tests.market.portal.set_up_forms import code_on
from tests.market.portal.support import signed_in
from tests.market.service.on_demand_town import evening, town  # noqa: F401 - fixture
from tests.market.service.town import start_s

DAYS, TODAY = [date(2024, 12, 30), date(2024, 12, 31)], date(2025, 1, 5)
KWH = {"A": (0.5, 0), "B": (0, 0.5), "G": (0.25, 0), "S": (0.25, 0)}
MEMBERS = """\
Mitgliedsnummer;Messpunkt;Eintritt;Name;Strasse;PLZ;Ort
101;A;30.12.24;Ann;Gasse 1;4020;Linz
102;B;30.12.24;Bob;Gasse 1;4020;Linz
101;G;30.12.24;Ann;Gasse 1;4020;Linz
;S;30.12.24;Stairs;Gasse 1;4020;Linz
"""
ANN, BOB, GARAGE, STAIRS = (f"home000{each}" for each in "1234")


@pytest.fixture
def portal(town):
    (town.path / "customers.yaml").write_text(f"{UTILITY}  invoice_prefix: RE\n  credit_note_prefix: GS\n")
    (file := town.path / "members.csv").write_text(MEMBERS)
    with portal_of(town, start_s(TODAY)) as made:
        result = import_homes(
            town, made.records, read_home_table(file), today=TODAY, now_s=start_s(DAYS[0]), apply=True
        )
        assert result.is_applied
        assert not [each for each in result.warnings if "not imported" in each.sentence]
        yield made


@pytest.fixture
def staff(sign_in):
    browser = sign_in("", Role.STAFF)
    enter(browser, first="2024-01-01", energy_cents="30", inside_cents="20", fee="31", vat_percent="0 %")
    return browser


def write(town, days=(), *, kwh=KWH, today=TODAY, at_year_end=False):
    """Bill and invoice; return the run, and the ledger balances of the garage and the stairs."""

    async def work():
        async with evening(town, today) as market:
            rows = [
                f"{day}T{hour:02}:00+01:00,{meter},{drawn},{fed}\n"
                for day in days
                for hour in range(24)
                for meter, (drawn, fed) in kwh.items()
            ]
            if rows:
                town.inbox.mkdir(exist_ok=True)
                (town.inbox / f"{len(rows)}.csv").write_text(
                    "slot_start,home_id,import_kwh,export_kwh\n" + "".join(rows)
                )
                import_inbox(town, market.records)
            await answer_request(market)
            office = InvoiceRunContext(
                town,
                market.records,
                market.utility,
                market.member("bank"),
                int(market.clock.seconds()),
                at_year_end,
            )
            run = await write_run(office)
            accounts = await read_accounts(office.bank, map(town.party, (GARAGE, STAIRS)))
            return run, [each.balance_nano for each in accounts.values()]

    with ThreadPoolExecutor(1) as thread:  # Playwright may have this thread's event loop
        return thread.submit(asyncio.run, work()).result()


def asked(run):
    return {each.home: each.asked_cents for each in run.invoices}


def weigh(staff, since="2024-12-01", meter=STAIRS, **weights):
    cells = {f"weight-{home}": text for home, text in weights.items()}
    return staff.post("/office/other-meters", data={"meter": meter, "since": since, **cells})


def test_members_pay_for_their_further_meters_and_for_a_common_meter_by_weights(town, staff):
    assert faults(weigh(staff, **{ANN: "1,234"})) == [f"weight-{ANN}"]
    assert faults(weigh(staff, meter=ANN, **{BOB: "1"})) == ["since"], "Ann pays for her garage"
    assert weigh(staff, **{ANN: "4", BOB: "3"}).status_code == 303

    held, _ = write(town, DAYS, kwh={meter: each for meter, each in KWH.items() if meter != "S"})
    assert held.invoices == []
    assert {(each.home, each.reasons[0].partition(",")[0]) for each in held.held} == {
        (ANN, "Stairs"),
        (BOB, "Stairs"),
    }

    # Half of all energy is Bob's, at 20 cents. The stairs use 6 kWh of each kind, for 1.20 and 1.80, and
    # 4/7 of that are 0.69 and 1.03. Each member pays a fee of 2.00, and the other meters pay none.
    run, balances = write(town, DAYS)
    assert asked(run) == {ANN: 600 + 300 + 69 + 103 + 200, BOB: -480 + 51 + 77 + 200}
    assert balances == [0, 0]
    assert run.warnings == []
    assert run.held == []
    text = read_pdf(pdf_of(town.invoices, read_issued(town.invoices)[0]).read_bytes())
    assert not lacking(
        text, "Member no. 101", "Stairs (57.14 %), Energy from the grid", "G, Energy from neighbours"
    )
    assert not lacking(text, "Consumption by the meter 24.000 kWh")

    assert weigh(staff, **{ANN: "1", BOB: "3"}).status_code == 303
    assert faults(weigh(staff)) == ["since"], "an invoiced month stays split"
    run, balances = write(town, today=date(2025, 3, 9))
    assert asked(run) == {ANN: 75 - 172, BOB: 225 - 128}
    assert balances == [0, 0]


def test_the_preview_of_a_corrected_price_has_the_members_shares_of_other_meters(town, portal, staff):
    weigh(staff, **{ANN: "1", BOB: "3"})
    write(town, DAYS)
    cells = {"price": f"{INSIDE.cell}:", "value": "10", "first": str(DAYS[0]), "last": ""}
    plan = plan_correction(town, portal.records, cells, TODAY)
    with with_ledger(portal) as running:
        effect = correction_effect(town, portal.records, plan, running.ledger, start_s(TODAY))
    # Ann, her garage and the stairs use 12, 6 and 6 kWh of Bob's 24, and each kWh costs 10 cents less.
    assert {each.home: each.after_cents - each.before_cents for each in effect.changed} == {
        ANN: -120 - 60 - 15,
        BOB: 240 - 45,
    }
    assert (effect.computed, effect.homes) == (2, 2)


def test_the_next_tenant_takes_a_weight_over_and_needs_no_ledger_name(town, staff, monkeypatch):
    monkeypatch.setitem(vars(town), "settings", replace(town.settings, language="de"))
    weigh(staff, **{ANN: "1", BOB: "1"})
    page = staff.get(f"/office/homes/{BOB}/move")
    assert "pseudonym" not in page.text
    assert "earnings of these meters: G, S." in staff.get(f"/office/homes/{ANN}/move").text
    move = {"last_day": str(DAYS[0]), "moves_in": "1", "save": "1"}
    assert staff.post(f"/office/homes/{BOB}/move", data=move).status_code == 200
    assert '<option value="de" selected>' in staff.get("/office/homes/home0005").text
    for nothing in ("", "0"):
        assert faults(weigh(staff, **{ANN: "1", BOB: "1", "home0005": nothing})) == ["weight-home0005"]
    file = town.path / "customers.yaml"
    file.write_text(f"{file.read_text()}homes:\n  home0005: {{name: Carl}}\n")
    write(town, DAYS)
    shares = {
        each.customer.name: sum(line.cents for line in each.invoice.charges if line.meter == STAIRS)
        for each in read_issued(town.invoices)
    }
    assert shares == {"Ann": 150, "Bob": 75, "Carl": 75}


def test_a_new_price_of_own_energy_and_a_new_vat_leave_earlier_days_alone(town, staff):
    assert faults(
        staff.post(
            "/office/prices",
            data=prefilled(staff.get("/office/prices")) | {"first": "2025-01-02", "vat_percent": "8.1"},
        )
    ) == ["first"]
    enter(staff, first="2024-12-31", inside_cents="18")
    preview = enter(staff, first="2025-01-01", inside_cents="17", vat_percent="8.1")
    assert [row[1:] for row in rows_of(preview, "changes")] == [
        ["1 Jan 2025", "18 ct/kWh", "17 ct/kWh"],
        ["1 Jan 2025", "0 %", "8.1 %"],
    ]
    own = [row[1:] for row in rows_of(staff.get("/office/prices"), "prices") if "own energy" in row[0]]
    assert own == [
        ["20 ct/kWh", "1 Jan 2024", "30 Dec 2024"],
        ["18 ct/kWh", "31 Dec 2024", "31 Dec 2024"],
        ["17 ct/kWh", "1 Jan 2025", ""],
    ]
    for home in (ANN, BOB, GARAGE, STAIRS):
        staff.post(f"/office/homes/{home}/move", data={"last_day": "2025-01-01", "save": "1"})
    write(town, [*DAYS, date(2025, 1, 1)], today=date(2025, 2, 3))
    found = [
        (each.invoice.income_cents, float(each.invoice.vat_percent))
        for each in read_issued(town.invoices)
        if each.home == BOB
    ]
    assert found == [(-12 * (20 + 18), 0), (-12 * 17, 8.1)]


def test_doubtful_prices_are_questioned_and_keep_their_amounts(town, staff):
    reclaim, file = "cannot reclaim the VAT", town.path / "tariff.yaml"
    assert reclaim not in staff.get("/office/prices").text
    file.write_text(re.sub("includes_suppliers_vat.*", "", file.read_text()))
    page = staff.get("/office/prices")
    assert reclaim in page.text
    assert prefilled(page)["energy_cents"] == "30"
    assert "including its supplier" in page.text
    slips = {"feed_in_cents": "0.08", "inside_cents": "0.145", "shared_fee": "1'234.50"}
    refused = staff.post("/office/prices", data=prefilled(page) | slips)
    assert re.findall(r"write ([\d.]+) if you mean that", refused.text) == ["8", "14.5"]
    enter(staff, **slips | {"feed_in_cents": "0.08 ct", "inside_cents": "0,145 Rp."})
    assert town.stated_tariff().confirmed_cents[-2:] == (Decimal("0.08"), Decimal("0.145"))
    enter(staff, energy_cents="31")  # the confirmed prices are not asked about again


def test_the_year_is_closed_with_invoices_of_31_december(town, portal, staff, sign_in):
    weigh(staff, **{ANN: "1"})
    run, _ = write(town, DAYS, at_year_end=True)
    assert any("bookkeeping of December" in each for each in run.warnings)
    ann, bob = read_issued(town.invoices)
    assert (ann.printed_number, ann.issued_on, ann.due_on) == ("RE-2024-0001", TODAY, date(2025, 1, 20))
    text = read_pdf(pdf_of(town.invoices, ann).read_bytes())
    assert not lacking(
        text, "Date 31 December 2024", "Written on 5 January 2025", "Your account on 5 January 2025"
    )

    credit = {
        "kind": "credit",
        "text": "Goodwill",
        "amount": "EUR 1.-",
        "invoice": "re-2024-0001",
        "confirmed": "1",
    }
    assert staff.post(f"/office/homes/{ANN}/invoices/charge", data=credit).status_code == 303
    later = read_issued(town.invoices)[-1]
    assert (later.printed_number, later.corrects) == ("RE-2025-0001", ann.number)
    assert find_numbers(town.invoices, f"RE 2025 0001, 1; {bob.printed_number} (2)") == [3, 1, 2]
    with pytest.raises(UnknownNumber):
        find_numbers(town.invoices, "RE-2025-0002")
    assert "year_end" not in staff.get("/office/invoices").text
    with pytest.raises(BillingError, match="only in January"):
        write(town, at_year_end=True)

    with with_ledger(portal) as running:
        years = [
            export_month(town, running.ledger(), date(each, 1, 1), whole_year=True) for each in (2024, 2025)
        ]
    assert [[row.number for row in each.invoices] for each in years] == [[1, 2], [3]]
    assert [(each.month, each.problems) for each in years] == [("2024", []), ("2025", [])]
    with zipfile.ZipFile(
        io.BytesIO(staff.get("/office/bookkeeping/statements.zip?year=2024").data)
    ) as archive:
        assert archive.namelist() == ["2024 101 Ann.pdf", "2024 102 Bob.pdf"]
        text = read_pdf(archive.read("2024 101 Ann.pdf"))
    assert not lacking(text, "31 Dec 2024 Document RE-2024-0001 14.00 14.00", "Balance 14.00 EUR")
    assert "RE-2025" not in text
    member = sign_in(ANN)
    assert "/money/account/2024.pdf" in member.get("/money/account").text
    assert read_pdf(member.get("/money/account/2024.pdf").data) == text


def test_a_backup_needs_the_password_and_a_single_treasurer_and_is_logged(town, portal, staff, tmp_path):
    def downloads():
        with portal.records.change_log() as log:
            return [each for each in log.entries() if each.subject is ChangeSubject.BACKUP]

    write(town, DAYS)
    assert staff.post("/office/backup", data={"password": "a wrong one"}).status_code >= 400
    assert staff.post("/office/backup/code", data={"password": "a wrong one"}).status_code >= 400
    # This market is like an upgraded one: nobody has seen its code, so a download would lock its owner out.
    assert "confirm the recovery code first" in staff.post("/office/backup", data={"password": PASSWORD}).text
    assert not downloads()
    assert "Confirm your recovery code" in staff.get("/office/backup").text
    shown = staff.post("/office/backup/code", data={"password": PASSWORD})
    assert shown.headers["Cache-Control"] == "no-store"
    code = code_on(shown.text)
    assert "typing mistake" in staff.post("/office/backup/confirm", data={"code": code[:-1]}).text
    assert (
        "is confirmed"
        in staff.post("/office/backup/confirm", data={"code": code}, follow_redirects=True).text
    )
    with staff.post("/office/backup", data={"password": PASSWORD}) as answer:
        assert "EEG-Sonnenhang-2025-01-05.tar.gz.age" in answer.headers["Content-Disposition"]
        assert answer.data.startswith(b"age-encryption.org/")
        (tmp_path / "download").write_bytes(answer.data)
    assert (
        "invoices/issued/1.json" in read_manifest(tmp_path / "download", keys=[code.replace(" ", "")]).files
    )
    assert len(downloads()) == 2, "the code and the backup"

    (town.path / "customers.yaml").rename(tmp_path / "moved")
    damaged = staff.post("/office/backup", data={"password": PASSWORD}, headers={"Accept-Language": "de"})
    assert damaged.status_code == 409
    assert "der Markt ist beschädigt, und damit auch seine Sicherung: " in damaged.text
    assert "customers.yaml: fehlt, obwohl der Markt Rechnungen geschrieben hat" in damaged.text
    (tmp_path / "moved").rename(town.path / "customers.yaml")

    portal.accounts.accept(portal.accounts.invite(Role.STAFF, "", now_s=0), "colleague", PASSWORD, now_s=0)
    for path in ("/office/backup", "/office/backup/code"):
        assert staff.post(path, data={"password": PASSWORD}).status_code == 404


def test_new_weights_for_invoiced_months_wait_for_a_second_person(town, app, portal, staff):
    weigh(staff, **{ANN: "1"})
    write(town, DAYS)
    colleague = signed_in(app, portal, Role.STAFF, name="dora")
    request = weigh(staff, **{BOB: "1"}).location
    assert request.startswith("/office/approvals/")
    assert staff.post(request, data={"decision": "approved"}).status_code == 409
    assert write(town)[0].invoices == []
    assert f"{ANN} 1 → {BOB} 1" in colleague.get(request).text
    assert colleague.post(request, data={"decision": "approved"}).status_code == 303
    # The stairs use 6 kWh of Bob's energy at 20 cents, and 6 kWh from the grid at 30.
    assert asked(write(town)[0]) == {ANN: -300, BOB: 300}


def test_the_list_of_accounts_names_members_and_not_their_ledger_names(town, staff):
    weigh(staff, **{ANN: "1"})
    write(town, DAYS)
    words = re.sub("<[^>]*>", " ", staff.get("/office/accounts").text).split()
    assert "Ann" in words
    assert ANN not in words
    assert "<title>Invoices · Ann" in staff.get(f"/office/homes/{ANN}/invoices").text


def test_letters_explain_other_meters_and_the_reason_for_a_correction(town, portal, staff, sign_in):
    def letter(home=ANN):
        newest = [invoice for invoice in read_issued(town.invoices) if invoice.home == home][-1]
        return read_pdf(pdf_of(town.invoices, newest).read_bytes())

    weigh(staff, **{ANN: "4", BOB: "3"})
    write(town, DAYS)
    # At 30 cents, her 24 kWh, the garage's 12 and 4/7 of the stairs' 12 cost 12.86. The fee is 2.00.
    assert not lacking(
        letter(), "would cost 14.86 EUR", "Further meter G", "12.000 kWh Your share of this 6.857 kWh"
    )
    assert "avg." not in letter()
    assert not lacking(read_pdf(sign_in(ANN).get("/money/account/2024.pdf").data), "December 2024 42.9")

    write(town, DAYS, kwh={"S": (1, 0)})
    assert not lacking(letter(), "Stairs: the readings or your share have changed.")
    assert "G: the readings" not in letter()
    assert "A price" not in letter()

    cells = {"price": f"{INSIDE.cell}:", "value": "10", "first": str(DAYS[0]), "last": ""}
    digest = plan_correction(town, portal.records, cells, TODAY).digest
    save_correction(town, portal.records, cells, TODAY, digest=digest, by=command_user())
    write(town)
    assert not lacking(letter(), "A price for this period has been corrected.")
    assert "the readings" not in letter()

    moved = staff.post(f"/office/homes/{BOB}/move", data={"last_day": str(DAYS[0]), "save": "1"})
    assert "Days that are billed again: 2024-12-31." in moved.text
    write(town)
    assert not lacking(letter(BOB), "moved out or left us, and your last day is 30 December 2024.")
    assert "A price" not in letter(BOB) + letter(ANN)


def test_the_overview_and_a_members_pages_follow_a_corrected_price(town, portal, staff, sign_in, monkeypatch):
    monkeypatch.setattr("market.portal.console.overview._is_ledger_away", lambda _: True)

    def correct(cents):
        cells = {"price": f"{INSIDE.cell}:", "value": cents, "first": str(DAYS[0]), "last": ""}
        digest = plan_correction(town, portal.records, cells, TODAY).digest
        save_correction(town, portal.records, cells, TODAY, digest=digest, by=command_user())

    def overview():
        found = staff.get("/console.json").json
        return found["next_steps"]["is_invoiced"], found["waiting"].get("months_to_correct", 0)

    def prices_on_bobs_page():
        day = bob.get(f"/money/day/{DAYS[0]}.json").json
        return [line["amount_nano"] // line["energy_wh"] // 10_000 for line in day["lines"]], day[
            "total_nano"
        ]

    async def fill_read_model():
        async with evening(town, TODAY) as market, keeping_views(market) as keeper:
            await keeper.caught_up()

    weigh(staff, **{ANN: "1"})
    write(town, DAYS)
    with ThreadPoolExecutor(1) as thread:
        thread.submit(asyncio.run, fill_read_model()).result()
    bob = sign_in(BOB)
    assert overview() == (True, 0)
    assert prices_on_bobs_page() == ([20], -240 * 10**7)
    bob.get("/money/month/2024-12")  # fills the caches
    enter(staff, first="2025-02-01", energy_cents="35")
    assert overview() == (True, 0)

    correct("18")
    assert overview() == (False, 1)
    for path in ("/money", "/money/month/2024-12"):
        page = bob.get(path).text
        assert not lacking(page, "a correction is coming", "Not corrected yet")
        assert "Rounding" not in page
    write(town)
    assert overview() == (True, 0)
    assert "All steps are done" not in staff.get("/console").text  # the documents are not printed
    # He has sold 12 kWh a day at 18 cents, and pays a fee of 1.00 a day.
    assert prices_on_bobs_page() == ([18], -216 * 10**7)
    month = bob.get("/money/month/2024-12.json").json
    assert [day["on_invoice_nano"] for day in month["days"]] == [-116 * 10**7] * 2
    assert month["on_invoice_nano"] == -232 * 10**7
    for path in ("/money", "/money/month/2024-12", f"/money/day/{DAYS[0]}"):
        page = bob.get(path).text
        assert "Rounding" not in page
        assert "a correction is coming" not in page
        assert re.search(r"at 18\.0\W+ct", page)
        assert not re.search(r"at 20\.0\W+ct", page)


def test_a_restore_continues_after_the_last_printed_number_of_each_range(town, staff, tmp_path_factory):
    folder = tmp_path_factory.mktemp("restore")

    def command(*words):
        with ThreadPoolExecutor(1) as thread:
            return thread.submit(CliRunner().invoke, commands, list(map(str, words))).result()

    def restore(*numbers):
        options = [f"--last-invoice={number}" for number in numbers]
        return command("restore", folder / "old.tar.gz", folder / "new", "--take-over", *options)

    write(town, DAYS, at_year_end=True)
    assert command("backup", town.path, "--to", folder / "old.tar.gz").exit_code == 0
    assert "GS-2025-0000" in restore("RE-2025-0007").output
    assert "RE-2024-0003 exists already" in restore("RE-2024-0002", "GS-2024-0001").output
    assert "no number range RG" in restore("RG-2025-0007").output
    assert "write a number such as" in restore("RE-7").output
    assert restore("re-2025-0007", "GS-2025-0002").exit_code == 0
    restored = Town(folder / "new")
    with closing(restored.records()) as records:
        desk = DocumentService(restored, records, TODAY)
        written = [desk.charge(ANN, text, 100, write=True)[0] for text in ("Key", "Copy")]
    assert [invoice.printed_number for invoice in written] == ["RE-2025-0008", "RE-2025-0009"]
    assert written[0].number == 3 + 7 + 2 + 1


def test_a_restore_asks_for_ranges_and_years_that_only_lost_documents_may_have_used(town, portal, staff):
    DocumentService(town, portal.records, TODAY).charge(ANN, "Key", 100, write=True)
    with pytest.raises(BackupError, match="GS-2025-0000"):
        count_lost(town, ["RE-2025-0002"])
    new_year = ["RE-2026-0001", "GS-2026-0000"]
    with pytest.raises(BackupError, match="GS-2025-0000, RE-2025-0001"):
        count_lost(town, new_year)
    assert count_lost(town, [*new_year, "RE-2025-0004", "GS-2025-0002"]) == 6


def test_a_preview_names_the_meter_files_that_are_not_imported_yet(town, portal, staff):
    town.inbox.mkdir(exist_ok=True)
    for name in ("december.csv", "january.csv.part"):
        (town.inbox / name).write_text("slot_start,home_id,import_kwh,export_kwh\n")
    with with_ledger(portal) as served, ThreadPoolExecutor(1) as thread:
        preview = clerks_run(town, portal.records, served.ledger(), is_preview=True)
        run = thread.submit(asyncio.run, preview).result()
    assert "are not imported yet: december.csv;" in run.warnings[0]
