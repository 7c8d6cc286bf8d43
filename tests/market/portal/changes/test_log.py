"""The log of changes: who changed what, by portal, command or file."""

import hashlib
import io
import json
import re
import sqlite3
import time
from contextlib import closing
from unittest.mock import patch

import pytest
from sqlalchemy.exc import OperationalError

from identity.credentials import ClientIdentity, load_pem, to_pem
from market.billing.bank.swiss import qr_account
from market.households.household import FormerMeter
from market.office.changes.change_log import author_of, log_action
from market.office.customers.lookup import customers_of
from market.office.homes.importing import import_homes, one_row
from market.portal.office.changes import logged_text
from market.readings.meter_enrolment import trust_manufacturer
from market.simulation.replay.simulated_meters import example_manufacturer
from market.storage.records.change_log import ChangeSubject
from market.users.user_accounts import Role
from tests.market.portal.changes.conftest import NEW, OLD, PAGE, THIRD, change, edit, logged
from tests.market.portal.conftest import PASSWORD
from tests.market.portal.support import exported, files_with
from tests.market.service.town import OPENS
from tests.releases.shell import ask, attempt


def digest(certificate):
    return hashlib.sha256(certificate).hexdigest()[:32]


def shown_values(page):
    return [re.sub("<.*?>", "", each) for each in re.findall(r"<(?:ins|del)>(.*?)</(?:ins|del)>", page)]


@pytest.mark.long
def test_the_log_says_who_changed_what_by_portal_command_and_file(staff, town):
    carl = staff("carl")
    edit(town, "customers.yaml", "Weg 1", "Weg 11")  # nobody has looked since
    change(carl, "ann", iban=NEW)
    assert attempt("market customer", town.path, "bob", "--set", "name=<b>Bob", "--write").exit_code == 0
    carl.post("/office/homes/bob/move", data={"last_day": "2024-06-20", "save": "1"})
    assert attempt("market change-home", town.path, "ann", "--connection-kw", "80").exit_code == 0
    edit(town, "customers.yaml", THIRD, OLD)
    edit(town, "customers.yaml", "Ann Huber", "Without Effect")  # the records have Ann by now
    found = carl.get(f"{PAGE}.json").json
    assert logged(found) == [
        ("file", "customers.yaml", "customer", "ann", [("address", "Weg 1", "Weg 11")]),
        ("portal", "carl", "customer", "ann", [("iban", OLD, NEW)]),
        ("command", "olga", "customer", "bob", [("name", "Bob Maier", "<b>Bob")]),
        ("portal", "carl", "customer", "bob", [("until", "", "2024-06-20")]),
        ("command", "olga", "customer", "ann", [("connection_kw", "14", "80")]),
        ("file", "customers.yaml", "utility", "", [("iban", THIRD, OLD)]),
    ]
    assert ask("market changes", town.path) == found
    assert logged(carl.get(f"{PAGE}.json?home=ann&before=5").json) == logged(found)[:2]
    page = carl.get(PAGE, headers={"Accept-Language": "de"}).text
    assert all(each in page for each in (f"<del>{OLD}</del>", "&lt;b&gt;Bob", "per Datei", "per Befehl"))
    assert re.search(
        f"portal carl +customer ann +iban +{OLD} +{NEW}", attempt("market changes", town.path).output
    )
    assert [carl.get(f"{PAGE}?{each}").status_code for each in ("home=%00", f"before={10**30}")] == [404, 200]


@pytest.mark.parametrize(
    ("name", "twin", "shown"),
    [
        ("zoë", "zoe\N{COMBINING DIAERESIS}", r"zoe\u0308"),
        ("carl", "\N{CYRILLIC SMALL LETTER ES}arl", r"\u0441arl"),
        ("jo b", "jo  b", r"jo \u0020b"),
    ],
)
def test_a_clerk_whose_name_looks_like_a_colleagues_is_told_apart(staff, portal, town, name, twin, shown):
    colleague = staff(name)
    change(staff(twin), "ann", iban=NEW)
    assert f"<b>{shown}</b>" in colleague.get(PAGE).text
    users = colleague.get("/office/users").text
    assert all(f'class="long">{each}</th>' in users for each in (name, shown))
    for command in ("changes", "users"):
        assert shown in attempt(f"market {command}", town.path).stdout
    assert shown in attempt("market remove-user", town.path, shown).stdout
    assert [each.name for each in portal.accounts.everybody()] == [name]


