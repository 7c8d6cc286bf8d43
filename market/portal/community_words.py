"""The wording of pages and e-mails in a community, which has members but no utility, agents or trades."""

import re
from collections.abc import Collection
from typing import Final

from market.service.health import bank, checks, files, ledger, servers

SENTENCES: Final = {
    "Manage users and their permissions, the utility's details and e-mail.": (
        "Manage users and their permissions, the community's details and e-mail."
    ),
    "My utility's people may open my pages": "My community's people may open my pages",
    "Visits by your utility": "Visits by your community",
    "Nobody of your utility has opened your pages.": "Nobody of your community has opened your pages.",
    "Staff and auditors can open your pages, and change nothing. Each visit stands here for a year. Your "
    "utility can tell you who it was.": (
        "Staff and auditors can open your pages, but see neither your own prices nor your saving, and "
        "change nothing. Each visit stands here for a year. Your community can tell you who it was."
    ),
    "Hear when a bill is ready, a device does not answer, or a day was unusual.": (
        "Hear when an invoice is ready."
    ),
    "Once a month.": "Whenever the community writes one.",
    "Your utility has not set up e-mail. Ask it if you would like notices.": (
        "Your community has not set up e-mail. Ask it if you would like notices."
    ),
    "See what your energy cost:": "See the amount and the day:",
    "New here? Your utility sends you an invitation.": "New here? Your community sends you an invitation.",
    "Phone lost? Your utility can send you a new link.": (
        "Phone lost? Your community can send you a new link."
    ),
    "This invitation was used or is too old. Ask your utility for a new one.": (
        "This invitation was used or is too old. Ask your community for a new one."
    ),
    "The portal is not up to date, so bills and trades may be missing here. Nothing is lost.": (
        "The portal is not up to date, so payments may be missing here. Nothing is lost."
    ),
    "Nothing was changed. Try again in a minute; if it stays, tell your utility.": (
        "Nothing was changed. Try again in a minute; if it stays, tell your community."
    ),
    "For the utility's staff: see what has failed": "For the community's staff: see what has failed",
    "Go to Today": "Go to the first page",
    "It can give its consent under My home.": "Staff and auditors see only its energy and its invoices.",
    "My home": "Energy",
    "The ledger gives no proof right now. Try again later, or ask your utility.": (
        "The ledger gives no proof right now. Try again later, or ask your community."
    ),
    "Your account in the market": "Your account on the ledger",
    "It counts bills and trades until an invoice settles them. It is no bank account, and there is nothing "
    "to do here.": (
        "It counts shared energy until an invoice settles it. It is no bank account, and there is nothing "
        "to do here."
    ),
    "Paid to your utility": "Paid to your community",
    "The utility bears the bank's fee of %(amount)s.": "The community bears the bank's fee of %(amount)s.",
    "Your last day in the market. This does not end your contract with your utility, and open amounts stay "
    "due.": (
        "Your last billed day. Tell your community, so that it has the grid operator take you out. Open "
        "amounts stay due, and nothing changes with your supplier."
    ),
    "Your name, address, bank account, meter numbers, devices, readings, plans and keys are erased from the "
    "market's records. Until then they are needed for your last invoices and their corrections.": (
        "Your name, address, bank account, metering points and their values are erased from the community's "
        "records. Until then they are needed for your last invoices and their corrections."
    ),
    "Orders, trades and amounts": "Shared energy and amounts by month",
    "Tax law makes your utility keep them, often for ten years. They hold your name, address, bank account "
    "and billed energy, so your utility can tell for that long who %(name)s was.": (
        "Tax law makes your community keep them, often for ten years. They hold your name, address, bank "
        "account and billed energy, so your community can tell for that long who %(name)s was."
    ),
    "They cover many homes, and stay until your utility deletes them. Ask it when that is.": (
        "They cover many members, and stay until your community deletes them. Ask it when that is."
    ),
    "These files hold your home's data. Names tell the unit: _wh is watt-hours, _nano is a billionth of the "
    "currency, _s is seconds since 1970 (UTC). A day's lists have one value for each time slot, from "
    "midnight on. Passwords and secret keys are left out, and so are your agent's single orders, which only "
    "the market's ledger keeps.": (
        "These files hold your data. Names tell the unit: _milli_wh is a thousandth of a watt-hour, _nano "
        "is a billionth of the currency, _s is seconds since 1970 (UTC). Lists of energy have one value for "
        "each quarter hour. Passwords and secret keys are left out."
    ),
    "The terms are saved. The credit limit follows with the next morning's bills.": "The terms are saved.",
    "The statements of %(account)s are left out: it is not the utility's account.": (
        "The statements of %(account)s are left out: it is not the community's account."
    ),
    "The utility's details": "The community's details",
}
"""By the usual sentence; the catalogues translate both."""

