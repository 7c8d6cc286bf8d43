"""A market with three tariffs, and its prices written out again in plain numbers."""

import numpy as np

TARIFFS = """\
name: Town
source: made up for tests
currency: EUR
time_zone: "+01:00"
valid_from: 2024-01-01
vat_percent: 20
spot: {prices: prices.csv, fallback_cents_per_kwh: 10}
charges:
  - {name: Energy, part: energy, energy_from: utility, cents_per_kwh: 20}
  - {name: Grid, part: grid, energy_from: utility, cents_per_kwh: 9}
  - {name: Local grid, part: grid, energy_from: neighbours, cents_per_kwh: 3}
feed_in: [{cents_per_kwh: 8.03}]
fixed: [{name: Standing charge, per_month: 9}]
tariffs:
  - name: Heat pump
    charges:
      - {name: Energy, part: energy, energy_from: utility, cents_per_kwh: 17}
      - {name: Energy, part: energy, energy_from: utility, cents_per_kwh: 13, hours: "22:00-06:00"}
      - {name: Grid, part: grid, energy_from: utility, cents_per_kwh: 5}
      - {name: Local grid, part: grid, energy_from: neighbours, cents_per_kwh: 1.5}
    peak: [{name: Power, per_kw_month: 2}]
    fixed: []
  - name: Dynamic
    shares: false
    charges:
      - {name: Energy, part: energy, energy_from: utility, spot_factor: 1, cents_per_kwh: 2}
      - {name: Grid, part: grid, energy_from: utility, cents_per_kwh: 9}
      - {name: Local grid, part: grid, energy_from: neighbours, cents_per_kwh: 3}
"""
DYNAMIC_INSIDE = TARIFFS.replace("shares: false", "shares: true")
BY_DEFAULT = TARIFFS.replace("    shares: false\n", "")

HOURS = np.arange(24)
IS_NIGHT = (HOURS >= 22) | (HOURS < 6)
SPOT_CENTS = np.array([9.0] * 10 + [4, -3, -8, 1, 5] + [14.0] * 9)

ENERGY_CENTS = {"": np.full(24, 20.0), "Heat pump": np.where(IS_NIGHT, 13.0, 17.0), "Dynamic": SPOT_CENTS + 2}
GRID_CENTS = {"": 9, "Heat pump": 5, "Dynamic": 9}
FEE_CENTS = {"": 3, "Heat pump": 1.5, "Dynamic": 3}
FEED_IN_CENTS = 8.03


def supply_cents(name):
    """Return what a neighbour's kWh is worth to a home on a tariff in each hour: its price less its fee."""
    return ENERGY_CENTS[name] + GRID_CENTS[name] - FEE_CENTS[name]


def energy_cents(name, feed_in_cents, metered_kwh):
    """Return what each hour's energy costs by a tariff alone, without VAT."""
    drawn_cents = ENERGY_CENTS[name] + GRID_CENTS[name]
    return metered_kwh * np.where(metered_kwh > 0, drawn_cents, feed_in_cents)
