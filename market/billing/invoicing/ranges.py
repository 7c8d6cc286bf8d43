"""Number ranges: invoices such as RE-2026-0001, and credit notes such as GS-2026-0001.

These numbers are printed; a document's `number` still names its files and its payment. They follow from the
documents that were sent, so there is no counter that a crash could leave a step ahead.
"""

import re
from bisect import bisect_right
from collections.abc import Iterable, Sequence
from datetime import date
from pathlib import Path
from typing import Final

import msgspec
from msgspec.structs import replace

from market.billing.bills.key import BillingError, damaged_invoice
from market.billing.customers import Utility
from market.billing.index import ask_index
from market.billing.invoicing.issued import Difference, DocumentKind, IssuedInvoice, PrintedNumbers
from market.billing.invoicing.numbering import ISSUED, read_gap
from wattloom.messages import Message

PRINTED: Final = re.compile(
    r"(?<![A-Z])([A-Z]{1,8})[ -]?(2[0-9]{3})[ -]?([0-9]{4,9})(?![0-9])", re.IGNORECASE
)
"""Matches prefix, year and serial number, also as people type them."""


_TYPED: Final = re.compile(rf"{PRINTED.pattern}|[^\s,;/()]+", re.IGNORECASE)


class UnknownNumber(BillingError):
    """A typed text names no document."""

    def __init__(self, typed: str) -> None:
        super().__init__(
            Message(
                "there is no invoice %(typed)s; write a number such as 17 or RE-2026-0001",
                typed=repr(typed[:30]),
            )
        )


def printed_in(text: str) -> list[str]:
    """Return the numbers of ranges that a text names."""
    return [
        _printed(prefix.upper(), int(year), int(serial)) for prefix, year, serial in PRINTED.findall(text)
    ]


def last_serials(texts: Iterable[str]) -> dict[tuple[str, int], int]:
    """Return the highest serial number that some texts name, by prefix and year."""
    found: dict[tuple[str, int], int] = {}
    for prefix, year, serial in PRINTED.findall(", ".join(texts)):
        key = (prefix.upper(), int(year))
        found[key] = max(found.get(key, 0), int(serial))
    return found


class _Head(msgspec.Struct):
    number: int
    issued_on: date
    dated_on: date | None = None
    numbers: PrintedNumbers = PrintedNumbers()

    @property
    def year(self) -> int:
        return (self.dated_on or self.issued_on).year


def read_printed(folder: Path) -> dict[int, PrintedNumbers]:
    """Return the printed numbers of all documents. May raise `BillingError`."""
    return {each.number: each.numbers for each in _heads(folder)}


def find_numbers(folder: Path, typed: str) -> list[int]:
    """Return the running numbers of the documents in a text, such as `RE-2026-0002, 17`.

    Digits alone are a running number. A document that is named twice, as in `RE-2026-0002 (2)`, counts once.

    Raises
    ------
    UnknownNumber : a word is no number, or no document has such a printed number
    """
    heads = _heads(folder) if PRINTED.search(typed) else []
    known = {printed: each.number for each in heads for printed in printed_in(each.numbers.text)}
    numbers = []
    for found in _TYPED.finditer(typed):
        if re.fullmatch("[0-9]{1,9}", found[0]):
            numbers.append(int(found[0]))
        elif found[1] and (printed := printed_in(found[0])[0]) in known:
            numbers.append(known[printed])
        else:
            raise UnknownNumber(found[0])
    return list(dict.fromkeys(numbers))


def find_number(folder: Path, typed: str) -> int:
    """Return the running number of the one document that a text names. May raise `UnknownNumber`."""
    if len(numbers := find_numbers(folder, typed)) != 1:
        raise UnknownNumber(typed)
    return numbers[0]


def with_printed(number: int, printed: str | msgspec.UnsetType) -> str:
    """Format a document's printed number followed by its running number, such as `RE-2026-0001 (17)`."""
    return f"{printed} ({number})" if printed else str(number)


def name_invoices(folder: Path, *numbers: int) -> str:
    """Name some stored documents as `with_printed` does; one that cannot be read keeps its bare number."""

    def printed(number: int) -> str:
        try:
            return msgspec.json.decode(
                (folder / ISSUED / f"{number}.json").read_bytes(), type=_Head
            ).numbers.text
        except (OSError, msgspec.DecodeError):
            return ""

    return ", ".join(with_printed(each, printed(each)) for each in numbers)


