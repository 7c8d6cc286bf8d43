"""The bank's account reports (camt.052), statements (camt.053) and notifications (camt.054), as movements.

Versions from .02 on are read. From .08 on a status is a `Cd`, and a name stands in a `Pty`.
A document is not checked against a schema, because each country's banks restrict it in their own way.
Source: the schemas of ISO 20022, Bank-to-Customer Cash Management.
"""

import re
from collections.abc import Container, Iterator
from dataclasses import dataclass, field
from datetime import date
from decimal import Decimal
from itertools import product
from typing import Final
from xml.etree.ElementTree import Element

from msgspec import UNSET
from msgspec.structs import replace

from market.billing.bank.delivery import StatementError, documents_in, printable
from market.billing.bank.journal import Movement, MovementSource, Summary
from market.billing.bank.swiss import referenced_numbers
from market.units import money_figure
from wattloom.messages import Message, Text, prefixed

KINDS: Final = {
    "BkToCstmrAcctRpt/Rpt": MovementSource.REPORT,
    "BkToCstmrStmt/Stmt": MovementSource.STATEMENT,
    "BkToCstmrDbtCdtNtfctn/Ntfctn": MovementSource.NOTIFICATION,
}

AMOUNT: Final = re.compile(r"\+?(?=\.?[0-9])0{0,30}([0-9]{0,13})(?:\.([0-9]{0,2})0*)?")
FLOAT_ERROR: Final = Decimal("1e-8")
"""The largest error that is rounded away in a balance: a millionth of a cent."""

NO_REFERENCE: Final = {"NOTPROVIDED", "NONREF", "N/A"}
LONGEST_TEXT: Final = 1_000
MAX_INTERIM_BALANCES: Final = 100


@dataclass(frozen=True, slots=True)
class BankStatement:
    """The booked movements of one account, and the number of entries that the bank has not booked yet."""

    summary: Summary
    movements: list[Movement]
    pending: int = 0


@dataclass(slots=True)
class Delivery:
    """The statements of the utility's accounts found in some files, and the other accounts in them."""

    statements: list[BankStatement] = field(default_factory=list)
    other_accounts: set[str] = field(default_factory=set)


def read_statements(files: list[tuple[str, bytes]], *, ibans: Container[str], currency: str) -> Delivery:
    """Parse camt files, given as (name, content), and return the statements of the accounts in `ibans`.

    Raises
    ------
    StatementError : a file is no statement, has none of these accounts in this currency, or does not add up
    """
    found = Delivery()
    for name, data in files:
        own = list[BankStatement]()
        others = set[str]()
        for inner, root in documents_in(name, data):
            for source, element in _statements_in(inner, root):
                iban = _text(element, "Acct/Id/IBAN", "Acct/Id/Othr/Id").replace(" ", "").upper()
                kept_in = _currency(element) or currency
                if iban in ibans and kept_in == currency:
                    made = _text(element, "CreDtTm") or _text(root, ".//GrpHdr/CreDtTm")
                    own.append(_Reader(inner, source, currency, made).statement(element, iban))
                else:
                    others.add(f"{iban[:34]} ({kept_in[:3]})")
        if others and not own:
            problem = Message("is for the account %(accounts)s", accounts=", ".join(sorted(others)[:5]))
            raise StatementError(
                name,
                problem,
                Message("download that of the utility's IBAN, in %(currency)s", currency=currency),
            )
        if not own:
            raise StatementError(name, Message("has no XML file"))
        found.statements += own
        found.other_accounts |= others
    found.statements.sort(key=lambda each: (each.summary.last_day or date.min, each.summary.source))
    return found


def _statements_in(name: str, root: Element) -> list[tuple[MovementSource, Element]]:
    found = [(source, each) for path, source in KINDS.items() for each in root.iterfind(f".//{path}")]
    if found:
        return found
    if root.find(".//PmtInf") is not None:
        raise StatementError(
            name, Message("is an order for the bank, not its statement"), Message("hand it to your bank")
        )
    raise StatementError(name, Message("is neither a camt.053 nor a camt.052 or camt.054"))


def _currency(statement: Element) -> str:
    amounts = (each.get("Ccy", "") for path in ("Bal/Amt", "Ntry/Amt") for each in statement.iterfind(path))
    return _text(statement, "Acct/Ccy") or printable(next(amounts, ""))


def _text(element: Element, *paths: str) -> str:
    """Return the first non-empty text at any of the XML paths, as one printable line."""
    return next(filter(None, (printable(element.findtext(path, "")[:LONGEST_TEXT]) for path in paths)), "")


def _reference(element: Element, *paths: str) -> str:
    texts = (_text(element, path) for path in paths)
    return next((each for each in texts if each and each.upper() not in NO_REFERENCE), "")


