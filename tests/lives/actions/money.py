"""Invoices go out, and money moves through the bank."""

import re

from tests.lives.actions import action, all_homes, is_running
from tests.lives.model.bank import Payment
from tests.lives.model.prices import VAT
from tests.lives.model.street import DAY
from tests.lives.outcomes import only_if, require
from tests.lives.rig.installation import UTILITY_IBAN
from tests.market.billing.bank import statements as camt


@action(4, when=is_running, writes=40)
def write_invoices(life):
    documents = len(life.documents)
    life.clerk.write(
        "invoices", "--write", preview=None, exit_codes=(0, 1)
    )  # the check of amounts previews them
    only_if(len(life.market.documents()) > documents)


@action(2, when=is_running, writes=12, home=all_homes, kind=("charge", "credit"), cents=(500, 2_500, 9_000))
def write_document(life, home, kind, cents):
    only_if(life.street.homes[home].first < life.today)
    documents = len(life.documents)
    words = (home, f"{cents / 100:.2f}", "--text", "Meter test", "--write")
    life.clerk.write(kind, *words, is_done=lambda: len(life.market.documents()) > documents)
    life.other_cents[home] += round(cents * (1 + VAT)) * (1 if kind == "charge" else -1)
    life.cancellable.append(documents + 1)


@action(4, when=is_running, writes=12, number=lambda life: life.cancellable)
def cancel_document(life, number):
    only_if(number in life.cancellable)
    life.clerk.write("cancel", number, "--write")
    life.cancellable.remove(number)
    life.other_cents[life.documents[number].home] -= life.documents[number].cents


def _not_handed_in(life):
    return [each for each in life.bank.payments if not each.is_with_bank]


@action(10, when=_not_handed_in)
def hand_in_bank_files(life):
    for payment in _not_handed_in(life):
        payment.is_with_bank = True
        payment.day = max(payment.day, life.day(1))


def open_items(life):
    """Return the documents that are not paid, as the customers' accounts show them."""
    homes = {document.home for document in life.documents.values()}
    accounts = [life.market.run("account", home, "--json").json for home in sorted(homes)]
    return [item for account in accounts for item in account["items"] if item["open_cents"]]


def _numbers_in_state(life, *states):
    return [item["number"] for item in open_items(life) if item["state"] in states]


@action(4, when=lambda life: life.documents, which=range(4), percent=(100, 100, 50, 150))
def pay_by_transfer(life, which, percent=100):
    """Let a customer pay a part of an open amount, or more. The debit may already be on its way."""
    debts = [item for item in open_items(life) if item["open_cents"] > 1]
    only_if(debts)
    transfer(life, debts[which % len(debts)], percent)


def transfer(life, item, percent=100):
    iban = life.street.homes[item["home"]].iban
    cents = item["open_cents"] * percent // 100
    life.bank.payments.append(Payment("transfer", iban, cents, f"invoice-{item['number']}", life.today))


def _returnable(life):
    made = [each for each in life.bank.payments if each.is_with_bank and each.day < life.today]
    return [each for each in made if each.message_id and not each.is_returned]


@action(10, when=_returnable, which=range(4), reason=("AM04", "AM04", "AC04"))
def return_payment(life, which, reason):
    """Let the bank return a recent debit or payout, for lack of money or because the account is closed."""
    payment = _returnable(life)[::-1][which % len(_returnable(life))]
    payment.is_returned = True
    reason = reason if payment.kind == "debit" else "AC04"
    back = Payment("return", payment.iban, -payment.cents, payment.reference, life.today, reason=reason)
    life.bank.payments.append(back)


def _unbooked(life):
    made = [each for each in life.bank.payments if each.is_with_bank and each.day < life.today]
    return [each for each in made if not each.is_booked]


@action(10, when=lambda life: is_running(life) and _unbooked(life), writes=8)
def book_statement(life):
    """Book the bank's statement of all days since the last one."""
    payments = sorted(_unbooked(life), key=lambda each: each.day)
    entries = [_entry(life, each) for each in payments]
    opening = sum(each.cents for each in life.bank.payments if each.is_booked)
    name = f"statement-{len(life.statements)}"
    xml = camt.document(*entries, name=name, iban=UTILITY_IBAN, opening=opening, day=life.today - DAY)
    life.statements.append(life.save(f"{name}.xml", xml.decode()))
    _book(life, life.statements[-1])
    for each in payments:
        each.is_booked = True


