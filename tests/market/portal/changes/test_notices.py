"""Customers are told of a new IBAN and of a first sign-in, by e-mail or letter."""

import asyncio
import csv
import io
import re
import time
from unittest.mock import AsyncMock, Mock, patch

import pytest

from market.office.changes.change_notices import GIVE_UP_S, send_notices
from market.office.mail import NoMailServer, NotSent
from market.service.health.checks import town_checks
from market.service.mailing import keep_logging
from market.storage.records.change_log import NoticeState
from market.users.user_accounts import Role
from tests.market.portal.changes.conftest import CUSTOMERS, NEW, OLD, PAGE, change, edit, logged
from tests.market.portal.conftest import PASSWORD
from tests.market.portal.mail_server import mail_server
from tests.releases.shell import ask, attempt
from wattloom import DAY_S
from wattloom.supervision import Supervisor, running


def test_a_customer_who_is_removed_and_entered_again_is_told_of_another_iban(town):
    ann = next(line for line in CUSTOMERS.splitlines(keepends=True) if "Ann" in line)
    edit(town, "customers.yaml", ann, "")
    assert ask("market changes", town.path)["notices"] == []
    edit(town, "customers.yaml", "homes:\n", "homes:\n" + ann.replace(OLD, NEW).replace("Weg 1", "Weg 9"))
    notices = ask("market changes", town.path)["notices"]
    assert [(each["address"], each["iban_end"]) for each in notices] == [("Weg 9", "3201"), ("Weg 1", "3201")]


@pytest.mark.long
def test_a_new_iban_is_reported_also_to_the_address_that_the_clerk_has_just_replaced(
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
    assert "endet auf 3201" in text
    assert NEW not in text
    assert "call 555" in text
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
    monkeypatch.setattr("market.service.mailing.HeadRecorder", lambda *_: AsyncMock())  # there is no ledger
    market = Mock(town=town, records=portal.records, clock=Mock(seconds=time.time))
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
