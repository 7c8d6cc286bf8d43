"""Removing accounts and ending links: what goes, what stays, and the page and commands for it."""

import json
import re
import time
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import Mock

import pytest
from sqlalchemy import insert, update
from sqlalchemy.exc import InternalError
from typer.testing import CliRunner

from market.commands.market.main import app as commands
from market.households.household import Household
from market.portal.app import create_app
from market.portal.context import Portal
from market.portal.home.mandates import ASKED_AT_ONCE, FRESH_S, KnownMandates
from market.read_model.views import Views
from market.service.views import open_views
from market.storage.records import Records
from market.users import totp
from market.users.database import LONGEST_NAME, passkeys
from market.users.database import accounts as accounts_table
from market.users.subscriptions import Subscription
from market.users.user_accounts import AccountError, Accounts, Role
from network.client import NotAnswered
from tests.market.billing.bank.office import CUSTOMERS, UTILITY
from tests.market.portal.browsers import PHONE, running_chromium
from tests.market.portal.conftest import PASSWORD, QUICK_HASH, hidden_fields
from tests.market.service.duties.invoiced_month import CUSTOMERS as ANN_AND_BOB
from tests.market.service.town import make_town


@pytest.fixture
def office(tmp_path, monkeypatch):
    """A market without a ledger, whose homes are ann and bob."""
    monkeypatch.setattr("market.users.user_accounts.generate_password_hash", QUICK_HASH)
    town = make_town(tmp_path / "town")
    records, views, accounts = town.records(), open_views(town), Accounts(town.accounts_url)
    app = create_app(Portal(town, records, Views(views), accounts, time.time, None))

    def link(role, home="", **more):
        return accounts.invite(role, home, now_s=int(time.time()), **more)

    def person(name, role, home="", **more):
        browser = app.test_client()
        made = browser.post(f"/welcome/{link(role, home, **more)}", data={"name": name, "password": PASSWORD})
        assert made.status_code == 303
        return browser

    yield SimpleNamespace(
        town=town,
        records=records,
        accounts=accounts,
        app=app,
        link=link,
        person=person,
        names=lambda: {each.name for each in accounts.everybody()},
        is_open=lambda code: accounts.invitation(code, now_s=int(time.time())) is not None,
        run=lambda verb, *more: CliRunner().invoke(commands, [verb, str(town.path), *more]),
    )
    for database in (records, views, accounts):
        database.close()


def ended(office):
    """Return way, home and text of the logged ends of access, the newest first."""
    logged = json.loads(office.run("changes", "--json").stdout)["changes"]
    return [(e["by"]["way"], e["home"], e["fields"][0]["before"]) for e in logged if e["subject"] == "access"]


@pytest.mark.parametrize(
    "line",
    [
        "remove-user carl",
        "withdraw-link any",
        "invite --role staff",
        "invite-homes --write --url https://energy.example.org",
        "credit ann 70 --text Goodwill --write",
        "deposit ann 20 --reference one --write",
        "join-accounts ann bob --write",
        "bank-files --release 1",
    ],
)
def test_no_command_acts_while_the_log_takes_no_entry(office, monkeypatch, line):
    def state():
        files = {each: each.read_bytes() for each in office.town.invoices.rglob("*.json")}
        return office.run("users", "--json").stdout, files

    office.person("carl", Role.STAFF)
    (office.town.path / "customers.yaml").write_text(ANN_AND_BOB)
    before, standby = state(), InternalError("", {}, OSError("a read-only transaction"))
    monkeypatch.setattr(Records, "require_writable", Mock(side_effect=standby))
    result = office.run(*line.split())
    assert result.exit_code == 1
    assert state() == before
    assert "a database fails: a read-only transaction" in result.output


def test_only_the_newest_recovery_link_works(office):
    office.person("eva", Role.HOME, "ann")
    old, new = (office.link(Role.HOME, "ann", account="eva") for _ in range(2))
    assert (office.is_open(old), office.is_open(new)) == (False, True)
    office.accounts.accept(new, "", "four other plain words", now_s=0)
    with pytest.raises(AccountError, match="was used"):
        office.accounts.accept(old, "", "words of a thief", now_s=0)


