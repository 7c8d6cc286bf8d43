"""What a community needs in each country, and the first files of its market."""

from datetime import date
from decimal import Decimal
from string import Template
from typing import Final, Literal, NamedTuple

from market.storage.settings_template import SettingsTemplate

EXAMPLE_SOURCE: Final = "an example; put your own prices here"
"""The `source` of a community's first tariff, which the form replaces."""


class CountryProfile(NamedTuple):
    """The usual choices of a country's communities.

    Attributes
    ----------
    language : of invoices, unless a member has another
    vat_percent : the standard rate; small communities may be exempt
    is_official : whether they bill by the official split; else they supply their members in full
    """

    time_zone: str
    currency: str
    language: Literal["en", "de"]
    vat_percent: Decimal
    is_official: bool


COUNTRIES: Final = {
    "AT": CountryProfile("Europe/Vienna", "EUR", "de", Decimal(20), is_official=True),
    "CH": CountryProfile("Europe/Zurich", "CHF", "de", Decimal("8.1"), is_official=False),
}

LINE_NAMES: Final = {
    "en": {
        "shared": "Energy",
        "grid": "Energy from the grid",
        "fee": "Membership",
        "meter_fee": "Meter fee",
        "joining_fee": "Joining fee",
        "shared_fee": "Share of common costs",
        "discount_percent": "Discount",
    },
    "de": {
        "shared": "Energie",
        "grid": "Netzstrom",
        "fee": "Mitgliedsbeitrag",
        "meter_fee": "Zählpunktgebühr",
        "joining_fee": "Beitrittsgebühr",
        "shared_fee": "Anteil an gemeinsamen Kosten",
        "discount_percent": "Rabatt",
    },
}
"""What invoices call the lines of a simple tariff."""

ON_DEMAND_TEMPLATE: Final = SettingsTemplate("""\
# A community that supplies its members in full, such as a vZEV; see docs/how-to/utility/communities.md

organisation = "$organisation"         # the community's name on the ledger
chain_id = "$chain_id"             # the ledger's name
time_zone = "$time_zone"   # time zone of the market; choose it before the first start
tariff = "$tariff"        # the grid operator's prices, fees and VAT
sharing = "sharing.yaml"      # the price of the community's own energy, and how it is shared
$language
$ledger

[day]
on_demand = true              # nothing is billed until you ask for it, so the program may rest for months
invoice_period = "quarter"    # or "month" or "year"; see docs/how-to/utility/invoices.md

[accounts]                    # see docs/reference/market/customer-accounts.md
set_off = true                # a customer's credits pay other open invoices before any money goes out
printed_reference = true      # customers quote the printed invoice number in their transfers

[trading]
coordination = "none"         # neighbours only share

[readings]
estimate = false              # a member's invoice waits for its readings
wait_for_final = true         # and for final values in place of temporary ones; false: it is corrected later

# [mail]                      # sends invoices; see docs/how-to/utility/portal.md
# host = "smtp.example.org"   # on port 587, with STARTTLS
# sender = "energy@example.org"
# user = "energy"             # its password stands in keys/mail.password
# invoices_from = 2026-06-01  # e-mail the invoices and reminders that are written from this day on
""")

ON_DEMAND_TARIFF: Final = Template(f"""\
# Prices without VAT; see docs/reference/files/tariffs.md
name: Community tariff
source: {EXAMPLE_SOURCE}
currency: EUR
time_zone: $time_zone
valid_from: $valid_from
vat_percent: 0
charges:      # what the community pays for energy from the grid, with grid fees and levies
  - {{name: Energy from the grid, part: energy, energy_from: utility, cents_per_kwh: 28}}
feed_in:      # what it is paid for its surplus
  - {{cents_per_kwh: 8}}
""")

EXAMPLE_KEY: Final = """\
rounds: [use]               # the surplus is shared in proportion to use
inside_cents_per_kwh: 18    # what members pay, and producers get, for the community's own energy
"""


def example_tariff(template: Template, country: CountryProfile | None, time_zone: str, today: date) -> str:
    """Return the text of a new tariff file; it begins last year, because the first files are of the past."""
    text = template.substitute(time_zone=time_zone, valid_from=date(today.year - 1, 1, 1))
    if country is None:
        return text
    for line, name in LINE_NAMES["en"].items():
        text = text.replace(f"name: {name},", f"name: {LINE_NAMES[country.language][line]},")
    if country.language == "de":
        text = text.replace("Community tariff", "Tarif der Gemeinschaft")
    text = text.replace("currency: EUR", f"currency: {country.currency}")
    return text.replace("vat_percent: 0", f"vat_percent: {country.vat_percent}")
