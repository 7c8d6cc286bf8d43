# ruff: noqa: F811 - fixtures of other files

import csv
import io
import re

import pytest
import requests
from typer.testing import CliRunner

from chaincode.api.records import encode
from identity import files
from market.billing.customers import Customer
from market.commands.market.main import app as commands
from market.households.household import Household
from market.portal.office import uploads
from market.tariffs.invoice_lines import make_invoice
from market.users.user_accounts import INVITED_S, Role
from tests.market.billing.papers import issued_for, march
from tests.market.meter_files.support import little_memory, on_linux, swollen
from tests.market.portal.browsers import running_portal
from tests.market.portal.conftest import PASSWORD
from tests.market.portal.customer_forms import confirm, town  # noqa: F401 - fixtures
from tests.market.portal.mail_server import mail_server

IBAN = "AT611904300234573201"
ROWS = f"""home;meter;name;address;language;email;iban
ann;AT1;Ann <b>Müller</b>;Weg 1, 4020 Linz;de;ann@example.org;{IBAN}
bob;AT2;=Bob;Weg 2, 4020 Linz;en;;
;AT3;Cleo;Weg 3, 4020 Linz;en;cleo@example.org;
"""


@pytest.fixture
def staff(sign_in):
    return sign_in("", Role.STAFF)


@on_linux
def test_a_list_beyond_the_limits_is_refused_and_the_portal_goes_on(staff, monkeypatch):
    with little_memory(monkeypatch):
        refused = staff.post("/office/import", data={"file": (io.BytesIO(swollen()), "homes.zip")})
    assert refused.status_code == 422
    assert "memory" in refused.text
    assert preview(staff).status_code == 200


def preview(browser, text=ROWS, **options):
    return browser.post(
        "/office/import", data={"file": (io.BytesIO(text.encode()), "../homes.csv")}, **options
    )


@pytest.fixture
def imported(staff):
    assert "The homes are imported" in confirm(staff, preview(staff)).text


@pytest.mark.long
def test_a_bad_file_is_explained_in_the_clerks_language_and_its_good_rows_can_be_taken(staff, portal):
    shown = preview(staff, f"{ROWS};AT4;Dora;;en;;AT00\n", headers={"Accept-Language": "de"})
    assert shown.status_code == 422
    assert "AT00 ist keine gültige IBAN" in shown.text
    assert "Ann &lt;b&gt;Müller" in shown.text
    assert confirm(staff, shown).status_code == 422
    assert portal.records.customers() == {}
    assert confirm(staff, shown, skip_bad_rows="1").status_code == 200
    assert list(portal.records.customers()) == ["ann", "bob", "home0001"]
    assert "homes.csv: is no table of homes" in preview(staff, "hello").text
    assert "Choose a file first" in staff.post("/office/import").text


@pytest.mark.long
def test_auditors_and_homes_see_no_customer_and_change_none(imported, sign_in):
    auditor, home = sign_in("", Role.AUDITOR), sign_in("bob")
    for path in ("/office/import", "/office/homes/ann", "/office/homes.csv", "/office/invitations"):
        assert auditor.get(path).status_code == 403
        assert home.get(path).status_code == 404
    for path in ("/office/import", "/office/homes/ann", "/office/invitations"):
        assert auditor.post(path).status_code == 403
        assert home.post(path).status_code == 404
    assert "Linz" not in auditor.get("/homes").text + auditor.get("/homes.json").text
    assert auditor.get("/homes.json?q=linz").json["found"] == 0


@pytest.mark.long
def test_a_customer_is_edited_after_a_preview_and_the_home_sees_the_visit(imported, staff, portal):
    assert IBAN in staff.get("/office/homes/ann").text
    assert [(each.home, each.part) for each in portal.accounts.visits.newest()] == [("ann", "customer")]
    form = {"address": "Via Roma, 5\r\n39100 Bozen", "mandate_reference": "M-1"}
    refused = staff.post("/office/homes/ann", data=form)
    assert refused.status_code == 422
    assert 'id="fault-mandate_signed_on"' in refused.text
    shown = staff.post("/office/homes/ann", data=form | {"mandate_signed_on": "2024-05-01", "meter": "X"})
    assert portal.records.customers()["ann"].mandate is None
    assert confirm(staff, shown, name="Somebody Else").status_code == 409
    assert confirm(staff, shown).status_code == 303
    page = staff.get("/office/homes/ann.json").json
    assert (page["customer"]["address"], page["meter"]) == (["Via Roma, 5", "39100 Bozen"], "AT1")
    assert staff.get("/office/homes/nobody").status_code == 404
    assert "Cleo" in staff.get("/office/homes.csv").text
    assert {each.home for each in portal.accounts.visits.newest()} == {"ann", "bob", "home0001"}


@pytest.mark.long
def test_two_thousand_homes_are_paged_and_searched(staff, portal):
    homes = [Household(home=f"h{number:04d}", meter=f"M{number}") for number in range(2_000)]
    people = {each.home: Customer(name=f"Family {each.meter}x", address=("Weg 1",)) for each in homes}
    portal.records.put_households(homes, customers=people)
    page = staff.get("/homes?q=weg&page=2").text
    assert page.count('name="home"') == 50
    assert "Page 2 of 40" in page
    assert "q=weg&amp;page=3" in page
    assert staff.get("/homes.json?page=999&state=nonsense").json["homes"] == [
        ["h1998", "M1998"],
        ["h1999", "M1999"],
    ]
    assert len(staff.get("/homes.json").json["listed"]) == 2_002
    assert [each["home"] for each in staff.get("/homes.json?q=family+m17x").json["listed"]] == ["h0017"]


