"""Files with the official split: other communities', single series, and formats that are not read."""

import zlib
from contextlib import closing
from datetime import UTC, date, datetime
from itertools import permutations

import numpy as np
import pytest
from msgspec.structs import replace
from sqlalchemy import delete

from market.meter_files.meter_file import read_meter_file
from market.meter_files.tables.table import DataError
from market.readings.inbox import hand_in
from market.storage.records.points import PointValues
from market.storage.records.tables import point_communities, point_values
from tests.market.meter_files.splits import samples
from tests.market.meter_files.splits.samples import metering_data, point_id, sdat
from tests.market.office.official import import_members, make_community

OURS, OTHER = samples.COMMUNITY, "AT00999900000CC200999000000000002"
TOTAL, SHARE, REST = "8716867000030", "2404050010123", "2404050010124"


@pytest.fixture(scope="module")
def opened(tmp_path_factory):
    town = make_community(tmp_path_factory.mktemp("split") / "eeg")
    import_members(town)
    with closing(town.records()) as records:
        yield town, records, town.settings


@pytest.fixture
def market(opened):
    town, records, town.settings = opened
    forget(records, point_values, point_communities)
    for file in town.inbox.glob("done/*"):
        file.unlink()
    return town, records


def forget(records, *tables):
    with records._database.writing() as connection:
        for table in tables:
            connection.execute(delete(table))


def choose(town, communities):
    town.settings = replace(town.settings, readings=replace(town.settings.readings, communities=communities))


def record(community, kwh, *, day=date(2025, 3, 3), made=10):
    """Return a day on which the first member gets `kwh` in one quarter hour."""
    point = samples.Point(point_id(1), "", "CONSUMPTION", samples.quarter_hours(day, 1)[:1], {}, ["L1"])
    point.series = {"G.01": [9 * 10**6], "G.03": [kwh * 10**6]}
    return samples.consumption_record(point, created=f"2025-05-{made}T06:00:00Z").replace(OURS, community)


def said(market, text):
    imported = hand_in(*market, "file.xml", text.encode())
    return " ".join([*(f"refused: {each}" for each in imported.left_out), *map(str, imported.warnings)])


def stored_kwh(records, row="shared_milli_wh"):
    months = (values for month in records.value_months() for _, values in records.point_values(month))
    return sum(int(getattr(each, row).clip(0).sum()) for each in months) / 10**6


@pytest.mark.parametrize("day", [date(2025, 3, 3), date(2025, 4, 3)])
def test_a_new_market_refuses_another_community_than_that_of_its_first_file(market, day):
    assert said(market, record(OURS, 1)) == ""
    refusal = f"refused: file.xml: is of the community {OTHER}, but this market has the files of {OURS}"
    assert said(market, record(OTHER, 4, day=day, made=11)).startswith(refusal)
    assert stored_kwh(market[1]) == 1
    assert said(market, record(OURS, 2, made=12)) == ""
    assert stored_kwh(market[1]) == 2


def test_listing_the_right_community_undoes_a_wrong_first_file(market):
    said(market, record(OTHER, 4, made=20))
    said(market, record(OTHER, 4, day=date(2025, 3, 4), made=20))
    assert "list your IDs as communities" in said(market, record(OURS, 1))
    choose(market[0], (OURS,))
    assert "replaces whole months" in said(market, record(OURS, 1))
    assert stored_kwh(market[1]) == 1
    assert said(market, record(OTHER, 4, made=21))[:7] == "refused"


@pytest.mark.parametrize("day", [date(2025, 3, 3), date(2025, 3, 4), date(2025, 4, 3)])
def test_an_upgraded_market_takes_its_own_file_even_after_another_communitys(market, day):
    choose(market[0], None)
    said(market, record(OURS, 1))
    forget(market[1], point_communities)  # as an earlier release has left it
    warning = said(market, record(OTHER, 4, day=day, made=11))
    assert ("earlier files may be of another" in warning) == (day == date(2025, 3, 3))
    assert "refused" not in said(market, record(OURS, 2, day=day, made=12))
    assert stored_kwh(market[1]) == (2 if day == date(2025, 3, 3) else 3)


