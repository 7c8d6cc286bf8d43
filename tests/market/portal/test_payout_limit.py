"""No IBAN gets more than the limit of 5.00 unless two people approve it; through the pages, on a real ledger.

Ann draws 1 kWh in each hour, which Bob supplies at 20 cents, so he earns 9.60 in the two days of December.
"""

# ruff: noqa: F811 - the fixture `town` is imported

import asyncio
import io
import json
import random
import re
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from datetime import date, timedelta
from decimal import Decimal
from itertools import count
from xml.etree import ElementTree

import msgspec
import pytest

from market.billing.bank.files import write_bank_files
from market.billing.bank.items import Receivables
from market.billing.customers import Customer
from market.households.household import Household
from market.office.approval_requests.store import waiting_requests
from market.office.approvals.service import ApprovalRefused, ApprovalService
from market.office.customers.lookup import customers_of
from market.office.invoice_runs.months import InvoiceRunContext
from market.office.invoice_runs.run import write_run
from market.portal.app import create_app
from market.readings.inbox import import_inbox
from market.service.health.moment import CheckMoment
from market.service.health.payments import check_payments
from market.service.hosting import SilentHouses
from market.service.market import Market
from market.service.on_demand import answer_request
from market.storage.clock import ReplayClock
from market.storage.records.change_log import ChangeAuthor, ChangeSubject, ChangeWay
from market.users.permissions import Permission
from market.users.user_accounts import Role
from tests.market.billing.bank.office import ACCOUNTS, UTILITY
from tests.market.billing.bank.statements import detail, document, entry, transfer
from tests.market.portal.bank_office import require_approval, run
from tests.market.portal.conftest import QUICK_HASH, hidden_fields, with_ledger
from tests.market.portal.price_forms import confirm, portal_of, preview_correction
from tests.market.portal.support import PASSWORD, signed_in
from tests.market.service.on_demand_town import town  # noqa: F401 - fixture
from tests.market.service.town import start_s
from tests.support import searches
from wattloom.health import State

pytestmark = pytest.mark.long

FIRST = date(2024, 12, 30)
TODAY = date(2025, 1, 6)
HOMES = ("ann", "bob", "tom")
BOB = ACCOUNTS["bob"]
TOM = ACCOUNTS["tom"]
LIMIT_CENTS = 500
EARNED_CENTS = 2 * 24 * 20
TARIFF = """
name: Plain
source: made up for tests
currency: EUR
time_zone: "+01:00"
valid_from: 2024-01-01
vat_percent: 0
charges: [{name: Energy, part: energy, energy_from: utility, cents_per_kwh: 30}]
feed_in: [{cents_per_kwh: 10}]
"""


def readings(fed_kwh=1, *, first=FIRST, days=2, producer="bob"):
    rows = ["slot_start,home_id,import_kwh,export_kwh"]
    for day in (first + timedelta(days=more) for more in range(days)):
        for hour in range(24):
            rows += [
                f"{day}T{hour:02}:00+01:00,{home},{int(home == 'ann')},{fed_kwh * (home == producer)}"
                for home in HOMES
            ]
    return "\n".join(rows).encode()


