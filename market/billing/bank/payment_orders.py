"""The utility's payment orders, read back from the files written for the bank."""

import re
from collections.abc import Iterator
from datetime import date
from decimal import Decimal
from functools import lru_cache
from pathlib import Path
from typing import Final, NamedTuple
from xml.etree.ElementTree import ParseError, fromstring

from market.billing.bills.key import damaged_file
from market.billing.invoicing.numbering import BANK

FILE: Final = re.compile(r"(?:debits|payouts)-\d+-\d+(?:-\d+)?|(?:again|refund)-\d+")
END_TO_END: Final = re.compile(r"invoice-(\d+)(?:-(\d+))?")
"""Matches the invoice number and, from the second order on, the attempt number."""


class Order(NamedTuple):
    """A direct debit, or with negative cents a payout, on a day; `file` is its file's name in `bank`."""

    number: int
    attempt: int
    end_to_end_id: str
    cents: int
    day: date
    iban: str
    mandate: str
    batch_id: str
    message_id: str
    file: str
    ordered_on: date


def read_orders(folder: Path, *, since: date = date.min) -> list[Order]:
    """Return the orders of a folder of invoices, or those written since a day, by invoice and attempt."""
    found = (file for file in (folder / BANK).glob("*.xml") if FILE.fullmatch(file.stem))
    by_file = filter(None, map(read_file, found))
    return sorted(order for orders in by_file if orders[0].ordered_on >= since for order in orders)


def read_file(file: Path) -> tuple[Order, ...]:
    """Return the orders of one bank file; raise `BillingError` if it is damaged."""
    found = file.stat()
    return _read(file, (found.st_mtime_ns, found.st_ctime_ns))


def parse_orders(name: str, content: bytes) -> tuple[Order, ...]:
    """Return the orders in the content of the bank file `name`."""
    return tuple(_orders(name, content))


def end_to_end_id(number: int, attempt: int) -> str:
    """Return an order's end-to-end ID, which the bank repeats in its statement."""
    return f"invoice-{number}" if attempt == 1 else f"invoice-{number}-{attempt}"


@lru_cache(maxsize=1_024)
def _read(file: Path, _changed_ns: tuple[int, int]) -> tuple[Order, ...]:
    try:
        return parse_orders(file.name, file.read_bytes())
    except (OSError, ParseError, ValueError, ArithmeticError) as error:
        raise damaged_file(file, error) from error


def _orders(name: str, content: bytes) -> Iterator[Order]:
    root = fromstring(content)  # noqa: S314 - our own file
    for element in root.iter():
        element.tag = element.tag.rpartition("}")[2]
    message_id = root.findtext("*/GrpHdr/MsgId", "")
    ordered_on = date.fromisoformat(root.findtext("*/GrpHdr/CreDtTm", "")[:10])
    for batch in root.iterfind("*/PmtInf"):
        is_debit = batch.findtext("PmtMtd") == "DD"
        day = batch.findtext("ReqdColltnDt" if is_debit else "ReqdExctnDt/Dt", "")
        for transaction in batch.iterfind("DrctDbtTxInf" if is_debit else "CdtTrfTxInf"):
            if named := END_TO_END.fullmatch(transaction.findtext("PmtId/EndToEndId", "")):
                cents = int(
                    Decimal(transaction.findtext("InstdAmt" if is_debit else "Amt/InstdAmt", "")) * 100
                )
                yield Order(
                    number=int(named[1]),
                    attempt=int(named[2] or 1),
                    end_to_end_id=named[0],
                    cents=cents if is_debit else -cents,
                    day=date.fromisoformat(day),
                    iban=transaction.findtext("DbtrAcct/Id/IBAN" if is_debit else "CdtrAcct/Id/IBAN", ""),
                    mandate=transaction.findtext("DrctDbtTx/MndtRltdInf/MndtId", ""),
                    batch_id=batch.findtext("PmtInfId", ""),
                    message_id=message_id,
                    file=name,
                    ordered_on=ordered_on,
                )