@pytest.mark.parametrize(
    ("second", "kwh"), [(OTHER, 1), (OURS, 4 + 2)], ids=["foreign file", "own correction"]
)
def test_listing_its_community_lets_an_upgraded_market_undo_only_a_foreign_file(market, second, kwh):
    choose(market[0], None)
    said(market, record(OURS, 1))
    said(market, record(OURS, 2, day=date(2025, 3, 4)))
    forget(market[1], point_communities)
    assert "earlier files may be of another" in said(market, record(second, 4, made=20))
    said(market, record(OURS, 1))
    choose(market[0], (OURS,))
    assert ("replaces whole months" in said(market, record(OURS, 1))) == (second == OTHER)
    assert stored_kwh(market[1]) == kwh
    assert "replaces whole months" not in said(market, record(OURS, 2, day=date(2025, 3, 4)))


def test_an_upgraded_market_learns_its_community_and_may_have_a_second(market):
    choose(market[0], None)
    said(market, record(OURS, 1))
    forget(market[1], point_communities)
    assert said(market, record(OURS, 2, day=date(2025, 3, 4))) == ""
    assert said(market, record(OTHER, 4, made=11)).startswith("refused")
    warning = said(market, record(OTHER, 4).replace(point_id(1), point_id(2)))
    assert warning.startswith(f"file.xml: is of the community {OTHER}, and")
    assert stored_kwh(market[1]) == 7


def test_a_second_listed_community_cannot_replace_the_share_of_the_first(market):
    choose(market[0], (OURS, OTHER))
    said(market, record(OURS, 1))
    refusal = said(market, record(OTHER, 4, made=11))
    assert refusal.startswith(f"refused: file.xml: would replace the shares that the community {OURS}")
    assert f"{point_id(1)} (consumption) in 2025-03" in refusal
    assert stored_kwh(market[1]) == 1


def test_a_point_may_change_between_listed_communities_and_each_corrects_only_its_own_days(market):
    choose(market[0], (OURS, OTHER))
    later = date(2025, 3, 20)
    for community, kwh, day, made in (
        (OURS, 1, date(2025, 3, 3), 10),
        (OTHER, 10, later, 11),
        (OURS, 2, date(2025, 3, 3), 12),
        (OTHER, 20, later, 13),
    ):
        assert said(market, record(community, kwh, day=day, made=made)) == ""
    assert said(market, record(OURS, 5, day=later, made=14)).startswith("refused")
    assert said(market, record(OTHER, 5, made=14)).startswith("refused")
    assert stored_kwh(market[1]) == 2 + 20


def share(community, day, kwh, *, made, is_cancelled=False):
    data = metering_data(point_id(1), datetime(2025, 3, day, tzinfo=UTC), [kwh], product=SHARE)
    named = f"<rsm:Community><rsm:CommunityID>{community}</rsm:CommunityID></rsm:Community><rsm:Product>"
    created = f"2025-05-{made}T06:00:00Z"
    return sdat(data.replace("<rsm:Product>", named), created=created, status=1 if is_cancelled else 9)


@pytest.mark.parametrize("made", [10, 13])
@pytest.mark.parametrize("first", ["A", "B", "C"])
def test_a_cancelled_share_belongs_to_the_next_community_even_if_its_file_is_older(market, first, made):
    choose(market[0], ("A", "B", "C"))
    assert said(market, share(first, 3, 1, made=10)) == ""
    assert said(market, share("B", 20, 10, made=11)) == ""
    assert said(market, share("A", 20, 2, made=made)).startswith("refused")
    assert "are cancelled" in said(market, share("B", 20, 10, made=12, is_cancelled=True))
    assert "stay" in said(market, share("B", 20, 10, made=11))
    assert stored_kwh(market[1]) == 1

    assert said(market, share("A", 20, 2, made=made)) == ""
    assert stored_kwh(market[1]) == 1 + 2
    assert said(market, share("A", 20, 3, made=14)) == ""
    assert said(market, share("B", 20, 7, made=15)).startswith("refused")
    assert said(market, share("B", 20, 7, made=15, is_cancelled=True)).startswith("refused")
    assert stored_kwh(market[1]) == 1 + 3


