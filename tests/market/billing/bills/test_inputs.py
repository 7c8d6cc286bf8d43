from dataclasses import replace
from datetime import UTC, date

import numpy as np
import pytest

from market.billing.bills.inputs import per_slot, read_split, two_way_wh
from market.billing.bills.key import BillingError
from market.communities.measurements import MeasuredHome, read_homes
from market.data.tables.table import DataError
from market.holds.declarations import PrivateTrade
from tests.market.billing.samples import write_readings

SLOTS = range(0, 3_600, 900)


def trade(party_id, energy_wh, starts_at_s, ends_at_s):
    return PrivateTrade(
        party_id=party_id,
        commitment_id="00" * 32,
        purse="north." + "00" * 32,
        partner="north",
        term=1,
        energy_wh=energy_wh,
        starts_at_s=starts_at_s,
        ends_at_s=ends_at_s,
    )


def test_a_trade_flows_evenly_over_its_time_and_no_watt_hour_is_lost():
    told = [trade("n.a", 1_001, 450, 2_250), trade("n.b", -1_001, 450, 2_250), trade("n.x", 5, 0, 900)]
    assert per_slot(told, ["n.a", "n.b"], SLOTS).tolist() == [[250, 500, 251, 0], [-250, -500, -251, 0]]


def test_what_flows_outside_the_period_belongs_to_another():
    told = [trade("n.a", 1_000, 2_700, 4_500)]
    assert per_slot(told, ["n.a"], SLOTS).tolist() == [[0, 0, 0, 500]]
    assert per_slot(told, ["n.a"], range(3_600, 7_200, 900)).tolist() == [[500, 0, 0, 0]]


def test_the_energy_that_both_registers_count_is_the_smaller_of_import_and_export():
    home = MeasuredHome("ann", load_kwh=np.array([0.3, 0.1]), pv_kwh=np.array([0.2, 0.5]), has_registers=True)
    assert two_way_wh(home).tolist() == [200, 100]


@pytest.fixture
def measured(tmp_path):
    file = write_readings(tmp_path, "2026-06-01", {"ann": (1, 0), "bob": (1, 0)})
    return read_homes(file, day=date(2026, 6, 1), days=1, zone=UTC)


def write_split(folder, **rows):
    return write_readings(folder, "2026-06-01", rows, name="split.csv")


def test_a_split_must_have_the_slots_of_the_readings(tmp_path, measured):
    file = write_split(tmp_path, ann=(0.5, 0), bob=(0.5, 0))
    with pytest.raises(BillingError, match="has slots of 3600 s, the readings have 900 s"):
        read_split(file, replace(measured, slot_s=900))


def test_a_split_must_name_every_home(tmp_path, measured):
    with pytest.raises(BillingError, match="lacks bob"):
        read_split(write_split(tmp_path, ann=(0.5, 0)), measured)


def test_a_fault_in_a_homes_split_is_reported_as_that_fault(tmp_path, measured):
    file = write_split(tmp_path, ann=(0.5, 0), bob=(0.5, 0))
    file.write_text(file.read_text().replace("T12:00Z,bob,0.5,", "T12:00Z,bob,half,"))
    with pytest.raises(DataError, match="'half' is not a number"):
        read_split(file, measured)
