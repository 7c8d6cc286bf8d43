"""Convert between a `Customer` and the cells of a table row or the fields of a form."""

import re
from collections.abc import Callable, Iterator, Sequence
from datetime import date
from typing import Any, Final

import stdnum.bic
import stdnum.iban
from msgspec import UNSET
from msgspec.structs import asdict, replace

from market.billing.bank.postal_addresses import country_code
from market.billing.customers import Customer, Language, Mandate, plain_iban
from market.households.household import Household
from market.meter_files.meter_table.vocabulary import fold
from market.office.cells import (
    BadCells,
    CellProblem,
    Cells,
    lost_zeros,
    noting,
    read_day,
    read_id,
    read_text,
    read_yes,
)
from market.office.customers.member_cells import member_cells, read_member_cells
from market.office.customers.tariff_cells import as_exported, read_tariff_cells, tariff_cells
from market.office.mail import ascii_address
from market.tariffs.home_choices import TariffChoice, TariffChoices

LONGEST_LINE, MAX_LINES = 70, 5

LANGUAGES: Final = {
    **dict.fromkeys(("en", "english", "englisch"), Language.ENGLISH),
    **dict.fromkeys(("de", "german", "deutsch"), Language.GERMAN),
}
FIVE_DIGITS: Final = frozenset({"DE", "ES", "FI", "FR", "IT"})
"""Countries whose postcodes have five digits, and may begin with a zero."""


def customer_from(
    cells: Cells,
    before: Customer | None = None,
    *,
    language: Language = Language.ENGLISH,
    is_member: bool = True,
    inherited: Sequence[TariffChoice] = (),
    undated_since: Callable[[], date] = lambda: date.min,
) -> Customer:
    """Build a customer from cells; a blank cell clears its field, and a missing cell keeps it.

    A new customer whose cells name no language gets `language`. A member of an official split has other cells
    for its tariff than a home. A home's new customer begins with the `inherited` choices, and a change that
    names no first day begins on the day that `undated_since` gives.

    Raises
    ------
    BadCells : with a problem for each cell that cannot be used
    """
    fields: dict[str, Any] = asdict(before or Customer(name="", language=language))
    known = cells_of(before)
    problems = list[CellProblem]()
    for column, (field, read) in _FIELDS.items():
        if column in cells and cells[column] != known[column]:
            with noting(problems):
                fields[field] = read(cells[column], column)
    with noting(problems):
        fields["name"] = _name(cells, known["name"])
    with noting(problems):
        fields["address"] = _address(cells, fields["address"], fields["country"])
    with noting(problems):
        fields["language"] = _language(cells.get("language", "")) or fields["language"]
    with noting(problems):
        fields["mandate"] = _mandate({**known, **cells}, fields["mandate"])
    read_member_cells(cells, fields, problems, is_new=before is None)
    if not is_member:
        with noting(problems):
            choices = (before.tariffs or ()) if before else inherited
            fields["tariffs"] = read_tariff_cells(cells, choices, undated_since) or UNSET
    if fields["mandate"] and not fields["iban"] and all(each.column != "iban" for each in problems):
        problems.append(CellProblem("a mandate needs its IBAN; add it, or empty the mandate's cells", "iban"))
    if problems:
        raise BadCells(problems)
    if before is not None and fields["iban"] == stdnum.iban.compact(before.iban):
        fields["iban"] = before.iban  # Keep the stored IBAN, which may contain spaces.
    return Customer(**fields)


def cells_of(customer: Customer | None, *, is_member: bool = False) -> dict[str, str]:
    """Return the cells from which `customer_from` makes the same customer; blank cells for None."""
    if customer is None:
        return dict.fromkeys(cells_of(Customer(name="")), "")
    mandate = customer.mandate
    has_comma = any("," in line for line in customer.address)
    return {
        "name": customer.name,
        "address": ("\n" if has_comma else ", ").join(customer.address),
        "country": customer.country,
        "language": customer.language.value,
        "email": customer.email,
        "iban": stdnum.iban.compact(customer.iban),
        "bic": customer.bic,
        "account_holder": customer.account_holder,
        "town_for_bank": customer.town,
        "mandate_reference": mandate.reference if mandate else "",
        "mandate_signed_on": str(mandate.signed_on) if mandate else "",
        "mandate_last_used_on": str(mandate.last_used_on or "") if mandate else "",
        "vat_id": customer.vat_id,
        "owes_vat": "yes" if customer.owes_vat else "no",
        "vat_since": str(customer.vat_since or ""),
        "customer_number": customer.number or "",
        **(member_cells(customer) if is_member else _home_terms(customer)),
    }


def choices_of(customer: Customer | None, home: Household | None) -> TariffChoices:
    """Return a home's choices of tariff: its customer's, or until it has one, those that it has inherited."""
    if customer is not None:
        return customer.tariffs or ()
    return (home.inherited_tariffs or ()) if home else ()


def cells_of_home(customer: Customer | None, home: Household, *, is_member: bool = False) -> dict[str, str]:
    """Return a customer's cells as exports and forms have them, with the prices that its home inherited."""
    cells = cells_of(customer, is_member=is_member)
    return cells if is_member else as_exported(cells | tariff_cells(choices_of(customer, home)))


def _home_terms(customer: Customer) -> dict[str, str]:
    return member_cells(replace(customer, tariffs=UNSET)) | tariff_cells(customer.tariffs)


def _name(cells: Cells, before: str) -> str:
    parts = [cells[column] for column in ("first_name", "name", "last_name") if column in cells]
    if before and parts in ([], [before]):
        return before
    parts = [_part(cells, column) for column in ("first_name", "name", "last_name")]
    if not (name := read_text(" ".join(parts), "name", longest=LONGEST_LINE)):
        raise CellProblem("is blank; write the name that stands on invoices", "name")
    return name


