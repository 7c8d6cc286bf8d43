"""The made-up bank of a practice market: it carries out SEPA files, and answers with camt.053 statements.

It keeps no books but the files that it has taken, each in a folder named for the day. So all of its steps can
be repeated. It shares no code with the product's own writer and reader of bank files.
"""

from collections.abc import Iterable, Iterator, Sequence
from datetime import date, timedelta
from decimal import Decimal
from pathlib import Path
from typing import Final, NamedTuple
from xml.etree import ElementTree
from xml.etree.ElementTree import Element

from market.billing.invoicing.issued import IssuedInvoice
from market.simulation.replay.practice.customers import iban_of
from wattloom.errors import WattloomError

OPENING_BALANCE: Final = Decimal("10000.00")

LACKS_MONEY: Final = iban_of(7)
"""The IBAN whose first direct debit the bank returns for lack of funds."""

RETURNED_AFTER: Final = timedelta(days=3)

CAMT: Final = "urn:iso:std:iso:20022:tech:xsd:camt.053.001.08"

DEBITS, RETURN = ("IDDT", "ESDD"), ("IDDT", "UPDD")
PAYOUTS, TRANSFER = ("ICDT", "ESCT"), ("RCDT", "ESCT")
"""Family and sub-family of ISO 20022's bank transaction codes."""


class FileRefused(WattloomError):
    """The bank cannot carry a file out."""


class Item(NamedTuple):
    """One customer's payment, in euros; positive: the utility gets it."""

    amount: Decimal
    name: str
    iban: str
    text: str
    end_to_end_id: str = "NOTPROVIDED"


class AccountEntry(NamedTuple):
    """One line of the utility's account."""

    day: date
    reference: str
    code: tuple[str, str]
    items: Sequence[Item]

    @property
    def amount(self) -> Decimal:
        """The sum of the entry's payments in euros; positive: the utility gets it."""
        return sum((each.amount for each in self.items), Decimal(0))


def take_files(counter: Path, today: date) -> list[str]:
    """Move the SEPA files in `counter` into today's subfolder; return a message for each batch.

    Raises
    ------
    FileRefused : one is no SEPA file; then none is taken
    """
    handed_in = {file: list(orders_in(file, today)) for file in sorted(counter.glob("*.xml"))}
    for file in handed_in:
        (counter / str(today)).mkdir(exist_ok=True)
        file.replace(counter / str(today) / file.name)
    return [
        f"the bank takes {file.name}: {len(each.items)} {'debit' if each.code == DEBITS else 'payout'}"
        f"{'s' * (len(each.items) > 1)} of {abs(each.amount)} EUR, for {each.day}"
        for file, orders in handed_in.items()
        for each in orders
    ]


def bookings(counter: Path, invoices: Iterable[IssuedInvoice]) -> list[AccountEntry]:
    """Return all past and future bookings, by day; a file that was handed in twice counts once."""
    found: dict[str, AccountEntry] = {}
    for file in sorted(counter.glob("????-??-??/*.xml")):
        for order in orders_in(file, date.fromisoformat(file.parent.name)):
            found.setdefault(order.reference, order)
    ordered = sorted(found.values())
    return sorted([*ordered, *_returned(ordered), *_transfers(invoices)])


def orders_in(file: Path, taken_on: date) -> Iterator[AccountEntry]:
    """Yield a booking for each batch of a pain.008 or pain.001 file."""
    try:
        document = ElementTree.parse(file).getroot()  # noqa: S314 - the reader's own file
        message = _text(document, "MsgId")
        batches = document.findall(".//{*}PmtInf")
        if not batches:
            raise ValueError("it has no payments")
        for number, batch in enumerate(batches, start=1):
            is_debit = _text(batch, "PmtMtd") == "DD"
            sign, other, kind = (1, "Dbtr", "DrctDbtTxInf") if is_debit else (-1, "Cdtr", "CdtTrfTxInf")
            items = [
                Item(
                    amount=sign * Decimal(_text(each, "InstdAmt")),
                    name=_text(each, other),
                    iban=_text(each, f"{other}Acct"),
                    text=_text(each, "Ustrd"),
                    end_to_end_id=_text(each, "EndToEndId"),
                )
                for each in batch.findall(f"{{*}}{kind}")
            ]
            asked = date.fromisoformat(_text(batch, "ReqdColltnDt" if is_debit else "ReqdExctnDt"))
            day = _weekday(max(asked, taken_on + timedelta(days=1)))
            yield AccountEntry(day, f"{message[-30:]}-{number}", DEBITS if is_debit else PAYOUTS, items)
    except (ElementTree.ParseError, ValueError, ArithmeticError) as error:
        raise FileRefused(f"{file}: is no file of debits or payouts ({error}); take it out again") from error


