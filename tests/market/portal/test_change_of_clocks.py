"""A town lives through the two Sundays of the year that have 23 and 25 hours, in quarter hours."""

from datetime import date, datetime, time, timedelta
from zoneinfo import ZoneInfo

import pytest

from market.storage.agenda import WAITS
from tests.market.portal.living import living_town

pytestmark = pytest.mark.long


@pytest.fixture
def living(tmp_path, sunday):
    start = datetime.combine(sunday - timedelta(days=8), time(), ZoneInfo("Europe/Vienna"))
    with living_town(tmp_path, days=11, start=start, per_hour=4) as living:
        yield living


@pytest.fixture
def portal(living):
    return living[0]


@pytest.mark.parametrize(
    ("sunday", "hours"),
    [(date(2024, 3, 31), 23), (date(2024, 10, 27), 25)],
)
def test_a_day_on_which_clocks_change_is_traded_shown_and_billed(living, sign_in, sunday, hours):
    (portal, go_on), browser = living, sign_in("home0002")

    def expected_cooking():
        curve = browser.get("/today.json").json["curve"]
        starts_s = range(curve["start_s"], curve["start_s"] + 900 * curve["slots"], 900)
        uses = zip(starts_s, curve["expected_use_w"], strict=True)
        return {portal.local(at_s).hour for at_s, use_w in uses if use_w > 1_000}

    for _ in ("Sunday", "Monday"):
        go_on(24)
        assert portal.records.entries(WAITS) == portal.records.entries("skipped") == []
        assert expected_cooking() == {7, 18, 19}
        for path in ("/today", "/market", "/market/book", "/market/orders", "/history", "/home/meter"):
            assert browser.get(path).status_code == 200

    slots = portal.slots_of(sunday)
    assert len(slots) == 4 * hours
    [session] = portal.views.sessions(slots.start, slots.stop)
    assert session.slots == 4 * hours
    assert session.traded_wh > 0
    assert browser.get(f"/money/day/{sunday}.json").json["rebate_nano"] > 0
    assert len(portal.records.statements(slots.start, slots.stop)) == 3
    bill = browser.get(f"/money/day/{sunday}")
    assert bill.status_code == 200
    assert ("02:00 CEST" in bill.text) == ("02:00 CET" in bill.text) == (hours == 25)
