"""Families deposit money, buy purses, and trade in private."""

from market.agents.private.trade import terms_of
from market.negotiation.terms import Side
from market.service.private_trading import desk_of
from market.simulation.replay.holds import answer_offers
from tests.lives.actions import action, is_running, present_homes
from tests.lives.model.street import Trade, time_s
from tests.lives.outcomes import Refused, only_if, require
from tests.lives.rig.private_trades import PURSE_NANO, let_agents_work

CERTIFIED_HOMES = ("ann", "bob", "cleo")
"""The first homes, which have certified meters, and which every backup knows."""

NANO_PER_WH = 10_000
"""A price of one cent per kWh."""

SHORT_PATIENCE_S, LONG_PATIENCE_S = 2, 60
"""The agents' time for what may be impossible, such as just after a restore, and for what must work."""


def _trades_in_private(life):
    return is_running(life) and life.has_private_trades


def _desk(life, home):
    return desk_of(life.market.service.market.town, home)


def _families_nano(life):
    """Return all money in the homes' accounts and purses, which their agents can only move."""
    accounts = [life.market.service.account(home) for home in life.street.homes]
    in_purses = sum(_desk(life, home).purses().total_nano for home in life.street.homes)
    return in_purses + sum(account.balance_nano for account in accounts if account)


def _work(life, is_done, patience_s=SHORT_PATIENCE_S):
    """Let the agents work, and tell the model of the trades that they have paid. Return their obstacle."""
    service = life.market.service
    before_nano = _families_nano(life)
    obstacle = service.call(let_agents_work(service, is_done, patience_s=patience_s))
    if obstacle is None and not life.was_restored:  # a restored node may still have purses to charge again
        gained_nano = _families_nano(life) - before_nano
        require(
            not gained_nano or life.has_money_under_way, "purses", f"the families gain {gained_nano} nano"
        )
    life.has_money_under_way = obstacle is not None
    for start_s, trade in life.private_offers.items():
        sides = [each for home in (trade.buyer, trade.seller) for each in _desk(life, home).trades()]
        paid = [each.paid for each in sides if each.delivery.start == start_s and each.is_declared]
        if len(paid) == 2 and start_s not in life.street.trades:
            life.street.trades[start_s] = trade._replace(energy_wh=paid[0].energy_wh)
            life.awaits_morning = True
    return obstacle


@action(3, when=_trades_in_private, writes=4, home=CERTIFIED_HOMES, cents=(2_000, 30_000))
def deposit(life, home, cents):
    life.deposits.append((home, cents))
    book_deposit(life, len(life.deposits) - 1)


def book_deposit(life, number, *, may_be_refused=False):
    home, cents = life.deposits[number]
    words = (home, f"{cents / 100:.2f}", "--reference", f"transfer-{number}", "--write")
    life.clerk.write("deposit", *words, may_be_refused=may_be_refused)


def _buyers(life):
    """Return the present homes that have a certified meter, and money of their own for a purse."""
    homes = [home for home in CERTIFIED_HOMES if home in present_homes(life)]
    return [home for home in homes if life.market.service.account(home).own_nano >= PURSE_NANO]


@action(4, when=_trades_in_private, home=_buyers)
def buy_purse(life, home):
    """Publish an offer, for which the agent buys a purse."""
    only_if(home in _buyers(life))
    desk, start_s = _desk(life, home), time_s(life.day(1), 12)
    offer = desk.publish(
        terms_of(200, 15 * NANO_PER_WH, range(start_s, start_s + 3_600)), at_s=life.market.now_s
    )
    if _work(life, lambda: desk.public_offer(offer.offer_id).listed_wh):
        raise Refused


def _buyers_without_panels(life):
    return [home for home in _buyers(life) if life.street.homes[home].flat != "roof"]


@action(8, when=_trades_in_private, buyer=_buyers_without_panels, hour=(15, 16), price=(12, 20))
def trade_in_private(life, buyer, hour, price):
    """Buy from the roof for this afternoon. The money is held now, and paid after the next morning."""
    start_s, energy_wh = time_s(life.today, hour), 1_000
    roof = [home for home in present_homes(life) if life.street.homes[home].flat == "roof"]
    only_if(buyer in _buyers(life) and roof and roof != [buyer] and start_s not in life.private_offers)
    only_if(all(life.street.is_inside(life.street.homes[home], life.today) for home in (buyer, *roof)))
    only_if(life.market.service.account(roof[0]))
    desks = _desk(life, buyer), _desk(life, roof[0])
    desks[0].offer(
        desks[1].code() or desks[1].new_code(),
        Side.BUYER,
        energy_wh=energy_wh,
        price_nano_per_wh=price * NANO_PER_WH,
        delivery=range(start_s, start_s + 3_600),
        at_s=life.market.now_s,
    )
    life.private_offers[start_s] = Trade(buyer, roof[0], energy_wh, price, is_private=True)

    def is_held():
        answer_offers(desks[1], life.market.now_s, price * NANO_PER_WH)
        held = [each for desk in desks for each in desk.trades() if each.is_held]
        return sum(each.delivery.start == start_s for each in held) == 2

    if _work(life, is_held):
        raise Refused


def has_open_trades(life):
    desks = [_desk(life, home) for home in life.street.homes] if life.has_private_trades else []
    return any(not trade.is_closed for desk in desks for trade in desk.trades())


def finish_trades(life):
    if has_open_trades(life):
        _work(life, lambda: not has_open_trades(life))


def _homes_with_purses(life):
    return [home for home in life.street.homes if _desk(life, home).purses().total_nano]


@action(6, when=_trades_in_private, home=_homes_with_purses)
def empty_purses(life, home):
    """Press the button "Move it to my account"."""
    desk = _desk(life, home)
    desk.take_out()
    if _work(life, lambda: not desk.takes_out()):
        raise Refused


def empty_all_purses(life):
    """End all trades, and empty all purses into their homes' accounts."""
    desks = [desk for home in life.street.homes if (desk := _desk(life, home)).is_used]

    def is_settled():
        for desk in desks:
            if desk.purses().total_nano:
                desk.take_out()
        return all(desk.is_settled() and not desk.takes_out() for desk in desks)

    for desk in desks:
        desk.take_out()
    obstacle = _work(life, is_settled, LONG_PATIENCE_S)
    require(obstacle is None, "purses", f"trades or purses are stuck, with {obstacle}")


def own_cents(life, home):
    """Return what a home's deposits and private trades have left in its account."""
    cents = sum(cents for depositor, cents in life.deposits if depositor == home)
    for trade in life.street.trades.values():
        if trade.is_private:
            cents += trade.energy_wh / 1_000 * trade.price * ((home == trade.seller) - (home == trade.buyer))
    return cents
