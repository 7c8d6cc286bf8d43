"""Edit the community's own name, address and bank account, which are stored in `customers.yaml`."""

import hashlib
import re
from collections.abc import Mapping
from contextlib import suppress
from typing import Any, Final

import msgspec
import stdnum.eu.at_02
import stdnum.iban
import yaml

from identity import files
from market.billing.bank.swiss import FRANCS
from market.billing.customers import MAX_CUSTOMERS_BYTES, Utility, is_qr_iban, plain_iban
from market.billing.invoicing.numbering import last_number
from market.billing.pdf.logo import BadLogo, make_logo
from market.billing.vat import TREATMENTS
from market.office.cells import BadCells, CellProblem, Cells, noting, read_day, read_text
from market.office.changes.change_log import changing_utility
from market.office.customers import second_person
from market.office.customers.customer_cells import customer_from
from market.office.customers.lookup import CUSTOMERS, customers_in_file
from market.office.customers.member_cells import foreign_treatments
from market.pricing.unmeant_prices import is_example
from market.storage.folder import Town
from market.storage.records import Records
from market.storage.records.change_log import ChangeAuthor
from market.tariffs.choices import Choice, with_choice
from market.tariffs.errors import TariffError
from wattloom import form
from wattloom.messages import message_of
from wattloom.yaml_form import as_record, parse_texts

LIKE_CUSTOMERS: Final = ("name", "address", "iban", "bic", "vat_id")
TEXTS: Final = {
    "contact": 200,
    "complaints": 500,
    "creditor_id": 50,
    "qr_iban": 50,
    "portal_url": 120,
    "logo": 90,
    "mail_sender_name": 70,
}
"""Further fields, and their largest lengths."""
PARAGRAPHS: Final = {"opening_text": 400, "closing_text": 2_000, "legal_footer": 400, "mail_text": 2_000}
"""The fields that may have several lines, and their largest lengths."""
DAYS: Final = ("pay_within_days", "notice_days")
PREFIXES: Final = {"invoice_prefix": "RE", "credit_note_prefix": "GS"}
"""The number prefix fields, with the defaults offered to a new community."""
VAT: Final = ("vat_treatment", "vat_treatment_since")
ACCOUNT: Final = ("iban", "qr_iban")


def community_cells(utility: Utility | None, *, has_ranges: bool = False) -> dict[str, str]:
    """Return the cells of the form; without a community, those of a new one."""
    if utility is None:
        blank = dict.fromkeys((*LIKE_CUSTOMERS, *TEXTS, *PARAGRAPHS, *PREFIXES, *VAT), "")
        return blank | dict.fromkeys(DAYS, "14") | (PREFIXES if has_ranges else {})
    names = (*LIKE_CUSTOMERS, *TEXTS, *PARAGRAPHS, *DAYS, *PREFIXES)
    cells = {name: str(getattr(utility, name) or "") for name in names}
    last = (utility.vat_treatments or (Choice(name=""),))[-1]
    cells |= dict(zip(VAT, (last.name, str(last.since or "")), strict=True))
    return cells | {"address": "\n".join(utility.address)}


def is_account_locked(town: Town, utility: Utility | None) -> bool:
    """Tell whether only the operator may enter or replace the community's bank account, to prevent fraud."""
    return second_person.has_four_eyes(town) or (utility is not None and is_set_up_closed(town))


def is_set_up_closed(town: Town) -> bool:
    """Tell whether invoicing has begun, so that clerks may no longer change account or mail server."""
    return last_number(town.invoices) > 0 and (not town.mode.has_treasurer or second_person.is_needed(town))


def save_community(
    town: Town, records: Records, cells: Cells, by: ChangeAuthor, *, logo: bytes | None = None
) -> bool:
    """Store and log the form's cells, and a new `logo`; tell whether anything has changed.

    Raises
    ------
    BadCells, CellProblem : name the cells that cannot be used
    BillingError : `customers.yaml` has a mistake
    """
    file = town.path / CUSTOMERS
    with changing_utility(town, records, by):
        written = customers_in_file(town)
        before = written.utility if written else None
        known = community_cells(before)
        cells = {**known, **cells} | ({} if logo is None else {"logo": _logo_name(logo)})
        fields = _fields(cells)
        if any(cells[name] != known[name] for name in VAT):
            fields["vat_treatments"] = _treatments(town, before, cells)
        if is_account_locked(town, before):
            for name in ACCOUNT:
                if plain_iban(fields[name]) != plain_iban(known[name]):
                    raise BadCells([CellProblem("only the operator can change it, in customers.yaml", name)])
        text = form.read_text(file, max_bytes=MAX_CUSTOMERS_BYTES) if written else ""
        kept = parse_texts(text)["utility"] if written else _of_new_community(town)
        tree = {name: value for name, value in (kept | fields).items() if value != ""}
        try:
            utility = as_record(tree, Utility)
        except form.FieldError as error:
            column = re.split(r"s?[.\[]", error.field)[0]
            raise BadCells(
                [CellProblem("cannot be used: %(reason)s", column, reason=message_of(error.what))]
            ) from error
        _require_vat_id(town, utility, before)
        if logo is not None:  # also under an unchanged name, because the file may have been lost
            files.replace(town.path / cells["logo"], logo, mode=files.PRIVATE)
        if utility == before:
            return False
        mode = file.stat().st_mode & 0o777 if written else files.PRIVATE
        files.replace(file, _with_utility(text, tree).encode(), mode=mode)
    return True