def _book(life, file):
    """Book a statement. The ledger may leave a return for later only if the home has no credit left."""
    printed = life.clerk.write("statement", file, "--write", exit_codes=(0, 1))
    if printed is None or not printed.exit_code:
        return
    homes = re.findall(r"(\w+): [\d.,]+ is not taken back on the ledger yet", printed.stderr)
    free_nano = [life.market.service.account(home).free_nano for home in homes]
    require(homes and not any(free_nano), "refusal", f"statement {file}: {printed}")


def _entry(life, payment):
    name = f"{life.bank.owners[payment.iban].title()} Example"
    place = next(number for number, each in enumerate(life.bank.payments) if each is payment)
    booking = {"day": payment.day, "bank_ref": f"{payment.day}-{place}"}
    if payment.kind == "transfer":
        return camt.transfer(payment.cents, payment.reference, name=name, iban=payment.iban, **booking)
    is_payout = payment.kind == "payout" or (payment.kind == "return" and payment.cents > 0)
    role, family = ("Cdtr", "ICDT") if is_payout else ("Dbtr", "IDDT")
    detail = camt.detail(
        payment.cents, ref=payment.reference, name=name, iban=payment.iban, reason=payment.reason, role=role
    )
    return camt.entry(payment.cents, detail, family=family, **booking)


@action(2, when=is_running, writes=4, number=lambda life: range(len(life.statements)))
def book_statement_again(life, number):
    only_if(number < len(life.statements))
    _book(life, life.statements[number])


def _has_booked(life):
    return is_running(life) and life.statements


def _has_returned_debit(life):
    returns = [each for each in life.bank.payments if each.kind == "return" and each.is_booked]
    return is_running(life) and any(each.cents < 0 for each in returns)


@action(12, when=_has_returned_debit, writes=6, which=range(4), twice=(False, True))
def collect_again(life, which, twice=False):
    _follow_up(life, "collect-again", _numbers_in_state(life, "returned"), which, twice)


@action(4, when=_has_booked, writes=6, which=range(4), twice=(False, True))
def refund(life, which, twice=False):
    numbers = [item["number"] for item in open_items(life) if item["open_cents"] < 0]
    _follow_up(life, "refund", numbers, which, twice)


def _follow_up(life, command, numbers, which, twice):
    """Order a payment for one of some invoices. A clerk who does it `twice` must not get two."""
    only_if(numbers)
    life.has_ordered_by_hand = True
    life.clerk.write(command, numbers[which % len(numbers)], "--write", may_be_refused=True)
    if twice:
        life.clerk.write_in_vain(command, numbers[which % len(numbers)], "--write")


@action(2, when=lambda life: is_running(life) and life.documents, writes=8)
def write_bank_files(life):
    """Write the files of waiting payments, and release those of which the bank has no file."""
    waiting = life.clerk.read("bank-files", "--json", exit_codes=(0, 1)).json
    only_if(waiting["ready"] or waiting["waiting"])
    ordered = {each.reference for each in life.bank.payments if each.message_id}
    numbers = [each["number"] for each in waiting["waiting"] if f"invoice-{each['number']}" not in ordered]
    life.has_ordered_by_hand = True
    life.clerk.write(
        "bank-files",
        *(f"--release={each}" for each in numbers),
        "--write",
        preview=None,
        exit_codes=(0, 1, 2),
    )


@action(3, when=_has_booked, writes=8)
def send_reminders(life):
    before = set(life.market.folder.glob("invoices/reminders/*.json"))
    debtors = {item["home"] for item in open_items(life) if item["open_cents"] > 0}
    life.clerk.write("remind", "--anyway", "--write", exit_codes=(0, 1))
    written = set(life.market.folder.glob("invoices/reminders/*.json")) - before
    only_if(written)
    require(
        len(written) <= len(debtors), "reminders", f"{len(written)} reminders, but only {debtors} owe money"
    )