def test_ibans_in_the_digits_of_another_script_are_stored_as_banks_read_them(staff, town):
    def in_arabic(iban):
        return iban[:2] + "".join(chr(0x660 + int(each)) for each in iban[2:4]) + iban[4:]

    carl, qr_iban = staff("carl"), "CH4431999123000889012"
    change(carl, "ann", iban=in_arabic(NEW))
    carl.post("/office/community", data={"iban": in_arabic(OLD), "qr_iban": in_arabic(qr_iban)})
    with closing(town.records()) as records:
        found = customers_of(town, records)
    assert (found.homes["ann"].iban, found.utility.iban) == (NEW, OLD)
    assert qr_account(found.utility) == qr_iban


def test_a_new_account_for_the_console_is_logged(app, portal):
    browser, code = app.test_client(), portal.accounts.invite(Role.STAFF, "", now_s=int(time.time()))
    browser.post(f"/welcome/{code}", data={"name": "carl", "password": PASSWORD})
    assert logged(browser.get(f"{PAGE}.json").json) == [
        ("link", "", "sign-in", "", [("user", "", "carl (staff)")])
    ]


@pytest.mark.long
def test_an_upload_is_logged_before_it_is_read_and_its_result_also_if_it_only_counts_later(
    staff, portal, town, tmp_path
):
    def content(*meters):
        rows = (f"{OPENS}T{hour:02d}:00+02:00,{meter},0.7\n" for meter in meters for hour in range(6, 18))
        return "".join(["slot_start,home_id,load_kwh\n", *rows]).encode()

    def upload(name, data):
        return carl.post("/office/readings", data={"file": (io.BytesIO(data), name)}).status_code

    carl, file = staff("carl"), tmp_path / "all.csv"
    sent = {"AT1.csv": content("AT1"), "early.csv": content("NEW"), "wrong.csv": b"name\nAnn\n"}
    assert [upload(*each) for each in sent.items()] == [200, 422, 422]
    file.write_bytes(content("AT1", "AT2"))
    assert [attempt("market readings", town.path, file).exit_code for _ in range(2)] == [0, 0]
    assert [(*each[:4], *(it[2] for it in each[4])) for each in logged(carl.get(f"{PAGE}.json").json)] == [
        ("portal", "carl", "readings", "", str(len(sent["AT1.csv"]))),
        ("portal", "carl", "readings", "ann", "AT1.csv", "1"),
        ("portal", "carl", "readings", "", str(len(sent["early.csv"]))),
        ("portal", "carl", "readings", "", "early.csv", "0"),
        ("portal", "carl", "readings", "", str(len(sent["wrong.csv"]))),
        ("command", "olga", "readings", "", "all.csv", "1"),
        ("command", "olga", "readings", "", "all.csv", "0"),
    ]
    assert "Geänderte Tage" in carl.get(PAGE, headers={"Accept-Language": "de"}).text
    portal.records.erase("ann")
    assert "AT1" not in carl.get(f"{PAGE}.json").text


