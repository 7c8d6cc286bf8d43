"""Staff can be held to account: the log of changes, notices to customers, and the second person."""

import asyncio
import csv
import hashlib
import io
import json
import re
import time
from contextlib import closing
from dataclasses import replace
from datetime import date
from decimal import Decimal
from types import SimpleNamespace
from unittest.mock import patch

import pytest
import yaml
from msgspec import structs
from sqlalchemy.exc import OperationalError

from identity.credentials import ClientIdentity, load_pem, to_pem
from market.agents.household import FormerMeter
from market.billing.bank.orders import read_orders
from market.billing.bank.swiss import qr_account
from market.billing.bills.key import BillingError
from market.data.splits.points import PointDirection
from market.office import bank_files, second_person
from market.office.bank import BankDesk
from market.office.change_log import author_of, follow_files, log_action
from market.office.change_notices import GIVE_UP_S, send_notices
from market.office.customers import customers_of
from market.office.importing import import_homes, one_row
from market.office.members import point_changes
from market.office.prices import save_tariff_text
from market.portal.office.changes import logged_text
from market.portal.people.accounts import Accounts, Role
from market.replay.meters import example_manufacturer
from market.service.health.checks import town_checks
from market.service.mailing import keep_logging
from market.tariffs.tariff import TariffError
from market.town.agenda import events_of
from market.town.folder import Town
from market.town.mail import NoMailServer, NotSent
from market.town.meters import trust_manufacturer
from market.town.records.change_log import ChangeAuthor, ChangeSubject, ChangeWay, NoticeState
from market.town.records.points import MeteringPoint
from tests.market.backup.towns import june_town, live
from tests.market.office.official import import_members, make_community, point_id
from tests.market.portal.conftest import PASSWORD, QUICK_HASH
from tests.market.portal.test_customers import confirm
from tests.market.portal.test_home_data import exported, files_with
from tests.market.portal.test_notices import mail_server
from tests.market.service.duties.test_monthly_invoices import DAYS, invoices_of
from tests.market.service.town import OPENS, make_town, opened
from tests.releases.shell import ask, attempt
from wattloom import DAY_S
from wattloom.supervision import Supervisor, running

PAGE = "/office/changes"
OLD, NEW, THIRD = "DE89370400440532013000", "AT611904300234573201", "AT483200000012345864"
CUSTOMERS = f"""utility: {{name: Town Power, address: [Main Square 1], iban: {THIRD}, contact: call 555}}
homes:
  ann: {{name: Ann Huber, address: [Weg 1], email: ann@example.org, iban: {OLD}, language: de}}
  bob: {{name: Bob Maier, address: [Weg 2]}}
"""


@pytest.fixture
def town(tmp_path, monkeypatch):
    monkeypatch.setenv("SUDO_USER", "olga")
    monkeypatch.setattr("market.portal.people.accounts.generate_password_hash", QUICK_HASH)
    made = make_town(tmp_path / "town")
    (made.path / "customers.yaml").write_text(CUSTOMERS)
    with closing(made.records()) as records:
        records.note(next(iter(events_of(made.settings, OPENS))), "done")
        follow_files(made, records)
    return made


@pytest.fixture
def portal(portal):
    """With the market's own accounts, whose staff count."""
    with closing(Accounts(portal.town.accounts_url)) as accounts:
        yield replace(portal, accounts=accounts)


@pytest.fixture
def staff(app, portal):
    """Return a function that gives the browser of a new member of staff."""

    def staff(name):
        browser, code = app.test_client(), portal.accounts.invite(Role.STAFF, "", now_s=int(time.time()))
        portal.accounts.accept(code, name, PASSWORD, now_s=int(time.time()))
        assert browser.post("/sign-in", data={"name": name, "password": PASSWORD}).status_code == 303
        return browser

    return staff


def change(browser, home, **cells):
    assert confirm(browser, browser.post(f"/office/homes/{home}", data=cells)).status_code == 303


def edit(town, name, old, new):
    text = (town.path / name).read_text()
    assert old in text
    (town.path / name).write_text(text.replace(old, new))


def with_setting(town, line):
    file = town.path / "market.toml"
    file.write_text(f"{line}\n{re.sub(f'(?m)^{line.split()[0]} =.*$', '', file.read_text())}")
    return Town(town.path)


def digest(certificate):
    return hashlib.sha256(certificate).hexdigest()[:32]


def shown_values(page):
    return [re.sub("<.*?>", "", each) for each in re.findall(r"<(?:ins|del)>(.*?)</(?:ins|del)>", page)]


