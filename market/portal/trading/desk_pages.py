"""The forms of private trades and public offers, which the portal and the page of an agent at home share.

They only write into the home's folder; its agent does the rest.
"""

import secrets
from contextlib import suppress
from typing import Final
from urllib.parse import parse_qs

from flask import Blueprint, abort, redirect, render_template, request, url_for
from flask.typing import ResponseReturnValue
from msgspec.structs import replace

from market.agents.private.codes import key_of
from market.agents.private.desk import MAX_PUBLIC_OFFERS, OfferExceeded
from market.agents.private.trade import NAME_LETTERS, StoredTrade, TradeStage, terms_of
from market.negotiation.errors import BadAddress, MessageRefused, TooManyMessages, TooManyNegotiations
from market.negotiation.terms import Side
from market.portal.form_fields import FormError
from market.portal.language import gettext
from market.portal.responses import PageResponse, show
from market.portal.trading import desk_wording
from market.portal.trading.desk_figures import (
    DeskSite,
    OfferPage,
    TradePage,
    money_figures,
    the_site,
    trade_page,
)
from market.portal.trading.desk_forms import (
    TermsWarning,
    read_delivery,
    read_nonce,
    read_terms,
    require_possible,
    warn_of_loss,
)
from market.portal.trading.desk_limits import LimitsPage, limits_page, read_limits
from market.portal.trading.listed_offers import ListedOffer
from market.portal.trading.trade_estimate import (
    beyond_demand,
    beyond_surplus,
    delivery_outlooks,
    sharing_during,
)

bp = Blueprint("desk", __name__, url_prefix="/market/private")

SIDES: Final = {"buy": Side.BUYER, "sell": Side.SELLER}
USUAL_MINUTES: Final = 60

for word in desk_wording.WORDS:
    bp.add_app_template_global(word)


@bp.post("/code")
def new_code() -> ResponseReturnValue:
    """Create a new code by which neighbours send offers to the home; the old code stops accepting them."""
    if (site := the_site()).may_trade:
        try:
            site.desk.new_code()
        except TooManyNegotiations:
            return redirect(url_for("private_trades.show", codes="many", _anchor="code"), code=303)
    return redirect(url_for("private_trades.show", _anchor="code"), code=303)


@bp.post("/take-out")
def take_out() -> ResponseReturnValue:
    """Have the agent move the free money of all purses into the home's account."""
    if (desk := the_site().desk).purses().total_nano:
        desk.take_out()
    return redirect(url_for("private_trades.show", _anchor="money"), code=303)


@bp.get("/new", endpoint="new")
@bp.get("/new.json", endpoint="new_as_json")
def new() -> PageResponse[OfferPage]:
    """Show the form for an offer to a neighbour, or with `?offer=` to the seller of a public offer."""
    site = the_site()
    return show("private_offer.html", _offer_page(site), site=site, nonce=secrets.token_hex(8))


@bp.post("/new")
def offer() -> ResponseReturnValue:
    """Send an offer to the home with the given code; submitting the form twice creates only one offer."""
    site = the_site()
    nonce = read_nonce()
    try:
        trade = site.desk.trade(nonce) or _offer(site, nonce)
    except FormError as error:
        return _form_again(site, _offer_page(site), nonce, error)
    return redirect(url_for("desk.trade", trade_id=trade.trade_id), code=303)


@bp.get("/publish", endpoint="new_public")
@bp.get("/publish.json", endpoint="new_public_as_json")
def new_public() -> PageResponse[OfferPage]:
    """Show the form for a public offer."""
    site = the_site()
    return show(
        "private_offer.html", _offer_page(site, is_public=True), site=site, nonce=secrets.token_hex(8)
    )


@bp.post("/publish")
def publish() -> ResponseReturnValue:
    """Have the agent publish an offer that does not name the home; a repeated form adds nothing."""
    site = the_site()
    nonce = read_nonce()
    try:
        if site.desk.public_offer(nonce) is None:
            _publish(site, nonce)
    except FormError as error:
        return _form_again(site, _offer_page(site, is_public=True), nonce, error)
    return redirect(url_for("private_trades.show", _anchor="own-offers"), code=303)


@bp.post("/offers/<offer_id>/withdraw")
def withdraw(offer_id: str) -> ResponseReturnValue:
    """Withdraw a public offer, and decline its negotiations. Agreed sales continue."""
    site = the_site()
    if (found := site.desk.public_offer(offer_id) or abort(404)).is_open(site.now_s):
        site.desk.withdraw(found, at_s=site.now_s)
    return redirect(url_for("private_trades.show", _anchor="own-offers"), code=303)


