"""What must be true after each step. A check's name is the `kind` of its `Fault`."""

import re
from collections import Counter

from market.billing.home_tariffs import choice_on
from tests.lives.model.bank import payments_in
from tests.lives.model.bills import amounts_until
from tests.lives.model.prices import Choice, Prices
from tests.lives.model.street import DAY, counted_wh, days_from, time_s
from tests.lives.model.world import FIRST_DAY
from tests.lives.outcomes import require
from tests.lives.rig.portal import opened_portal, sees_home

NANO_PER_WH = 10_000
"""A price of one cent per kWh."""


def note_opened_days(life):
    """Check the prices of each day that the ledger has opened since the last call, and tell the model."""
    street, service = life.street, life.market.service
    for day in days_from(FIRST_DAY, life.day(7)):
        period = None if day in street.opened else service.call(service.market.period(day))
        if period is not None:
            rows = (period.shortfall_nano_per_wh, period.sharing.fee_nano_per_wh, period.surplus_nano_per_wh)
            street.opened[day] = Prices(*(max(row) / NANO_PER_WH for row in rows))
            if "opened_prices" not in life.without:
                right = street.prices_to_open(day)
                message = f"{day} has {street.opened[day]} instead of {right}"
                require(street.opened[day] == right, "opened_prices", message)


def home_prices(life):
    """No day's prices change, unless an action has named that day or an earlier one."""
    stored = life.market.tariff_choices()
    for home in life.street.homes.values():
        for day in days_from(home.first, min(home.last, life.day(50))):
            choice = choice_on(stored[home.name], day)
            feed_in = f"{choice.feed_in_cents_per_kwh.normalize():f}" if choice.feed_in_cents_per_kwh else ""
            found = Choice(choice.name, feed_in, {True: "yes", False: "no"}.get(choice.shares, ""))
            require(
                found == home.choice(day),
                "home_prices",
                f"{home.name}, {day}: {found}, not {home.choice(day)}",
            )


def readings(life):
    """Each home has the readings of its flat and its days, from the file that counts."""
    street = life.street
    homes = {
        (home.name, day): home.flat
        for day in days_from(FIRST_DAY, life.today)
        for home in street.homes_on(day)
    }
    if not life.is_news("readings", (homes, street.readings, life.market.folder)):
        return
    stored = life.market.readings()
    for (home, day), flat in homes.items():
        if street.is_measured(flat, day):
            number = street.readings[flat, day]
            right = [drawn_wh - fed_in_wh for drawn_wh, fed_in_wh in counted_wh(flat, day, number)]
            found = stored.get(time_s(day), {}).get(home)
            require(found and found.net_wh == right, "readings", f"{home} lacks {day} of file {number}")


def documents(life):
    """An issued document never changes, and no number is left out."""
    found = life.market.documents()
    changed = [number for number, document in life.documents.items() if found.get(number) != document]
    require(not changed, "documents", f"these documents have changed or are lost: {changed}")
    require(set(found) == set(range(1, len(found) + 1)), "documents", f"the numbers are {sorted(found)}")
    life.earlier_documents = len(life.documents)
    if found != life.documents:
        life.documents, life.last_document_on = found, life.today


def bank_files(life):
    """A new bank file collects and pays nothing twice, and uses each customer's present bank account."""
    bank = life.bank
    known = {each.message_id for each in bank.payments if not each.is_file_lost}
    found = [(file, each) for file, xml in life.market.bank_files().items() for each in payments_in(xml)]
    for file, payment in found:
        if payment.message_id in known:
            continue
        bank.payments.append(payment)
        home = life.street.homes[bank.owners[payment.iban]]
        number = payment.invoice
        require(home.name == life.documents[number].home, "bank_files", f"{payment} goes to another customer")
        require(payment.iban == home.iban, "bank_files", f"{payment} uses a former bank account")
        if payment.kind == "debit":
            require(home.has_mandate, "bank_files", f"{payment} has no mandate")
            collected = bank.expected_cents(each for each in bank.payments if each.invoice == number)
            message = f"{collected} cents are collected for {life.documents[number]}"
            require(collected <= life.documents[number].cents, "bank_files", message)
        else:
            owed = _owed_cents(life, home.name, len(life.documents))
            if file.startswith("payouts-"):  # its name has its last invoice, and the step may have later ones
                last_number = max(int(file.split("-")[2]), life.earlier_documents)
                owed = min(owed, _owed_cents(life, home.name, last_number))
            require(owed <= 0, "bank_files", f"after {payment}, {home.name} owes {owed} cents")


