"""The monthly statements of what a utility and other members owe each other, and their booking.

Months go by UTC and by the time of the block, so both sides read the same figures.
"""

import re
from datetime import UTC, date, datetime, timedelta
from typing import Final

import msgspec
from msgspec.structs import replace

from chaincode.accounts.debts import BookDebtStatement, DebtDays, DebtStatement, is_provision
from chaincode.accounts.errors import IssuingLimitReached, LessOwed
from chaincode.accounts.records import (
    COMPENSATION,
    CORRECTED,
    CORRECTED_ENERGY,
    SHARED,
    Debt,
    DebtLine,
    PageOfOrganisations,
)
from chaincode.api import AlreadyExists
from chaincode.api.versions import DEBTS_ITEMISED
from market import typed_numbers
from market.office.partners.shared_energy import EPOCH, SharedEnergy, SharedMonth
from market.storage.folder import Town
from market.units import NANO, money_figure
from network.client import Client, Refused, list_all, whole
from wattloom.messages import TranslatedError, year_and_month

CENT_NANO: Final = NANO // 100

LINES: Final = {
    ("auction", "payments"): ("Orders: paid by their homes", "Orders: paid by our homes"),
    ("auction", "energy"): ("Orders: energy that their homes sold", "Orders: energy that our homes sold"),
    ("transactive", "payments"): ("Sessions: paid by their homes", "Sessions: paid by our homes"),
    ("transactive", "energy"): (
        "Sessions: energy that their homes sold",
        "Sessions: energy that our homes sold",
    ),
    ("escrow", "payments"): ("Private trades: paid by their homes", "Private trades: paid by our homes"),
    ("escrow", "energy"): (
        "Provision for energy that their homes sold in private",
        "Provision for energy that our homes sold in private",
    ),
    ("metering", "missed"): ("Not delivered by their homes", "Not delivered by our homes"),
    ("metering", "shared"): ("Shared energy: bought by their homes", "Shared energy: bought by our homes"),
    ("metering", "energy"): (
        "Shared energy: received by their utility and procured by us",
        "Shared energy: received by us and procured by their utility",
    ),
    ("metering", "corrected"): ("Shared energy: corrected readings", "Shared energy: corrected readings"),
    ("metering", "corrected-sale"): (
        "Corrections: less bought or more sold by our homes",
        "Corrections: less sold or more bought by our homes",
    ),
    ("metering", "corrected-energy"): (
        "Corrections: less received or more procured by us",
        "Corrections: less procured or more received by us",
    ),
    ("metering", "compensation"): (
        "Corrections: compensation for rebates, owed to us",
        "Corrections: compensation for rebates, owed by us",
    ),
    ("services", "payments"): ("Grid services: bought by them", "Grid services: bought by us"),
    ("accounts", "payments"): ("Transfers from their accounts", "Transfers from our accounts"),
    ("accounts", "paid"): ("Our payment by bank", "Their payment by bank"),
    ("accounts", "confirmed"): ("Our payment by bank", "Their payment by bank"),
}
"""Labels of statement lines by (contract, kind): one for amounts owed to us, one for those we owe."""


class UtilitiesError(TranslatedError):
    """A statement cannot be shown or booked; nothing has changed."""

    exit_code = 2


class PartnerDocument(msgspec.Struct, frozen=True, kw_only=True):
    """The invoice of a statement, or with a negative total its credit note; the amounts include VAT."""

    number: int
    printed: str
    due_on: date
    total_cents: int
    unpaid_cents: int


