"""Validate and build SEPA files: direct debits (pain.008.001.08) and payouts (pain.001.001.09).

They keep to the subset of ISO 20022 that the EPC's guidelines and the German and Austrian banks allow.
Payouts in CHF are domestic payments (type D) of the Swiss Payment Standards.
"""

import hashlib
import xml.etree.ElementTree as ET
from collections.abc import Iterable, Mapping, Sequence
from datetime import UTC, date, datetime
from functools import cache
from importlib.resources import files
from typing import TYPE_CHECKING, NamedTuple, Protocol

import stdnum.iban

from market.billing.bank import checks, rules, swiss
from market.billing.bank.checks import FieldFault
from market.billing.bank.postal_addresses import country_of_address
from market.billing.bills.key import BillingError, InvoicesRefused
from market.billing.customers import Customer, Language, Utility
from market.billing.invoicing.issued import IssuedInvoice
from wattloom.messages import Message, with_detail

if TYPE_CHECKING:
    from xmlschema import XMLSchema

DEBIT_SCHEMA, TRANSFER_SCHEMA = "pain.008.001.08", "pain.001.001.09"


class Instruction(NamedTuple):
    """One payment for an invoice; positive `cents` are collected, negative ones paid out.

    `customer` is the home as it stands today, and `reference` the end-to-end ID.
    """

    invoice: IssuedInvoice
    customer: Customer
    cents: int
    reference: str
    day: date


class Collected(NamedTuple):
    """The last direct debit under a mandate."""

    day: date
    iban: str


Earlier = Mapping[str, Collected]
"""The last direct debit under each mandate, by the mandate's reference in capitals."""


class _Debit(Protocol):
    @property
    def day(self) -> date: ...
    @property
    def iban(self) -> str: ...
    @property
    def mandate(self) -> str: ...


def last_collections(orders: Iterable[_Debit]) -> dict[str, Collected]:
    """Return the day and IBAN of the last direct debit under each mandate, by upper-case reference."""
    by_day = sorted(orders, key=lambda each: each.day)
    return {each.mandate.upper(): Collected(each.day, each.iban) for each in by_day if each.mandate}


def faults_of(utility: Utility, it: Instruction, *, today: date, earlier: Earlier) -> list[FieldFault]:
    """Return the faults that keep a payment out of a bank file written today."""
    customer, is_debit = it.customer, it.cents > 0
    if in_francs := _in_francs(it):
        faults = checks.check_in_francs(customer, utility)
    else:
        faults = checks.check_utility(utility, is_debit=is_debit) + checks.check_account(customer, utility)
    if not customer.iban:
        faults.append(FieldFault("iban", Message("is missing; enter the customer's account")))
    elif is_debit and customer.mandate is None:
        faults.append(FieldFault("mandate", Message("is missing; enter a signed one, or ask for a transfer")))
    elif is_debit and customer.mandate is not None:
        last = earlier.get(customer.mandate.reference.upper())
        used_on = None if last is None else last.day
        faults += checks.check_mandate(customer.mandate, today=today, day=it.day, last_used_on=used_on)
    if is_debit and not utility.creditor_id:
        faults.append(
            FieldFault("utility.creditor_id", Message("is missing; enter it to collect by direct debit"))
        )
    if (
        not (in_francs or it.invoice.invoice.currency == rules.CURRENCY)
        or not 0 < abs(it.cents) <= rules.MAX_CENTS
    ):
        faults.append(
            FieldFault("amount", Message("SEPA moves 0.01 to 999,999,999.99 EUR; settle it by hand"))
        )
    if it.day < (first := rules.earliest_day(today, is_debit=is_debit)) or not rules.is_banking_day(it.day):
        what = Message(
            "banks cannot pay on %(day)s; choose a banking day from %(first)s on", day=it.day, first=first
        )
        faults.append(FieldFault("date", what))
    return faults


def _in_francs(it: Instruction) -> bool:
    return it.cents < 0 and it.invoice.invoice.currency == swiss.FRANCS