def _address(cells: Cells, before: tuple[str, ...], country: str) -> tuple[str, ...]:
    """Return the address lines: the cell `address` split at line breaks or commas, then street and town."""
    if "address" not in cells and "street" not in cells:
        return before
    whole = cells.get("address", "")
    postcode = read_id(cells.get("postcode", ""), "postcode")
    if country in FIVE_DIGITS and re.fullmatch(r"\d{4}", postcode):
        raise CellProblem(
            "%(text)s has lost its leading zero; format the column as text", "postcode", text=postcode
        )
    lines = whole.splitlines() if "\n" in whole else whole.split(", ")
    street, number, town = (_part(cells, column) for column in ("street", "house_number", "town"))
    lines += [f"{street} {number}", f"{postcode} {town}"]
    found = tuple(filter(None, (read_text(line, "address", longest=LONGEST_LINE) for line in lines)))
    if "\n" not in whole and ", ".join(found) == " ".join(", ".join(before).split()):
        return before  # its only line may have a comma
    if len(found) > MAX_LINES:
        raise CellProblem("has more than %(most)s lines; join some", "address", most=MAX_LINES)
    return found


def _part(cells: Cells, column: str) -> str:
    """Read one part of a name or address; once joined, a formula error in it would go unnoticed."""
    return read_text(cells.get(column, ""), column, longest=LONGEST_LINE)


def _language(cell: str) -> Language | None:
    word = fold(cell.casefold()).partition(" ")[0]  # de-AT
    if word and word not in LANGUAGES:
        raise CellProblem("%(text)s is no language of invoices; write en or de", "language", text=cell)
    return LANGUAGES.get(word)


def _mandate(cells: Cells, before: Mandate | None) -> Mandate | None:
    reference = read_id(cells["mandate_reference"], "mandate_reference", longest=35)
    signed_on = read_day(cells["mandate_signed_on"], "mandate_signed_on")
    used_on = read_day(cells["mandate_last_used_on"], "mandate_last_used_on")
    if not reference and signed_on is None:
        return None
    if not re.fullmatch(r"[A-Za-z0-9+?/:().,'-]+", reference):
        raise CellProblem(
            "write the mandate's reference as it was signed, without spaces or umlauts, such as M-0001",
            "mandate_reference",
        )
    if signed_on is None:
        raise CellProblem("is blank; write the day on which the mandate was signed", "mandate_signed_on")
    if before is not None and _lost_zeros(reference, before.reference):
        raise lost_zeros(reference, before.reference, "mandate_reference")
    if before is not None and before.reference != reference and used_on == before.last_used_on:
        used_on = None  # it was the old mandate's
    return Mandate(reference=reference, signed_on=signed_on, last_used_on=used_on)


def _lost_zeros(text: str, known: str) -> bool:
    return text != known and known.isdecimal() and text == known.lstrip("0")


def _iban(cell: str, column: str) -> str:
    iban = plain_iban(read_id(cell, column))
    if iban and not stdnum.iban.is_valid(iban):
        raise CellProblem("%(text)s is no valid IBAN; compare it with the bank's card", column, text=cell)
    return iban


def _bic(cell: str, column: str) -> str:
    bic = str(stdnum.bic.compact(read_id(cell, column)))
    if bic and not re.fullmatch(r"[A-Z]{6}[A-Z0-9]{2}([A-Z0-9]{3})?", bic):
        raise CellProblem(
            "%(text)s is no BIC; write 8 or 11 letters and digits, or nothing", column, text=cell
        )
    return bic


def _email(cell: str, column: str) -> str:
    addresses = _addresses(read_id(cell, column, longest=254))
    if not all(map(ascii_address, addresses)):
        raise CellProblem(
            "%(text)s is no e-mail address; write one, such as name@example.org", column, text=cell
        )
    return addresses[0] if addresses else ""


def _addresses(cell: str) -> list[str]:
    """Split a cell that may list several e-mail addresses."""
    words = [each.removeprefix("mailto:") for each in re.split(r"[\s;,/|]+", cell) if each]
    words = [each for each in words if each not in ("and", "or", "und", "oder", "&")]
    return words or ([cell] if cell else [])


def doubts_of_email(cells: Cells) -> Iterator[CellProblem]:
    """Yield a warning if a row has several e-mail addresses, of which a customer has only one."""
    if len(addresses := _addresses(cells.get("email", ""))) > 1:
        yield CellProblem("has several addresses; e-mail goes only to %(text)s", "email", text=addresses[0])


def _country(cell: str, column: str) -> str:
    word = read_id(cell, column)
    if not re.fullmatch(r"([A-Z]{2})?", code := country_code(word) or fold(word.casefold()).upper()):
        raise CellProblem(
            "%(text)s is unknown; write the country's two letters, such as AT", column, text=cell
        )
    return code


_FIELDS: Final[dict[str, tuple[str, Callable[[str, str], object]]]] = {
    "country": ("country", _country),
    "email": ("email", _email),
    "iban": ("iban", _iban),
    "bic": ("bic", _bic),
    "account_holder": ("account_holder", lambda cell, column: read_text(cell, column, longest=LONGEST_LINE)),
    "town_for_bank": ("town", lambda cell, column: read_text(cell, column, longest=35)),
    "vat_id": ("vat_id", lambda cell, column: read_id(cell, column, longest=35)),
    "owes_vat": ("owes_vat", read_yes),
    "vat_since": ("vat_since", read_day),
    "customer_number": ("number", lambda cell, column: read_id(cell, column, longest=30) or UNSET),
}
"""The columns that map to one field each: the field's name, and the function that parses the cell."""
