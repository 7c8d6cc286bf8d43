"""Read the terms of a private trade or a public offer from a form, and check them."""

import re
import secrets
from datetime import date

from flask import request

from market.agents.private.facts import CENT_NANO_PER_WH
from market.agents.private.trade import MAX_NANO_PER_WH, MAX_WH, most_sold_w
from market.negotiation.terms import Side
from market.portal.form_fields import CENTS, KWH, FormError, read_number
from market.portal.formats import cent_name, money
from market.portal.language import gettext
from market.portal.trading import desk_wording
from market.portal.trading.desk_figures import MINUTES, DeskSite
from market.portal.trading.trade_estimate import beyond_demand, beyond_surplus, sharing_during
from market.units import WH_PER_KWH


class TermsWarning(FormError):
    """The terms exceed the home's forecast, or are worse than sharing; the family may send them anyway."""


def read_nonce() -> str:
    """Return the ID for a new trade or offer, which is the same if a form is sent twice."""
    nonce = request.form.get("nonce", "")
    return nonce if re.fullmatch("[0-9a-f]{16}", nonce) else secrets.token_hex(8)


def read_delivery(site: DeskSite) -> range:
    """Return the form's delivery period, as a range of Unix seconds."""
    start_s = request.form.get("start", 0, type=int)
    minutes = request.form.get("minutes", 0, type=int)
    if minutes not in MINUTES or start_s not in site.starts():
        raise FormError(gettext("Choose a time that has not begun, and how long it lasts."))
    return range(start_s, start_s + 60 * minutes)


def read_terms() -> tuple[int, int]:
    """Return the form's energy, Wh, and its price, nano per Wh."""
    energy_kwh = read_number("energy_kwh", KWH)
    cents = read_number("price_ct", CENTS)
    most = MAX_NANO_PER_WH // CENT_NANO_PER_WH
    if energy_kwh is None or not 1 / WH_PER_KWH <= energy_kwh <= MAX_WH / WH_PER_KWH:
        raise FormError(gettext("Give the energy in kWh, such as 0.5."))
    if cents is None or not 1 <= cents <= most:
        problem = gettext("Give the price of a kWh in %(cents)s, from 1 to %(most)s, such as 20.")
        raise FormError(problem % {"cents": cent_name(), "most": most})
    return round(energy_kwh * WH_PER_KWH), round(cents * CENT_NANO_PER_WH)


def require_trading(site: DeskSite, during: range) -> None:
    """Refuse a form unless the home's agent can make private trades here in the given time."""
    days = map(site.calendar.day, during[::900])
    if not site.may_trade or not all(map(site.household.takes_part, days)):
        raise FormError(gettext("Your home makes no private trades here at this time."))
    if (site.household.outside_from or date.max) <= site.calendar.day(during[-1]):
        raise FormError(gettext("With your tariff, your home neither shares nor trades energy."))
    if not site.has_mandate():
        raise FormError(gettext("Your agent's key is revoked. Let it trade again under Home, Keys."))


def require_possible(
    site: DeskSite, trade_id: str, side: Side, energy_wh: int, price: int, delivery: range
) -> None:
    """Refuse terms that the home could never fulfil, and a purchase that its meter cannot sign for.

    Missing money is not refused, because it may still arrive before delivery.
    """
    calendar, household = site.calendar, site.household
    require_trading(site, delivery)
    if any(calendar.start_of(at_s) != at_s for at_s in (delivery.start, delivery.stop)):
        raise FormError(gettext("Your meter counts in longer steps than this time. Choose whole hours."))
    connection_w = household.connection_kw * WH_PER_KWH
    hours = len(delivery) / 3_600
    if energy_wh > connection_w * hours:
        raise FormError(gettext("This is more than your connection carries in that time."))
    others = (each for each in site.desk.trades() if each.trade_id != trade_id)
    if side is Side.SELLER and energy_wh > (connection_w - most_sold_w(others, delivery)) * hours:
        # The hold node would refuse the declaration, and the buyer would pay both seller and utility.
        raise FormError(gettext("With your other sales at that time, this is too much for your connection."))
    if side is Side.BUYER and energy_wh * price > (most_nano := max(site.amounts_nano, default=0)):
        raise FormError(
            gettext("One trade may cost at most %(amount)s. Buy in several parts.", amount=money(most_nano))
        )
    if side is Side.BUYER and (problem := desk_wording.meter_sentence(site.has_meter, site.meter_readiness)):
        raise FormError(problem)


def warn_of_loss(
    site: DeskSite, trade_id: str, side: Side, energy_wh: int, price: int, delivery: range
) -> None:
    """Raise `TermsWarning` if the home would probably lose by these terms, unless the family insists.

    Only the page's own forms ask for the warning, so that a program's offer is sent at once.
    """
    if "check_surplus" not in request.form or "anyway" in request.form:
        return
    warnings = []
    sharing = sharing_during(site, delivery)
    buys = side is Side.BUYER
    if sharing is not None and desk_wording.real_loss(sharing, price, buys=buys, is_private=True):
        warnings.append(desk_wording.private_comparison(sharing, price, buys=buys))
    if side is Side.SELLER and (sale := beyond_surplus(site, trade_id, energy_wh, delivery)):
        warnings.append(desk_wording.surplus_warning(sale, energy_wh))
    if side is Side.BUYER and (purchase := beyond_demand(site, trade_id, energy_wh, delivery)):
        warnings.append(desk_wording.demand_warning(purchase, energy_wh))
    if warnings:
        raise TermsWarning(" ".join(warnings))