def checked_file(
    utility: Utility,
    instructions: Sequence[Instruction],
    *,
    today: date,
    earlier: Earlier | None = None,
    message_id: str = "",
) -> bytes:
    """Validate payments and return their SEPA XML file; raise `BillingError`, which names each fault.

    Parameters
    ----------
    earlier : see `last_collections`; it tells whether a mandate has lapsed, or has moved to another account
    message_id : empty: a hash of account and payments, so that a bank knows a file that it gets twice
    """
    wrong = [
        Message(
            "invoice %(number)s of %(home)s: %(reason)s",
            number=each.invoice.number,
            home=each.invoice.home,
            reason=fault.message,
        )
        for each in instructions
        for fault in faults_of(utility, each, today=today, earlier=earlier or {})
    ]
    if wrong:
        raise InvoicesRefused(wrong)
    return draw_file(utility, instructions, today=today, earlier=earlier or {}, message_id=message_id)


def draw_file(
    utility: Utility,
    instructions: Sequence[Instruction],
    *,
    today: date,
    earlier: Earlier,
    message_id: str = "",
) -> bytes:
    """Build the SEPA XML file of payments that passed `faults_of`, and validate it against the schema."""
    if len({each.cents > 0 for each in instructions}) != 1:
        raise BillingError("a bank file holds either debits or payouts, and at least one")
    if len({each.reference for each in instructions}) != len(instructions):
        raise BillingError("a bank file holds each payment once")
    is_debit = instructions[0].cents > 0
    schema = DEBIT_SCHEMA if is_debit else TRANSFER_SCHEMA
    root = ET.Element("Document", xmlns=f"urn:iso:std:iso:20022:tech:xsd:{schema}")
    message = ET.SubElement(root, "CstmrDrctDbtInitn" if is_debit else "CstmrCdtTrfInitn")
    header = ET.SubElement(message, "GrpHdr")
    _add(header, "MsgId", message_id or _identifier(utility, instructions))
    _add(header, "CreDtTm", _creation_time(today, datetime.now(UTC)))
    _add_sums(header, instructions)
    _add(header, "InitgPty/Nm", rules.sepa_text(utility.name, 70))
    for day, in_francs in sorted({(each.day, _in_francs(each)) for each in instructions}):
        chosen = [each for each in instructions if (each.day, _in_francs(each)) == (day, in_francs)]
        batch = ET.SubElement(message, "PmtInf")
        _add(batch, "PmtInfId", f"{_identifier(utility, chosen)}-{day:%Y%m%d}")
        _add(batch, "PmtMtd", "DD" if is_debit else "TRF")
        _add(batch, "BtchBookg", "true")
        _add_sums(batch, chosen)
        if is_debit:
            _add_debits(batch, utility, chosen, earlier)
        elif in_francs:
            _add_francs(batch, utility, chosen)
        else:
            _add_payouts(batch, utility, chosen)
    ET.indent(root)
    content: bytes = ET.tostring(root, encoding="UTF-8", xml_declaration=True)
    if error := next(_schema(schema).iter_errors(content.decode()), None):
        problem = Message("the bank file breaks %(schema)s at %(path)s", schema=schema, path=error.path)
        raise BillingError(with_detail(problem, error.reason))
    return content


def _creation_time(today: date, now: datetime) -> str:
    """Return the creation time in UTC.

    Around midnight the UTC date differs from the local date `today`. If they differ by more than a day, as in
    a simulation, `today` is used.
    """
    day = now.date() if abs((today - now.date()).days) <= 1 else today
    return f"{day}T{now:%H:%M:%S}Z"


