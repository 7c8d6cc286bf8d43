import io
import zipfile
from datetime import timedelta

import msgspec
import pytest

from market.households.household import HomeBattery, Household
from market.households.readings import Reading, Source
from market.meter_files.curves.quality import Quality
from market.users.user_accounts import Role
from tests.market.portal.conftest import PASSWORD
from tests.market.portal.support import own_portal  # noqa: F401 - a fixture


@pytest.fixture
def household(portal):
    """A home that nothing else uses."""
    home = Household(home="own", meter="AT1", battery=HomeBattery(capacity_kwh=5, power_kw=2.5))
    portal.records.put_households([home])
    return home


def test_an_agent_pauses_until_its_people_are_back(sign_in, portal, household):
    browser, today = sign_in("own"), portal.local(portal.now_s()).date()
    back = today.replace(year=today.year + 1)
    assert browser.post("/home/away", data={"until": str(back)}).status_code == 303
    paused = portal.records.household("own")
    assert (paused.trades_on(today), paused.trades_on(back), paused.takes_part(today)) == (False, True, True)
    assert browser.get("/home.json").json["household"]["trades_from"] == str(back)
    assert "It pauses" in browser.get("/home").text
    browser.post("/home/away", data={"back": "1"})
    assert portal.records.household("own") == household
    for day in (str(today), "", "soon", "9999-01-01"):
        assert browser.post("/home/away", data={"until": day}).status_code == 422


def test_guests_look_and_change_nothing(sign_in, portal, household):
    browser = sign_in("own", Role.GUEST)
    assert browser.get("/home").status_code == 200
    assert browser.post("/home/devices/battery", data={"power_kw": "9"}).status_code == 403
    assert portal.records.household("own") == household


def test_a_home_takes_along_all_that_is_kept_of_it_and_nothing_of_others(sign_in, portal):
    archive = zipfile.ZipFile(
        io.BytesIO(sign_in("home0001").post("/home/data.zip", data={"password": PASSWORD}).data)
    )
    kept = msgspec.json.decode(archive.read("readings.json"), type=dict[Source, dict[str, Reading]])
    assert len(kept[Source.LIVE]) == len(portal.records.readings(0, 2**40, source=Source.LIVE))
    assert msgspec.json.decode(archive.read("bills.json"))[0]["party_id"] == "town.home0001"
    assert all(b"home0002" not in archive.read(name) for name in archive.namelist())


def test_a_day_that_is_still_being_measured_is_not_the_meters_last_day(sign_in, own_portal):  # noqa: F811
    portal, today = own_portal, own_portal.today()
    yesterday = today - timedelta(days=1)
    for day, slots in ((yesterday, 24), (today, 3)):
        reading = Reading(net_wh=[1] * slots, quality=[Quality.MEASURED] * slots)
        portal.records.put_readings(portal.slots_of(day).start, {"home0001": reading}, source=Source.METER)
    staff = sign_in("", Role.STAFF)
    [listed] = staff.get("/homes.json?q=home0001").json["listed"]
    shown = (
        sign_in("home0001").get("/home/meter.json").json["measured_on"],
        listed["read_until"],
        staff.get("/office/homes/home0001.json").json["read_until"],
    )
    assert shown == (str(yesterday),) * 3
    assert listed["last_reading"] == str(today)
    assert f'until">{yesterday}<' in staff.get("/homes?q=home0001").text
