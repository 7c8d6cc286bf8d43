"""The steps of a demo's tour, in the language of the request."""

from datetime import date
from enum import IntEnum
from typing import Final

import msgspec

from market.portal.formats import money, weekday
from market.portal.language import gettext, lacks_sharing
from market.users.user_accounts import Role

LOAD_TEST: Final = "wattloom loadtest run orders"


class Milestone(IntEnum):
    """What the replay of a demo's past has produced so far."""

    NOTHING = 0
    TRADES = 1
    SESSION = 2
    SALE = 3


EARLY_PAGES: Final = {
    Milestone.TRADES: (
        "/today",
        "/market/book",
        "/market/trades",
        "/market/requests",
        "/home/meter",
        "/console/contracts",
        "/console/blocks",
        "/console/network",
    ),
    Milestone.SESSION: ("/console/session",),
    Milestone.SALE: ("/console/escrow",),
}
"""The beginnings of the paths that open during the replay. Trading forms and bills wait for its end."""


class CooledDay(msgspec.Struct, frozen=True, kw_only=True):
    """What a day's cooling has cost, and what it would have cost with a plain thermostat."""

    day: date
    planned_nano: int
    thermostat_nano: int


class TourLink(msgspec.Struct, frozen=True, kw_only=True):
    """A stop of the tour.

    Fields
    ------
    role, is_neighbour : the account that can open its page: any of that role, or that of the neighbour
    is_cooled : whether the page shows the neighbour's cooled home
    text : one sentence about what the page shows
    """

    label: str
    path: str
    role: Role
    is_cooled: bool = False
    is_neighbour: bool = False
    text: str = ""


class TourStep(msgspec.Struct, frozen=True, kw_only=True):
    """A step of the tour, with pages to open or a command to run; `name` is the same in all languages."""

    name: str
    title: str
    text: str
    links: list[TourLink] = []
    command: str = ""


def tour_steps(
    *,
    signed_day: date | None,
    shared_day: date | None,
    statement_month: date | None,
    offer_path: str,
    has_cooling: bool,
    has_request: bool = False,
    has_invoices: bool = True,
    cooling: CooledDay | None = None,
) -> list[TourStep]:
    """Return the tour. A link or step is left out if the argument that it needs is empty."""
    return [
        *_home_steps(cooling, has_cooling=has_cooling),
        *_market_steps(offer_path, has_request=has_request),
        *_billing_steps(signed_day, has_invoices=has_invoices),
        *([_utilities_step(statement_month, shared_day)] if statement_month else []),
        *_ledger_steps(),
    ]


def _cooling_text(cooling: CooledDay | None) -> str:
    if cooling is None:
        return gettext("Robin's agent cools the house while energy is cheap.")
    return gettext(
        "Robin's agent cools ahead. On %(day)s that cost %(planned)s before VAT, against %(plain)s with a "
        "plain thermostat at the same mean temperature.",
        day=weekday(cooling.day),
        planned=money(cooling.planned_nano),
        plain=money(cooling.thermostat_nano),
    )


def _home_steps(cooling: CooledDay | None, *, has_cooling: bool) -> list[TourStep]:
    today = _family(
        gettext("Your home"),
        "/today",
        gettext("A family sees its price, what to do, and what it has gained."),
    )
    community = _family(
        gettext("Community"), "/market/community", gettext("This much spare energy went to neighbours.")
    )
    cooled = TourLink(
        label=gettext("Cooled home"),
        path="/today#devices",
        role=Role.HOME,
        is_cooled=True,
        is_neighbour=True,
        text=_cooling_text(cooling),
    )
    appliances = _family(
        gettext("Washing machine"),
        "/home/appliances",
        gettext("Say when it must be done, and the agent picks the start."),
    )
    return [
        TourStep(
            name="home",
            title=gettext("A home's day"),
            text=gettext("An agent steers battery, car and heat pump."),
            links=[today] if lacks_sharing() else [today, community],
        ),
        TourStep(
            name="devices",
            title=gettext("Cooling and appliances"),
            text=gettext("The agent cools ahead, and picks start times."),
            links=[cooled, appliances] if has_cooling else [appliances],
        ),
    ]