class NumberRanges:
    """Gives new documents their printed numbers, in the order of their `number`; raises `BillingError`."""

    def __init__(self, folder: Path, utility: Utility) -> None:
        self._prefixes = utility.invoice_prefix or "", utility.credit_note_prefix or ""
        self._known: dict[int, PrintedNumbers] = {}
        self._numbers: list[int] = []
        self._last_of_year: dict[int, int] = {}
        self._last: dict[tuple[str, int], tuple[int, int]] = {}
        for head in _heads(folder) if utility.invoice_prefix else ():
            self._note(head.number, head.year, head.numbers)
        gap = read_gap(folder)
        for key, serial in last_serials(gap.last_printed or ()).items():
            self._last[key] = max(self._last.get(key, (0, 0)), (serial, gap.last_number))

    def upcoming(self, number: int, year: int) -> str:
        """Return the next number of each range, given the next running number; empty without ranges."""
        return self._next((True, True), number, year).text if all(self._prefixes) else ""

    def numbered(self, new: IssuedInvoice, changes: Sequence[Difference] = ()) -> IssuedInvoice:
        """Assign a new document its printed numbers; `changes` are an invoice's bookkeeping entries."""
        if not all(self._prefixes):
            return new
        sides = self._sides(new, changes)
        year = new.document_date.year
        extras = new.extras
        own = self._next(sides, new.number, year)
        self._note(new.number, year, own)
        others = {new.corrects, extras.cancels, extras.first_corrects, *new.corrected_numbers}
        others |= {each.corrects for each in (*new.differences, *extras.instalments)}
        others |= {each.reissued_as for each in extras.reissued}
        named = {each: self._known[each] for each in sorted(filter(None, others)) if each in self._known}
        if extras.is_reissued:
            named[new.number + 1] = self._next(sides, new.number + 1, year)
        return replace(
            new, numbers=replace(own, named={str(at): each.text for at, each in named.items() if each.text})
        )

    def _sides(self, new: IssuedInvoice, changes: Sequence[Difference]) -> tuple[bool, bool]:
        """Tell whether a document is an invoice, and whether it is a credit note; it can be both."""
        if new.extras.cancels is not None:
            old = self._known.get(new.extras.cancels, PrintedNumbers())
            charges = bool(old.invoice)
            credits_ = bool(old.credit_note)
        elif new.kind is DocumentKind.INVOICE:
            charges = bool(new.invoice.charges) or any(each.net_cents or each.vat_cents for each in changes)
            credits_ = new.invoice.has_supplies or any(each.income_cents for each in changes)
            if new.by_official_split and new.metered:  # a metering point without energy has no line
                charges |= any(not each.feed_in for each in new.metered.meters)
                credits_ |= any(each.feed_in for each in new.metered.meters)
        elif new.extras.statement:
            charges, credits_ = new.kind is DocumentKind.CHARGE, new.kind is DocumentKind.CREDIT
        else:  # a single credit makes the utility's own sales less
            charges, credits_ = True, False
        return charges or not credits_, credits_

    def _next(self, sides: tuple[bool, bool], number: int, year: int) -> PrintedNumbers:
        invoice, credit_note = (
            _printed(prefix, year, self._serial(prefix, year, number)) if is_due else ""
            for prefix, is_due in zip(self._prefixes, sides, strict=True)
        )
        return PrintedNumbers(invoice=invoice, credit_note=credit_note)

    def _serial(self, prefix: str, year: int, number: int) -> int:
        """Return a range's next serial number, skipping one for each document lost in a restore."""
        before = max((last for each, last in self._last_of_year.items() if each < year), default=0)
        serial, at = self._last.get((prefix, year), (0, before))
        kept = len(self._numbers) - bisect_right(self._numbers, at)
        return serial + number - at - kept

    def _note(self, number: int, year: int, own: PrintedNumbers) -> None:
        self._known[number], self._last_of_year[year] = own, number
        self._numbers.append(number)
        for prefix, _, serial in PRINTED.findall(own.text):
            self._last[prefix, year] = int(serial), number


def _printed(prefix: str, year: int, serial: int) -> str:
    return f"{prefix}-{year}-{serial:04}"


def _heads(folder: Path) -> list[_Head]:
    found = []
    decoder = msgspec.json.Decoder(_Head)
    indexed = ask_index(folder, lambda index: index.column("SELECT printed FROM documents ORDER BY number"))
    if indexed is not None:
        return list(map(decoder.decode, indexed))
    for file in (folder / ISSUED).glob("*.json"):
        try:
            found.append(decoder.decode(file.read_bytes()))
        except msgspec.DecodeError as error:
            raise damaged_invoice(file, error) from error
    return sorted(found, key=lambda each: each.number)