def logged(found):
    """Return the entries of a page or command, the oldest first."""
    return [
        (*each["by"].values(), each["subject"], each["home"], [tuple(it.values()) for it in each["fields"]])
        for each in reversed(found["changes"])
    ]


@pytest.mark.long
def test_the_log_says_who_changed_what_by_portal_command_and_file(staff, town):
    carl = staff("carl")
    edit(town, "customers.yaml", "Weg 1", "Weg 11")  # nobody has looked since
    change(carl, "ann", iban=NEW)
    assert attempt("market customer", town.path, "bob", "--set", "name=<b>Bob", "--apply").exit_code == 0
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


@pytest.mark.long
def test_a_tariff_is_logged_line_by_line_and_a_file_with_a_mistake_waits(staff, town):
    carl = staff("carl")
    edit(town, "tariff.yaml", "name: Test", "name: By hand")
    text = (town.path / "tariff.yaml").read_text().replace("cents_per_kwh: 35", "cents_per_kwh: 36")
    assert (
        "The tariff is entered"
        in confirm(carl, carl.post("/office/tariff", data={"text": text}), text=text).text
    )
    edit(town, "tariff.yaml", "cents_per_kwh: 36", "cents: [")
    edit(town, "customers.yaml", OLD, "DE00")
    found = carl.get(f"{PAGE}.json").json
    by_hand, by_carl = logged(found)
    assert by_hand == ("file", "tariff.yaml", "tariff", "", [("name", "Test", "By hand")])
    [(line, before, after)] = by_carl[-1]
    assert by_carl[:3] == ("portal", "carl", "tariff")
    assert (line, before.replace("35", "36")) == ("charges Energy 16:00-21:00", after)
    assert "DE00" in found["problem"]


def test_a_line_whose_name_imitates_its_hours_is_previewed_and_logged(staff, town):
    carl, tariff = staff("carl"), yaml.safe_load((town.path / "tariff.yaml").read_text())
    [peak] = (each for each in tariff["charges"] if each.get("hours") == "16:00-21:00")
    peak["name"] += " " + peak.pop("hours")  # it now adds to the other lines, all day
    text = yaml.safe_dump(tariff)
    preview = carl.post("/office/tariff", data={"text": text})
    assert "It changes no price" not in preview.text
    confirm(carl, preview, text=text)
    [(*_, fields)] = logged(carl.get(f"{PAGE}.json").json)
    assert [each[0] for each in fields] == ["charges Energy 16:00-21:00", 'charges "Energy 16:00-21:00"']


def test_a_fee_whose_name_imitates_another_fee_is_logged(tmp_path):
    town, both = make_community(tmp_path / "split"), "{name: A, amount: 9}, {name: B, amount: 1}"
    (file := town.path / "tariff.yaml").write_text(f"{file.read_text()}joining_fees: [{both}]\n")
    earlier = logged(ask("market changes", town.path))
    edit(town, "tariff.yaml", both, '{name: "A, amount: 9), (name: B", amount: 1}')
    assert len(logged(ask("market changes", town.path))) == len(earlier) + 1


def test_a_point_whose_tariff_imitates_its_price_is_logged():
    priced = MeteringPoint(
        point="AT1", direction=PointDirection.GENERATION, since=date(2025, 1, 1), cents_per_kwh=Decimal(9)
    )
    assert list(point_changes([priced], [structs.replace(priced, cents_per_kwh=None, tariff="9 ct/kWh")]))


@pytest.mark.parametrize(
    ("fields", "words"),
    [
        ({"meter_fees": [{"name": "Meter", "per_month": 5}]}, "only the official split"),
        pytest.param({"source": "\t" * 600_000}, "too large to be kept", marks=pytest.mark.long),
    ],
)
def test_a_tariff_that_the_market_could_not_use_is_not_entered(staff, town, fields, words):
    before = (town.path / "tariff.yaml").read_text()
    text = yaml.safe_dump(yaml.safe_load(before) | fields, width=10**7).replace("\\t", "\t")
    answer = staff("carl").post("/office/tariff", data={"text": text})
    assert (answer.status_code, words in answer.text) == (422, True)