class Building:
    """Carl and Dora have all permissions. The change log begins empty."""

    def __init__(self, town, stack):
        self.town = town
        self.stack = stack
        self.ids = count(1)
        (town.path / "customers.yaml").write_text(UTILITY)
        (town.path / "tariff.yaml").write_text(TARIFF)
        (town.path / "sharing.yaml").write_text("inside_cents_per_kwh: 20\n")
        require_approval(town, above=LIMIT_CENTS // 100)
        self.open(TODAY)
        homes = [Household(home=home, meter=home, since=FIRST) for home in HOMES]
        customers = {home: Customer(name=home.title(), iban=ACCOUNTS[home]) for home in HOMES}
        town.change_periods(
            self.records, lambda _: homes, today=TODAY, now_s=start_s(FIRST), customers=customers
        )
        self.carl = signed_in(self.app, self.portal, Role.STAFF, name="carl")
        self.dora = signed_in(self.app, self.portal, Role.STAFF, name="dora")
        self.deliver(readings())

    def open(self, today):
        self.stack.close()
        portal = self.stack.enter_context(portal_of(self.town, start_s(today) + 12 * 3_600))
        self.portal = self.stack.enter_context(with_ledger(portal))
        self.records = portal.records
        self.app = create_app(self.portal)

    def deliver(self, content):
        self.town.inbox.mkdir(exist_ok=True)
        (self.town.inbox / f"{next(self.ids)}.csv").write_bytes(content)
        import_inbox(self.town, self.records)

    def invoice(self):
        async def work():
            now_s = int(self.portal.ledger().clock())
            market = Market(self.town, self.records, self.portal.ledger(), ReplayClock(now_s), SilentHouses())
            try:
                await answer_request(market)
                return await write_run(
                    InvoiceRunContext(self.town, self.records, market.utility, market.member("bank"), now_s)
                )
            finally:
                await market.close()

        with ThreadPoolExecutor(1) as thread:  # Playwright may have this thread's event loop
            return thread.submit(asyncio.run, work()).result()

    def paid(self):
        cents = Counter()
        for file in self.town.invoices.glob("bank/*.xml"):
            for payout in ElementTree.parse(file).iterfind(".//{*}CdtTrfTxInf"):
                cents[payout.findtext(".//{*}IBAN")] += int(100 * Decimal(payout.findtext(".//{*}InstdAmt")))
        return cents

    def requests(self):
        waiting = self.carl.get("/office/approvals.json").json["requests"]
        return [f"/office/approvals/{request['number']}" for request in waiting]

    def approve_both(self):
        [request] = self.requests()
        before = self.paid()
        assert approve(self.carl, request).location == request
        assert self.paid() == before
        assert "done=approved" in approve(self.dora, request).location

    def preview(self):
        [request] = self.requests()
        return self.dora.get(f"{request}.json").json["preview"]

    def approve_as(self, by):
        [request] = waiting_requests(self.records)
        desk = ApprovalService(self.town, self.records, self.portal.ledger, TODAY, start_s(TODAY), by)
        with ThreadPoolExecutor(1) as thread:
            return thread.submit(desk.approve, request).result()

    def set_limit(self, above):
        accounts = msgspec.structs.replace(self.town.settings.accounts, approval_above=above)
        self.town.settings = msgspec.structs.replace(self.town.settings, accounts=accounts)

    def pay(self, home, amount):
        self.credit(home, amount)
        self.post("bank-files")

    def post(self, path, **form):
        answer = self.carl.post(f"/office/{path}", data=form | {"confirmed": "1"})
        assert answer.status_code < 500
        return answer

    def credit(self, home, amount, kind="credit"):
        text = f"Goodwill {next(self.ids)}"
        return self.post(f"homes/{home}/invoices/charge", kind=kind, text=text, amount=amount, vat="0")

    def upload(self, content):
        name = f"{next(self.ids)}.csv"
        page = self.post("readings", file=(io.BytesIO(content), name))
        if asked := re.search(r'action="/office/(readings\?confirmed=\w+)"', page.text):
            return self.post(asked[1], file=(io.BytesIO(content), name))
        return page

    def weigh(self, meter, member):
        return self.post("other-meters", meter=meter, since="2024-12-01", **{f"weight-{member}": "1"})

    def change(self, home, **cells):
        preview = self.carl.post(f"/office/homes/{home}", data=cells)
        return self.carl.post(f"/office/homes/{home}", data=cells | hidden_fields(preview))

    def correct_price(self, cents):
        preview = preview_correction(self.carl, "Price of energy to the grid", cents, str(FIRST))
        return preview if preview.status_code == 422 else confirm(self.carl, preview)

    def book(self, movement):
        content = document(movement, day=TODAY, name=f"S-{next(self.ids)}")
        return self.post("bank/statement", file=(io.BytesIO(content), "statement.xml"))

    def assign(self, cents, number):
        self.book(transfer(cents, "Claim", name="Insurer", day=TODAY, bank_ref=f"B-{next(self.ids)}"))
        movements = list(Receivables(self.town.invoices).journal.movements)
        return self.post("bank/assign", movement=movements[-1:], invoice=number)


def approve(browser, request):
    return browser.post(request, data={"decision": "approved"})


@pytest.fixture
def building(town, monkeypatch):
    monkeypatch.setattr("market.users.user_accounts.generate_password_hash", QUICK_HASH)
    monkeypatch.setattr("market.office.bank.bank_files.TIMEOUT_S", 30.0)
    with ExitStack() as stack:
        yield Building(town, stack)


def test_ordinary_earnings_wait_for_two_people_while_smaller_payouts_leave(building):
    building.credit("tom", "5")
    assert "exceed the limit" in building.invoice().payments_waiting[0]
    assert building.paid() == {TOM: 500}
    [request] = building.requests()
    assert "Give the first approval" in building.dora.get(request).text
    assert approve(building.dora, request).location == request
    assert approve(building.dora, request).status_code == 409
    building.change("ann", email="ann@example.org")  # this does not make the request outdated
    building.post("bank-files")
    assert building.paid() == {TOM: 500}
    approve(building.carl, request)
    assert building.paid() == {TOM: 500, BOB: EARNED_CENTS}
    assert building.requests() == []


def test_an_approved_credit_or_price_does_not_approve_its_payout(building):
    approve(building.dora, building.credit("tom", "70").location)
    building.upload(readings(3))
    building.invoice()
    assert building.paid() == {}
    building.approve_both()
    assert building.paid() == {BOB: EARNED_CENTS + 96 * 10, TOM: 7_000}

    approve(building.dora, building.correct_price("18").location)
    building.invoice()
    building.approve_both()
    assert building.paid()[BOB] == EARNED_CENTS + 96 * 18


def test_a_request_shows_the_last_payout_and_every_change_and_statement_since(building):
    building.change("tom", email="tom@example.org")
    building.invoice()
    building.approve_both()
    building.book(transfer(700, "Thanks", name="Somebody", day=TODAY, bank_ref="B-1"))
    for home in HOMES:
        building.post(f"homes/{home}/move", last_day="2025-01-03", save="1")
    building.pay("bob", "1")  # a small payout must not hide the changes before it
    building.open(date(2025, 2, 5))
    building.deliver(readings(first=date(2025, 1, 1), days=3))
    building.invoice()

    preview = building.preview()
    assert [(line["home"], line["cents"]) for line in preview["lines"]] == [("bob", -3 * 24 * 20)]
    assert [(line["home"], line["cents"]) for line in preview["last"]] == [("bob", -100)]
    shown = {field["after"] for change in preview["changes"] for field in change["fields"]}
    assert {"statement", "2025-01-03"} <= shown
    assert "tom@example.org" not in shown
    assert "Last payout" in building.dora.get(*building.requests()).text


def test_one_person_cannot_give_both_approvals(building):
    building.invoice()
    assert not building.approve_as(ChangeAuthor(ChangeWay.PORTAL, "carl"))
    for again in (
        ChangeAuthor(ChangeWay.TOKEN, "carl", "script"),
        ChangeAuthor(ChangeWay.COMMAND, "Carl"),
        ChangeAuthor(ChangeWay.PORTAL, "carl (2)"),
    ):
        with pytest.raises(ApprovalRefused):
            building.approve_as(again)

    building.portal.accounts.remove("carl", now_s=0)
    building.carl = signed_in(building.app, building.portal, Role.STAFF, name="charles")
    building.approve_both()
    assert building.paid() == {BOB: EARNED_CENTS}


def test_the_command_gives_one_approval_and_shows_the_last_payout(building, monkeypatch):
    monkeypatch.setattr("market.commands.market.approvals.endpoint_of", lambda _: building.portal.ledger())
    monkeypatch.setattr("market.commands.market.approvals.bank_today", lambda *_: TODAY)
    building.pay("bob", "1")
    building.invoice()
    [request] = waiting_requests(building.records)
    assert "last payout" in run(building, "approvals", request.number).output
    assert [run(building, "approvals", request.number, "--approve").exit_code for _ in range(2)] == [1, 2]
    assert building.paid() == {BOB: 100}
    approve(building.dora, *building.requests())
    assert building.paid() == {BOB: 100 + EARNED_CENTS}


def test_an_approval_outlasts_a_crash_but_holds_only_for_its_iban(building, monkeypatch):
    building.invoice()
    building.approve_as(ChangeAuthor(ChangeWay.PORTAL, "carl"))
    with monkeypatch.context() as patch:
        patch.setattr("market.office.approvals.service.write_ready", lambda *_, **__: 1 / 0)
        with pytest.raises(ZeroDivisionError):
            building.approve_as(ChangeAuthor(ChangeWay.PORTAL, "dora"))
    building.records.put_households((), customers={"bob": Customer(name="Bob", iban=TOM)})
    building.post("bank-files")
    assert building.paid() == {}

    [request] = building.requests()
    approve(building.carl, request)
    building.records.put_households((), customers={"bob": Customer(name="Bob", iban=ACCOUNTS["ann"])})
    assert approve(building.dora, request).status_code == 409

    building.records.put_households((), customers={"bob": Customer(name="Bob", iban=BOB)})
    building.post("bank-files")
    assert building.paid() == {BOB: EARNED_CENTS}
    assert building.requests() == []


def test_a_limit_counts_from_when_it_is_set_and_applies_to_the_sums_when_it_changes(building):
    building.portal.accounts.remove("dora", now_s=0)
    building.set_limit(None)
    building.pay("tom", "70")
    assert not (building.town.invoices / "payouts.json").exists()
    building.set_limit(5)
    building.pay("tom", "3")
    building.set_limit(3)
    building.pay("tom", "1")
    assert (building.paid(), len(building.requests())) == ({TOM: 7_300}, 1)
    building.set_limit(None)
    building.post("bank-files")
    assert (building.paid(), building.requests()) == ({TOM: 7_400}, [])


@pytest.mark.parametrize("has_new_iban", [False, True])
def test_a_waiting_request_of_the_last_release_keeps_its_first_approval(building, has_new_iban):
    building.invoice()
    [new] = waiting_requests(building.records)
    old = msgspec.to_builtins(new) | {"digest": "0" * 64, "confirmed_by": {"way": "portal", "name": "carl"}}
    del old["format"]
    with building.records.transaction() as transaction:
        transaction.log.add_request(new.number, "", json.dumps(old).encode())
    if has_new_iban:
        building.change("bob", iban=TOM)
        entry = building.dora.get("/office/changes.json").json["unapproved"][0]
        building.dora.post("/office/changes/approve", data={"change": entry["number"]})
    building.post("bank-files")
    approve(building.dora, *building.requests())
    assert building.paid() == ({} if has_new_iban else {BOB: EARNED_CENTS})


def test_a_check_warns_unless_two_people_can_approve(building):
    def states():
        checks = check_payments(CheckMoment(building.town, 0, False, None, None), building.records)
        return [check.state for check in checks if check.name == "approvers"]

    assert states() == [State.OK]
    building.portal.accounts.set_permissions("dora", [Permission.BILLING])
    building.portal.accounts.sign_on("subject", "carl", [Permission.PAYMENTS])
    assert states() == [State.WARNING]
    building.set_limit(None)
    assert states() == [State.WARNING]
    for name in ("dora", "carl (2)"):
        building.portal.accounts.remove(name, now_s=0)
    assert states() == []


def test_a_payout_above_the_usual_limit_waits_until_the_operator_lifts_the_rule(building):
    building.set_limit(None)
    for amount in ("500", "0.01"):
        building.pay("tom", amount)
    assert building.paid() == {TOM: 50_000}
    assert "wattloom market remove-user" in building.carl.get("/office/bank-files").text
    building.portal.accounts.set_permissions("dora", [])
    removal = {"user": "dora", "confirmed": "1", "password": PASSWORD}
    assert building.carl.post("/office/users/remove", data=removal).status_code == 409
    building.post("bank-files")
    assert building.paid() == {TOM: 50_000}
    assert run(building, "remove-user", "dora").exit_code == 0
    building.post("bank-files")
    assert (building.paid(), building.requests()) == ({TOM: 50_001}, [])


def test_amounts_add_up_by_iban_across_files_until_they_are_approved(building):
    building.records.put_households((), customers={"ann": Customer(name="Ann", iban=TOM)})
    for home in ("tom", "ann"):
        building.credit(home, "3")
        building.post("bank-files")
    assert building.paid() == {TOM: 300}
    assert [line["cents"] for line in building.preview()["earlier"]] == [-300]
    building.approve_both()
    building.credit("tom", "5")
    building.post("bank-files")
    assert building.paid() == {TOM: 1_100}

    building.credit("tom", "1")
    (building.town.invoices / "payouts.json").unlink()
    assert "payouts.json" in building.post("bank-files").text
    assert building.paid() == {TOM: 1_100}


def test_after_a_rejection_each_iban_is_decided_by_itself(building):
    for home in ("bob", "bob", "tom", "tom"):
        building.credit(home, "4")
    building.post("bank-files")
    building.dora.post(*building.requests(), data={"decision": "rejected"})
    building.post("bank-files")
    of_bob, of_tom = building.requests()
    approve(building.dora, of_bob)
    approve(building.carl, of_bob)
    assert building.paid() == {BOB: 800}
    assert building.requests() == [of_tom]


def test_assigning_and_joining_wait_and_a_payout_is_at_most_its_document(building):
    building.credit("tom", "1")
    request = building.assign(90_000, 1).location
    assert "Insurer" in building.dora.get(request).text
    approve(building.dora, request)
    building.post("bank-files")
    assert building.paid() == {TOM: 100}
    assert building.carl.get("/office/accounts/tom.json").json["refund_cents"] == 90_000

    request = building.post("accounts/tom", other="ann", anyway="1").location
    assert Receivables(building.town.invoices).terms.joined == {}
    approve(building.dora, request)
    assert Receivables(building.town.invoices).terms.joined.keys() == {"ann", "tom"}


def test_writing_a_file_again_neither_redirects_nor_repeats_a_payout(building):
    building.invoice()
    building.approve_both()
    building.post("bank-files/payouts-2-2-2/renew", not_handed_in="1")
    assert building.paid() == {BOB: EARNED_CENTS}
    building.portal.accounts.remove("dora", now_s=0)  # so that a new IBAN needs no approval
    building.change("bob", iban=TOM)
    building.post("bank-files/payouts-2-2-2/renew", not_handed_in="1")
    assert building.paid() == {}
    building.change("bob", iban=BOB)
    building.post("bank-files")
    approve(building.carl, *building.requests())
    assert building.paid() == {}


def test_a_writer_that_forgets_the_guard_writes_nothing(building):
    writing = write_bank_files(
        building.town.invoices, None, customers=customers_of(building.town, building.records)
    )
    with pytest.raises(TypeError, match="needs a guard"):
        writing.send(None)


def random_actions(building, pick):
    """Return what Carl can try next."""
    books = Receivables(building.town.invoices)
    home = pick(HOMES)
    other = pick([name for name in HOMES if name != home])
    number = pick(list(books.claims) or [1])
    owed = pick([item.number for item in books.items() if item.open_cents < 0] or [number])
    cents = pick([300, 500, 90_000])
    stated = {"day": TODAY, "bank_ref": f"B-{next(building.ids)}"}
    post = building.post
    actions = [
        building.invoice,
        lambda: post("bank-files"),
        lambda: post("bank-files", release=owed),
        lambda: building.credit(home, "4"),
        lambda: building.credit(home, cents // 100),
        lambda: building.credit(home, cents // 100, kind="charge"),
        lambda: post(f"homes/{home}/invoices/cancel", invoice=number),
        lambda: building.upload(readings(pick([2, 5]), producer=pick(["bob", "tom"]))),
        lambda: building.weigh(home, other),
        lambda: post(f"homes/{home}/move", last_day=str(FIRST), save="1"),
        lambda: building.change(home, iban=ACCOUNTS[other]),
        lambda: building.assign(cents, number),
        lambda: building.book(transfer(cents, f"Invoice {number}", iban=ACCOUNTS[home], **stated)),
        lambda: post("bank/refund", invoice=owed, anyway="1"),
        lambda: post(pick(["bank/mark-paid", "bank/write-off"]), invoice=number, note="cash"),
        lambda: post(f"accounts/{home}", other=other, anyway="1"),
        lambda: [approve(building.carl, request) for request in building.requests()],
        lambda: [building.carl.post(url, data={"decision": "rejected"}) for url in building.requests()],
    ]
    if books.orders:
        order = pick(list(books.orders.values()))
        actions += [
            lambda: building.book(entry(order.cents, detail(ref=order.end_to_end_id), **stated)),
            lambda: building.book(
                entry(-order.cents, detail(ref=order.end_to_end_id, reason="MS03"), **stated)
            ),
            lambda: post(f"bank-files/{order.file[:-4]}/renew", not_handed_in="1"),
            lambda: building.correct_price(pick(["12", "19"])),
        ]
    return actions


@pytest.mark.parametrize(
    "seed", [0, *(pytest.param(seed, marks=pytest.mark.long) for seed in searches.seeds(5, first=1))]
)
def test_one_clerk_with_all_permissions_gets_no_more_than_the_limit_to_any_iban(building, seed):
    pick = random.Random(seed).choice
    if seed % 2:
        building.portal.accounts.remove("dora", now_s=0)
    for step in range(1, 61):
        pick(random_actions(building, pick))()
        if step % 15 == 0:
            building.invoice()
            for request in building.requests():
                approve(building.carl, request)
        assert max(building.paid().values(), default=0) <= LIMIT_CENTS, f"after step {step}"
    with building.records.change_log() as log:
        subjects = {change.subject for change in log.entries()}
    assert ChangeSubject.REQUEST in subjects, "the clerk has tried nothing that needs a second person"