@pytest.mark.long
def test_meters_instalments_and_links_are_logged_and_erased_with_their_home(staff, portal, town, tmp_path):
    def run(command, *words):
        done = attempt(f"market {command}", town.path, *words)
        assert done.exit_code == 0, done.output
        return done.stdout.strip()

    carl, maker = staff("carl"), example_manufacturer(now_s=1_700_000_000, name="acme")
    (tmp_path / "ca.pem").write_bytes(to_pem(maker.chain[-1:]))
    run("trust-manufacturer", tmp_path / "ca.pem")
    anns, bobs = (to_pem(maker.issue_meter(each, manufactured_at_s=1_700_000_000).chain) for each in "ab")
    (tmp_path / "meter.pem").write_bytes(bobs)
    for home in ("ann", "bob"):  # the second is refused
        carl.post("/office/meters", data={"home": home, "file": (io.BytesIO(anns), "meter.pem")})
    run("enrol-meter", "bob", tmp_path / "meter.pem")
    carl.post("/office/meters/revoke", data={"meter": "AT1", "sure": 1})
    with patch(
        "market.office.homes.meter_administration.market_now_s",
        return_value=town.settings.slots_of(OPENS).start,
    ):
        portal.records.change_household(
            "bob", meter="AT9", former_meters=(FormerMeter(meter="AT2", until_s=1),)
        )
        run("revoke-meter", "AT2", "--from", str(OPENS))
    for _ in range(2):  # the second changes nothing
        carl.post("/office/homes/ann/invoices/terms", data={"period": "year", "instalment": "40"})
    for write in ((), ("--write",)):
        run("invoice-terms", "ann", "--instalment", "55,50", *write)
    portal.accounts.accept(portal.accounts.invite(Role.HOME, "ann", now_s=0), "eva", PASSWORD, now_s=0)
    asked = [("--role", "staff"), ("--role", "auditor"), ("--lost", "carl"), ("--lost", "eva")]
    codes = [run("invite", *each, "--url", "http://localhost").split("/")[-1] for each in asked]

    lfdi = {each.serial: each.lfdi for each in portal.records.certified_meters()}
    a, b, way = f"AT1: acme a, LFDI {lfdi['a']}", f"AT2: acme b, LFDI {lfdi['b']}", ("way", "", "command")
    found = carl.get(f"{PAGE}.json")
    assert logged(found.json) == [
        (
            "command",
            "olga",
            "manufacturers",
            "",
            [("manufacturers", "", f"acme ({digest(maker.chain[-1])})")],
        ),
        ("portal", "carl", "enrolment", "ann", [("certified_meter", "", a)]),
        ("command", "olga", "enrolment", "bob", [("certified_meter", "", b)]),
        ("portal", "carl", "revocation", "ann", [("certified_meter", a, "")]),
        (
            "command",
            "olga",
            "revocation",
            "bob",
            [("certified_meter", b, ""), ("distrust_from", "", str(OPENS))],
        ),
        ("portal", "carl", "terms", "ann", [("invoice_period", "", "year"), ("instalment", "", "40.00")]),
        ("command", "olga", "terms", "ann", [("instalment", "40.00", "55.50")]),
        ("command", "olga", "invitation", "", [way, ("role", "", "staff")]),
        ("command", "olga", "invitation", "", [way, ("role", "", "auditor")]),
        ("command", "olga", "invitation", "", [way, ("role", "", "staff"), ("lost_account", "", "carl")]),
        ("command", "olga", "invitation", "ann", [way, ("role", "", "home"), ("lost_account", "", "eva")]),
    ]
    assert not any(each in found.text for each in codes)
    german = carl.get(PAGE, headers={"Accept-Language": "de"}).text
    assert "Zähler gesperrt" in german
    assert {"Jahr", "per Befehl", "carl"} <= set(shown_values(german))
    assert {"year", "command", "staff", "auditor", "home"}.isdisjoint(shown_values(german))
    portal.records.erase("ann")
    *left, erasure = logged(carl.get(f"{PAGE}.json").json)
    assert erasure == ("service", "", "erased", "ann", [])
    assert [each[:4] for each in left] == [each[:4] for each in logged(found.json)]
    assert {it[2] for each in left if each[3] == "ann" for it in each[4]} <= {"", "*", "command", "home"}


