name: Smalltown Energy, household
source: Made up for the practice market. The amounts are usual ones in Austria and Germany in 2026.
currency: EUR
time_zone: Europe/Vienna
valid_from: 2026-01-01
vat_percent: 20

charges:
  - {name: Energy, part: energy, energy_from: utility, cents_per_kwh: 17.5}
  - {name: Grid usage, part: grid, energy_from: utility, cents_per_kwh: 8.0}
  - {name: Grid usage (local), part: grid, energy_from: neighbours, cents_per_kwh: 3.5}

fixed:
  - {name: Basic fee, per_month: 6.00}

feed_in:
  - {cents_per_kwh: 7.0}

tariffs:
  - name: Heat pump
    charges:
      - {name: Energy, part: energy, energy_from: utility, cents_per_kwh: 15.0}
      - {name: Energy, part: energy, energy_from: utility, cents_per_kwh: 12.0, hours: "22:00-06:00"}
      - {name: Grid usage, part: grid, energy_from: utility, cents_per_kwh: 6.0}
      - {name: Grid usage (local), part: grid, energy_from: neighbours, cents_per_kwh: 2.6}
  - name: Old roof
    shares: false
    feed_in:
      - {cents_per_kwh: 28.74}