@pytest.mark.long
@pytest.mark.parametrize("page", ["tariff", "prices"])
def test_a_tariff_that_takes_too_long_to_read_is_refused(staff, town, tmp_path, monkeypatch, page):
    monkeypatch.setattr("market.office.tariff_text.READING_S", 1)
    tariff = yaml.safe_load((town.path / "tariff.yaml").read_text())
    line = {"name": "N", "part": "energy", "energy_from": "any", "cents_per_kwh": 1, "days": "mon"}
    tariff["charges"] += [line] * 400
    text = yaml.safe_dump(tariff | {"tariffs": [{"name": f"t{n}"} for n in range(100)]})
    if page == "tariff":
        assert "too much memory or time" in staff("carl").post("/office/tariff", data={"text": text}).text
    else:
        split = make_community(tmp_path / "split")
        with closing(split.records()) as records, pytest.raises(TariffError, match="too much memory or time"):
            save_tariff_text(split, records, text, author_of("carl"))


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


def test_an_edit_of_the_sharing_key_is_logged(town):
    (town.path / "key.yaml").write_text(
        "rounds: [fixed]\nparts: {ann: 1, bob: 1}\ninside_cents_per_kwh: 15\n"
    )
    town = with_setting(town, 'sharing = "key.yaml"')
    assert [each[3] for each in logged(ask("market changes", town.path))] == ["", "ann", "bob"]
    edit(town, "key.yaml", "bob: 1}\ninside_cents_per_kwh: 15", "bob: 9}\ninside_cents_per_kwh: 20")
    assert logged(ask("market changes", town.path))[3:] == [
        ("file", "key.yaml", "tariff", "", [("inside_cents_per_kwh", "15", "20")]),
        ("file", "key.yaml", "tariff", "bob", [("sharing_part", "1", "9")]),
    ]


def test_a_new_account_for_the_console_is_logged(app, portal):
    browser, code = app.test_client(), portal.accounts.invite(Role.STAFF, "", now_s=int(time.time()))
    browser.post(f"/welcome/{code}", data={"name": "carl", "password": PASSWORD})
    assert logged(browser.get(f"{PAGE}.json").json) == [
        ("link", "", "sign-in", "", [("user", "", "carl (staff)")])
    ]


def test_a_customer_who_is_removed_and_entered_again_is_told_of_another_iban(town):
    ann = next(line for line in CUSTOMERS.splitlines(keepends=True) if "Ann" in line)
    edit(town, "customers.yaml", ann, "")
    assert ask("market changes", town.path)["notices"] == []
    edit(town, "customers.yaml", "homes:\n", "homes:\n" + ann.replace(OLD, NEW).replace("Weg 1", "Weg 9"))
    notices = ask("market changes", town.path)["notices"]
    assert [(each["address"], each["iban_end"]) for each in notices] == [("Weg 9", "3201"), ("Weg 1", "3201")]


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
    with patch("market.office.meters.market_now_s", return_value=town.settings.slots_of(OPENS).start):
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
    left = logged(carl.get(f"{PAGE}.json").json)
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
    for book in ((), ("--book",), ("--book",)):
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
        ("metering_point", "AT01 generation 2025-01-01..", "AT01 Erzeugung 2025-01-01.."),
        ("name", "year", "year"),
    ],
)
def test_the_markets_own_words_are_translated_and_names_are_not(app, column, text, shown):
    with app.test_request_context(headers={"Accept-Language": "de"}):
        assert logged_text(column, text) == shown


def test_a_metering_points_new_price_is_logged_and_erased_with_its_member(tmp_path):
    town, point = make_community(tmp_path / "eeg"), point_id(2)
    bernd = import_members(town).new[1].home
    for _ in range(2):  # the second changes nothing
        import_members(
            town, f"home;meter;direction;since;cents_per_kwh\n{bernd};{point};consumption;2025-01-01;5\n"
        )
    old, new = (f"{point} consumption 2025-01-01.. {each} ct/kWh" for each in ("9.99", "5"))
    found = logged(ask("market changes", town.path, "--home", bernd))
    assert [(each[0], each[4]) for each in found if each[2] == "points"] == [
        ("command", [("metering_point", "", old)]),
        ("command", [("metering_point", old, new)]),
    ]
    with closing(town.records()) as records:
        records.erase(bernd)
    assert point not in str(ask("market changes", town.path))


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
    locked = OperationalError("", {}, OSError("database is locked"))
    with patch.object(portal.records._database, "writing", side_effect=locked):
        answer = carl.post(path, data={"link": links[0]["link_id"]})
    assert answer.status_code == 503
    assert "database is locked" in answer.text
    assert carl.get("/office/users.json").json["links"] == links


