"""Two files agree on a reading only if they differ by no more than their rounding."""

from datetime import UTC

import pytest

from market.meter_files.large.home_checks import Piece
from market.meter_files.large.joined_files import join_pieces
from market.meter_files.meter_file import read_meter_file
from tests.market.billing.samples import write_readings

MIDNIGHT_S = 1_780_272_000


def piece(folder, name, load_kwh):
    file = write_readings(folder, "2026-06-01", {"ann": (load_kwh, 0)}, name=name)
    return Piece(file, "ann", read_meter_file(file).homes)


@pytest.mark.parametrize(("load_kwh", "disputed_hours"), [(0.5004, 0), (0.501, 24), (0.55, 24)])
def test_files_that_differ_by_a_watt_hour_or_more_disagree(tmp_path, load_kwh, disputed_hours):
    pieces = [piece(tmp_path, "first.csv", 0.5), piece(tmp_path, "second.csv", load_kwh)]
    joined = join_pieces(pieces, UTC, MIDNIGHT_S)
    assert len(joined.disputed_s) == disputed_hours
