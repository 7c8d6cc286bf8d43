"""An Austrian community's first quarter, from its members to its invoices."""

from tests.market.meter_files.splits.samples import point_id
from tests.market.office.official import UTILITY, import_members, make_community

TARIFF = """\
name: Sonnenhang
source: the general meeting
currency: EUR
time_zone: Europe/Vienna
valid_from: 2024-01-01
vat_percent: 0
charges:
  - {name: Energie, part: energy, energy_from: any, cents_per_kwh: 11.5}
feed_in:
  - {cents_per_kwh: 8}
fixed:
  - {name: Mitgliedsbeitrag, per_month: 1}
meter_fees:
  - {name: Zählpunktgebühr, per_month: 0.5, direction: generation}
joining_fees:
  - {name: Beitrittsgebühr, amount: 20}
tariffs:
  - name: Sozial
    charges: [{name: Energie, part: energy, energy_from: any, cents_per_kwh: 5}]
    fixed: []
  - name: Mittag
    charges:
      - {name: Energie, part: energy, energy_from: any, cents_per_kwh: 11.5}
      - {name: Energie, part: energy, energy_from: any, cents_per_kwh: 7, hours: 10:00-16:00}
  - {name: Gewerbe, feed_in: [{cents_per_kwh: 9.25}], fixed: [], meter_fees: [], joining_fees: []}
"""
RANGES = f"{UTILITY}  invoice_prefix: RE\n  credit_note_prefix: GS\n"
SMALL = f"{RANGES}  vat_treatments:\n    - {{name: at-small-business}}\n"
IBAN = "DE02120300000000202051"
HEADING = "member;Zählpunkt;direction;since;until;Tarif;name;address;iban;language;UID;USt-Regelung;"
HEADING += "Mitgliedstarif;Beitrittsgebühr bezahlt\n"

MEMBERS = f"""{HEADING}\
1;{point_id(1)};consumption;2025-01-01;;;Anna;Gasse 1;DE89370400440532013000;de;ATU22222222;private;;ja
1;{point_id(4)};generation;2025-01-01;;;;;;;;;;
2;{point_id(2)};consumption;2024-06-01;;;Bernd;Gasse 2;;de;;;;
3;{point_id(3)};consumption;2025-02-10;;mittag;Clara;Gasse 3;;de;;;;
4;{point_id(5)};generation;2025-01-01;;;Emil;Hof 5;{IBAN};de;;at-flat-rate-13;;
5;{point_id(6)};generation;2025-01-01;;;Firma;Werk 6;{IBAN};de;ATU33333333;at-reverse-charge;Gewerbe;
"""
"""Anna has paid her joining fee to another program, and Bernd has joined before the first month."""


def make(path, members, *, utility=SMALL, changes=()):
    town = make_community(path / "eeg", changes=changes)
    (town.path / "tariff.yaml").write_text(TARIFF)
    (town.path / "customers.yaml").write_text(utility)
    assert import_members(town, members).faults == []
    return town


def change(town, home, **cells):
    result = import_members(town, f"home;{';'.join(cells)}\n{home};{';'.join(cells.values())}\n")
    return [each.sentence for each in result.faults]