@bp.get("/automatic", endpoint="limits")
@bp.get("/automatic.json", endpoint="limits_as_json")
def limits() -> PageResponse[LimitsPage]:
    """Show the limits within which the agent sells by itself."""
    site = the_site()
    return show("private_limits.html", limits_page(site), site=site)


@bp.post("/automatic")
def set_limits() -> ResponseReturnValue:
    """Let the agent publish offers and confirm sales within a lowest price, a daily amount and a last day."""
    site = the_site()
    try:
        site.desk.set_sale_limits(read_limits(site))
    except FormError as error:
        return render_template(
            "private_limits.html", figures=limits_page(site), site=site, problem=error
        ), 422
    return redirect(url_for("private_trades.show", _anchor="automatic"), code=303)


@bp.post("/automatic/stop")
def stop_selling() -> ResponseReturnValue:
    """End the agent's own sales now, and withdraw its offer. Agreed sales continue."""
    site = the_site()
    site.desk.stop_selling(at_s=site.now_s)
    return redirect(url_for("private_trades.show", _anchor="automatic"), code=303)


@bp.get("/trades/<trade_id>", endpoint="trade")
@bp.get("/trades/<trade_id>.json", endpoint="trade_as_json")
def one_trade(trade_id: str) -> PageResponse[TradePage]:
    """Show a private trade: its terms, how far it has come, and what it waits for."""
    site = the_site()
    return show("private_trade.html", _trade_page(site, site.desk.trade(trade_id) or abort(404)), site=site)


@bp.post("/trades/<trade_id>")
def answer(trade_id: str) -> ResponseReturnValue:
    """Accept, counter, decline or withdraw."""
    site = the_site()
    try:
        _answer(site, site.desk.trade(trade_id) or abort(404))
    except FormError as error:
        page = _trade_page(site, site.desk.trade(trade_id) or abort(404))
        shown = {"problem": error, "is_warning": isinstance(error, TermsWarning)}
        return render_template("private_trade.html", figures=page, site=site, **shown), 422
    return redirect(url_for("desk.trade", trade_id=trade_id), code=303)


def _trade_page(site: DeskSite, trade: StoredTrade) -> TradePage:
    page = trade_page(site, trade)
    if page.trade.stage not in {TradeStage.YOUR_TURN, TradeStage.THEIR_TURN}:
        return page
    page = replace(page, sharing=sharing_during(site, trade.delivery))
    terms = trade.trade_id, trade.terms.energy_wh, trade.delivery
    if trade.side is Side.BUYER:
        return replace(page, beyond_demand=beyond_demand(site, *terms))
    return replace(page, beyond_surplus=beyond_surplus(site, *terms))


def _offer_page(site: DeskSite, *, is_public: bool = False) -> OfferPage:
    starts_s = site.starts() if site.may_trade else []
    minutes = site.minutes()
    chosen = request.values.get("minutes", USUAL_MINUTES, type=int)
    duration_s = 60 * (chosen if chosen in minutes else USUAL_MINUTES)
    listed = None if is_public else _listed_offer(site)
    if listed is not None:
        starts_s, duration_s = [listed.from_s], listed.until_s - listed.from_s
    elif site.on_offer() is None if is_public else "offer" in request.args:
        starts_s = []
    return OfferPage(
        starts_s=starts_s,
        minutes=minutes,
        has_meter=site.has_meter,
        meter_readiness=site.meter_readiness,
        money=money_figures(site),
        outlooks=delivery_outlooks(site, starts_s, duration_s),
        neighbour=_neighbour_name(site, request.form.get("code") or request.args.get("code", "")),
        listed=listed,
        is_public=is_public,
    )


def _listed_offer(site: DeskSite) -> ListedOffer | None:
    """Return the public offer that `?offer=` names, if the home can still buy from it."""
    if "offer" not in request.args:
        return None
    offers = site.on_offer() or ()
    return next((each for each in offers if each.offer_id == request.args["offer"] and each.code), None)


def _form_again(site: DeskSite, figures: OfferPage, nonce: str, error: FormError) -> ResponseReturnValue:
    shown = {"nonce": nonce, "problem": error, "is_warning": isinstance(error, TermsWarning)}
    return render_template("private_offer.html", figures=figures, site=site, **shown), 422