def test_a_recovery_link_makes_no_account(office):
    with pytest.raises(AccountError, match="was used"):
        office.accounts.accept(office.link(Role.STAFF, account="gone"), "", PASSWORD, now_s=0)


def test_a_resident_takes_their_own_guests_and_links_along_and_the_last_one_all(office):
    for name, home in (("eva", "ann"), ("max", "ann"), ("tom", "bob")):
        office.person(name, Role.HOME, home)
        office.person(f"{name}'s guest", Role.GUEST, home, by=name)
    office.person("old guest", Role.GUEST, "ann")
    office.accounts.accept(office.link(Role.GUEST, "ann", account="eva's guest"), "", PASSWORD, now_s=0)
    links = [office.link(Role.GUEST, "ann", by=name) for name in ("eva", "max")]
    links += [office.link(Role.GUEST, "ann", account="eva's guest"), office.link(Role.HOME, "ann")]
    assert office.accounts.remove("Eva ", now_s=0).guests == ["eva's guest"]
    assert list(map(office.is_open, links)) == [False, True, False, True]
    assert office.accounts.remove("max", now_s=0).guests == ["max's guest", "old guest"]
    assert list(map(office.is_open, links)) == [False, False, False, True]
    assert office.names() == {"tom", "tom's guest"}


def test_the_next_owner_of_a_name_inherits_no_passkey_and_no_notices(office):
    accounts = office.accounts
    office.person("eva", Role.HOME, "ann")
    key = {"credential_id": "a", "account": "eva", "public_key": b"", "uses": 0, "device": "", "made_s": 0}
    with accounts._database.writing() as connection:
        connection.execute(insert(passkeys), key)
    chosen = {
        "address": "eva@example.org",
        "language": "en",
        "topics": [],
        "since_s": 0,
        "is_confirmed": True,
    }
    accounts.notices.choose(Subscription(account="eva", home="ann", **chosen), code=None, now_s=0)
    accounts.remove("eva", now_s=0)
    assert (accounts.passkeys.of("eva"), accounts.notices.confirmed()) == ([], [])


def test_a_sign_in_that_waits_for_its_code_ends_with_the_sessions(office):
    office.person("eva", Role.HOME, "ann")
    thief = office.app.test_client()
    office.accounts.ask_for_codes("eva", totp.new_key())
    thief.post("/sign-in", data={"name": "eva", "password": PASSWORD})
    assert thief.get("/sign-in/code").status_code == 200
    office.accounts.end_sessions("eva")
    assert thief.post("/sign-in/code", data={"code": "123456"}).location == "/sign-in"


def test_a_clerk_is_removed_after_a_preview_with_the_letters_they_printed_and_two_clerks_stay(office):
    (office.town.path / "customers.yaml").write_text(UTILITY)
    office.records.put_households((), customers={"ann": CUSTOMERS["ann"]})
    boss, leaver, _ = (office.person(name, Role.STAFF) for name in ("boss", "<b>leaver", "third"))
    letter = leaver.post("/office/invitations", data={"way": "letter"}).text.split("/welcome/")[1][:22]
    leaver.post("/sign-out", data={"everywhere": 1})
    assert "leaver" not in str(office.accounts.export("ann"))
    assert "&lt;b&gt;leaver" in boss.get("/office/users").text
    asked = boss.post("/office/users/remove", data={"user": "<b>leaver"})
    assert "Open links that end too: 1." in asked.text
    form = hidden_fields(asked) | {"user": "<b>leaver"}
    assert boss.post("/office/users/remove", data=form | {"password": "a wrong one"}).status_code == 403
    assert (len(office.names()), office.is_open(letter)) == (3, True)
    form["password"] = PASSWORD
    assert (
        "The account is removed." in boss.post("/office/users/remove", data=form, follow_redirects=True).text
    )
    assert not office.is_open(letter)
    assert boss.get("/office/invitations.json").json["ways"]["letter"] == ["ann"]
    for user, sentence in (("third", "Too few staff"), ("<b>leaver", "no such account"), ("\0", "no such")):
        refused = boss.post("/office/users/remove", data=form | {"user": user})
        assert refused.status_code == 409
        assert sentence in refused.text
    assert office.names() == {"boss", "third"}
    assert ended(office) == [("portal", "", "<b>leaver (staff)")]
    assert "Access ended" in boss.get("/office/changes").text