class PartnerStatement(msgspec.Struct, frozen=True, kw_only=True):
    """The monthly statement with another member. Positive amounts are owed to us, negative ones by us.

    Fields
    ------
    opening_nano, lines, closing_nano : the debt before the month, what the month has added, and the sum
    later_nano, ledger_nano : what was added since, and the debt on the ledger today
    due_cents : the closing debt less payments since, in whole cents; the rest is carried forward
    booked_cents, booked_month : the booked payment of this statement, or of a later one that includes it
    is_carried_over : whether the opening debt is from before rules 3, and so has no lines in any month
    provision_nano : the part of the lines that is not exact: the ledger rounds private energy up, for privacy
    shared : the energy of a joint community by delivery day; None if there is none
    document : the month's invoice or credit note, once it is written
    """

    partner: str
    opening_nano: int
    lines: list[DebtLine]
    closing_nano: int
    later_nano: int
    ledger_nano: int
    due_cents: int
    booked_cents: int
    booked_month: str | None
    is_carried_over: bool
    provision_nano: int = 0
    shared: SharedEnergy | None = None
    document: PartnerDocument | None = None

    @property
    def exact_lines(self) -> list[DebtLine]:
        """The lines whose amounts are exact, with corrections after what they correct."""
        exact = [line for line in self.lines if not is_provision(line)]
        return sorted(exact, key=lambda line: line.kind in (CORRECTED, CORRECTED_ENERGY, COMPENSATION))

    @property
    def provisions(self) -> list[DebtLine]:
        """The lines of private energy, which the ledger has rounded up."""
        return list(filter(is_provision, self.lines))

    @property
    def rounding_cents(self) -> int:
        """What the opening balance and the lines lack of the closing balance, once all are in cents."""
        lines_cents = sum(line_cents(each.amount_nano) for each in self.lines)
        return balance_cents(self.closing_nano) - balance_cents(self.opening_nano) - lines_cents

    @property
    def before_provisions_cents(self) -> int:
        """The closing balance without the provisions."""
        return balance_cents(self.closing_nano) - sum(
            line_cents(each.amount_nano) for each in self.provisions
        )

    @property
    def later_cents(self) -> int:
        """What was added since the month's end."""
        return balance_cents(self.ledger_nano) - balance_cents(self.closing_nano)


class UtilitiesMonth(msgspec.Struct, frozen=True, kw_only=True):
    """A month's statements with all partners; until it `is_final`, they still change.

    A page that cannot reach the ledger has none, and says why in `problem`.
    """

    own: str
    month: str
    is_final: bool
    statements: list[PartnerStatement]
    problem: str = ""
    currency: str = ""


def parse_month(text: str) -> date:
    """Return the first day of a month such as 2026-06. May raise `UtilitiesError`."""
    if not re.fullmatch(r"2[01][0-9]{2}-(0[1-9]|1[0-2])", text):
        raise UtilitiesError("give the month as year and number, such as 2026-06")
    return date.fromisoformat(f"{text}-01")


def parse_cents(text: str) -> int:
    """Return an amount such as 12.34 or 12,34 in cents. May raise `UtilitiesError`."""
    if not (cents := typed_numbers.parse_cents(text, below=10**9)):
        raise UtilitiesError("give the amount that your bank has received, such as 12.34")
    return cents


def month_after(month: date) -> date:
    """Return the first day of the next month."""
    return (month.replace(day=1) + timedelta(days=31)).replace(day=1)


def read_month(client: Client, organisation: str, month: date | None = None) -> UtilitiesMonth:
    """Return the statements of a month, or of the running one; raise `UtilitiesError` or `ClientError`."""
    ledger = client.describe()
    if ledger.rules_version < DEBTS_ITEMISED:
        raise UtilitiesError("statements between utilities need rules 3; the members vote to take them up")
    today = datetime.fromtimestamp(ledger.block_time_s, UTC).date()
    first = (month or today).replace(day=1)
    debts = list_all(client, "accounts:list_debts", PageOfOrganisations(), Debt)
    pairs = [{each.debtor, each.creditor} for each in debts]
    partners = sorted(name for pair in pairs if organisation in pair for name in pair - {organisation})
    return UtilitiesMonth(
        own=organisation,
        month=f"{first:%Y-%m}",
        is_final=month_after(first) <= today,
        statements=[_statement(client, organisation, each, first) for each in partners],
    )


def read_itemised_month(client: Client, town: Town, month: date | None = None) -> UtilitiesMonth:
    """Return `read_month` with the market's currency, and with the shared energy by delivery day."""
    found = read_month(client, town.settings.organisation, month)
    first = parse_month(found.month)
    shared = SharedMonth(client, town.settings, first, month_after(first))
    statements = [
        replace(statement, shared=shared.with_partner(statement.partner, statement.lines))
        for statement in found.statements
    ]
    return replace(found, statements=statements, currency=town.tariff().currency)


