"""The real `wattloom market serve` bills homes under a spot tariff, while libfaketime moves its clock.

With HOMES_CSV, the test of a month takes measured homes: hourly rows of slot_start, home_id, load_kwh and
pv_kwh, for 39 days or more. Their dates do not matter.
"""

import csv
import json
import os
import subprocess
import sys
from collections import defaultdict
from contextlib import closing, contextmanager
from datetime import datetime, time, timedelta
from fractions import Fraction
from pathlib import Path

import pytest

from market.read_model.views import Views
from market.service.views import open_views
from market.storage.agenda import WAITS, Duty
from market.storage.folder import Town
from tests.market.billing.papers import table_rows
from tests.market.commands.market.support import COMMANDS, DAY, LAST, ZONE, FakeClock
from tests.market.service.by_hand import Hour, invoice_cents
from tests.market.service.duties.invoiced_month import CUSTOMERS
from tests.market.simulation.replay.days import write_days
from tests.network.waiting import wait_for
from wattloom.ports import free_address

HISTORY_DAYS, NANO_PER_CENT = 8, 10**7

TARIFF = """\
name: Spot
source: made up for this test
currency: EUR
time_zone: "+01:00"
valid_from: 2025-01-01
vat_percent: 20
spot: {prices: prices.csv, fallback_cents_per_kwh: 10}
charges:
  - {name: Energy, part: energy, energy_from: utility, spot_factor: 1.03, cents_per_kwh: 1.5}
  - {name: Grid, part: grid, energy_from: utility, cents_per_kwh: 7}
  - {name: Local grid, part: grid, energy_from: neighbours, cents_per_kwh: 3}
  - {name: Duty, part: duty, energy_from: any, cents_per_kwh: 1.5}
feed_in:
  - {spot_factor: 1, cents_per_kwh: -1}
fixed:
  - {name: Meter, per_day: 0.08}
"""


def eur_per_mwh(at):
    """Return a spot price: negative at noon, and on every third day so low that sharing gains nothing."""
    if 11 <= at.hour < 14:
        return -2_400 if at.day % 3 == 0 and at.hour == 12 else -20 - 4 * at.day - at.hour
    return 60 + at.day + (110 if 17 <= at.hour < 21 else 2 * at.hour)


def hours_of(first, days):
    return [datetime.combine(first, time(), ZONE) + timedelta(hours=hour) for hour in range(24 * days)]


def read_homes(file):
    """Return each home's load and sun in each hour, whole Wh."""
    found = defaultdict(list)
    with file.open() as rows:
        for row in csv.DictReader(rows):
            found[row["home_id"]].append([round(1_000 * float(row[name])) for name in ("load_kwh", "pv_kwh")])
    return list(found.values())


def make_town(folder, clock, homes, first):
    (folder / "spot.yaml").write_text(TARIFF)
    prices = [
        f"{at.isoformat()},{eur_per_mwh(at)}\n" for at in hours_of(first - DAY, (LAST - first).days + 6)
    ]
    (folder / "prices.csv").write_text("".join(["start,eur_per_mwh\n", *prices]))
    since = first - HISTORY_DAYS * DAY
    lines = [f"market add-home town h{home} --since {since}" for home in range(homes)]
    made = subprocess.run(
        [sys.executable, "-c", COMMANDS, "market init town --time-zone +01:00 --tariff spot.yaml", *lines],
        cwd=folder,
        env=clock.environment,
        capture_output=True,
        text=True,
        check=False,
    )
    assert made.returncode == 0, made.stderr
    town, text = folder / "town", (folder / "town/market.toml").read_text()
    for old, new in (
        ("minutes = 15", "minutes = 60"),
        ("_on = 5", "_on = 2"),
        ("127.0.0.1:7460", free_address()),
    ):
        text = text.replace(old, new)
    (town / "market.toml").write_text(text)
    (folder / "prices.csv").replace(town / "prices.csv")
    named = [f"  h{home}: {{name: Home {home}, since: {first}}}\n" for home in range(homes)]
    (town / "customers.yaml").write_text("".join([CUSTOMERS.partition("  ann:")[0], *named]))
    return Town(town)


