"""The wording of amounts in a market that charges no VAT. Forms for prices keep their usual hints."""

from typing import Final

WITHOUT_VAT: Final = {
    "With VAT and fixed charges.": "With fixed charges.",
    "With VAT and fixed charges. Each invoice says how and when it is paid.": (
        "With fixed charges. Each invoice says how and when it is paid."
    ),
    "Without VAT and fixed charges, which the invoice adds.": (
        "Without fixed charges, which the invoice adds."
    ),
    "Not settled yet, without VAT and fixed charges": "Not settled yet, without fixed charges",
    "With VAT, the newest first.": "The newest first.",
    "Your invoice, with VAT": "Your invoice",
    "Your invoice credits you, with VAT": "Your invoice credits you",
    "Added to your invoice, with VAT": "Added to your invoice",
    "Taken off your invoice, with VAT": "Taken off your invoice",
    "Your energy cost, before VAT": "Your energy cost",
    "Your energy earned, before VAT": "Your energy earned",
    "Cost, with VAT": "Cost",
    "Energy, before VAT": "Energy",
    "Energy, without VAT": "Energy",
    "Energy and trade adjustment, before VAT": "Energy and trade adjustment",
    "Services to the grid, before VAT": "Services to the grid",
    "Sharing with neighbours, and VAT": "Sharing with neighbours",
    "VAT and rounding": "Rounding",
    "with fees and VAT": "with fees",
    "Invoice %(number)s, with VAT": "Invoice %(number)s",
    "Exact figures by hour, before VAT": "Exact figures by hour",
    "Peak charge so far, with VAT": "Peak charge so far",
    "Monthly instalment, with VAT": "Monthly instalment",
    "The lines include VAT and fees, and their prices are per kWh. Lines below a cent may be left out.": (
        "The lines include fees, and their prices are per kWh. Lines below a cent may be left out."
    ),
    "The energy includes a rebate of %(amount)s for sharing with neighbours, before VAT.": (
        "The energy includes a rebate of %(amount)s for sharing with neighbours."
    ),
    "For the shared energy alone, with the community's fees and with VAT.": (
        "For the shared energy alone, with the community's fees."
    ),
    "These are the totals of the corrected months, with VAT. The customer pays a positive amount, and"
    " is credited a negative one.": (
        "These are the totals of the corrected months. A positive amount is to be paid, and a negative "
        "one is credited."
    ),
}
"""By the usual sentence; the catalogues translate both."""