OF_GRID: Final = {
    "From your utility": "From the grid",
    "To your utility": "To the grid",
    "from your utility": "from the grid",
    "to your utility": "to the grid",
    "Your utility": "Your community",
    "your utility": "your community",
    "At your utility": "At your community",
    "Staff and auditors of your utility": "Staff and auditors of your community",
    "Your utility requires these codes. Set them up to continue.": (
        "Your community requires these codes. Set them up to continue."
    ),
    "Staff and auditors can open your pages, and change nothing. Each visit stands here for a year. Your "
    "utility can tell you who it was.": (
        "Staff and auditors can open your pages, and change nothing. Each visit stands here for a year. Your "
        "community can tell you who it was."
    ),
    "Check it without your utility": "Check it without your community",
    "The proof is not valid. Tell your utility: %(reason)s": (
        "The proof is not valid. Tell your community: %(reason)s"
    ),
}
"""Sentences of a community that also supplies the energy from the grid."""

_ALSO_ON_DEMAND: Final = (
    "Hear when a bill is ready, a device does not answer, or a day was unusual.",
    "Once a month.",
    "Go to Today",
    "The terms are saved. The credit limit follows with the next morning's bills.",
)

ON_DEMAND: Final = OF_GRID | {
    usual: own
    for usual, own in SENTENCES.items()
    if usual in _ALSO_ON_DEMAND or own == usual.replace("utility", "community")
}
"""The sentences of a market that bills on demand."""

MEMBERS: Final = {
    "Enter the customer": "Enter name and address",
    "Change the customer": "Change name, address or bank account",
    "Without a customer": "Without name and address",
    "This home has no customer, so it gets no invoice. Enter one below.": (
        "This member gets no invoice until you enter name and address below."
    ),
    "The home has no customer. Enter name and address.": "The member's name and address are missing.",
    "A home gets no invoice without a customer.": "A member gets no invoice without name and address.",
    "Enter the customer of %(home)s": "Enter name and address of %(home)s",
    "%(home)s has no customer. Enter one first.": "%(home)s has no name and address. Enter them first.",
    "Homes of this customer": "Members who share this account",
    "Another home of the same customer": "Another member who shares this account",
    "Customer or member number": "Member number",
    "invoices need the utility's name, address and IBAN": (
        "invoices need the community's name, address and IBAN"
    ),
    "Home and meters": "Membership and meters",
}
"""Sentences of any community for which `member_sentences` cannot simply exchange a word."""

CHECKS: Final = {
    bank.STATEMENTS.affects: "The members concerned: their invoices count as unpaid.",
    checks.RECORDS.affects: "All members: pages fail, and nothing can be imported or billed.",
    checks.VIEWS.affects: "All members: pages with payments fail.",
    checks.VIEWS_BEHIND.affects: "All members: pages and commands lack payments. None is lost.",
    files.TARIFF.affects: "The treasurer: days without prices cannot be billed.",
    ledger.PROGRESS.affects: "The treasurer: bills and payments wait for the next block.",
    ledger.CLOCK.affects: "The treasurer: the ledger refuses bills that are signed for another time.",
    servers.SERVICE.affects: "The treasurer: nothing can be billed or booked. Nothing is lost.",
    servers.PORTAL.affects: "All members: no pages and no notices.",
}
"""Whom a failed health check affects, in a community's words."""


def member_sentences(translated: Collection[str]) -> dict[str, str]:
    """Map each sentence about homes or customers to the wording that a community uses instead.

    A sentence says "member" instead if that form of it is among the `translated` ones. So to reword another
    sentence, add its new form to `sentences.de.po`.
    """

    def member(found: re.Match[str]) -> str:
        return "Member" if found[0].istitle() else "member"

    word = re.compile(r"(?<!%\()(?<!column )\b(?:home|customer)(?=s?\b(?!\.yaml))", re.IGNORECASE)
    reworded = {each: word.sub(member, each) for each in translated}
    return {old: new for old, new in reworded.items() if new != old and new in translated} | MEMBERS
