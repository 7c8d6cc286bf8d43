name: A second utility's example
source: Made up for generated homes, so that two utilities on one ledger have different prices.
currency: EUR
time_zone: "+02:00"
valid_from: 2026-01-01
vat_percent: 20

charges:
  - {name: Energy and grid, part: energy, energy_from: utility, cents_per_kwh: 27.0}
  - {name: Energy and grid, part: energy, energy_from: utility, cents_per_kwh: 19.0, hours: "22:00-06:00"}
  - {name: Grid usage, part: grid, energy_from: neighbours, cents_per_kwh: 3.0}

feed_in:
  - {cents_per_kwh: 8.0}