def _require_vat_id(town: Town, utility: Utility, before: Utility | None) -> None:
    """Raise `CellProblem` if invoices would charge VAT without the sender's VAT ID.

    A utility's operator enters the tariff, so its clerks are only kept from deleting the ID.
    """
    if utility.vat_id or not (town.mode.has_treasurer or (before and before.vat_id)):
        return
    charges_vat = False
    if utility.vat_treatments:
        treatment = TREATMENTS.get(utility.vat_treatments[-1].name)
        charges_vat = treatment is not None and treatment.percent > 0
    elif not town.mode.has_member_terms:
        with suppress(TariffError):  # a check names it
            tariff = town.stated_tariff()
            charges_vat = tariff.vat_percent > 0 and not is_example(town, tariff)
    if charges_vat:
        raise CellProblem("invoices that charge VAT must state your VAT ID; fill it in", "vat_id")


def _logo_name(content: bytes) -> str:
    """Return an uploaded logo's file name. Each logo has its own, so old invoices can be drawn again."""
    try:
        suffix = make_logo(content).suffix
    except BadLogo as error:
        raise CellProblem("cannot be used: %(reason)s", "logo", reason=error) from error
    return f"logo-{hashlib.sha256(content).hexdigest()[:12]}{suffix}"


def _paragraphs(cell: str, column: str, longest: int) -> str:
    """Return a text without its blank lines. May raise `CellProblem`."""
    lines = [" ".join(each.split()) for each in cell.splitlines() if each.strip()]
    read_text(" ".join(lines), column, longest=longest)
    return "\n".join(lines)


def _treatments(town: Town, before: Utility | None, cells: Cells) -> object:
    """Return the community's stored VAT treatments plus the form's choice, ready for `customers.yaml`."""
    if (since := read_day(cells[VAT[1]], VAT[1])) and since.day != 1:
        raise CellProblem("write the first day of a month", VAT[1])
    stored = before.vat_treatments if before else ()
    choices = with_choice(stored, cells[VAT[0]], since)
    if problems := list(foreign_treatments(choices, stored, town.stated_tariff().currency)):
        raise BadCells(problems)
    return [
        {"name": each.name} | ({"since": str(each.since)} if each.since else {}) for each in choices
    ] or ""


def _of_new_community(town: Town) -> dict[str, Any]:
    return {"payouts_in_chf": "true"} if town.stated_tariff().currency == FRANCS else {}


def _fields(cells: Cells) -> dict[str, Any]:
    problems = list[CellProblem]()
    fields = dict[str, Any]()
    with noting(problems):
        typed = {name: cells[name] for name in LIKE_CUSTOMERS}
        party = customer_from(typed | {"address": typed["address"].replace("\r\n", "\n").strip()})
        fields = {name: msgspec.to_builtins(getattr(party, name)) for name in LIKE_CUSTOMERS}
        fields["address"] = list(party.address)
        if party.iban and is_qr_iban(party.iban):
            raise CellProblem("is a QR-IBAN; enter the account's usual IBAN here", "iban")
    problems += [
        CellProblem("is blank; fill it in", name) for name in ("address", "iban") if not cells[name].strip()
    ]
    for name, longest in TEXTS.items():
        with noting(problems):
            fields[name] = read_text(cells[name], name, longest=longest)
    for name, longest in PARAGRAPHS.items():
        with noting(problems):
            fields[name] = _paragraphs(cells[name], name, longest)
    if fields.get("creditor_id") and not stdnum.eu.at_02.is_valid(fields["creditor_id"]):
        problems.append(CellProblem("is no creditor ID; compare it with your bank's letter", "creditor_id"))
    if (qr_iban := fields.get("qr_iban")) and not (stdnum.iban.is_valid(qr_iban) and is_qr_iban(qr_iban)):
        problems.append(CellProblem("is no QR-IBAN; ask your bank for it, or leave it blank", "qr_iban"))
    fields |= {name: cells[name].strip().upper() for name in PREFIXES}
    for name in DAYS:
        fields[name] = cells[name].strip()
        if not (re.fullmatch(r"[0-9]{1,2}", fields[name]) and 1 <= int(fields[name]) <= 90):
            problems.append(CellProblem("write a number of days from 1 to 90", name))
    if problems:
        raise BadCells(problems)
    return fields


def _with_utility(text: str, utility: Mapping[str, Any]) -> str:
    """Replace the `utility` section in the file's text, keeping other comments where possible."""
    whole = (parse_texts(text) if text else {}) | {"utility": utility}
    block = re.compile(r"^utility:.*\n?(?:(?:[ \t].*|#.*)?\n(?=[\s#]))*(?:[ \t].*\n?)?", re.MULTILINE)
    edited = block.sub(lambda _: _dump({"utility": utility}), text, count=1)
    try:
        return edited if text and parse_texts(edited) == whole else _dump(whole)
    except form.FieldError:
        return _dump(whole)


def _dump(tree: object) -> str:
    return yaml.safe_dump(tree, sort_keys=False, allow_unicode=True, width=1_000)