def hand_in(town, homes, hours, since):
    """Put the meters' file of some hours into the inbox."""
    rows = ["slot_start,home_id,load_kwh,pv_kwh\n"]
    for number, home in enumerate(homes):
        for at in hours:
            load_wh, sun_wh = home[(at - since) // timedelta(hours=1)]
            rows.append(f"{at.isoformat()},h{number},{load_wh / 1_000},{sun_wh / 1_000}\n")
    (town.inbox / "next.part").write_text("".join(rows))
    (town.inbox / "next.part").replace(town.inbox / f"{hours[0]:%Y-%m-%d}.csv")


@contextmanager
def serving(town, clock):
    """Run the service; yield a function that sets its clock, and waits until it has done a duty of then."""
    command, log = [sys.executable, "-c", COMMANDS, f"market serve '{town.path}'"], town.path.parent / "log"
    with (
        log.open("w") as said,
        subprocess.Popen(command, env=clock.environment, stdout=said, stderr=said) as server,
        closing(town.records()) as records,
    ):

        def runs():
            assert server.poll() is None, log.read_text()
            return True

        def is_done(at):
            last = records.last_entry()
            return last is not None and last.at_s >= at.timestamp()

        def live_until(day, hour):
            at = datetime.combine(day, time(hour), ZONE)
            clock.set(at + timedelta(minutes=1))
            wait_for(lambda: runs() and is_done(at), f"the service has reached {at}")

        try:
            wait_for(lambda: runs() and "duties begin" in log.read_text(), "the service has started")
            yield live_until
        finally:
            server.terminate()


def by_hand(views, homes, day, since):
    """Return a day's hours; of the ledger they take the session's dual variable alone."""
    hours = hours_of(day, 1)
    [session] = views.sessions(int(hours[0].timestamp()), int(hours[-1].timestamp()))
    found = []
    for at, dual in zip(hours, session.prices_nano_per_wh, strict=True):
        spot = Fraction(eur_per_mwh(at), 10)
        meters = [
            Fraction(load - sun, 1_000)
            for load, sun in (home[(at - since) // timedelta(hours=1)] for home in homes)
        ]
        found.append(
            Hour(spot * Fraction("1.03") + 10, spot - 1, Fraction("4.5"), Fraction(dual, 10_000), meters)
        )
    return found


def serve(folder, homes, *, days):
    """Let the service live through the last days of a month, and on until it has written their invoices."""
    first, clock = LAST - (days - 1) * DAY, FakeClock(folder / "clock")
    [since, *_] = history = hours_of(first - HISTORY_DAYS * DAY, HISTORY_DAYS)
    clock.set(datetime.combine(first - DAY, time(6), ZONE))
    town = make_town(folder, clock, len(homes), first)
    hand_in(town, homes, history[:-24], since)
    with serving(town, clock) as live_until:
        for day in (first + ahead * DAY for ahead in range(-1, days + 2)):
            if first <= day <= LAST + DAY:
                hand_in(town, homes, hours_of(day - DAY, 1), since)
            live_until(day, 14)
        with closing(town.records()) as records:
            wait_for(lambda: records.last_of(Duty.INVOICES).outcome != WAITS, "the invoices are written")
    return town


def check_bills(town, homes, *, days):
    """Compare each day's bills with the tariff, with sharing alone, and with `by_hand`; return all hours."""
    first = LAST - (days - 1) * DAY
    since = datetime.combine(first - HISTORY_DAYS * DAY, time(), ZONE)
    with closing(town.records()) as records:
        journal = records.journal(10 * days, without=Duty.SLOT)
    unread = (Duty.BILL, town.settings.slots_of(LAST + DAY).start)  # nobody hands in the day after the month
    assert [(each.duty, each.subject_s) for each in journal if each.outcome != "done"] == [unread]
    month = []
    with closing(open_views(town)) as database:
        for day in (first + ahead * DAY for ahead in range(days)):
            hours, start_s = by_hand(Views(database), homes, day, since), town.settings.slots_of(day).start
            bills = [
                Views(database).last_bill(f"town.h{home}", start_s, start_s + 1) for home in range(len(homes))
            ]
            paid = [Fraction(bill.amount_nano, NANO_PER_CENT) for bill in bills]
            tariff = [sum(hour.tariff(hour.meters[home]) for hour in hours) for home in range(len(homes))]
            for home, cents in enumerate(paid):
                assert cents <= tariff[home]
                assert abs(cents - sum(hour.cost(home) for hour in hours)) < 0.01
            assert abs(sum(tariff) - sum(paid) - sum(hour.saving() for hour in hours)) < 0.001
            month += hours
    assert any(hour.buy < 0 and hour.sides()[2] for hour in month)
    return month


def check_invoices(town, month, homes):
    issued = [json.loads(file.read_text()) for file in (town.path / "invoices/issued").iterdir()]
    assert len(issued) == homes
    for each in issued:
        home, invoice = int(each["party_id"].removeprefix("town.h")), each["invoice"]
        total_cents = invoice["net_cents"] + invoice["vat_cents"] + invoice["income_cents"]
        assert total_cents == invoice_cents(month, home, fixed_cents=8 * len(month) // 24, vat_percent=20)
        [table] = town.path.glob(f"invoices/*/h{home}-*.csv.gz")
        for row, hour in zip(table_rows(table), month, strict=True):
            flows = [
                Fraction(row[f"{way}_kwh"])
                for way in ("from_utility", "from_neighbours", "to_utility", "to_neighbours")
            ]
            assert (sum(flows[:2]), sum(flows[2:])) == (max(hour.meters[home], 0), max(-hour.meters[home], 0))


@pytest.mark.long
def test_serve_bills_some_days_as_an_independent_calculation_does(tmp_path):
    homes = read_homes(write_days(tmp_path / "data", days=HISTORY_DAYS + 2) / "homes.csv")
    town = serve(tmp_path, homes, days=2)
    check_invoices(town, check_bills(town, homes, days=2), len(homes))


@pytest.mark.long
def test_serve_bills_a_month_as_an_independent_calculation_does(tmp_path):
    file = os.environ.get("HOMES_CSV") or write_days(tmp_path / "data", days=HISTORY_DAYS + 31) / "homes.csv"
    homes = read_homes(Path(file))
    town = serve(tmp_path, homes, days=31)
    check_invoices(town, check_bills(town, homes, days=31), len(homes))
