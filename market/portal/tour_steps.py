"""The steps of a demo's tour, in the language of the request."""

from datetime import date
from typing import Final

import msgspec

from market.portal.language import gettext
from market.portal.people.accounts import Role

LOAD_TEST: Final = "wattloom loadtest run orders"


class TourLink(msgspec.Struct, frozen=True, kw_only=True):
    """A page of the tour, and the role of the account that can open it."""

    label: str
    path: str
    role: Role


class TourStep(msgspec.Struct, frozen=True, kw_only=True):
    """A step of the tour, with pages to open or a command to run; `name` is the same in all languages."""

    name: str
    title: str
    text: str
    links: list[TourLink] = []
    command: str = ""


def tour_steps(
    *, signed_day: date | None, shared_day: date | None, statement_month: date | None, offer_path: str
) -> list[TourStep]:
    """Return the tour. A link or step is left out if the argument that it needs is empty."""
    return [
        *_market_steps(offer_path),
        *_billing_steps(signed_day),
        *([_utilities_step(statement_month, shared_day)] if statement_month else []),
        *_ledger_steps(),
    ]


def _market_steps(offer_path: str) -> list[TourStep]:
    return [
        TourStep(
            name="home",
            title=gettext("A home and its neighbours"),
            text=gettext(
                "See where your home's energy flows now, and how its agent plans to use the battery, the car "
                "and the heat pump."
            ),
            links=[
                _family(gettext("See your home's day"), "/today"),
                _family(gettext("See the whole community"), "/market/community"),
            ],
        ),
        TourStep(
            name="admm",
            title=gettext("Joint plans by ADMM"),
            text=gettext(
                "Every day at noon, the homes plan the next day together. They answer prices with their best "
                "plans, and a contract on the ledger adjusts the prices until supply meets demand."
            ),
            links=[_staff(gettext("Watch the iterations"), "/console/session")],
        ),
        TourStep(
            name="auction",
            title=gettext("The CE-SDT auction"),
            text=gettext(
                "Each time slot has an order book. The simulated families, including yours, place small bids "
                "and asks, and you can add your own."
            ),
            links=[
                _family(gettext("Open the order book"), "/market/book"),
                _family(gettext("Request energy, or answer a request"), "/market/requests"),
            ],
        ),
        TourStep(
            name="escrow",
            title=gettext("Private trades by SPB"),
            text=gettext(
                "Two neighbours agree on a price, and the buyer's money is held in escrow until the meter "
                "confirms the delivery. Simulated neighbours answer at once, whether you make an offer or "
                "buy from their public offer. You pay only for what your home then draws, which on a sunny "
                "day may be nothing."
            ),
            links=[
                _family(gettext("See your trades and the public offers"), "/market/private"),
                *([_family(gettext("Sell to the neighbour"), offer_path)] if offer_path else []),
                _staff(gettext("See the escrow's totals"), "/console/escrow"),
            ],
        ),
    ]


def _billing_steps(signed_day: date | None) -> list[TourStep]:
    signed = [_family(gettext("Open a signed bill"), f"/money/day/{signed_day}")] if signed_day else []
    return [
        TourStep(
            name="meter",
            title=gettext("A certified meter and its Merkle tree"),
            text=gettext(
                "Your meter has a certificate from its manufacturer, and signs its readings. With its "
                "certificate of existence, it confirms a delivery without revealing which meter it is."
            ),
            links=[_family(gettext("See the meter's certificates"), "/home/meter"), *signed],
        ),
        TourStep(
            name="invoices",
            title=gettext("Invoices and the bank"),
            text=gettext(
                "The ledger bills each day. On the 2nd of each month, the utility writes the invoices, and "
                "it then matches the payments on its bank statement to them. Both lists are empty until the "
                "market has reached such a day."
            ),
            links=[
                _family(gettext("See your bills"), "/money"),
                _staff(gettext("See all invoices"), "/office/invoices"),
                _staff(gettext("See the booked payments"), "/office/bank/movements"),
            ],
        ),
    ]


def _utilities_step(month: date, shared_day: date | None) -> TourStep:
    bill = _family(gettext("Open a bill with shared energy"), f"/money/day/{shared_day}")
    return TourStep(
        name="utilities",
        title=gettext("One community across two utilities"),
        text=gettext(
            "The utilities have signed a charter, so their homes plan in one session and share their solar "
            "power. Each utility keeps its readings and bills its own homes, and once a month one pays the "
            "other."
        ),
        links=[
            _staff(gettext("Read the charter"), "/console/charters"),
            _staff(gettext("Watch the joint session"), "/console/session"),
            *([bill] if shared_day else []),
            _staff(gettext("Open the utilities' statement"), f"/console/utilities?month={month:%Y-%m}"),
            _staff(gettext("Watch the validators"), "/console/network"),
        ],
    )


def _ledger_steps() -> list[TourStep]:
    return [
        TourStep(
            name="ledger",
            title=gettext("Contracts and blocks"),
            text=gettext(
                "The market's rules are smart contracts. Every order, iteration and bill is a signed "
                "transaction in a block."
            ),
            links=[
                _staff(gettext("List the contracts"), "/console/contracts"),
                _staff(gettext("List the blocks"), "/console/blocks"),
            ],
        ),
        TourStep(
            name="load-test",
            title=gettext("A load test with Locust"),
            text=gettext(
                "This command starts a separate ledger, and measures how many orders it takes from simulated "
                "users. In a checkout, type “make loadtest” instead, which also installs Locust."
            ),
            command=LOAD_TEST,
        ),
    ]


def _family(label: str, path: str) -> TourLink:
    return TourLink(label=label, path=path, role=Role.HOME)


def _staff(label: str, path: str) -> TourLink:
    return TourLink(label=label, path=path, role=Role.STAFF)
