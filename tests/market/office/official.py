"""A community that bills by the official split, and its bills as a treasurer would compute them by hand."""

from contextlib import asynccontextmanager, closing
from datetime import date, datetime

from market.office.customers.home_table import read_home_table
from market.office.homes.importing import import_homes
from market.office.invoice_runs.months import InvoiceRunContext
from market.readings.split_import import take_split_file
from market.storage.clock import ReplayClock
from market.storage.folder import Town
from market.storage.ledger import running_ledger
from market.storage.settings import OFFICIAL_TEMPLATE
from tests.market.meter_files.splits.samples import VIENNA, point_id, report_csv

INSTALLED_S = int(datetime(2025, 4, 20, 10, tzinfo=VIENNA).timestamp())

TARIFF = """\
name: Sonnenhang
source: the general meeting
currency: EUR
time_zone: Europe/Vienna
valid_from: 2025-01-01
vat_percent: 20
charges:
  - {name: Energy, part: energy, energy_from: any, cents_per_kwh: 11.5, valid_until: 2025-02-14}
  - {name: Energy, part: energy, energy_from: any, cents_per_kwh: 10.25, valid_from: 2025-02-15}
feed_in:
  - {cents_per_kwh: 8}
fixed:
  - {name: Membership, per_month: 1}
"""

UTILITY = """\
utility:
  name: EEG Sonnenhang
  address: [Hauptplatz 1, 4020 Linz]
  iban: AT611904300234573201
  creditor_id: AT61ZZZ01234567890
  vat_id: ATU12345675
  contact: kassa@sonnenhang.example
"""

HEADING = "member;metering point;direction;since;until;cents_per_kwh;name;address;iban;language\n"
MEMBERS = f"""{HEADING}\
1;{point_id(1)};CONSUMPTION;2025-01-01;;;Anna Berger;Gasse 1;DE89370400440532013000;en
1;{point_id(4)};GENERATION;2025-01-01;;;;;;
2;{point_id(2)};Verbrauch;2025-01-01;;9,99;Bernd Huber;Gasse 2;;de
3;{point_id(3)};consumption;2025-01-01;2025-02-09;;Clara Alt;Gasse 3;;en
4;{point_id(3)};consumption;2025-02-10;;;Dora Neu;Gasse 3;;en
5;{point_id(5)};generation;2025-01-01;;;Emil Bauer;Hof 5;DE02120300000000202051;en
"""
"""Anna both receives and gives, Bernd has his own price, and Dora takes Clara's flat over."""


def make_community(path, *, now_s=INSTALLED_S, changes=()):
    text = OFFICIAL_TEMPLATE.substitute(
        organisation="eeg",
        chain_id="eeg",
        time_zone="Europe/Vienna",
        tariff="tariff.yaml",
        address="127.0.0.1:0",
    )
    for old, new in changes:
        text = text.replace(old, new)
    town = Town.create(path, text, now_s=now_s)
    (path / "tariff.yaml").write_text(TARIFF)
    (path / "customers.yaml").write_text(UTILITY)
    return town


def import_members(town, text=MEMBERS, *, now_s=INSTALLED_S):
    (file := town.path / "members.csv").write_text(text)
    with closing(town.records()) as records:
        table = read_home_table(file, by_point=True)
        return import_homes(town, records, table, today=date(2025, 4, 20), now_s=now_s, apply=True)


def import_values(town, points, *, now_s=INSTALLED_S):
    (file := town.path / "report.csv").write_text(report_csv(points))
    with closing(town.records()) as records:
        return take_split_file(town, records, file, now_s=now_s)


@asynccontextmanager
async def started(town, now_s):
    """Start the program for one evening; yield its office and its ledger."""
    async with (
        running_ledger(town, ReplayClock(now_s)) as ledger,
        ledger.client(town.member("utility")) as own,
    ):
        with closing(town.records()) as records:
            yield InvoiceRunContext(town, records, own, own.acting_as(town.member("bank")), now_s), ledger