@pytest.mark.long
def test_whom_the_market_trusts_and_whose_accounts_are_one_is_logged(staff, portal, town, tmp_path):
    def run(command, *words, exit_code=0):
        done = attempt(command, town.path, *words)
        assert done.exit_code == exit_code, done.output

    carl = staff("carl")
    acme, other, beta = (
        example_manufacturer(now_s=1_700_000_000, name=each).chain[-1] for each in ("acme", "acme", "beta")
    )
    trust_manufacturer(town, acme)  # as a file that somebody has put there
    for root, exit_code in ((other, 2), (beta, 0), (beta, 0)):  # refused, new, and known
        (tmp_path / "ca.pem").write_bytes(to_pem([root]))
        run("market trust-manufacturer", tmp_path / "ca.pem", exit_code=exit_code)
    for words in ((), (), ("--name", "east", "--to", tmp_path / "east")):  # the second changes nothing
        run("grid enrol", *words)
    run("market change-home", "ann", "--agent-orders")
    for book in ((), ("--write",), ("--write",)):
        run("market join-accounts", "ann", "bob", "--anyway", *book)
    assert carl.post("/office/accounts/bob", data={"separate": 1}).status_code == 303

    one, both = f"acme ({digest(acme)})", f"acme ({digest(acme)}), beta ({digest(beta)})"
    own = town.grid_operator().client_id
    east = ClientIdentity.load(tmp_path / "east" / "keys" / "east").client_id
    assert logged(carl.get(f"{PAGE}.json").json) == [
        ("file", "identity/manufacturers", "manufacturers", "", [("manufacturers", "", one)]),
        ("command", "olga", "manufacturers", "", [("manufacturers", one, both)]),
        ("command", "olga", "grid-operator", "", [("name", "", "grid-operator"), ("certificate", "", own)]),
        ("command", "olga", "grid-operator", "", [("name", "", "east"), ("certificate", "", east)]),
        ("command", "olga", "customer", "ann", [("agent_orders", "no", "yes")]),
        ("command", "olga", "account", "ann", [("joined_with", "", "bob")]),
        ("command", "olga", "account", "bob", [("joined_with", "", "ann")]),
        ("portal", "carl", "account", "ann", [("joined_with", "bob", "")]),
        ("portal", "carl", "account", "bob", [("joined_with", "ann", "")]),
    ]
    (town.path / "identity" / "manufacturers" / "beta.pem").write_text("damaged")
    assert {"nein", "ja"} <= set(shown_values(carl.get(PAGE, headers={"Accept-Language": "de"}).text))


@pytest.mark.long
def test_a_renewal_is_logged_with_its_authority_and_the_homes_that_it_takes_back(town):
    authority = town.keys / "ca"
    named = digest(load_pem(authority / "ca.pem")[0])
    ends = ask("market renew-keys", town.path, "--authority", authority, "--take-back", "ann")["keys_end"]
    assert logged(ask("market changes", town.path)) == [
        ("command", "olga", "renewal", "", [("keys_end", "", ends), ("authority", "", named)]),
        ("command", "olga", "renewal", "ann", [("taken_back", "", "yes")]),
    ]


@pytest.mark.parametrize(
    ("column", "text", "shown"),
    [
        ("invoice_period", "year", "Jahr"),
        ("way", "letter", "per Brief"),
        ("user", "staff (home), guest (guest)", "staff (Bewohner), guest (Gast)"),
        ("metering_point", "AT01 generation 2025-01-01..", "AT01 Erzeugung ab 2025-01-01"),
        ("connection_kw", "22.25", "22,25"),
        ("feed_in_cents_per_kwh", "9.5", "9,5"),
        ("amount", "504.31", "504,31"),
        ("charges Strom", "cents_per_kwh: 12.5, part: energy", "ct/kWh: 12,5, Art des Preises: Energie"),
        ("meter_fees", '(name: "part: 1.5", per_month: 1.5)', '(Name: "part: 1.5", je Monat: 1,5)'),
        ("corrected_price", "feed_in cents_per_kwh: 8.5", "Einspeisung ct/kWh: 8,5"),
        ("tariff_before", "-, Eco shares=no", "übliche Preise, Eco teilt nicht"),
        ("customer_number", "22.25", "22.25"),
        ("name", "year", "year"),
    ],
)
def test_the_markets_own_words_are_translated_and_names_are_not(app, column, text, shown):
    with app.test_request_context(headers={"Accept-Language": "de"}):
        assert logged_text(column, text) == shown


