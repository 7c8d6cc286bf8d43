"""A meter's import and export that arrive in separate tables."""

from contextlib import closing

import pytest

from market.readings.day_readings import readings_of
from market.readings.file_import import take_file
from tests.market.service.town import FIRST, make_town


@pytest.fixture
def market(tmp_path):
    town = make_town(tmp_path / "town")
    with closing(town.records()) as records:
        yield town, records


def take(market, column, noon_kwh, **options):
    rows = [f"{FIRST}T{hour:02d}:00+01:00,AT1,{noon_kwh * (hour == 12)}" for hour in range(24)]
    file = market[0].path.parent / "meter.csv"
    file.write_text("\n".join([f"slot_start,home_id,{column}", *rows]) + "\n")
    return take_file(*market, file, **options)


def import_and_export_wh(reading):
    net_wh, two_way_wh = reading.net_wh[12], reading.two_way_or_zero_wh[12]
    return max(net_wh, 0) + two_way_wh, max(-net_wh, 0) + two_way_wh


def stored_wh(market):
    return import_and_export_wh(readings_of(*market, FIRST).known["ann"])


@pytest.mark.parametrize(
    ("tables", "expected_wh"),
    [
        ([("import_kwh", 5), ("export_kwh", 1)], (5_000, 1_000)),
        ([("export_kwh", 1), ("import_kwh", 5)], (5_000, 1_000)),
        ([("Einspeisung kWh", 6), ("Verbrauch kWh", 5)], (5_000, 6_000)),
        ([("import_kwh", 5), ("export_kwh", 1), ("export_kwh", 1)], (5_000, 1_000)),
        ([("import_kwh", 5), ("export_kwh", 1), ("import_kwh", 2)], (2_000, 1_000)),
        ([("import_kwh", 5), ("export_kwh", 1), ("export_kwh", 0)], (5_000, 0)),
        ([("import_kwh", 5), ("export_kwh", 5)], (0, 5_000)),
        ([("export_kwh", 1), ("load_kwh", 5)], (5_000, 0)),
        ([("export_kwh", 1), ("net consumption kWh", 5)], (5_000, 0)),
    ],
    ids=["export", "import", "German", "repeated", "corrected", "zero", "read again", "no panels", "net"],
)
def test_a_table_with_one_direction_keeps_the_other(market, tables, expected_wh):
    for column, noon_kwh in tables:
        assert take(market, column, noon_kwh).left_out == []
    assert stored_wh(market) == expected_wh


def test_an_old_table_adds_a_direction_but_undoes_no_correction(market):
    take(market, "import_kwh", 5)
    take(market, "export_kwh", 1, replaces=False)
    take(market, "export_kwh", 2, replaces=False)
    assert stored_wh(market) == (5_000, 1_000)


def test_an_export_does_not_end_the_hold_of_an_import(market):
    take(market, "import_kwh", 90)
    take(market, "export_kwh", 1)
    assert [import_and_export_wh(each.reading) for each in market[1].held_days()] == [(90_000, 1_000)]


def test_generation_that_may_be_behind_the_meter_erases_no_import(market):
    take(market, "import_kwh", 5)
    assert "would erase the other" in str(take(market, "Generation kWh", 1).left_out[0])
    assert stored_wh(market) == (5_000, 0)
