"""Two utilities with different tariffs, their homes' readings, and what `joint_by_hand` makes of them."""

import random
from collections import Counter
from fractions import Fraction

from tests.calculations import joint_by_hand as by_hand
from tests.calculations.joint_by_hand import Tariff

CENT, EXCHANGE, VAT = 10_000, 60_000, Fraction(20, 100)
NANO_PER_CENT = 10**7

PEAK_WH = {"north": [4_000, 3_000, 2_500, 0, 0], "east": [0, 0, 0, 1_500]}
"""The most that each home's panels give in an hour."""

CENTS = {"north": (27, 21, 3, 7), "east": (22, 15, 4, 6)}
"""A kWh of energy by day and by night, the grid's fee on any kWh, and the feed-in price."""

TARIFF = """
name: Test
source: none
currency: EUR
time_zone: "+01:00"
valid_from: 2024-01-01
vat_percent: 20
charges:
  - {{name: Energy, part: energy, energy_from: utility, cents_per_kwh: {}}}
  - {{name: Energy, part: energy, energy_from: utility, cents_per_kwh: {}, hours: "16:00-08:00"}}
  - {{name: Grid, part: grid, energy_from: any, cents_per_kwh: {}}}
feed_in:
  - {{cents_per_kwh: {}}}
"""

CUSTOMERS = """
utility:
  name: Stadtwerke {name}
  address: [Main Street 1]
  iban: AT48 3200 0000 1234 5864
homes:
"""


def homes_of(name):
    return [f"home{number}" for number in range(len(PEAK_WH[name]))]


def write_files(folder, name):
    """Write a utility's tariff and customers into its market's folder."""
    (folder / "tariff.yaml").write_text(TARIFF.format(*CENTS[name]))
    customers = "".join(f"  {home}: {{name: Customer {home}}}\n" for home in homes_of(name))
    (folder / "customers.yaml").write_text(CUSTOMERS.format(name=name) + customers)


def tariff_at(name, hour):
    by_day, by_night, fee, feed_in = CENTS[name]
    return Tariff(((by_day if 8 <= hour < 16 else by_night) + fee) * CENT, feed_in * CENT, fee * CENT)


def meters_of(name, day):
    """Return what each home draws in each hour of a day, Wh; feed-in is negative."""
    draw = random.Random(f"{name} {day}").randint
    return [
        [draw(100, 900) - peak_wh * max(6 - abs(hour - 13), 0) * draw(50, 100) // 600 for hour in range(24)]
        for peak_wh in PEAK_WH[name]
    ]


def deliver(town, day, meters_wh):
    """Put a day's readings into a market's inbox."""
    rows = [
        f"{day}T{hour:02d}:00+01:00,AT{number},{max(wh, 0) / 1_000},{max(-wh, 0) / 1_000},L1"
        for number, row in enumerate(meters_wh)
        for hour, wh in enumerate(row)
    ]
    written = town.path / f"{day}.csv"
    written.write_text("\n".join(["slot_start,home_id,load_kwh,pv_kwh,status", *rows]) + "\n")
    written.rename(town.inbox / written.name)


class Books:
    """The sums of the calculation: by utility and home, and `debts` by debtor and creditor."""

    def __init__(self):
        self.charges, self.income, self.taken_wh, self.given_wh, self.debts = (Counter() for _ in range(5))

    def add_day(self, meters, offered, plans=None):
        """Add a day by its final readings, those of the match, and each utility's session and its prices."""
        for hour in range(24):
            tariffs = {name: tariff_at(name, hour) for name in meters}
            final, first = (
                {name: [row[hour] for row in rows] for name, rows in each.items()}
                for each in (meters, offered)
            )
            rests = {name: by_hand.rest_of(tariffs[name], own) for name, own in first.items()}
            planned = {name: (session, prices[hour]) for name, (session, prices) in (plans or {}).items()}
            found = by_hand.slot(tariffs, final, offered=rests, exchange=EXCHANGE, plans=planned)
            self.debts.update(found.debts)
            for name in meters:
                for home, wh, nano, joint_wh in zip(
                    homes_of(name), final[name], found.bills[name], found.joint_wh[name], strict=True
                ):
                    (self.charges if wh > 0 else self.income)[name, home] += nano
                    (self.taken_wh if wh > 0 else self.given_wh)[name, home] += abs(joint_wh)

    def invoice_cents(self, name, home):
        """Return an invoice's total: charges, VAT and income are each rounded to cents."""
        charges, income = (
            round(Fraction(each[name, home], NANO_PER_CENT)) for each in (self.charges, self.income)
        )
        return charges + round(charges * VAT) + income