def _add_debits(batch: ET.Element, utility: Utility, chosen: list[Instruction], earlier: Earlier) -> None:
    kind = ET.SubElement(batch, "PmtTpInf")
    for path, text in (("SvcLvl/Cd", "SEPA"), ("LclInstrm/Cd", "CORE"), ("SeqTp", "RCUR")):
        _add(kind, path, text)
    _add(batch, "ReqdColltnDt", str(chosen[0].day))
    _add_party(batch, "Cdtr", utility, utility, has_address=False)
    _add_account(batch, "Cdtr", utility)
    _add_bank(batch, "Cdtr", utility)
    _add(batch, "ChrgBr", "SLEV")
    creditor = _add(batch, "CdtrSchmeId/Id/PrvtId/Othr")
    _add(creditor, "Id", checks.creditor_id_of(utility))
    _add(creditor, "SchmeNm/Prtry", "SEPA")
    for instruction in chosen:
        customer = instruction.customer
        payment = ET.SubElement(batch, "DrctDbtTxInf")
        assert customer.mandate is not None, "see `faults_of`"  # noqa: S101 - for the type checker
        _add(payment, "PmtId/EndToEndId", instruction.reference)
        _add(payment, "InstdAmt", _total([instruction])).set("Ccy", rules.CURRENCY)
        mandate = _add(payment, "DrctDbtTx/MndtRltdInf")
        _add(mandate, "MndtId", customer.mandate.reference)
        _add(mandate, "DtOfSgntr", str(customer.mandate.signed_on))
        last = earlier.get(customer.mandate.reference.upper())
        if last is not None and last.iban != stdnum.iban.compact(customer.iban):
            _add(mandate, "AmdmntInd", "true")  # SMNDA: same mandate, new debtor account
            _add(mandate, "AmdmntInfDtls/OrgnlDbtrAcct/Id/Othr/Id", "SMNDA")
        _add_bank(payment, "Dbtr", customer)
        _add_party(payment, "Dbtr", customer, utility, has_address=checks.needs_address(utility, customer))
        _add_account(payment, "Dbtr", customer)
        _add(payment, "RmtInf/Ustrd", _purpose(utility, instruction.invoice))


def _add_payouts(batch: ET.Element, utility: Utility, chosen: list[Instruction]) -> None:
    _add(batch, "PmtTpInf/SvcLvl/Cd", "SEPA")
    _add(batch, "ReqdExctnDt/Dt", str(chosen[0].day))
    is_abroad = any(checks.needs_address(utility, each.customer) for each in chosen)
    is_austrian = checks.country_of(utility.iban) == "AT"  # their schema has no place for the payer's address
    _add_party(batch, "Dbtr", utility, utility, has_address=is_abroad and not is_austrian)
    _add_account(batch, "Dbtr", utility)
    _add_bank(batch, "Dbtr", utility)
    _add(batch, "ChrgBr", "SLEV")
    for instruction in chosen:
        customer = instruction.customer
        payment = ET.SubElement(batch, "CdtTrfTxInf")
        _add(payment, "PmtId/EndToEndId", instruction.reference)
        _add(payment, "Amt/InstdAmt", _total([instruction])).set("Ccy", rules.CURRENCY)
        if customer.bic:  # the payee's bank is the only one that may be left out
            _add_bank(payment, "Cdtr", customer)
        _add_party(payment, "Cdtr", customer, utility, has_address=checks.needs_address(utility, customer))
        _add_account(payment, "Cdtr", customer)
        _add(payment, "RmtInf/Ustrd", _purpose(utility, instruction.invoice))