def test_the_removal_of_a_clerk_names_the_accounts_that_were_made_from_their_letters(office):
    (office.town.path / "customers.yaml").write_text(UTILITY)
    office.records.put_households((), customers={"ann": CUSTOMERS["ann"]})
    boss, leaver, _ = (office.person(name, Role.STAFF) for name in ("boss", "leaver", "third"))
    letter = leaver.post("/office/invitations", data={"way": "letter"}).text.split("/welcome/")[1][:22]
    office.accounts.accept(letter, "<i>not ann", PASSWORD, now_s=int(time.time()))
    page = boss.post("/office/users/remove", data={"user": "leaver"}).text
    assert "ann</dt><dd>&lt;i&gt;not ann" in page
    assert "not ann" not in boss.post("/office/users/remove", data={"user": "third"}).text
    removed = office.run("remove-user", "leaver")
    assert "<i>not ann" in removed.stdout
    assert "invitations by leaver" in removed.stderr


def test_staff_find_and_withdraw_a_link_whose_id_opens_nothing(office):
    clerk, wrong, other = (
        office.person("boss", Role.STAFF),
        office.link(Role.AUDITOR),
        office.link(Role.STAFF),
    )
    found = clerk.get("/office/users.json?q=Auditor").json
    [link_id] = (each["link_id"] for each in found["links"])
    assert found["users"] == []
    assert office.is_open(link_id) is False
    statuses = [
        clerk.post("/office/users/withdraw", data={"link": e}).status_code for e in ("", link_id, link_id)
    ]
    assert statuses == [409, 303, 409]
    assert office.is_open(wrong) is False
    assert office.is_open(other) is True


def test_commands_list_remove_and_withdraw(office):
    office.person("boss", Role.STAFF)
    office.person("eva", Role.HOME, "ann")
    office.person("gran", Role.GUEST, "ann", by="eva")
    code = office.link(Role.AUDITOR)
    found = json.loads(office.run("users", "--json").stdout)
    assert [each["name"] for each in found["users"]] == ["boss", "eva", "gran"]
    link_id = found["links"][0]["link_id"]
    assert link_id in office.run("users").stdout
    assert [office.run("withdraw-link", link_id).exit_code for _ in range(2)] == [0, 2]
    assert not office.is_open(code)

    office.records.put_households([Household(home="ann", meter="ann", own_agent="ab")])
    shown = office.run("remove-user", "eva", "--dry-run")
    assert shown.stdout == "would remove eva (home, ann)\nwould remove gran (guest, ann)\n"
    assert "ann has a key on a computer" in shown.stderr
    assert re.search(r"market replace-key \S+ ann --take-back", " ".join(shown.stderr.split()))
    assert len(office.names()) == 3
    assert [office.run("remove-user", name).exit_code for name in ("eva", "boss")] == [0, 0]
    assert office.names() == set()
    assert ended(office) == [
        ("command", "", "boss (staff)"),
        ("command", "ann", "eva (home), gran (guest)"),
        ("command", "", f"{link_id} (auditor)"),
    ]
    assert "there is no such account" in office.run("remove-user", "eva").stderr


def test_the_ledger_is_asked_for_all_keys_at_once_and_not_again_while_it_is_away(monkeypatch):
    clock, asked, ended = SimpleNamespace(s=0, is_away=False), [], set()
    monkeypatch.setattr("market.portal.home.mandates.time", SimpleNamespace(monotonic=lambda: clock.s))
    known, keys = KnownMandates(), [str(number) for number in range(ASKED_AT_ONCE + 1)]

    def ask(some):
        asked.append(len(some))
        if clock.is_away:
            raise NotAnswered("no gateway answers")
        return [each not in ended for each in some]

    def holds(key, *, in_read_model=True):
        return known.holds(key, ask, lambda: in_read_model)

    assert all(holds(each, in_read_model=False) for each in keys * 2)
    assert asked == [1] * len(keys)
    asked.clear()
    ended.add("0")
    clock.s += FRESH_S
    assert holds("1") is True
    assert holds("0") is False
    assert asked == [ASKED_AT_ONCE, 1]
    clock.s, clock.is_away = 2 * FRESH_S, True
    assert [holds("0"), holds("1"), holds("1", in_read_model=False)] == [False, True, False]
    assert [holds("new"), holds("newer", in_read_model=False), len(asked)] == [True, False, 3]


