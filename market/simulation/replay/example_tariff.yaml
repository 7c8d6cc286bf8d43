name: An example with three prices a day
source: Made up for generated homes. The amounts are usual ones in Austria and Germany in 2026.
currency: EUR
time_zone: "+02:00"
valid_from: 2026-01-01
vat_percent: 20

charges:
  - {name: Energy and grid, part: energy, energy_from: utility, cents_per_kwh: 24.0}
  - {name: Energy and grid, part: energy, energy_from: utility, cents_per_kwh: 16.0, hours: "22:00-06:00"}
  - {name: Energy and grid, part: energy, energy_from: utility, cents_per_kwh: 36.0, hours: "17:00-21:00"}
  - {name: Grid usage, part: grid, energy_from: neighbours, cents_per_kwh: 4.5}

feed_in:
  - {cents_per_kwh: 7.0}