def _owed_cents(life, home, last_number):
    """Return what a home will owe for the documents up to a number, once the bank has done its work."""
    documents = [each for number, each in life.documents.items() if number <= last_number]
    payments = [each for each in life.bank.payments_of(home) if each.invoice <= last_number]
    return sum(each.cents for each in documents if each.home == home) - life.bank.expected_cents(payments)


def _invoiced_cents(life):
    cents = Counter()
    for document in life.documents.values():
        cents[document.home] += document.cents
    return cents


def accounts(life):
    """Each customer's balance is what was invoiced, less what has gone through the bank."""
    right = {home: cents - life.bank.counted_cents(home) for home, cents in _invoiced_cents(life).items()}
    if life.is_news("accounts", (right, life.market.folder, len(life.bank.payments))):
        found = {
            each["homes"][0]: each["balance_cents"] for each in life.market.run("account", "--json").json
        }
        require(found == right, "accounts", f"the balances are {found}, not {right}")


def control_sums(life):
    """Invoices, the bank and the ledger agree in the market's own bookkeeping."""
    booked = sum(each.is_booked for each in life.bank.payments)
    if life.lacks_invoiced_bills or life.last_morning <= life.last_document_on:
        return  # the ledger counts a set-off on the next morning
    if (
        life.market.service
        and life.documents
        and life.is_news("sums", (len(life.documents), booked, life.market.folder))
    ):
        printed = life.market.run("bookkeeping", "--month", f"{life.today:%Y-%m}")
        require(not printed.exit_code or _awaits_credit(life, printed.stderr), "control_sums", printed)


def _awaits_credit(life, warnings):
    """Tell whether the only difference is in returned debits that a used-up credit keeps off the ledger."""
    if re.findall(r"(\w+): the control sum differs", warnings) != ["ledger"]:
        return False
    numbers = re.findall(r"another amount for invoice (\d+)", warnings)
    homes = {life.documents[int(number)].home for number in numbers}
    returned = {life.bank.owners[each.iban] for each in life.bank.payments if each.kind == "return"}
    free_nano = [life.market.service.account(home).free_nano for home in homes]
    return bool(homes) and homes <= returned and not any(free_nano)


def amounts(life):
    """With what the next invoice run would add, each home's documents come to the model's amount."""
    if life.market.service is None or life.awaits_morning:
        return
    right = amounts_until(life.street, life.today.replace(day=1) - DAY)
    found = _invoiced_cents(life)
    found.subtract(life.other_cents)
    if not _wrong_amounts(found, right) or not life.is_news("amounts", (right, found, life.market.folder)):
        return
    run = life.clerk.read("invoices", "--json", exit_codes=(0, 1)).json
    for each in run["invoices"]:
        found[each["home"]] += each["asked_cents"]
    for each in run["small"]:
        found[each["home"]] += each["cents"]
    may_be_held = any(each.is_estimated for each in right.values())
    require(may_be_held or not run["held"], "amounts", f"all readings are there, but: {run['held']}")
    wrong = _wrong_amounts(found, right, but={each["home"] for each in run["held"]})
    require(not wrong, "amounts", "; ".join(wrong))


def _wrong_amounts(found, right, but=()):
    return [
        f"{home} is invoiced {found[home]} cents, not {right[home].cents:.1f}"
        for home in sorted({*found, *right}.difference(but))
        if abs(found[home] - right[home].cents) > right[home].tolerance_cents
    ]


def skipped_months(life):
    """An invoice run that skips unchanged months has the same result as one that computes them."""
    differences = life.market.skipping.differences
    require(not differences, "skipped_months", "; ".join(differences))


def access(life):
    """Whoever has lost access stays out."""
    removed = sorted(life.removed_residents)
    if removed and life.is_news("access", (removed, life.market.folder)):
        with opened_portal(life.market) as app:
            for name in removed:
                require(not sees_home(app, name), "access", f"{name} was removed, but sees the home")


AFTER_EACH_STEP = (
    documents,
    bank_files,
    home_prices,
    readings,
    accounts,
    control_sums,
    amounts,
    skipped_months,
    access,
)
