"""The VAT treatments that a treasurer chooses from, for the community and for each member.

Invoices name their treatments, so a row never changes its rate or leaves the table: a new rate is a new row.
"""

from collections.abc import Sequence
from datetime import date
from decimal import Decimal
from typing import TYPE_CHECKING, Final, NamedTuple, Protocol

from msgspec import UnsetType

from market.tariffs.choices import Choice, chosen, require_order
from market.translation import later
from wattloom.form import WrongField
from wattloom.messages import Message

if TYPE_CHECKING:
    from market.tariffs.invoice_lines import Invoice
    from market.tariffs.tariff import Tariff


class Treatment(NamedTuple):
    """How a supplier's sales are taxed.

    Attributes
    ----------
    note : the sentence that its documents must bear
    of_community : whether the community can have it too; a member can have any
    needs_ids : whether a member's credit note must state both parties' VAT IDs
    """

    label: str
    percent: Decimal
    note: str = ""
    of_community: bool = False
    needs_ids: bool = False


REVERSE_CHARGE: Final = "reverse-charge"
"""The treatment of energy between utilities that have chosen it; it names no country's law."""

TREATMENTS: Final = {
    "private": Treatment(later("Private person, no VAT"), Decimal(0)),
    "at-small-business": Treatment(
        later("Austria: small business, no VAT"),
        Decimal(0),
        later("Exempt from VAT as a small business (§ 6 (1) Z 27 UStG)."),
        of_community=True,
    ),
    "at-vat-20": Treatment(later("Austria: standard rate"), Decimal(20), of_community=True, needs_ids=True),
    "at-reverse-charge": Treatment(
        later("Austria: reverse charge"),
        Decimal(0),
        later("Reverse charge: the recipient of the supply owes the VAT (§ 19 (1d) UStG, § 2 Z 2 UStBBKV)."),
        needs_ids=True,
    ),
    "at-flat-rate-13": Treatment(
        later("Austria: farmers' flat rate"),
        Decimal(13),
        later("Flat rate of 13 percent for farming and forestry (§ 22 UStG)."),
    ),
    "ch-exempt": Treatment(
        later("Switzerland: below the threshold, no VAT"),
        Decimal(0),
        later("Not liable for VAT (art. 10 (2) MWSTG)."),
        of_community=True,
    ),
    "ch-vat-8.1": Treatment(
        later("Switzerland: standard rate"), Decimal("8.1"), of_community=True, needs_ids=True
    ),
    REVERSE_CHARGE: Treatment(
        later("Reverse charge"),
        Decimal(0),
        later("Reverse charge: the recipient of the supply owes the VAT."),
        needs_ids=True,
    ),
}


COUNTRIES: Final = {"EUR": "at-", "CHF": "ch-"}
"""The country prefix of VAT treatment names, by currency."""


def is_foreign(name: str, currency: str) -> bool:
    """Tell whether a treatment is of another country than a currency implies."""
    return currency in COUNTRIES and any(
        name.startswith(start) for other, start in COUNTRIES.items() if other != currency
    )


def require_treatments(choices: Sequence[Choice] | UnsetType, *, of_community: bool) -> None:
    """Raise `WrongField` for a treatment that the table lacks, or that only members can have."""
    known = [name for name, each in TREATMENTS.items() if each.of_community or not of_community]
    for at, each in enumerate(choices or ()):
        if each.name and each.name not in known:
            what = Message(
                "%(name)s is no VAT treatment here; write one of %(known)s",
                name=repr(each.name),
                known=", ".join(known),
            )
            raise WrongField(("vat_treatments", at, "name"), what)
    require_order("vat_treatments", choices)


class _HasTreatments(Protocol):
    @property
    def vat_treatments(self) -> Sequence[Choice] | UnsetType: ...


def charged_percent(utility: _HasTreatments, tariff: "Tariff", day: date) -> Decimal:
    """Return the VAT rate charged to members: that of the community's treatment, or else the tariff's."""
    name = chosen(utility.vat_treatments, day)
    return TREATMENTS[name].percent if name else tariff.vat_on(day)


def credited_percent(invoice: "Invoice") -> Decimal:
    """Return the rate on what an invoice credits for the member's supplies."""
    if invoice.income_treatment:
        return TREATMENTS[invoice.income_treatment].percent
    return invoice.vat_percent if invoice.self_billed else Decimal(0)


def note_of(treatment: str | UnsetType) -> str:
    """Return the English invoice note of a VAT treatment; empty if it has none."""
    return TREATMENTS[treatment].note if treatment else ""


def is_taxed_otherwise(before: "Invoice", now: "Invoice") -> bool:
    """Tell whether a change of VAT treatment gives two invoices different VAT rates or notes."""
    if (before.vat_treatment, before.income_treatment) == (now.vat_treatment, now.income_treatment):
        return False
    charged = {(each.vat_percent, note_of(each.vat_treatment)) for each in (before, now) if each.charges}
    credited = {(credited_percent(e), note_of(e.income_treatment)) for e in (before, now) if e.supplied_cents}
    return len(charged) > 1 or len(credited) > 1