def _add_francs(batch: ET.Element, utility: Utility, chosen: list[Instruction]) -> None:
    _add(batch, "ReqdExctnDt/Dt", str(chosen[0].day))
    _add(batch, "Dbtr/Nm", swiss.swiss_text(utility.name, 70))
    _add_account(batch, "Dbtr", utility)
    member = _add(batch, "DbtrAgt/FinInstnId/ClrSysMmbId")
    _add(member, "ClrSysId/Cd", "CHBCC")
    _add(member, "MmbId", stdnum.iban.compact(utility.iban)[4:9])  # the bank's number, so no BIC is needed
    for instruction in chosen:
        customer = instruction.customer
        payment = ET.SubElement(batch, "CdtTrfTxInf")
        address = swiss.swiss_address(customer, utility)
        assert address is not None, "see `faults_of`"  # noqa: S101 - for the type checker
        _add(payment, "PmtId/EndToEndId", instruction.reference)
        _add(payment, "Amt/InstdAmt", _total([instruction])).set("Ccy", swiss.FRANCS)
        payee = _add(payment, "Cdtr")
        _add(payee, "Nm", swiss.swiss_text(customer.account_holder or customer.name, 70))
        postal = _add(payee, "PstlAdr")
        for tag, text in zip(("StrtNm", "BldgNb", "PstCd", "TwnNm", "Ctry"), address[1:], strict=True):
            if text:
                _add(postal, tag, text)
        _add_account(payment, "Cdtr", customer)
        _add(payment, "RmtInf/Ustrd", _purpose(utility, instruction.invoice))


def _add_party(
    parent: ET.Element, role: str, party: Utility | Customer, utility: Utility, *, has_address: bool
) -> None:
    name = checks.holder_of(party) if isinstance(party, Customer) else rules.sepa_text(party.name, 70)
    node = ET.SubElement(parent, role)
    _add(node, "Nm", name)
    if has_address and (address := checks.postal_address(party)):
        fields = [("StrtNm", address.street), ("BldgNb", address.number), ("PstCd", address.postcode)]
        fields += [("TwnNm", address.town), ("Ctry", country_of_address(party, utility))]
        postal = ET.SubElement(node, "PstlAdr")
        for tag, text in (*fields, *(("AdrLine", line) for line in address.lines)):
            if text:
                _add(postal, tag, text)


def _add_account(parent: ET.Element, role: str, party: Utility | Customer) -> None:
    _add(parent, f"{role}Acct/Id/IBAN", stdnum.iban.compact(party.iban))


def _add_bank(parent: ET.Element, role: str, party: Utility | Customer) -> None:
    path, text = ("BICFI", party.bic) if party.bic else ("Othr/Id", "NOTPROVIDED")
    _add(parent, f"{role}Agt/FinInstnId/{path}", text)


def _add_sums(parent: ET.Element, instructions: Sequence[Instruction]) -> None:
    _add(parent, "NbOfTxs", str(len(instructions)))
    _add(parent, "CtrlSum", _total(instructions))


def _add(parent: ET.Element, path: str, text: str | None = None) -> ET.Element:
    """Append nested elements, and return the innermost."""
    for tag in path.split("/"):
        parent = ET.SubElement(parent, tag)
    parent.text = text
    return parent


def _total(instructions: Sequence[Instruction]) -> str:
    whole, cents = divmod(sum(abs(each.cents) for each in instructions), 100)
    return f"{whole}.{cents:02}"


def _purpose(utility: Utility, invoice: IssuedInvoice) -> str:
    if statement := invoice.extras.statement:  # the partner has another number for it
        return statement.reference
    months = invoice.month
    if invoice.special and invoice.special.months:
        months += f"/{invoice.last:%Y-%m}"
    word = "invoice"  # in every language where it has always been: payers' programs may look for it
    if (
        invoice.numbers or invoice.utility.printed_reference
    ) and invoice.customer.language is Language.GERMAN:
        word = "Gutschrift" if invoice.numbers and not invoice.numbers.invoice else "Rechnung"
    return f"{rules.sepa_text(utility.name, 70)}, {word} {invoice.printed_number}, {months}"


def _identifier(utility: Utility, instructions: Sequence[Instruction]) -> str:
    payments = "".join(f" {each.reference} {each.cents} {each.invoice.month}" for each in instructions)
    return hashlib.sha256((stdnum.iban.compact(utility.iban) + payments).encode()).hexdigest()[:24].upper()


@cache
def _schema(name: str) -> "XMLSchema":
    from xmlschema import XMLSchema  # loads slowly

    return XMLSchema((files("sepaxml") / "schemas" / f"{name}.xsd").read_text(encoding="utf-8"))