def book_payment(bank: Client, organisation: str, month: date, partner: str, cents: int) -> None:
    """Book that a partner has paid a statement; `bank` acts as the organisation's settlement agent.

    Raises `UtilitiesError`, or `ClientError`; after that it is safe to try again.
    """
    _check_payment(read_month(bank, organisation, month), partner, cents)
    payment = BookDebtStatement(
        debtor=partner, until_day=(month_after(month) - EPOCH).days, amount_nano=cents * CENT_NANO
    )
    try:
        bank.submit("accounts:book_debt_statement", payment)
    except Refused as refusal:
        if refusal.code == IssuingLimitReached.code:
            raise UtilitiesError(
                "with this money you would pass your issuing limit; ask the members to raise it"
            ) from refusal
        if refusal.code in (AlreadyExists.code, LessOwed.code):  # a colleague was faster
            _check_payment(read_month(bank, organisation, month), partner, cents)
        raise


def _check_payment(found: UtilitiesMonth, partner: str, cents: int) -> None:
    owed = next((each for each in found.statements if each.partner == partner), None)
    if owed is None:
        raise UtilitiesError(
            "there is no statement with %(partner)s; check the member's name", partner=partner[:64]
        )
    if not found.is_final:
        month = year_and_month(parse_month(found.month))
        raise UtilitiesError("%(month)s is not over yet (UTC); book an earlier month, or wait", month=month)
    if owed.booked_month:
        month = year_and_month(parse_month(owed.booked_month))
        raise UtilitiesError("this is booked already, with the statement of %(month)s", month=month)
    if owed.due_cents <= 0:
        raise UtilitiesError(
            "%(partner)s owes you nothing by this statement; the member that is paid books", partner=partner
        )
    if cents > owed.due_cents:
        raise UtilitiesError(
            "the statement asks for only %(amount)s; book that, and send the rest back",
            amount=money_figure(owed.due_cents),
        )


def statement_days(organisation: str, partner: str, first: date) -> DebtDays:
    """Return the query for what a partner owes by the statement of the month that begins on `first`."""
    from_day, until_day = ((each - EPOCH).days for each in (first, month_after(first)))
    return DebtDays(debtor=partner, creditor=organisation, from_day=from_day, until_day=until_day)


def _statement(client: Client, organisation: str, partner: str, first: date) -> PartnerStatement:
    asked = statement_days(organisation, partner, first)
    found: DebtStatement = client.evaluate("accounts:read_debt_statement", asked, whole(DebtStatement))
    booking = found.booking
    return PartnerStatement(
        partner=partner,
        opening_nano=found.opening_nano,
        lines=found.lines,
        closing_nano=found.closing_nano,
        later_nano=found.now_nano - found.closing_nano,
        ledger_nano=found.now_nano,
        due_cents=balance_cents(found.due_nano),
        booked_cents=balance_cents(booking.amount_nano * (1 if booking.debtor == partner else -1))
        if booking
        else 0,
        booked_month=f"{EPOCH + timedelta(days=booking.until_day - 1):%Y-%m}" if booking else None,
        is_carried_over=found.is_carried_over,
        provision_nano=sum(each.amount_nano for each in found.lines if is_provision(each)),
    )


def balance_cents(nano: int) -> int:
    """Round a debt towards zero, so that both sides get the same amount and nobody pays more than is owed."""
    return abs(nano) // CENT_NANO * (1 if nano > 0 else -1)


def line_cents(nano: int) -> int:
    """Round a line to the nearest cent, alike for both sides."""
    return (abs(nano) + CENT_NANO // 2) // CENT_NANO * (1 if nano > 0 else -1)


def name_line(line: DebtLine) -> str:
    """Return a statement line's English label; for a plug-in contract, its name and the line's kind."""
    # Before rules 5, `corrected` was the net amount of a correction, without energy.
    kind = "corrected-sale" if line.kind == CORRECTED and line.energy_wh else line.kind
    names = LINES.get((line.contract, kind))
    # The producers' price can be negative, so only the energy tells who has sold.
    direction = line.energy_wh if kind in (SHARED, "corrected-sale") else line.amount_nano
    return names[direction < 0] if names else f"{line.contract}: {line.kind}"
