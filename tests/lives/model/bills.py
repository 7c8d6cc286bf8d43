"""What each home must be charged for its days. Energy is in kWh, and positive if the home draws it."""

from calendar import monthrange
from collections import defaultdict
from dataclasses import dataclass

from tests.lives.model.prices import STANDING_CENTS_PER_MONTH, VAT
from tests.lives.model.street import counted_wh, days_from, hours_of

ROUNDING_CENTS_PER_MONTH = 1.5
"""An invoice rounds its charges, its VAT and its income to the cent."""

ROUNDING_CENTS_PER_DAY = 0.05
"""It divides energy between neighbours and the utility in whole Wh."""

ESTIMATE_CENTS_PER_DAY = 2_000
"""The model does not estimate. While a day lacks readings, its bills may be off by the price of a day."""


@dataclass
class Amount:
    """What a home must pay, and by how much its documents may differ."""

    cents: float = 0
    tolerance_cents: float = 0
    is_estimated: bool = False

    def charge(self, cents):
        self.cents += cents * (1 + VAT)

    def credit(self, cents):
        self.cents -= cents


def amounts_until(street, last_day):
    """Return each home's `Amount` for all its days up to a day."""
    amounts = defaultdict(Amount)
    for day in days_from(min(home.first for home in street.homes.values()), last_day):
        homes = street.homes_on(day)
        for home in homes:
            amount = amounts[home.name]
            amount.charge(STANDING_CENTS_PER_MONTH / monthrange(day.year, day.month)[1])
            amount.tolerance_cents += ROUNDING_CENTS_PER_DAY
            if day == home.first or day.day == 1:
                amount.tolerance_cents += ROUNDING_CENTS_PER_MONTH
        # A move that is entered late can leave a home with a trade, but without a day.
        for name in _traders(street, day) - {home.name for home in homes}:
            amounts[name].tolerance_cents = max(amounts[name].tolerance_cents, ROUNDING_CENTS_PER_MONTH)
        if all(street.is_measured(home.flat, day) for home in homes):
            _bill_day(street, day, amounts)
            continue
        for name in {home.name for home in homes} | _traders(street, day):
            amounts[name].tolerance_cents += ESTIMATE_CENTS_PER_DAY
            amounts[name].is_estimated = True
    return amounts


def _traders(street, day):
    trades = [street.trades[start_s] for start_s in hours_of(day) if start_s in street.trades]
    return {name for trade in trades for name in (trade.buyer, trade.seller)}


def _bill_day(street, day, amounts):
    """Bill all energy by each home's tariff, and then take off what neighbours have saved each other."""
    homes = street.homes_on(day)
    prices = {home.name: street.prices_of(home, day) for home in homes}
    counted = {home.name: counted_wh(home.flat, day, street.readings[home.flat, day]) for home in homes}
    inside = {home.name for home in homes if street.is_inside(home, day)} | _traders(street, day)
    for hour, start_s in enumerate(hours_of(day)):
        net_kwh = {}
        for name, own in prices.items():
            drawn_wh, fed_in_wh = counted[name][hour]
            amounts[name].charge(drawn_wh / 1_000 * own.supply)
            amounts[name].credit(fed_in_wh / 1_000 * own.feed_in)
            if name in inside:
                net_kwh[name] = (drawn_wh - fed_in_wh) / 1_000
        if trade := street.trades.get(start_s):
            settle = _settle_private if trade.is_private else _settle
            settle(trade, net_kwh, street.opened[day], prices, amounts)
        if street.kind == "sharing" and net_kwh:
            _share(net_kwh, street.opened[day], prices, amounts)


def _share(net_kwh, ledger, prices, amounts):
    """Share an hour's surplus in proportion to use, at the middle of the ledger's prices."""
    need = sum(kwh for kwh in net_kwh.values() if kwh > 0)
    spare = -sum(kwh for kwh in net_kwh.values() if kwh < 0)
    shared = min(need, spare)
    if not shared:
        return
    price = (ledger.top + ledger.feed_in) / 2
    for name, kwh in net_kwh.items():
        _reprice(amounts[name], kwh * shared / (need if kwh > 0 else spare), price, prices[name])


def _reprice(amount, kwh, price, own):
    """Bill some energy at the neighbours' price, unless the home's own tariff is better."""
    if kwh > 0:
        amount.charge(kwh * min(price - own.top, 0))
    else:
        amount.credit(-kwh * max(price - own.feed_in, 0))


def _settle(trade, net_kwh, ledger, prices, amounts):
    """Settle a trade as far as both meters show it. Whoever has missed more makes up the other's gain."""
    agreed = trade.energy_wh / 1_000
    bought = min(agreed, max(net_kwh.get(trade.buyer, 0), 0))
    sold = min(agreed, max(-net_kwh.get(trade.seller, 0), 0))
    delivered = min(bought, sold)
    if delivered:
        _reprice(amounts[trade.buyer], delivered, trade.price, prices[trade.buyer])
        _reprice(amounts[trade.seller], -delivered, trade.price, prices[trade.seller])
    owed_to_buyer = (bought - delivered) * (ledger.top - trade.price)
    owed_to_seller = (sold - delivered) * (trade.price - ledger.feed_in)
    amounts[trade.buyer].credit(owed_to_buyer - owed_to_seller)
    amounts[trade.seller].credit(owed_to_seller - owed_to_buyer)


def _settle_private(trade, net_kwh, ledger, prices, amounts):
    """Take energy that a purse has paid for out of the bills. Only the buyer's fee remains."""
    kwh = trade.energy_wh / 1_000
    if net_kwh.get(trade.buyer, 0) >= kwh and net_kwh.get(trade.seller, 0) <= -kwh:
        amounts[trade.buyer].charge(-kwh * prices[trade.buyer].top)
        amounts[trade.seller].credit(-kwh * prices[trade.seller].feed_in)
        net_kwh[trade.buyer] -= kwh
        net_kwh[trade.seller] += kwh
        return
    # The model does not follow a missed private trade, except that a move must not cost the buyer its price.
    for name in {*prices, trade.seller}:
        amounts[name].tolerance_cents += 2 * kwh * ledger.supply
    if trade.buyer not in prices:
        amounts[trade.buyer].credit(kwh * trade.price)
