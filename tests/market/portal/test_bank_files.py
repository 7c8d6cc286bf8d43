"""Ann's mandate has a wrong date: status, command and page on a market with its ledger, and its restore."""

import asyncio
import json
import re
import shutil
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from datetime import date

import pytest

from market.backup.lost_invoices import resume
from market.backup.taking import back_up
from market.billing.bank.payment_orders import read_orders
from market.billing.invoicing.numbering import Gap, write_gap
from market.households.household import Household
from market.portal.app import create_app
from market.portal.notices.due import FINDERS
from market.service.health.checks import town_checks
from market.service.health.moment import CheckMoment
from market.service.health.payments import check_payments
from market.service.schedule import events_of
from market.storage.agenda import Duty
from market.storage.folder import SALT_KEY
from market.users.subscriptions import Topic
from market.users.user_accounts import Role
from tests.market.backup.towns import WITH_BANKS, june_town, live, restored
from tests.market.portal.conftest import with_ledger
from tests.market.service.duties.invoiced_month import DAYS, invoices_of
from tests.market.service.town import opened, start_s
from tests.releases.shell import ask, attempt

pytestmark = pytest.mark.long

JULY = date(2024, 7, 5)
PAGE = "/office/bank-files"


@pytest.fixture(scope="module")
def invoiced(tmp_path_factory):
    """The backup of a market whose June is invoiced."""
    folder = tmp_path_factory.mktemp("waiting")
    town = june_town(folder / "town")
    (town.path / "customers.yaml").write_text(WITH_BANKS.replace("2024-01-05", "2042-01-05"))

    async def until_the_invoices():
        async with opened(town) as market:
            await live(market, DAYS)
            note, _ = await invoices_of(market, JULY)
            [event] = (each for each in events_of(town.settings, JULY) if each.duty is Duty.INVOICES)
            market.records.note(event, "done", note)

    with ThreadPoolExecutor(1) as thread:  # Playwright may have this thread's event loop
        thread.submit(asyncio.run, until_the_invoices()).result()
    return town, back_up(town, folder / "backup.tar.gz").file


@pytest.fixture
def town(invoiced, tmp_path):
    return type(invoiced[0])(shutil.copytree(invoiced[0].path, tmp_path / "town"))


@pytest.fixture
def app(portal, monkeypatch):
    with with_ledger(portal) as running:
        monkeypatch.setattr("market.storage.ledger.endpoint_of", lambda _: running.ledger())
        yield create_app(running)


def mend(town):
    (town.path / "customers.yaml").write_text(WITH_BANKS)


def check_of(town):
    with closing(town.records()) as records:
        [check] = check_payments(CheckMoment(town, start_s(JULY), False, None, None), records)
    return check


def test_a_clerk_sees_the_fault_mends_it_and_gets_a_later_file(town, sign_in):
    staff = sign_in("", Role.STAFF)
    assert "ann: the payment of invoice 1 waits: mandate.signed_on: 2042-01-05" in check_of(town).sentence
    assert "market.bank_files" in {each.key for each in town_checks(town) if each.state == "warning"}
    german = staff.get(PAGE, headers={"Accept-Language": "de"}).text
    assert "Tragen Sie ein gültiges Mandat ein" in german
    assert "Mandat unterschrieben am: " in german
    assert "signed_on" not in german
    assert attempt("market bank-files", town.path).exit_code == 1
    assert staff.get("/office/bank.json").json["in_no_file"] == [1]
    assert "in no bank file yet: 1" in staff.get("/office/invoices").text
    mend(town)
    assert check_of(town).sentence == "ready for a new file: invoices 1"
    assert "Write the bank files" in staff.get(PAGE).text
    assert "Hand it to your bank by 17 Jul 2024" in staff.post(PAGE, follow_redirects=True).text
    assert "in no bank file yet" not in staff.get("/office/invoices").text
    assert b">invoice-1<" in staff.get(f"{PAGE}/debits-1-1-2.xml").data
    assert ask("market bank-files --write", town.path)["written"] == []
    assert check_of(town).state == "ok"

    renew = f"{PAGE}/payouts-1-2/renew"
    assert [staff.get(renew).status_code, staff.post(renew).status_code] == [200, 400]
    assert staff.post(renew, data={"not_handed_in": "yes"}).status_code == 303
    assert not ask("market bank-files --renew debits-1-1-2.xml", town.path)["is_written"]
    assert [each.number for each in read_orders(town.path / "invoices")] == [1, 2]
    assert staff.get(f"{PAGE}/owed-1-2.xml").status_code == 404
    auditor = sign_in("", Role.AUDITOR)
    paths = (PAGE, f"{PAGE}/payouts-1-2.xml", "/office/bookkeeping?month=2024-07")
    assert {auditor.get(each).status_code for each in paths} == {403}


