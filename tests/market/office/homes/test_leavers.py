"""Short rows that end a metering point, and cells with several e-mail addresses."""

from contextlib import closing
from datetime import date

import pytest

from market.office.cells import BadCells
from market.office.customers.customer_cells import customer_from
from tests.market.meter_files.splits.samples import point_id
from tests.market.office.official import HEADING, import_members, make_community

LAST = date(2025, 3, 10)


@pytest.fixture
def town(tmp_path):
    made = make_community(tmp_path / "eeg")
    import_members(made)
    return made


def stored(town):
    with closing(town.records()) as records:
        points = [each for own in records.points().values() for each in own]
        return {
            (e.point, e.direction, e.since): (e.until, e.cents_per_kwh) for e in points
        }, records.customers()


def test_a_row_with_the_last_day_ends_its_metering_point_and_changes_nothing_else(town):
    import_members(
        town, f"{HEADING};{point_id(5)};consumption;2025-02-01;;;Emil Bauer;Hof 5;DE02120300000000202051;en"
    )
    points, customers = stored(town)
    for text in (
        f"Zählpunkt;Ende\n{point_id(3)};10.03.2025\n{point_id(5)};10.03.2025",  # Dora's, and both of Emil's
        f"{HEADING};{point_id(2)};;;2025-03-10;;Bernd Huber;;;",
        f"meter,direction,until\n{point_id(4)},Erzeugung,2025-03-10",
    ):
        assert import_members(town, text).is_applied
    ended = {key: (until or LAST, price) for key, (until, price) in points.items() if key[0] != point_id(1)}
    assert stored(town) == (points | ended, customers)
    with closing(town.records()) as records:
        assert [each.until for each in records.households()] == [None, LAST, date(2025, 2, 9), LAST, LAST]


def test_a_short_row_that_is_unclear_is_refused(town):
    import_members(
        town, f"meter;direction;since;cents_per_kwh;home\n{point_id(2)};consumption;2025-04-01;8;home0002"
    )
    before = stored(town)
    for row, words in (
        (f"{point_id(9)};2025-03-10;", "no member has this metering point"),
        (f"{point_id(1)};2024-03-10;", "no member has this metering point"),
        (f"{point_id(1)};2025-03-10;Nina Neu", "and other details"),
        (f"{point_id(2)};2025-03-10;", "again from 2025-04-01"),
        (f"{point_id(1)};soon;", "soon"),
    ):
        [fault] = import_members(town, f"meter;until;name\n{row}").faults
        assert words in fault.sentence
    assert stored(town) == before


def test_the_first_of_several_addresses_is_imported_with_a_warning(town):
    row = f'{point_id(7)};consumption;2025-03-01;Eva;Weg 1;"eva@müller.example; max@example.org"'
    result = import_members(town, f"meter;direction;since;name;address;email\n{row}")
    assert [each.sentence for each in result.warnings if each.line] == [
        "has several addresses; e-mail goes only to eva@müller.example"
    ]
    assert stored(town)[1][result.new[0].home].email == "eva@müller.example"


@pytest.mark.parametrize("cell", ["eva@example.org, max", "eva maria@example.org", ";", "eva@-ü.example"])
def test_a_cell_with_anything_but_addresses_is_refused(cell):
    with pytest.raises(BadCells, match="is no e-mail address"):
        customer_from({"name": "Eva", "email": cell})
