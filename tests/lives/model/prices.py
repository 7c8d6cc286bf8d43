"""The price sheet, a home's own prices, and who takes part in the market. Prices are in cents per kWh."""

from dataclasses import dataclass, field
from datetime import date
from typing import NamedTuple

VAT = 0.2
STANDING_CENTS_PER_MONTH = 310


class Prices(NamedTuple):
    """What the utility's energy costs, the fee on neighbours' energy, and what feed-in earns."""

    supply: float
    fee: float
    feed_in: float

    @property
    def top(self):
        """The highest price at which a neighbour's energy is worth buying."""
        return self.supply - self.fee


FIRST_MAIN_TARIFF = Prices(30, 4, 6)
NAMED_TARIFFS = {"Heat pump": Prices(24, 3, 6), "Green": Prices(35, 5, 8)}


@dataclass
class History:
    """A value that changes on some days. A change replaces those that were planned from its day on."""

    first_value: object = ""
    changes: dict = field(default_factory=dict)

    def on(self, day):
        earlier = [since for since in self.changes if since <= day]
        return self.changes[max(earlier)] if earlier else self.first_value

    @property
    def newest(self):
        return self.on(date.max)

    def cancel_after(self, day):
        self.changes = {since: value for since, value in self.changes.items() if since <= day}

    def change(self, day, value):
        self.cancel_after(day)
        self.changes[day] = value


class Choice(NamedTuple):
    """A home's cells of the customer list on one day. Each of them may be blank."""

    tariff: str
    feed_in: str
    shares: str

    def prices(self, main):
        prices = NAMED_TARIFFS.get(self.tariff, main)
        return prices._replace(feed_in=float(self.feed_in)) if self.feed_in else prices

    def is_inside(self, main, kind):
        """Tell whether the home takes part. By default, it stays outside if it would harm its neighbours."""
        own = self.prices(main)
        if self.shares == "no" or own.feed_in >= main.top:
            return False
        if kind == "peer-to-peer" and own.supply < main.supply:
            return False  # its battery could resell the utility's energy
        return self.shares == "yes" or own.feed_in <= (main.top + main.feed_in) / 2


def narrowest(all_prices):
    """Return the prices with which the ledger opens a day: those that suit each home inside."""
    fee = min(each.fee for each in all_prices)
    top = min(each.top for each in all_prices)
    return Prices(top + fee, fee, max(each.feed_in for each in all_prices))