@dataclass(slots=True)
class _Reader:
    """Reads one statement; `place` locates errors, and `made` is the date of entries that have none."""

    name: str
    source: MovementSource
    currency: str
    made: str
    place: Text = ""

    def statement(self, element: Element, iban: str) -> BankStatement:
        statement_id = _text(element, "Id")[:70]
        movements = list[Movement]()
        pending = 0
        for number, entry in enumerate(element.iterfind("Ntry"), start=1):
            self.place = Message(
                "statement %(statement)s, entry %(number)s", statement=statement_id, number=number
            )
            match _text(entry, "Sts/Cd", "Sts/Prtry", "Sts"):
                case "BOOK":
                    movements += self._movements(entry)
                case "PDNG" | "INFO" | "FUTR":
                    pending += 1
                case other:
                    raise self._error(
                        Message(
                            "has the status %(status)s, which is neither booked nor pending",
                            status=repr(other[:20]),
                        )
                    )
        self.place = Message("statement %(statement)s", statement=statement_id)
        balances = {_text(each, "Tp/CdOrPrtry/Cd"): each for each in element.iterfind("Bal")}
        opening = balances.get("OPBD", balances.get("PRCD"))
        closing = balances.get("CLBD")
        moved_cents = sum(each.cents for each in movements)
        is_report = self.source is MovementSource.REPORT
        if is_report:
            opening, closing = self._with_interim_balances(element, opening, closing, moved_cents)
        days = [each.day for each in movements] + ([] if closing is None else [self._day(closing, "Dt")])
        summary = Summary(
            source=self.source,
            statement_id=statement_id,
            iban=iban,
            last_day=max(days, default=None),
            opening_cents=None if opening is None else self._balance(opening),
            closing_cents=None if closing is None else self._balance(closing),
            first_day=min((each.day for each in movements if is_report and each.cents), default=UNSET),
        )
        self._require_balance(summary, moved_cents)
        return BankStatement(summary, [each for each in movements if each.cents], pending)

    def _with_interim_balances(
        self, report: Element, opening: Element | None, closing: Element | None, moved_cents: int
    ) -> tuple[Element | None, Element | None]:
        """Fill in a report's missing balances with interim ones, as the pages of a long report have them.

        They must match the entries, because a report may also omit older entries.
        """
        interim = [each for each in report.iterfind("Bal") if _text(each, "Tp/CdOrPrtry/Cd") == "ITBD"]
        interim = interim[:MAX_INTERIM_BALANCES]
        for first, last in product(
            interim if opening is None else [opening], interim if closing is None else [closing]
        ):
            if first is not last and self._balance(first) + moved_cents == self._balance(last):
                return first, last
        return opening, closing

    def _require_balance(self, summary: Summary, moved_cents: int) -> None:
        opening, closing = summary.opening_cents, summary.closing_cents
        if opening is not None and closing is not None and opening + moved_cents != closing:
            raise self._error(
                Message(
                    "does not add up: it opens with %(opening)s and its entries make %(moved)s, but it "
                    "closes with %(closing)s",
                    opening=money_figure(opening),
                    moved=money_figure(moved_cents),
                    closing=money_figure(closing),
                )
            )

    def _movements(self, entry: Element) -> list[Movement]:
        """Return an entry's single payments if they add up to it; otherwise the entry as one lump sum."""
        cents = self._signed(entry)
        details = entry.findall("NtryDtls/TxDtls")
        whole = Movement(
            source=self.source,
            day=self._day(entry, "BookgDt", "ValDt"),
            cents=cents,
            text=_text(entry, "AddtlNtryInf"),
            is_reversal=_text(entry, "RvslInd") in {"true", "1"},
            is_transfer=_is_transfer(entry),
            batch_id=_reference(
                entry,
                *(f"NtryDtls/{where}/{tag}" for tag in ("PmtInfId", "MsgId") for where in ("Btch", "*/Refs")),
            ),
            entry_ref=_reference(entry, "AcctSvcrRef", "NtryDtls/TxDtls/Refs/AcctSvcrRef"),
            entry_cents=cents,
        )
        if len(details) == 1 and _text(entry, "NtryDtls/Btch/NbOfTxs") in {"", "0", "1"}:
            fee_cents = self._fee(details[0], cents) or self._fee(entry, cents)
            one = _detailed(replace(whole, fee_cents=fee_cents), details[0])
            is_single = one.end_to_end_id or one.iban or one.name or referenced_numbers(one.text)
            return [one if is_single else replace(one, is_lump=True)]
        parts = list(self._parts(whole, details))
        if parts and sum(each.cents for each in parts) == cents:
            return parts
        net = [replace(each, cents=each.cents - each.fee_cents) for each in parts]  # stated without charges
        return net if net and sum(each.cents for each in net) == cents else [replace(whole, is_lump=True)]

    def _parts(self, whole: Movement, details: list[Element]) -> Iterator[Movement]:
        for detail in details:
            amounts = (detail.find(path) for path in ("Amt", "AmtDtls/TxAmt/Amt", "AmtDtls/InstdAmt/Amt"))
            own = (amount for amount in amounts if amount is not None and amount.get("Ccy") == self.currency)
            if (amount := next(own, None)) is not None:
                sign = {"CRDT": 1, "DBIT": -1}.get(_text(detail, "CdtDbtInd"), 1 if whole.cents > 0 else -1)
                cents = sign * self._cents(amount)
                yield _detailed(replace(whole, cents=cents, fee_cents=self._fee(detail, cents)), detail)

    def _fee(self, element: Element, cents: int) -> int:
        """Return the charges in an amount: a return's difference to the original amount, or those stated."""
        original = element.find("AmtDtls/InstdAmt/Amt")
        is_return = element.find("RtrInf") is not None
        if is_return and original is not None and original.get("Ccy") == self.currency:
            original_cents = self._cents(original) * (1 if cents > 0 else -1)
            if original_cents > cents:
                return original_cents - cents
        records = element.findall("Chrgs/Rcrd") or element.findall("Chrgs")
        amounts = (each.find("Amt") for each in records if _text(each, "ChrgInclInd") not in {"false", "0"})
        return sum(
            self._cents(each) for each in amounts if each is not None and each.get("Ccy") == self.currency
        )

    def _balance(self, element: Element) -> int:
        """Return a balance. Some banks print it from a float, as in 100.0000000000005."""
        text = element.findtext("Amt", "").strip()
        if re.fullmatch(r"\+?[0-9]{1,13}\.[0-9]{3,40}", text):
            rounded = round(Decimal(text), 2)
            text = str(rounded) if abs(Decimal(text) - rounded) <= FLOAT_ERROR else text
        return self._signed(element, text)

    def _signed(self, element: Element, text: str | None = None) -> int:
        amount = element.find("Amt")
        sign = {"CRDT": 1, "DBIT": -1}.get(_text(element, "CdtDbtInd"))
        if amount is None or sign is None:
            raise self._error(Message("lacks its amount, or whether that is a credit or a debit"))
        if amount.get("Ccy") != self.currency:
            raise self._error(
                Message(
                    "has an amount in %(found)s, not in %(currency)s",
                    found=repr(amount.get("Ccy", "")[:3]),
                    currency=self.currency,
                )
            )
        return sign * self._cents(amount, text)

    def _cents(self, amount: Element, text: str | None = None) -> int:
        text = (text or amount.text or "").strip()
        if (found := AMOUNT.fullmatch(text)) is None:
            raise self._error(
                Message("%(text)s is no amount in whole cents, such as 1234.50", text=repr(text[:30]))
            )
        return int(found[1] or 0) * 100 + int((found[2] or "").ljust(2, "0"))

    def _day(self, element: Element, *tags: str) -> date:
        text = _text(element, *(f"{tag}/{form}" for tag in tags for form in ("Dt", "DtTm"))) or self.made
        try:
            return date.fromisoformat(text[:10])
        except ValueError:
            raise self._error(
                Message("%(text)s is no date, such as 2026-03-31", text=repr(text[:30]))
            ) from None

    def _error(self, problem: Message) -> StatementError:
        return StatementError(self.name, prefixed(self.place, problem))