@pytest.mark.long
def test_long_names_fit_a_phone(office):
    name = "a" * 60 + "@example.org"
    _, dora, _ = (office.person(each, Role.STAFF) for each in ("carl", "dora", "emil"))
    resident = office.person(name, Role.HOME, "ann", by="carl")
    with running_chromium() as chromium:
        page = chromium.new_context(**PHONE).new_page()
        for answer in (dora.post("/office/users/remove", data={"user": "carl"}), resident.get("/account")):
            assert name in answer.text
            page.set_content(answer.text.replace("<details>", "<details open>"))
            for sheet in re.findall(r"/static/(\w+\.css)", answer.text):
                page.add_style_tag(path=Path(office.app.static_folder, sheet))
            assert page.evaluate("document.documentElement.scrollWidth") == PHONE["viewport"]["width"]


def padded(office, name, role, home):
    """Make an account whose name ends in spaces, as release 0.2.0 stored a long one; return it signed in."""
    office.person("draft", role, home)
    with office.accounts._database.writing() as connection:
        renamed = update(accounts_table).where(accounts_table.c.name == "draft")
        connection.execute(renamed.values(name=name.ljust(LONGEST_NAME)))
    browser = office.app.test_client()
    typed = {"name": name.ljust(LONGEST_NAME) + "x", "password": PASSWORD}
    assert browser.post("/sign-in", data=typed).status_code == 303
    return browser


def test_a_name_that_is_cut_to_somebody_elses_is_taken(office):
    office.person("carl", Role.STAFF)
    typed = {"name": "carl".ljust(LONGEST_NAME) + "x", "password": PASSWORD}
    answer = office.app.test_client().post(f"/welcome/{office.link(Role.GUEST, 'ann')}", data=typed)
    assert "This name is taken" in answer.text
    office.person("eve".ljust(LONGEST_NAME) + "x", Role.HOME, "ann")
    assert office.names() == {"carl", "eve"}
    assert office.accounts.sign_in("eve".ljust(LONGEST_NAME) + "x", PASSWORD).name == "eve"


def test_removing_a_guest_whose_name_ends_in_spaces_removes_nobody_else(office):
    office.person("carl", Role.STAFF)
    ann = office.person("ann", Role.HOME, "ann")
    padded(office, "carl", Role.GUEST, "ann")
    ann.post("/account/guests/remove", data={"name": "carl".ljust(LONGEST_NAME)})
    assert office.names() == {"ann", "carl"}
    with pytest.raises(AccountError):  # a form that is sent twice
        office.accounts.remove("carl".ljust(LONGEST_NAME), now_s=0)


def test_a_name_that_ends_in_spaces_has_its_own_password_and_recovery_link(office):
    office.person("carl", Role.STAFF)
    padded(office, "carl", Role.HOME, "ann")
    code = office.link(Role.HOME, "ann", account="carl".ljust(LONGEST_NAME))
    office.accounts.accept(code, "", "four other plain words", now_s=int(time.time()))
    assert office.accounts.sign_in("carl", PASSWORD).role is Role.STAFF
    assert office.accounts.sign_in("carl".ljust(LONGEST_NAME), PASSWORD) is None


def test_the_commands_find_a_name_without_its_trailing_spaces(office):
    eve = padded(office, "eve", Role.HOME, "ann")
    assert office.run("invite", "--lost", "eve", "--url", "https://portal.example").exit_code == 0
    assert office.run("remove-user", "eve").exit_code == 0
    assert eve.get("/account.json").status_code == 401