@pytest.mark.long
def test_homes_are_invited_once_by_mail_or_letter(imported, staff, portal, browser, tmp_path, monkeypatch):
    def ways(query=""):
        return {
            way: homes
            for way, homes in staff.get(f"/office/invitations.json{query}").json["ways"].items()
            if homes
        }

    assert ways() == {"letter": ["ann", "bob", "home0001"]}
    with mail_server(portal.town, tmp_path) as inbox:
        inbox.answer = "451 later"
        assert "answers 451" in staff.post("/office/invitations", data={"way": "mail"}).text
        assert ways() == {"mail": ["ann", "home0001"], "letter": ["bob"]}
        inbox.answer = "250 OK"
        for _ in range(2):
            staff.post("/office/invitations", data={"way": "mail"})
        assert [(each["To"], each["Subject"]) for each in inbox] == [
            ("ann@example.org", "Ihre Einladung von town"),
            ("cleo@example.org", "Your invitation from town"),
        ]
        assert browser.post(inbox.link(), data={"name": "cleo", "password": PASSWORD}).status_code == 303
        letters = staff.post("/office/invitations", data={"way": "letter"}).data.decode("utf-8-sig")
        [letter] = csv.DictReader(io.StringIO(letters))
        assert (letter["name"], letter["address_2"]) == ("'=Bob", "4020 Linz")
        second_click = staff.post("/office/invitations", data={"way": "letter"})
        assert second_click.status_code == 409
        assert "have been invited already" in second_click.text
        assert "Invite again those without an account" in second_click.text
        assert ways() == {"invited": ["ann", "bob"], "has-account": ["home0001"]}

    later_s = portal.accounts.invited_homes()["bob"] + 60
    monkeypatch.setattr("time.time", lambda: later_s)
    assert browser.get(letter["link"]).status_code == 200
    again = [
        staff.post(f"/office/invitations?again={later_s}&home=bob", data={"way": "letter"}) for _ in "12"
    ]
    assert [each.status_code for each in again] == [200, 409]
    assert browser.get(letter["link"]).status_code == 404
    assert browser.get(re.search(r"http[^,]+", again[0].text)[0]).status_code == 200
    portal.accounts.invite(Role.STAFF, "", now_s=later_s + 2 * INVITED_S)  # clears away what has ended
    assert portal.accounts.invited_homes().keys() == {"ann", "bob"}


@pytest.mark.long
def test_the_command_writes_letters_once(imported, town, tmp_path):
    def invite(file, *more):
        words = ["invite-homes", town.path, "--url", "https://energy.example.org", "--letters", file, *more]
        return CliRunner().invoke(commands, list(map(str, words))).output

    assert "nobody was invited" in invite(tmp_path / "one.csv")
    assert "exists already" in invite(town.path / "market.toml", "--write")
    assert "0 e-mails sent, 3 letters" in invite(tmp_path / "one.csv", "--write")
    assert (tmp_path / "one.csv").read_text().count("https://energy.example.org/welcome/") == 3
    assert "0 letters" in invite(tmp_path / "two.csv", "--write")
    assert "1 letters" in invite(tmp_path / "two.csv", "bob", "--write", "--again")


@pytest.mark.long
def test_only_staff_may_send_long_requests_to_the_server(staff, portal, monkeypatch):
    file = {"file": ("homes.csv", ROWS + "\n" * 200_000)}
    with running_portal(portal, lambda: 0) as url, requests.Session() as client:
        client.trust_env = False
        assert client.post(f"{url}/office/import", files=file).status_code == 413
        client.post(f"{url}/sign-in", data={"name": "staff@", "password": PASSWORD})
        assert "This is a preview" in client.post(f"{url}/office/import", files=file).text
        monkeypatch.setattr(uploads, "LARGEST_MB", 0)
        assert client.post(f"{url}/office/import", files=file).status_code == 413


def test_open_amounts_follow_new_invoices(staff, town, tmp_path):
    invoice, folder = make_invoice(*march(tmp_path)), town.path / "invoices"
    for number in (1, 2):
        issued = issued_for(invoice, number=number, party_id="town.ann")
        files.write_new(folder / "issued" / f"{number}.json", encode(issued), mode=files.PRIVATE)
        files.write_new(folder / "2026-03" / f"ann-{number}.pdf", b"%PDF", mode=files.PRIVATE)
        listed = staff.get("/homes.json").json["listed"]
        assert [each["open_cents"] for each in listed] == [number * issued.payment.due_cents, 0]
    page = staff.get("/office/homes/ann").text
    assert f"{2 * issued.payment.due_cents / 100:.2f}" in page
    assert staff.get(re.search(r'href="(.*\.pdf)"', page)[1]).data == b"%PDF"


def test_a_german_page_says_in_german_why_a_file_cannot_be_read(staff):
    page = preview(staff, "PK\3\4 cut off", headers={"Accept-Language": "de"})
    assert page.status_code == 422
    assert ": ist ein beschädigtes ZIP-Archiv; speichern Sie die Datei neu" in page.text
