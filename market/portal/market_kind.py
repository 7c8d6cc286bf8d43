"""Whether the market shares or is peer-to-peer on a day, and when that changes next.

The kind belongs to a day's period on the ledger, because a changed setting applies only from the next day
that is opened.
"""

from datetime import date, timedelta
from functools import lru_cache
from itertools import pairwise
from typing import NamedTuple

from flask import Flask

from chaincode.metering.records import Period, is_peer_to_peer
from market.portal.context import Portal, own_household, the_portal
from market.portal.language import LACKS_SHARING, gettext
from market.read_model.records import ViewPosition
from market.storage.agenda import AHEAD


class KindChange(NamedTuple):
    """The first day on which the market is of the other kind."""

    day: date
    to_peer_to_peer: bool


class RuleChange(NamedTuple):
    """The first day on which missed trades are settled differently, and what families are told about it."""

    day: date
    explanation: str


def follow_kind(app: Flask) -> None:
    """Let the wording and the templates follow the market's kind."""
    app.extensions[LACKS_SHARING] = lambda day: is_peer_to_peer_on(the_portal(), day or the_portal().today())
    app.jinja_env.globals.update(
        coming_change=lambda: coming_change(the_portal()),
        coming_rule=lambda: coming_rule(the_portal()),
        asks_for_orders=lambda: asks_for_orders(the_portal()),
        order_terms=order_terms,
        bill_terms=bill_terms,
        own_household=own_household,
    )


def is_peer_to_peer_on(portal: Portal, day: date) -> bool:
    """Tell whether a day is peer-to-peer; the setting answers for a day that was not opened."""
    return _is_peer_to_peer_on(portal, day, portal.views.standing())


def coming_change(portal: Portal) -> KindChange | None:
    """Return the next change of kind among the days that are open, if there is one."""
    position = portal.views.standing()
    today = portal.today()
    now = _is_peer_to_peer_on(portal, today, position)
    for day in (today + timedelta(days=ahead) for ahead in range(1, AHEAD + 1)):
        if _kind_on_ledger(portal, day, position) not in (None, now):
            return KindChange(day, to_peer_to_peer=not now)
    return None


def coming_rule(portal: Portal) -> RuleChange | None:
    """Return the next open day on which neighbours begin or cease to stand in, if there is one."""
    position = portal.views.standing()
    days = [portal.today() + timedelta(days=ahead) for ahead in range(AHEAD + 1)]
    for previous_day, day in pairwise(days):
        before = _period_on(portal, previous_day, position)
        after = _period_on(portal, day, position)
        if before is None or after is None or before.stand_ins == after.stand_ins:
            continue
        if is_peer_to_peer(before) and is_peer_to_peer(after):  # a change of kind has its own notice
            return RuleChange(day, _explain_rule(after))
    return None


def _explain_rule(period: Period) -> str:
    if period.stand_ins:
        return gettext(
            "From that day on, neighbours with energy to spare stand in for trades that a home misses. If"
            " you keep a trade, you get its whole gain, and the homes that missed theirs pay for that. "
            "Your agent will order more than before."
        )
    return gettext(
        "From that day on, neighbours no longer stand in for missed trades. If your partners miss a "
        "trade, that energy is billed at your tariff, and you get no compensation."
    )


def asks_for_orders(portal: Portal) -> bool:
    """Tell whether families must decide on orders, because the market is peer-to-peer or will be."""
    return portal.town.settings.trading.kind == "peer-to-peer" or is_peer_to_peer_on(portal, portal.today())


def order_terms(home: str) -> list[str]:
    """Return what a family must know before it lets its agent order in a peer-to-peer market."""
    return [
        gettext(
            "Your agent can buy from your neighbours and sell to them, at better prices than your tariff. "
            "All energy that you do not trade is billed at your tariff."
        ),
        gettext(
            "Orders are binding. If your home does not deliver or use the traded energy, that can cost you "
            "more than your tariff."
        ),
        gettext(
            "The market's members see each order under your pseudonym %(name)s. This can reveal when you "
            "are away.",
            name=home,
        ),
        bill_terms(home),
    ]


def bill_terms(home: str) -> str:
    """Return what every family must know about its bills on the ledger, in both kinds of market."""
    return gettext(
        "The market's members see the amount of each day's bill under your pseudonym %(name)s, even if you "
        "place no orders. It can show when you are away.",
        name=home,
    )


def _is_peer_to_peer_on(portal: Portal, day: date, position: ViewPosition | None) -> bool:
    found = _kind_on_ledger(portal, day, position)
    return portal.town.settings.trading.kind == "peer-to-peer" if found is None else found


def _kind_on_ledger(portal: Portal, day: date, position: ViewPosition | None) -> bool | None:
    """Return whether a day's period is peer-to-peer, or None if the day is not open."""
    period = _period_on(portal, day, position)
    return None if period is None else is_peer_to_peer(period)


@lru_cache(64)  # all homes ask for the same days, and only a new block can change them
def _period_on(portal: Portal, day: date, _position: ViewPosition | None) -> Period | None:
    return portal.views.period(portal.slots_of(day).start)
