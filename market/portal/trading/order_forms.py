"""What the forms for orders, requests and answers share: reading the terms, confirming, and refusals."""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from decimal import Decimal
from typing import Final, TypeVar

import msgspec
from babel.numbers import get_decimal_symbol
from flask import render_template, request

from chaincode.api import Record
from chaincode.auction.records import Side
from market.agents.forecast.sharing_prices import SharingEstimate
from market.households.household import Household
from market.portal import signing
from market.portal.context import Portal, own_household, the_portal
from market.portal.form_fields import KWH, FormError, read_number
from market.portal.formats import cent_name, cent_price
from market.portal.home.custody import custody_of
from market.portal.language import gettext, locale
from market.portal.ledger_refusals import refusal_in_words
from market.portal.real_prices import with_vat
from market.portal.trading.coming import with_exposures
from market.portal.trading.desk_figures import the_site
from market.portal.trading.gains import slot_outlook
from market.portal.trading.sharing import sharing_estimates
from market.units import NANO, WH_PER_KWH
from network.client import ClientError

MAX_KWH: Final = 1_000
MAX_PRICE: Final = 100_000
CENT_NANO: Final = NANO // 100

RecordT = TypeVar("RecordT", bound=Record)


class Draft(msgspec.Struct, frozen=True, kw_only=True):
    """A form's terms before they are confirmed; `worst_nano` is their highest cost with VAT, rounded up."""

    slot_start_s: int
    side: Side
    energy_wh: int
    price_nano_per_wh: int
    worst_nano: int
    sharing: SharingEstimate | None


def sharing_in(portal: Portal, start_s: int) -> SharingEstimate | None:
    """Return what sharing would probably pay and cost in one slot; None on a day that is not open."""
    return sharing_estimates(portal, [start_s], own_household()).get(start_s)


def takes_suggestion() -> bool:
    """Tell whether the form asks for the suggested price. Market's buttons do unless a price was typed."""
    if request.form.get("suggested") == "unless-typed":
        return not request.form.get("price_ct", "").strip()
    return "suggested" in request.form


def read_energy_wh(portal: Portal, household: Household, fields: Mapping[str, str]) -> int:
    """Read the energy of a trade in one slot; raise `FormError` if it is wrong."""
    energy = read_number("energy_kwh", KWH, fields)
    if energy is None or not 1 / WH_PER_KWH <= energy <= MAX_KWH:
        raise FormError(gettext("Give the energy in kWh, such as 0.5."))
    if energy > household.connection_kw * portal.town.settings.slot_s / 3600:
        raise FormError(reason("BEYOND_CAPACITY"))
    return round(energy * WH_PER_KWH)


def checked_price(portal: Portal, start_s: int, price: float | None) -> int:
    """Return the price of a kWh in nano per Wh; raise `FormError` unless the slot's book would take it."""
    if price is None or abs(price) > MAX_PRICE:
        raise FormError(gettext("Give the price of a kWh in %(cents)s, such as 20.", cents=cent_name()))
    if portal.local(start_s).date() in portal.town.spot_prices.waiting_days():
        raise FormError(
            gettext("This day's prices are not known yet. They come at about 13:00 the day before.")
        )
    nano_per_wh = round(price * NANO / WH_PER_KWH)
    prices = portal.book_prices(start_s)
    _check_price(nano_per_wh, int(prices.feed_in[0]), int(prices.utility[0]))
    return nano_per_wh