def test_the_clerk_is_warned_of_a_debit_that_is_more_than_14_days_ahead(town, sign_in):
    staff = sign_in("", Role.STAFF)
    text = WITH_BANKS.replace("utility:\n", "utility:\n  notice_days: 20\n")
    (town.path / "customers.yaml").write_text(text)
    assert "Some banks take it only from 11 Jul 2024" in staff.post(PAGE, follow_redirects=True).text
    files = ask("market bank-files", town.path)["files"]
    assert [(each["day"], each["hand_in_from"]) for each in files if each["cents"] > 0] == [
        ("2024-07-25", "2024-07-11")
    ]
    said = attempt("market bank-files", town.path)
    assert (said.exit_code, said.stderr.count("some banks take it only from 2024-07-11")) == (0, 1)


def test_no_payment_is_called_ready_while_a_restore_holds_the_invoices(town, sign_in):
    (town.path / "customers.yaml").write_text(WITH_BANKS)
    assert ask("market bank-files", town.path)["ready"]
    write_gap(town.invoices, Gap(held_since_s=start_s(JULY)))
    said = attempt("market bank-files", town.path)
    assert "are ready" not in said.stdout
    assert "resume-invoices" in said.stderr
    page = sign_in("", Role.STAFF).get("/office/bank-files").text
    assert 'id="ready"' not in page
    assert "resume-invoices" in page


def test_a_deposit_is_paid_back_once_also_to_an_erased_home(town, portal, app):
    def deposit(amount, reference, *options, home="ann"):
        return attempt("market deposit", town.path, home, amount, "--reference", reference, *options)

    def balance_cents(said):
        return round(100 * float(said.stdout.split()[-1]))

    paid_in = balance_cents(deposit("500", "one", "--write"))
    portal.records.put_households([Household(home="cleo", meter="AT9")])
    assert "has no account on the ledger yet" in deposit("1", "one", home="cleo").stderr
    portal.records.erase("ann")
    shutil.rmtree(town.keys / "ann")
    (town.keys / "ann").mkdir()
    for name in ("bank", "nobody", SALT_KEY):
        assert "is no home" in deposit("1", "two", "--pay-back", home=name).stderr
    assert "of its own free" in deposit("900", "two", "--pay-back", "--write").stderr
    assert balance_cents(deposit("20", "two", "--pay-back", "--write")) == paid_in - 2_000
    assert "already" in deposit("20", "two", "--pay-back", "--write").stderr
    assert balance_cents(deposit("1", "three", "--pay-back")) == paid_in - 2_100


def test_a_family_hears_of_a_debit_that_its_invoice_does_not_announce(town, portal, app):
    def subjects():
        with app.test_request_context():
            return [each.subject for each in FINDERS[Topic.INVOICE](portal, "ann", start_s(JULY))]

    assert subjects() == ["Your invoice for June 2024 is ready"]
    (town.path / "customers.yaml").write_text(
        re.sub(r"reference: [\w-]+", "reference: NEW", WITH_BANKS, count=1)
    )
    assert ask("market bank-files --write", town.path)["written"] == ["debits-1-1-2.xml"]
    assert "The direct debit of your invoice for June 2024 has changed" in subjects()


def test_page_and_command_export_the_same_month(town, sign_in, tmp_path):
    staff, export = sign_in("", Role.STAFF), "/office/bookkeeping?month=2024-07"
    found = ask("market bookkeeping --month 2024-07 --to", tmp_path / "books", town.path)
    assert [each["number"] for each in found["invoices"]] == [1, 2]
    assert found["problems"] == []
    assert staff.get("/office/bookkeeping.json?month=2024-07").json == found
    assert "agree to the cent" in staff.get(export).text
    for table in ("invoices", "bank", "sums"):
        assert (
            staff.get(f"/office/bookkeeping/{table}.csv?month=2024-07").data
            == (tmp_path / f"books/2024-07-{table}.csv").read_bytes()
        )
    assert staff.get("/office/bookkeeping?month=2024-13").status_code == 400


@pytest.mark.parametrize("has_copy", [False, True])
def test_a_payment_that_the_lost_machine_may_have_ordered_is_not_ordered_again(
    invoiced, town, app, tmp_path, has_copy
):
    mend(town)
    assert ask("market bank-files --write", town.path)["written"] == ["debits-1-1-2.xml"]
    again, _ = restored(invoiced[1], tmp_path / "again")
    resume(again, 2, copy=town.path / "invoices" if has_copy else None)
    mend(again)
    found = json.loads(attempt("market bank-files --write --json", again.path).stdout)
    held = [field for each in found["waiting"] for field, _ in each["faults"]]
    assert (found["written"], held, len(found["files"])) == ([], *(([], 2) if has_copy else (["restore"], 1)))