def _is_transfer(element: Element) -> bool:
    return _text(element, "BkTxCd/Domn/Fmly/Cd") in {"RCDT", "RRCT"}


def _detailed(movement: Movement, details: Element) -> Movement:
    """Add references, the other party and the text. A return names the parties of the original payment."""
    is_undone = movement.is_reversal or details.find("RtrInf") is not None
    other = "Dbtr" if (movement.cents > 0) != is_undone else "Cdtr"
    paths = ("RmtInf/Ustrd", "RmtInf/Strd/CdtrRefInf/Ref", "RmtInf/Strd/AddtlRmtInf")
    text = " ".join(each.text or "" for path in paths for each in details.iterfind(path))
    return replace(
        movement,
        end_to_end_id=_reference(details, "Refs/EndToEndId"),
        name=_text(details, f"RltdPties/{other}/Pty/Nm", f"RltdPties/{other}/Nm"),
        iban=_text(details, f"RltdPties/{other}Acct/Id/IBAN").replace(" ", "").upper(),
        text=printable(text[:LONGEST_TEXT]) or _text(details, "AddtlTxInf") or movement.text,
        reason=_text(details, "RtrInf/Rsn/Cd", "RtrInf/Rsn/Prtry")[:35],
        is_transfer=movement.is_transfer or _is_transfer(details),
    )