def read_draft(portal: Portal, household: Household, start_s: int, side: Side, price: float | None) -> Draft:
    """Read the form's energy, and check it with a price per kWh; raise `FormError` if either is wrong."""
    if portal.own_prices(household.home).stays_outside(portal.local(start_s).date()):
        raise FormError(gettext("With your tariff, your home neither shares nor trades energy."))
    wh = read_energy_wh(portal, household, request.form)
    nano_per_wh = checked_price(portal, start_s, price)
    prices = portal.book_prices(start_s)
    lowest = int(prices.feed_in[0])
    highest = int(prices.utility[0])
    # At worst the energy is bought and not used, or sold and not there.
    worst = max(highest, 0) - nano_per_wh
    if side == Side.BUY:
        worst = with_vat(nano_per_wh, buys=True) - min(lowest, 0)
    period = portal.views.period(portal.town.settings.calendar.place(start_s)[0])
    if period.stand_ins if period else portal.town.settings.trading.stand_ins:
        # All homes that miss pay one charge, which trades at other prices can raise up to the spread.
        worst = max(worst, highest - int(prices.neighbours[0]) - lowest)
    return Draft(
        slot_start_s=start_s,
        side=side,
        energy_wh=wh,
        price_nano_per_wh=nano_per_wh,
        worst_nano=-(-wh * worst // CENT_NANO) * CENT_NANO,
        sharing=sharing_in(portal, start_s),
    )


def ask_to_confirm(template: str, call: signing.ContractCall, draft: Draft, **values: object) -> str:
    """Render the page that confirms a draft. It fixes the price, because a suggestion may move meanwhile."""
    ticket = signing.ticket_for(call, custody_of(the_portal(), own_household().home).browser)
    price = f"{Decimal(draft.price_nano_per_wh * WH_PER_KWH) / NANO:f}".replace(
        ".", get_decimal_symbol(locale())
    )
    buys = draft.side is Side.BUY
    site = the_site()
    # Sending the trade reports what is wrong with the ledger.
    with suppress(ClientError), signing.reader_of("auditor") as client:
        site = with_exposures(site, the_portal(), client, draft.slot_start_s)
        exposure = site.exposures()[draft.slot_start_s]
        values["opposite_wh"] = exposure.selling_wh if buys else exposure.buying_wh
    values["outlook"] = slot_outlook(site, draft.slot_start_s, buys=buys)
    return render_template(template, draft=draft, typed_price=price, ticket=ticket, **values)


def send_confirmed(call: signing.ContractCall, kind: type[RecordT]) -> RecordT:
    """Send a confirmed call, signed by the browser or else by the agent's key, and return its result."""
    portal = the_portal()
    home = own_household().home
    if (key := custody_of(portal, home).browser) is not None and request.form.get("signature"):
        transaction = signing.signed_by_browser(call, key)
    else:
        transaction = signing.signed_by_portal(call, portal.town.agent(home))
    with signing.client_of() as client:
        return client.send(transaction.raw, kind).result


def withdraw(call: signing.ContractCall, title: str, fields: Sequence[str]) -> str | None:
    """Send a withdrawal and return None, or return the page on which a browser's key signs it first."""
    portal = the_portal()
    home = own_household().home
    custody = custody_of(portal, home)
    if custody.hosted is not None:
        signing.submit(call, portal.town.agent(home))
    elif custody.browser is None:  # a revoked agent has left the order behind
        signing.submit(call, portal.town.member(home))
    elif "confirmed" in request.form:
        signing.send(signing.signed_by_browser(call, custody.browser))
    else:
        return signing.ask_to_confirm(
            call, custody.browser, title, [], **{name: request.form[name] for name in fields}
        )
    return None


def reason(code: str) -> str:
    """Say in words why the ledger refuses an order."""
    if code == "CLIENT_REVOKED" and not own_household().is_hosted:
        return gettext(
            "Your agent runs at home, so the portal has no key that trades. To place orders, keep your "
            "home's key in this browser, under Home, Keys."
        )
    reasons = {
        "BOOK_CLOSED": gettext("This time takes no more orders. Choose a later one."),
        "PRICE_OUT_OF_BOUNDS": gettext("Choose a price between what your utility pays and what it asks."),
        "OTHER_SIDE": gettext("Your home has orders the other way round at this time. Withdraw them first."),
        "BEYOND_CAPACITY": gettext("This is more than your connection carries, or your agent may trade."),
        "INSUFFICIENT_FUNDS": gettext("Your account does not cover this order."),
        "BEYOND_MANDATE": gettext("This price is beyond your agent's limits. Change them under Home, Keys."),
        "CLIENT_REVOKED": gettext("Your agent's key is revoked. Let it trade again under Home, Keys."),
        "NO_TARIFF": gettext("The market is not open on this day. Try again tomorrow."),
        "NOT_FOUND": gettext("This order is not there any more."),
    }
    return reasons.get(code) or refusal_in_words(code)


def _check_price(nano_per_wh: int, lowest: int, highest: int) -> None:
    if lowest > highest:
        raise FormError(gettext("At this time your utility pays more than it asks, so no order can gain."))
    if lowest <= nano_per_wh <= highest:
        return
    problem = gettext(
        "Choose a price between %(lowest)s and %(highest)s.",
        lowest=cent_price(lowest),
        highest=cent_price(highest),
    )
    in_other_unit = nano_per_wh * 100 if "price_ct" in request.values else nano_per_wh // 100
    if lowest <= in_other_unit <= highest:
        problem += " " + gettext("Did you mean %(price)s?", price=cent_price(in_other_unit))
    raise FormError(problem)
