"""A replay can leave out the batteries and live data that a utility's customers do not have."""

import csv
import json
import subprocess
import sys
from contextlib import closing

import numpy as np
import pytest

from market.households.consent import Purpose
from market.households.household import HomeBattery
from market.households.readings import Source
from market.meter_files.tables.table import NotMeasured
from market.simulation.replay.town import open_town
from market.storage.folder import Town
from tests.market.simulation.replay.days import TARIFF, write_days

CHARGES = """charges:
  - {name: Energy, part: energy, energy_from: utility, cents_per_kwh: 18}
  - {name: Grid, part: grid, energy_from: utility, cents_per_kwh: 7}
  - {name: Local grid, part: grid, energy_from: neighbours, cents_per_kwh: 3}
  - {name: Duty, part: duty, energy_from: utility, cents_per_kwh: 2}
feed_in:
  - {cents_per_kwh: 6}
"""


@pytest.fixture
def data(tmp_path):
    folder = write_days(tmp_path / "data", days=10)
    (folder / "tariff.yaml").write_text(TARIFF.partition("charges:")[0] + CHARGES)
    return folder


def replay_one_day(data, kind):
    files = ["--data", data, "--tariff", data / "tariff.yaml", "--to", data / "town"]
    options = ["--days", "1", "--kind", kind, "--battery-kwh", "0", "--meter-only", "--json"]
    done = subprocess.run(
        [sys.executable, "-m", "wattloom", "market", "replay", *files, *options],
        capture_output=True,
        check=False,
    )
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)


def opened(data, **options):
    return open_town(data / "town", data, tariff=str(data / "tariff.yaml"), most_homes=3, **options)


def test_bills_and_losses_equal_those_by_the_meters_and_the_tariff(data):
    rows = csv.reader((data / "homes.csv").read_text().splitlines())
    net_kwh = [float(load) - float(sun) for start, _, load, sun in rows if start.startswith("2024-06-09")]
    import_kwh = np.maximum(net_kwh, 0).reshape(3, 24).sum(axis=0)
    export_kwh = -np.minimum(net_kwh, 0).reshape(3, 24).sum(axis=0)
    shared_kwh = np.minimum(import_kwh, export_kwh).sum()
    expected = {
        "alone": 0.27 * import_kwh.sum() - 0.06 * export_kwh.sum(),
        "saved": 0.18 * shared_kwh,
        "utility_loss": 0.12 * shared_kwh,
        "grid_loss": 0.04 * shared_kwh,
        "tax_loss": 0.02 * shared_kwh,
    }
    result = replay_one_day(data, "sharing")
    assert {name: result[name] for name in expected} == pytest.approx(expected, abs=0.006)


def test_agents_trade_from_meter_readings_alone(data):
    assert replay_one_day(data, "peer-to-peer")["saved"] > 0.5
    with closing(Town(data / "town").records()) as records:
        assert records.readings(0, 2**40, source=Source.LIVE) == {}


def test_a_home_with_a_battery_keeps_its_live_data(data):
    with closing(opened(data, days=1, battery_kwh=8, meter_only=True).town.records()) as records:
        homes = records.households()
    assert [home.battery for home in homes] == [HomeBattery(capacity_kwh=8, power_kw=4), None, None]
    assert [home.allows(Purpose.DEVICES) for home in homes] == [True, False, False]


@pytest.mark.parametrize(("missing_hour", "fitting_days"), [("none", 2), ("2024-06-10T23", 1)])
def test_a_file_that_is_too_short_says_how_many_days_fit(data, missing_hour, fitting_days):
    rows = (data / "homes.csv").read_text().splitlines(keepends=True)
    (data / "homes.csv").write_text("".join(row for row in rows if not row.startswith(missing_hour)))
    with pytest.raises(NotMeasured, match=f"the most that fits is --days {fitting_days}$"):
        opened(data, days=30)
    assert opened(data, days=fitting_days).days == fitting_days