def _market_steps(offer_path: str, *, has_request: bool) -> list[TourStep]:
    session = _staff(
        gettext("Iterations"), "/console/session", gettext("Move the slider to watch the prices change.")
    )
    market = _family(gettext("Market"), "/market", gettext("See whether a trade is worth it."))
    book = _family(
        gettext("Order book"),
        "/market/book?slot=traded",
        gettext("Bids and asks meet here for each time slot."),
    )
    request = TourLink(
        label=gettext("Robin's request"),
        path="/market/requests",
        role=Role.HOME,
        is_neighbour=True,
        text=gettext("Its limit is the ledger's suggested price, and the cheapest answers win."),
    )
    examples = [book] if lacks_sharing() else []
    if has_request:
        examples.append(request)
    trades = _family(
        gettext("Your trades"), "/market/trades", gettext("Each trade shows its state and its result.")
    )
    offer = _family(
        gettext("Sell to Robin"), offer_path, gettext("Send an offer, and the simulated neighbour answers.")
    )
    return [
        TourStep(
            name="admm",
            title=gettext("Joint plans by ADMM"),
            text=gettext("A contract moves prices until supply meets demand."),
            links=[session],
        ),
        TourStep(
            name="auction",
            title=gettext("The CE-SDT auction"),
            text=gettext("Make a trade, then skip ahead to its bill."),
            links=[*examples, market],  # Market comes last, because an order leads on to Your trades
        ),
        TourStep(
            name="escrow",
            title=gettext("Private trades by SPB"),
            text=gettext("Escrow holds the money until delivery."),
            links=[trades, offer] if offer_path else [trades],
        ),
    ]


def _billing_steps(signed_day: date | None, *, has_invoices: bool) -> list[TourStep]:
    certificates = _family(
        gettext("Certificates"),
        "/home/meter",
        gettext("A chain of certificates shows that the meter is genuine."),
    )
    tree = _staff(
        gettext("Merkle tree"),
        "/console/escrow#existence",
        gettext("A receipt comes from a certified meter, but does not name it."),
    )
    signed = _family(
        gettext("Signed bill"),
        f"/money/day/{signed_day}",
        gettext("The meter has signed these readings, and you can check the bill."),
    )
    money = _family(
        gettext("Bills"), "/money", gettext("A family sees what it has gained, and what it pays.")
    )
    invoices = _staff(
        gettext("Invoices"),
        "/office/invoices",
        gettext("The market writes invoices and bank files each month."),
    )
    payments = _staff(
        gettext("Payments"), "/office/bank/movements", gettext("Bank statements are matched to the invoices.")
    )
    return [
        TourStep(
            name="meter",
            title=gettext("Certified meters"),
            text=gettext("They sign readings, and confirm deliveries anonymously."),
            links=[certificates, tree, signed] if signed_day else [certificates, tree],
        ),
        TourStep(
            name="invoices",
            title=gettext("Invoices and the bank"),
            text=gettext("Daily bills become monthly invoices."),
            links=[money, invoices, payments] if has_invoices else [money],
        ),
    ]


def _utilities_step(month: date, shared_day: date | None) -> TourStep:
    charter = _staff(
        gettext("Charter"), "/console/charters", gettext("Both utilities have signed these terms.")
    )
    bill = _family(
        gettext("Shared energy"),
        f"/money/day/{shared_day}",
        gettext("This bill includes energy of the other utility's homes."),
    )
    statement = _staff(
        gettext("Monthly statement"),
        f"/console/utilities?month={month:%Y-%m}",
        gettext("The ledger counts what the utilities owe each other."),
    )
    validators = _staff(
        gettext("Validators"), "/console/network", gettext("The ledger goes on if one of the four fails.")
    )
    vote = _staff(
        gettext("Your vote"),
        "/console/proposals",
        gettext("Two members are in favour, and your vote decides. Members then shows the new limit."),
    )
    return TourStep(
        name="utilities",
        title=gettext("Two utilities, one community"),
        text=gettext("Their homes plan and share together."),
        links=[
            *([] if lacks_sharing() else [charter]),
            *([bill] if shared_day else []),
            statement,
            validators,
            vote,
        ],
    )


def _ledger_steps() -> list[TourStep]:
    contracts = _staff(
        gettext("Contracts"), "/console/contracts", gettext("These Python contracts are the market's rules.")
    )
    blocks = _staff(
        gettext("Blocks"), "/console/blocks", gettext("Open a block to read its signed transactions.")
    )
    return [
        TourStep(
            name="ledger",
            title=gettext("Contracts and blocks"),
            text=gettext("Every order and bill is a signed transaction."),
            links=[contracts, blocks],
        ),
        TourStep(
            name="load-test",
            title=gettext("A load test with Locust"),
            text=gettext("In a checkout, type “make loadtest”. Otherwise:"),
            command=LOAD_TEST,
        ),
    ]


def _family(label: str, path: str, text: str) -> TourLink:
    return TourLink(label=label, path=path, role=Role.HOME, text=text)


def _staff(label: str, path: str, text: str) -> TourLink:
    return TourLink(label=label, path=path, role=Role.STAFF, text=text)