def _neighbour_name(site: DeskSite, code: str) -> str:
    """Return the name that came with a code, in its link or in an earlier trade; "" if there is none.

    The portal never looks a code up: nobody learns whose it is unless its owner says so.
    """
    try:
        key = key_of(code)
    except BadAddress:
        return ""
    names = parse_qs(code.partition("?")[2]).get("neighbour", [])
    with suppress(BadAddress):
        if key_of(request.args.get("code", "")) == key:  # the family may have replaced the link's code
            names += request.args.getlist("neighbour")
    names += [each.their_name for each in site.desk.trades() if each.their_key == key]
    return next(filter(None, map(_shown_name, names)), "")


def _shown_name(typed: str) -> str:
    return "".join(filter(str.isprintable, typed)).strip()[:NAME_LETTERS]


def _offer(site: DeskSite, trade_id: str) -> StoredTrade:
    form = request.form
    listed = _listed_offer(site)
    if listed is not None:
        side = Side.BUYER
        code = listed.code or ""
        delivery = range(listed.from_s, listed.until_s)
    elif "offer" in request.args:
        raise FormError(gettext("Nothing was sent."))
    elif form.get("side") in SIDES:
        side = SIDES[form["side"]]
        code = form.get("code", "")
        delivery = read_delivery(site)
    else:
        raise FormError(gettext("Choose whether you buy or sell."))
    energy_wh, price = read_terms()
    if listed is not None and energy_wh > listed.unsold_wh:
        raise FormError(desk_wording.rest_of_offer(listed.unsold_wh))
    require_possible(site, trade_id, side, energy_wh, price, delivery)
    warn_of_loss(site, trade_id, side, energy_wh, price, delivery)
    try:
        return site.desk.offer(
            code,
            side,
            energy_wh=energy_wh,
            price_nano_per_wh=price,
            delivery=delivery,
            at_s=site.now_s,
            name=_shown_name(form.get("name", "")),
            their_name=_neighbour_name(site, code),
            trade_id=trade_id,
        )
    except BadAddress:
        problem = gettext("This is not a neighbour's code. Copy all of it, or the link, from their page.")
        raise FormError(problem) from None
    except TooManyNegotiations:
        problem = gettext("You have made many proposals. Each counts until two days after its delivery.")
        raise FormError(problem) from None


def _publish(site: DeskSite, offer_id: str) -> None:
    delivery = read_delivery(site)
    energy_wh, price = read_terms()
    require_possible(site, offer_id, Side.SELLER, energy_wh, price, delivery)
    if site.on_offer() is None:
        raise FormError(gettext("Nothing was sent."))
    warn_of_loss(site, offer_id, Side.SELLER, energy_wh, price, delivery)
    try:
        site.desk.publish(terms_of(energy_wh, price, delivery), at_s=site.now_s, offer_id=offer_id)
    except TooManyNegotiations:
        problem = gettext(
            "You have made %(count)s public offers. Each counts until its delivery begins, "
            "even if you withdraw it.",
            count=MAX_PUBLIC_OFFERS,
        )
        raise FormError(problem) from None


def _answer(site: DeskSite, trade: StoredTrade) -> None:
    desk = site.desk
    action = request.form.get("action")
    answers = request.form.get("answers", "")
    try:
        if action == "end":
            desk.leave(trade.trade_id, at_s=site.now_s)
        elif action == "accept":
            energy_wh, price = trade.terms.energy_wh, trade.terms.price_nano_per_wh
            require_possible(site, trade.trade_id, trade.side, energy_wh, price, trade.delivery)
            desk.accept(trade.trade_id, answers=answers, at_s=site.now_s)
        elif action == "counter":
            energy_wh, price = read_terms()
            require_possible(site, trade.trade_id, trade.side, energy_wh, price, trade.delivery)
            warn_of_loss(site, trade.trade_id, trade.side, energy_wh, price, trade.delivery)
            desk.counter(
                trade.trade_id, answers=answers, energy_wh=energy_wh, price_nano_per_wh=price, at_s=site.now_s
            )
        else:
            raise FormError(gettext("Choose one of the buttons."))
    except OfferExceeded as error:
        raise FormError(desk_wording.rest_of_offer(error.free_wh)) from None
    except TooManyMessages:
        raise FormError(gettext("There have been too many counter-proposals. Accept or decline.")) from None
    except MessageRefused:
        raise FormError(gettext("The trade has changed meanwhile. This is how it stands now.")) from None
