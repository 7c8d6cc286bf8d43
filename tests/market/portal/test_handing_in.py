"""A bank file that nobody has handed in is work that waits. Both debits are due on Tuesday, 21 May."""

from contextlib import ExitStack
from datetime import date

import pytest
from msgspec import structs

from chaincode.api.records import encode
from market.billing.invoicing.documents import read_issued
from market.service.health.bank import check_bank
from market.service.health.moment import CheckMoment
from market.users.user_accounts import Role
from tests.market.portal.bank_office import COLLECTED, confirmed, open_office, run, signed_in, upload
from tests.market.service.town import start_s

FILE = "debits-1-2.xml"


@pytest.fixture
def office(tmp_path, monkeypatch):
    with ExitStack() as stack:
        yield open_office(stack, tmp_path, monkeypatch)


def check_on(office, day):
    moment = CheckMoment(office.town, start_s(day) + 3_600, is_served=True, service=None, last=None)
    return next(each for each in check_bank(moment) if each.name == "bank_deadlines")


def waiting(staff):
    return staff.get("/console.json").json["waiting"].get("files_to_hand_in", 0)


def test_a_late_file_is_on_the_overview_until_it_is_handed_in_and_again_once_it_is_rewritten(office):
    staff = signed_in(office, Role.STAFF)
    assert waiting(staff) == 1
    for path in ("/console", "/office/invoices", "/office/bank-files"):
        card = staff.get(path).text.partition('id="hand-in"')[2].partition("</form>")[0]
        assert FILE in card
        assert "was to be handed in by" in card
    staff.get(f"/office/bank-files/{FILE}")
    assert waiting(staff) == 1, "a download does not reach the bank"
    assert staff.post("/office/bank-files", data={"confirms": 1}).status_code == 400
    assert staff.post("/office/bank-files", data={"confirms": 1, "handed_in": "../x"}).status_code == 422

    assert staff.post("/office/bank-files", data={"confirms": 1, "handed_in": FILE}).status_code == 303
    assert waiting(staff) == 0
    assert "handed in, in no statement yet" in staff.get("/office/bank-files").text
    assert "Bank file handed in" in staff.get("/office/changes").text

    staff.post("/office/bank-files/debits-1-2/renew", data={"not_handed_in": 1})
    assert waiting(staff) == 1


def test_the_check_fails_before_the_deadline_until_a_command_confirms_the_file(office):
    [file] = signed_in(office, Role.STAFF).get("/office/bank-files.json").json["files"]
    last = date.fromisoformat(file["hand_in_by"]).toordinal()
    states = [check_on(office, date.fromordinal(last - days)).state for days in (4, 3, 1, -9)]
    assert states == ["ok", "warning", "failing", "failing"]
    assert run(office, "bank-files", "--handed-in", FILE).exit_code == 0
    assert check_on(office, date.fromordinal(last)).state == "ok"


def test_a_statement_shows_that_the_bank_has_got_a_file(office):
    staff = signed_in(office, Role.STAFF)
    confirmed(staff, "statement", file=upload(COLLECTED))
    assert waiting(staff) == 0


def test_the_files_of_an_earlier_release_wait_but_raise_no_alarm(office):
    for invoice in read_issued(office.town.invoices):
        file = office.town.invoices / f"issued/{invoice.number}.json"
        file.write_bytes(encode(structs.replace(invoice, format=10)))
    assert waiting(signed_in(office, Role.STAFF)) == 1
    assert check_on(office, date(2024, 6, 1)).state == "ok"