def test_importing_old_files_again_names_a_month_that_an_earlier_release_has_overwritten(market):
    choose(market[0], (OTHER,))
    said(market, record(OTHER, 4, made=11))  # an earlier release has kept only this share and this ID
    choose(market[0], (OURS, OTHER))
    assert "in 2025-03" in said(market, record(OURS, 1))
    choose(market[0], (OURS,))
    assert "replaces whole months" in said(market, record(OURS, 1))
    assert stored_kwh(market[1]) == 1


def test_files_of_one_series_each_give_the_newest_values_in_any_order(market):
    def series(product, kwh, hour):
        data = metering_data(point_id(1), datetime(2025, 3, 3, tzinfo=UTC), [kwh] * 4, product=product)
        return sdat(data, created=f"2025-03-04T0{hour}:00:00Z")

    files = series(TOTAL, 1, 5), series(TOTAL, 2, 6), series(SHARE, 0.5, 4), series(REST, 1.5, 7)
    for order in permutations(files):
        forget(market[1], point_values)
        assert [said(market, each) for each in order] == [""] * 4
        assert (stored_kwh(market[1]), stored_kwh(market[1], "measured_milli_wh")) == (2, 8)


def test_values_that_an_earlier_release_has_stored_are_read():
    rows = np.arange(5 * 6, dtype="<i8").reshape(5, 6)
    values = PointValues.unpack(zlib.compress(rows.tobytes(), level=1))
    assert np.array_equal(PointValues.unpack(values.pack()), [*rows, rows[-1]])


@pytest.mark.parametrize(
    ("text", "name"),
    [
        (
            "Datum;Cas od;Cas do;IN-859182400000000035-O;OUT-859182400000000035-O\n1.3.2025;00:00;00:15;-1;0",
            "Czech EDC",
        ),
        ('"Booking Date","Partner Name","Amount (EUR)"\n2025-03-03,Anna,12.00', "a bank statement (CSV)"),
        (":20:MARCH\n:25:1234\n:60F:C250301EUR0,00", "a bank statement (MT940)"),
    ],
)
def test_a_file_of_another_format_is_named_by_its_content(market, tmp_path, text, name):
    assert name in said(market, text)
    (file := tmp_path / "data.txt").write_text(text, encoding="utf-8-sig")
    with pytest.raises(DataError) as refusal:
        read_meter_file(file)
    assert name in str(refusal.value)


def test_a_workbook_in_which_no_member_matches_is_refused_and_leaves_nothing(market):
    points = samples.community(date(2025, 3, 3))
    for number, point in enumerate(points, 50):
        point.id = point_id(number)
    imported = hand_in(*market, "other.csv", samples.report_csv(points).encode())
    assert str(imported.left_out[0]).startswith("other.csv: no member has any of its metering points")
    assert imported.left_out[0].remedies()[0].page == "office.importing.show"
    assert (imported.is_taken, market[1].value_months()) == (False, [])


def test_a_future_members_message_is_kept_if_it_names_our_community(market):
    said(market, record(OURS, 1))
    assert "the values are kept" in said(market, record(OURS, 2).replace(point_id(1), point_id(50)))
    assert said(market, record(OTHER, 4).replace(point_id(1), point_id(51))).startswith("refused")
    assert stored_kwh(market[1]) == 3


def test_shared_energy_of_future_days_is_refused(market):
    assert "has shared energy of hours that have not come" in said(
        market, record(OURS, 1, day=date(2099, 3, 3))
    )
    assert market[1].value_months() == []