def test_a_change_that_cannot_be_logged_is_not_made(portal, town):
    with (
        patch("market.town.records.change_log.ChangeLog.add", side_effect=OSError("the disk is full")),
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


@pytest.mark.long
def test_a_new_iban_is_told_also_to_the_address_that_the_clerk_has_just_replaced(
    staff, portal, town, tmp_path
):
    carl, now_s = staff("carl"), int(time.time())
    with mail_server(town, tmp_path) as inbox:
        change(carl, "ann", email="carl@example.org")
        change(carl, "ann", iban=NEW)
        inbox.answer = "451 later"
        with pytest.raises(NotSent, match="answers 451"):
            send_notices(town, portal.records, now_s=now_s)
        inbox.answer = "250 OK"
        for _ in range(2):
            send_notices(town, portal.records, now_s=now_s)
    assert sorted(each["To"] for each in inbox) == ["ann@example.org", "carl@example.org"]
    assert inbox[0]["Subject"] == "Town Power: Ihre Bankverbindung wurde geändert"
    text = inbox[0].get_content()
    assert ("endet auf 3201" in text, NEW in text, "call 555" in text) == (True, False, True)
    assert carl.get(f"{PAGE}.json").json["notices"] == []


@pytest.mark.long
@pytest.mark.parametrize(
    ("answer", "mails", "letters"), [("250 OK", 1, []), ("550 5.1.1", 0, ["Weg 1", "Weg 9"])]
)
def test_a_customer_who_has_moved_gets_one_email_or_a_letter_at_each_address(
    staff, portal, town, tmp_path, answer, mails, letters
):
    carl = staff("carl")
    with mail_server(town, tmp_path) as inbox:
        change(carl, "ann", address="Weg 9")
        change(carl, "ann", iban=NEW)
        inbox.recipient_answer = answer
        send_notices(town, portal.records, now_s=int(time.time()))
    assert len(inbox) == mails
    assert sorted(each["address"] for each in carl.get(f"{PAGE}.json").json["notices"]) == letters


@pytest.mark.parametrize("name", ["=?x?q?=ff?= Grün", "=?utf-8?q?a=0A=0Ab?="])
def test_no_name_of_the_utility_stops_or_cuts_a_notice(staff, portal, town, tmp_path, name):
    edit(town, "customers.yaml", "Town Power", f'"{name}"')
    with mail_server(town, tmp_path) as inbox:
        change(staff("carl"), "ann", iban=NEW)
        send_notices(town, portal.records, now_s=int(time.time()))
    assert inbox[0]["Subject"].endswith(": Ihre Bankverbindung wurde geändert")


def test_a_warning_that_the_server_declines_becomes_a_letter_at_once(staff, portal, town, tmp_path):
    carl = staff("carl")
    with mail_server(town, tmp_path) as inbox:
        change(carl, "ann", iban=NEW)
        inbox.answer = "554 Sending is paused"
        send_notices(town, portal.records, now_s=int(time.time()))
    assert [each["state"] for each in carl.get(f"{PAGE}.json").json["notices"]] == ["to-post"]


@pytest.mark.long
def test_an_email_that_cannot_leave_becomes_a_letter(staff, portal, town, tmp_path):
    carl, now_s = staff("carl"), int(time.time())
    with mail_server(town, tmp_path, password_file=str(tmp_path / "none")):
        change(carl, "ann", iban=NEW)
        with pytest.raises(NoMailServer):
            send_notices(town, portal.records, now_s=now_s)
        assert [each["state"] for each in carl.get(f"{PAGE}.json").json["notices"]] == ["to-mail"]
        send_notices(town, portal.records, now_s=now_s + 2 * GIVE_UP_S)
    [letter] = carl.get(f"{PAGE}.json").json["notices"]
    assert (letter["state"], letter["address"]) == ("to-post", "Weg 1")


@pytest.mark.long
@pytest.mark.parametrize("end", ["the address changes", "the clerk is removed"])
def test_a_link_that_a_clerk_has_mailed_to_a_wrong_address_ends(staff, app, town, tmp_path, end):
    carl = staff("carl")
    with mail_server(town, tmp_path) as inbox:
        change(carl, "ann", email="carl@example.org")
        carl.post("/office/invitations?home=ann", data={"way": "mail"})
        link = re.search(r"/welcome/[\w-]+", inbox[-1].get_content())[0]
    change(carl, "ann", address="Weg 7")
    assert app.test_client().get(link).status_code == 200
    if end == "the address changes":
        change(carl, "ann", email="ann@example.org")
    else:
        assert attempt("market remove-user", town.path, "carl").exit_code == 0
    assert app.test_client().post(link, data={"name": "zed", "password": PASSWORD}).status_code == 400
    assert "ann" in staff("dora").get("/office/invitations.json").json["ways"]["letter"]  # no mail server now


@pytest.mark.long
def test_a_clerk_who_uses_an_invitation_letter_is_in_the_log_and_the_customer_gets_a_letter(staff, app, town):
    carl, dora = staff("carl"), staff("dora")
    [invitation] = rows(carl.post("/office/invitations?home=bob", data={"way": "letter"}))
    change(carl, "bob", address="Carl's box")
    signed_in = app.test_client().post(invitation["link"], data={"name": "not bob", "password": PASSWORD})
    assert signed_in.status_code == 303
    letters = rows(dora.get(f"{PAGE}/letters.csv"))
    assert [each["address"] for each in letters] == ["Carl's box", "Weg 2"]
    assert "somebody used your invitation" in letters[1]["text"]
    assert "First sign-in: Bob Maier, Weg 2" in dora.get(PAGE).text

    def notices_check(days):
        with patch("time.time", return_value=time.time() + days * DAY_S):
            return [(each.state, each.sentence) for each in town_checks(town) if each.name == "notices"]

    assert notices_check(6) == [("ok", "no letter is late")]
    assert notices_check(8) == [("warning", "letters have waited for over 7 days: bob")]
    posting = {"notice": letters[1]["notice"]}
    assert [dora.post(f"{PAGE}/posted", data=posting).status_code for _ in range(2)] == [303, 422]
    assert attempt("market invite", town.path, "ann", "--url", "http://localhost").exit_code == 0
    found = ask("market changes", town.path, "--posted", letters[0]["notice"])
    assert [each[:3] for each in logged(found)] == [
        ("portal", "carl", "invitation"),
        ("portal", "carl", "customer"),
        ("link", "", "sign-in"),
        ("portal", "dora", "letter"),
        ("command", "olga", "invitation"),
        ("command", "olga", "letter"),
    ]
    assert found["notices"] == notices_check(8) == []


def test_leaving_is_logged_and_told_also_to_an_address_that_was_just_replaced(staff, sign_in, portal):
    carl = staff("carl")
    change(carl, "bob", address="Carl's box")
    for home in ("ann", "bob"):
        leaving = {"home": home, "password": PASSWORD}
        assert sign_in(home).post("/home/erasure", data=leaving).status_code == 200
    until = portal.records.household("bob").until
    last = logged(carl.get(f"{PAGE}.json").json)[-1]
    assert last == ("portal", "", "erasure", "bob", [("until", "", str(until))])
    letters = rows(carl.get(f"{PAGE}/letters.csv"))
    assert [each["address"] for each in letters] == ["Weg 1", "Carl's box", "Weg 2"]
    assert "Sein letzter Tag im Markt ist der 2. Juni 2024" in letters[0]["text"]
    assert letters[2]["subject"] == "Town Power: Your home leaves the market"
    assert "A resident has asked for erasure: Bob Maier, Weg 2" in carl.get(PAGE).text


@pytest.mark.parametrize(("by", "told"), [("", ["bob"]), ("a resident", [])])
def test_the_customer_is_told_of_a_guest_whom_no_resident_has_invited(staff, app, portal, by, told):
    code = portal.accounts.invite(Role.GUEST, "bob", now_s=int(time.time()), by=by)
    joined = app.test_client().post(f"/welcome/{code}", data={"name": "gus", "password": PASSWORD})
    assert joined.status_code == 303
    assert [each["home"] for each in staff("carl").get(f"{PAGE}.json").json["notices"]] == told


@pytest.mark.long
async def test_the_service_finds_an_edited_file_and_tells_the_customer(portal, town, tmp_path, monkeypatch):
    monkeypatch.setattr("market.service.mailing.CHANGES_S", 0.01)
    market = SimpleNamespace(town=town, records=portal.records)
    with mail_server(town, tmp_path) as inbox:
        edit(town, "customers.yaml", OLD, NEW)
        async with running(keep_logging(market, Supervisor())):
            while not await asyncio.to_thread(mailed, portal.records):
                await asyncio.sleep(0.01)
    assert [each["To"] for each in inbox] == ["ann@example.org"]


def mailed(records):
    with records.change_log() as log:
        return log.notices([NoticeState.MAILED])


def rows(answer):
    return list(csv.DictReader(io.StringIO(answer.data.decode("utf-8-sig"))))


def test_a_new_iban_waits_for_somebody_else_once_there_are_two_staff_accounts(staff, portal, town):
    def unapproved(market=town):
        return customers_of(market, portal.records).unapproved

    carl = staff("carl")
    change(carl, "ann", iban=THIRD)
    assert unapproved() == {}
    dora = staff("dora")
    change(carl, "ann", iban=NEW)
    edit(town, "customers.yaml", "[Weg 2]", f"[Weg 2], iban: {OLD}")
    assert unapproved() == {"ann": [NEW], "bob": [OLD]}  # Bob's before it is logged
    assert "wait until a second person" in carl.get("/office/homes/ann").text
    anns, bobs = (each["number"] for each in carl.get(f"{PAGE}.json").json["unapproved"])
    refused = carl.post(f"{PAGE}/approve", data={"change": [anns, bobs]}, headers={"Accept-Language": "de"})
    assert (refused.status_code, "ist Ihre eigene" in refused.text) == (422, True)
    change(carl, "ann", iban=OLD)  # while Dora looks at the other one
    assert dora.post(f"{PAGE}/approve", data={"change": anns}).status_code == 303
    assert unapproved() == {"ann": [OLD], "bob": [OLD]}
    assert logged(ask("market changes", town.path, "--approve", str(bobs)))[-2:] == [
        ("portal", "dora", "approval", "ann", [("iban", "", NEW)]),
        ("command", "olga", "approval", "bob", [("iban", "", OLD)]),
    ]
    edit(town, "market.toml", "second_person = true", "")  # as in a market of an earlier release
    assert (unapproved(), unapproved(Town(town.path))) == ({"ann": [OLD]}, {})
    assert confirm(dora, dora.get(PAGE), all="1").status_code == 405  # the log itself takes no form
    assert dora.post(f"{PAGE}/approve", data={"offered": bobs + 1, "all": "1"}).status_code == 303
    assert unapproved() == {}


def test_an_iban_waits_if_the_staff_cannot_be_counted(town, tmp_path):
    (tmp_path / "damaged.db").write_text("no database, and long enough to be looked at" * 9)
    assert not second_person.is_needed(town)
    databases = structs.replace(town.settings.databases, accounts=f"sqlite:///{tmp_path / 'damaged.db'}")
    town.settings = structs.replace(town.settings, databases=databases)
    assert second_person.is_needed(town)


@pytest.mark.long
async def test_no_bank_file_pays_to_a_new_iban_before_its_approval(tmp_path, monkeypatch):
    monkeypatch.setattr("market.portal.people.accounts.generate_password_hash", QUICK_HASH)
    town, july = june_town(tmp_path / "town"), date(2024, 7, 5)
    carl, dora = (ChangeAuthor(ChangeWay.PORTAL, name) for name in ("carl", "dora"))
    with closing(Accounts(town.accounts_url)) as accounts:
        for each in (carl, dora):
            accounts.accept(accounts.invite(Role.STAFF, "", now_s=0), each.name, PASSWORD, now_s=0)

    def payouts():
        return [each.iban for each in read_orders(town.invoices) if each.cents < 0]

    async with opened(town) as market:
        records, bank = market.records, market.member("bank")

        def enter(home, iban):
            import_homes(
                town, records, one_row(home, {"iban": iban}), today=july, now_s=0, apply=True, by=carl
            )

        await live(market, DAYS)
        enter("ann", OLD)
        enter("bob", NEW)
        await invoices_of(market, july)
        assert [each.iban for each in read_orders(town.invoices)] == [OLD]  # Ann's debit does not wait
        [waiting] = bank_files.state_of(town, records, july).waiting
        assert (waiting.home, waiting.faults[0][0]) == ("bob", "iban.new")
        with pytest.raises(BillingError, match="not held since"):
            bank_files.release(town, [waiting.number])
        with pytest.raises(BillingError, match="waits for its first bank file"):
            await BankDesk(town, records, bank, july).order(
                [waiting.number], is_debit=False, anyway=True, write=True
            )
        assert (await bank_files.write_ready(town, records, bank, july), payouts()) == ([], [])
        second_person.approve(records, [2], dora)
        [name] = await bank_files.write_ready(town, records, bank, july)
        assert payouts() == [NEW]
        enter("bob", THIRD)  # nor does writing the file again get round it
        await bank_files.renew(town, records, bank, name, july, write=True)
        assert payouts() == []