def test_nobody_gains_or_loses_access_while_the_log_is_away(app, portal, staff):
    carl, now_s = staff("carl"), int(time.time())
    codes = [portal.accounts.invite(*each, now_s=now_s) for each in ((Role.STAFF, ""), (Role.GUEST, "ann"))]
    before = carl.get("/office/users.json").json
    away = OperationalError("", {}, OSError("connection refused"))
    database = portal.records._database
    with (
        patch.object(database._reader, "connect", side_effect=away),
        patch.object(database, "reading", side_effect=away),
        patch.object(database, "writing", side_effect=away),
    ):
        answers = [
            app.test_client().post(f"/welcome/{code}", data={"name": f"gus{n}", "password": PASSWORD})
            for n, code in enumerate(codes)
        ]
        answers.append(carl.post("/office/users/withdraw", data={"link": before["links"][0]["link_id"]}))
    assert [each.status_code for each in answers] == [503] * 3
    assert carl.get("/office/users.json").json == before


@pytest.mark.parametrize("path", ["/office/users/withdraw", "/console/utilities", "/console/grid/limit"])
def test_staff_can_send_no_form_while_the_log_takes_no_entry(portal, staff, path):
    carl = staff("carl")
    portal.accounts.invite(Role.GUEST, "ann", now_s=int(time.time()))
    links = carl.get("/office/users.json").json["links"]
    cause = sqlite3.OperationalError("database is locked")
    cause.sqlite_errorname = "SQLITE_BUSY"
    locked = OperationalError("", {}, cause)
    with patch.object(portal.records._database, "writing", side_effect=locked):
        answer = carl.post(path, data={"link": links[0]["link_id"]})
    assert answer.status_code == 503
    assert "another process holds its lock" in answer.text
    assert "database is locked" not in answer.text
    assert carl.get("/office/users.json").json["links"] == links


def test_a_change_that_cannot_be_logged_is_not_made(portal, town):
    with (
        patch("market.storage.records.change_log.ChangeLog.add", side_effect=OSError("the disk is full")),
        pytest.raises(OSError, match="full"),
    ):
        import_homes(town, portal.records, one_row("ann", {"iban": NEW}), today=OPENS, now_s=0, apply=True)
    assert portal.records.customers() == {}


def test_an_erasure_leaves_who_did_what_and_the_amounts_but_nothing_personal(staff, portal, town):
    carl, dora = staff("carl"), staff("dora")
    change(carl, "ann", iban=NEW)
    assert dora.post(f"{PAGE}/approve", data={"change": 1}).status_code == 303
    change(carl, "ann", iban=THIRD)
    credit = {"document": "credit", "invoices": "1", "amount": "-5000.00"}
    log_action(portal.records, author_of("carl"), ChangeSubject.DOCUMENT, "ann", {}, credit)
    (town.path / "customers.yaml").unlink()
    portal.records.erase("ann")
    assert logged(dora.get(f"{PAGE}.json").json) == [
        ("portal", "carl", "customer", "ann", [("iban", "*", "*")]),
        ("portal", "dora", "approval", "ann", [("iban", "", "*")]),
        ("portal", "carl", "customer", "ann", [("iban", "*", "*")]),
        ("portal", "carl", "document", "ann", [(column, "", text) for column, text in credit.items()]),
        ("service", "", "erased", "ann", []),
    ]
    assert "-5000.00" in dora.get(PAGE, query_string={"home": "ann"}).text
    with portal.records.change_log() as log:
        assert log.unapproved() == []
    assert [files_with(town.path, each) for each in (OLD, NEW)] == [[], []]


@pytest.mark.long
def test_only_staff_read_the_log_and_a_home_gets_its_part_until_it_is_erased(staff, sign_in, portal, town):
    change(staff("carl"), "ann", iban=NEW)
    ann = sign_in("ann")
    assert [each.get(PAGE).status_code for each in (ann, sign_in("", Role.AUDITOR))] == [404, 403]
    own = exported(ann)["changes.json"]
    assert logged({"changes": json.loads(own)}) == [("portal", "", "customer", "ann", [("iban", OLD, NEW)])]
    (town.path / "customers.yaml").unlink()
    portal.records.erase("ann")
    assert [files_with(town.path, each) for each in (OLD, "ann@example.org")] == [[], []]
