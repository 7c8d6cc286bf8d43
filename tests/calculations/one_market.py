"""A day of two homes at two utilities, and what their invoices and the utilities' statement must say.

Like `two_utilities`, this follows the manual, and imports no Wattloom code. Money is in cents, energy in kWh.
"""

from dataclasses import dataclass
from datetime import datetime, timedelta, timezone
from fractions import Fraction
from math import floor

from tests.calculations.two_utilities import Deal, Prices, debt, slot, tariff

DAY = datetime(2024, 6, 30, tzinfo=timezone(timedelta(hours=2)))
"""The market's first day is a month's last."""

NORTH, EAST = Prices(utility=24, feed_in=7, fee=4), Prices(utility=29, feed_in=8, fee=3)
VAT = Fraction(20, 100)

ORDER_HOUR, PRIVATE_HOUR = 11, 13
ORDER_ASK = 15
"""North's seller asks this; east's buyer bids it plus its own utility's fee, so it is the book's price."""

PRIVATE_PRICE = 18


def use_and_sun(home, hour):
    """Return a home's use and generation, kW. Homes 0 and 2 are north's, and 1 and 3 east's.

    The last two use nothing by day, so that nobody shares in the seller's energy.
    """
    is_day = 9 <= hour < 16
    use = Fraction(400 + 80 * home + 40 * (hour % 5), 1_000)
    if home == 0:
        return use, use + (1 if hour == PRIVATE_HOUR else 4) if is_day else 0
    return (use + 4 * is_day if home == 1 else use * (not is_day)), 0


def tariff_text(prices):
    return f"""
name: Flat
source: none
currency: EUR
time_zone: "+02:00"
valid_from: 2024-01-01
vat_percent: {VAT * 100}
charges:
  - {{name: Energy, part: energy, energy_from: utility, cents_per_kwh: {prices.utility}}}
  - {{name: Grid usage, part: grid, energy_from: neighbours, cents_per_kwh: {prices.fee}}}
feed_in:
  - {{cents_per_kwh: {prices.feed_in}}}
"""


def rounded(cents):
    return floor(cents + Fraction(1, 2))


@dataclass
class Day:
    """East's home orders in one slot, and buys for an hour in private; its seller then has 1 kWh."""

    slots_per_hour: int
    order_kwh: int
    private_kwh: int

    def meter_file(self):
        """Return the CSV of this day and the eight before it."""
        rows, step = ["slot_start,home_id,load_kwh,pv_kwh"], timedelta(hours=1) / self.slots_per_hour
        for home in range(4):
            for number in range(-8 * 24 * self.slots_per_hour, 24 * self.slots_per_hour):
                at = DAY + number * step
                use, sun = (float(each / self.slots_per_hour) for each in use_and_sun(home, at.hour))
                rows.append(f"{at.isoformat()},h{home},{use:.3f},{sun:.3f}")
        return "\n".join(rows) + "\n"

    def _slots(self):
        """Yield each slot's deal or None, its cost to buyer and to seller, and north's debt for a miss."""
        for number in range(24 * self.slots_per_hour):
            hour, deal = number // self.slots_per_hour, None
            sold, drawn = (
                Fraction(use - sun, self.slots_per_hour)
                for use, sun in (use_and_sun(home, hour) for home in (0, 1))
            )
            if number == ORDER_HOUR * self.slots_per_hour:
                deal = Deal(self.order_kwh, ORDER_ASK)
            elif hour == PRIVATE_HOUR:
                deal = Deal(Fraction(self.private_kwh, self.slots_per_hour), PRIVATE_PRICE, private=True)
            if deal is None:
                yield None, tariff(EAST, drawn), tariff(NORTH, sold), 0
            else:
                yield deal, *slot(buyer=EAST, seller=NORTH, deal=deal, drawn=drawn, fed=-sold)

    def invoices(self):
        """Return the totals of the buyer's and the seller's invoice; purses have paid the private trade.

        Charges bear VAT. Income does not, and neither does what takes a purse's payment back.
        """
        purse, reversed_ = self.private_kwh * PRIVATE_PRICE, max(self.private_kwh - 1, 0) * PRIVATE_PRICE
        buyer = sum(each[1] for each in self._slots()) - purse + reversed_
        seller = [cost for deal, _, cost, _ in self._slots() if deal is None and cost > 0]
        income = sum(each[2] for each in self._slots()) - sum(seller) + purse
        return (
            rounded(buyer) + rounded(buyer * VAT) - reversed_,
            rounded(sum(seller)) + rounded(sum(seller) * VAT) - rounded(-income),
        )

    def statement(self):
        """Return what east owes north, by contract and kind."""
        slots = list(self._slots())
        return debt([each[0] for each in slots if each[0]], sum(each[3] for each in slots))