def _text(element: Element, name: str) -> str:
    """Return the first text within the first element of a name."""
    for found in element.iterfind(f".//{{*}}{name}"):
        return next((text.strip() for text in found.itertext() if text.strip()), "")
    raise ValueError(f"it lacks {name}")


def _returned(ordered: Iterable[AccountEntry]) -> Iterator[AccountEntry]:
    for booking in ordered:
        for item in booking.items:
            if booking.code == DEBITS and item.iban == LACKS_MONEY:
                back = item._replace(amount=-item.amount)
                yield AccountEntry(_weekday(booking.day + RETURNED_AFTER), "return-1", RETURN, [back])
                return


def _transfers(invoices: Iterable[IssuedInvoice]) -> Iterator[AccountEntry]:
    """Yield the bank transfers of customers without a mandate, each on its invoice's due date."""
    for invoice in invoices:
        customer = invoice.customer
        if customer.mandate is None and invoice.pay_cents > 0:
            item = Item(
                Decimal(invoice.pay_cents).scaleb(-2), customer.name, customer.iban, invoice.reference
            )
            yield AccountEntry(_weekday(invoice.due_on), f"transfer-{invoice.number}", TRANSFER, [item])


def _weekday(day: date) -> date:
    return day if day.isoweekday() <= 5 else day + timedelta(days=8 - day.isoweekday())


def statement(
    booked: Sequence[AccountEntry], first: date, last: date, *, iban: str = "", currency: str = "EUR"
) -> bytes:
    """Return the camt.053 statement of some days."""
    name, made = f"statement-{first}-{last}", f"{last}T23:59:00"
    before = OPENING_BALANCE + sum(each.amount for each in booked if each.day < first)
    within = [each for each in booked if first <= each.day <= last]
    balances = ("OPBD", before, first), ("CLBD", before + sum(each.amount for each in within), last)
    account = _element(
        "Stmt",
        _element("Id", name),
        _element("CreDtTm", made),
        _element("Acct", _element("Id/IBAN", iban or iban_of(0)), _element("Ccy", currency)),
        *(
            _element("Bal", _element("Tp/CdOrPrtry/Cd", kind), *_money(amount), _element("Dt/Dt", str(day)))
            for kind, amount, day in balances
        ),
        *map(_entry, within),
    )
    header = _element("GrpHdr", _element("MsgId", name), _element("CreDtTm", made))
    document = _element("Document/BkToCstmrStmt", header, account)
    document.set("xmlns", CAMT)
    for amount in document.iter("Amt"):
        amount.set("Ccy", currency)
    ElementTree.indent(document)
    return bytes(ElementTree.tostring(document, encoding="UTF-8", xml_declaration=True))


def _entry(booking: AccountEntry) -> Element:
    family = _element("Fmly", _element("Cd", booking.code[0]), _element("SubFmlyCd", booking.code[1]))
    return _element(
        "Ntry",
        *_money(booking.amount),
        _element("Sts/Cd", "BOOK"),
        _element("BookgDt/Dt", str(booking.day)),
        _element("ValDt/Dt", str(booking.day)),
        _element("AcctSvcrRef", booking.reference),
        _element("BkTxCd/Domn", _element("Cd", "PMNT"), family),
        _element("NtryDtls", *(_details(each, booking.code) for each in booking.items)),
    )


def _details(item: Item, code: tuple[str, str]) -> Element:
    other = "Cdtr" if code == PAYOUTS else "Dbtr"
    account = [_element(f"{other}Acct/Id/IBAN", item.iban)] if item.iban else []
    return _element(
        "TxDtls",
        _element("Refs/EndToEndId", item.end_to_end_id),
        *_money(item.amount),
        _element("RltdPties", _element(f"{other}/Pty/Nm", item.name), *account),
        _element("RmtInf/Ustrd", item.text),
        *([_element("RtrInf/Rsn/Cd", "AM04")] if code == RETURN else []),  # insufficient funds
    )


def _money(amount: Decimal) -> tuple[Element, Element]:
    return _element("Amt", f"{abs(amount):.2f}"), _element("CdtDbtInd", "DBIT" if amount < 0 else "CRDT")


def _element(path: str, *content: Element | str) -> Element:
    """Return nested elements, such as `Id/IBAN`, of which the innermost has a text or children."""
    name, _, within = path.partition("/")
    element = Element(name)
    for child in [_element(within, *content)] if within else content:
        if isinstance(child, str):
            element.text = child
        else:
            element.append(child)
    return element
