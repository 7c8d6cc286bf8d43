import io
from contextlib import closing
from dataclasses import replace
from datetime import timedelta
from unittest.mock import Mock

import pytest
from msgspec.structs import replace as changed

from market.billing.customers import Customer
from market.households.readings import Source
from market.readings.silent_meters import silent_meters
from market.users.user_accounts import Role
from tests.market.portal.conftest import copy_of, hidden_fields

MOVE, METER = "/office/homes/home0001/move", "/office/homes/home0001/meter"


@pytest.fixture
def portal(portal, tmp_path):
    """The portal of a town that the test may change."""
    town = copy_of(portal.town, tmp_path)
    with closing(town.records()) as records:
        yield replace(portal, town=town, records=records)


@pytest.fixture
def day(portal):
    """The day that is billed."""
    return portal.local(portal.views.bills(portal.town.party("home0001"), 0, 2**40)[0].slot_start_s).date()


def test_staff_preview_and_save_a_late_move_and_auditors_only_look(portal, sign_in, day):
    staff, auditor = sign_in("", Role.STAFF), sign_in("", Role.AUDITOR)
    start_s, told = portal.slots_of(day).start, {"last_day": day - timedelta(days=1), "next_home": "cleo"}
    assert (auditor.get(MOVE).status_code, auditor.post(MOVE, data=told).status_code) == (200, 403)
    assert sign_in("home0001").get(MOVE).status_code == 404
    refused = staff.post(MOVE, data=told | {"next_home": "<b>"}, headers={"Accept-Language": "de"})
    assert refused.status_code == 422
    assert "&lt;b&gt;&#39;: ist kein Name" in refused.text

    preview = staff.post(MOVE, data=told)
    assert f"Days that are billed again: {day}" in preview.text
    assert portal.records.household("cleo") is None
    assert "The change is saved" in staff.post(MOVE, data=hidden_fields(preview) | {"save": 1}).text
    assert staff.get(f"{MOVE}.json").json["next_home"]["since"] == str(day)
    homes = portal.records.readings(start_s, start_s + 1, source=Source.METER)[start_s]
    assert "cleo" in homes
    assert "home0001" not in homes


def test_a_file_of_an_unknown_meter_counts_once_the_change_is_entered(portal, sign_in, day):
    staff = sign_in("", Role.STAFF)
    rows = "".join(f"{day}T{hour:02d}:00+01:00,<NEW>,0.7\n" for hour in range(11, 24))
    file = io.BytesIO(f"slot_start,home_id,load_kwh\n{rows}".encode()), "new.csv"
    refused = staff.post("/office/readings", data={"file": file})
    assert refused.status_code == 422
    assert "no home has the meter &lt;NEW&gt;" in refused.text
    assert "put the file into" in staff.get("/office/readings.json").text
    assert "put the file into" not in staff.get("/office/readings").text  # the market does that itself
    auditor = sign_in("", Role.AUDITOR)
    for page in ("/office/readings", "/office/readings.json"):
        seen = ["no home has the meter" in each.get(page).text for each in (staff, auditor)]
        assert seen == [True, False]
        assert "new.csv" in auditor.get(page).text
    assert "Write the time as" in staff.post(METER, data={"meter": "<NEW>", "at": "noon"}).text
    saved = staff.post(METER, data={"meter": "<NEW>", "at": f"{day}T11:00", "save": 1})
    assert "imported again: new.csv" in saved.text
    figures = staff.get("/office/readings.json").json
    assert figures["files"] == []
    assert not any(str(day) in each["missing"] for each in figures["silent"] if each["home"] == "home0001")

    staff.post(METER, data={"meter": "THIRD", "at": f"{day}T20:00", "save": 1})
    [silent] = [
        each for each in staff.get("/office/readings.json").json["silent"] if each["home"] == "home0001"
    ]
    assert silent["meters"][-1] == "THIRD"


def test_a_large_market_searches_for_silent_meters_again_only_after_a_change(
    portal, sign_in, day, monkeypatch
):
    monkeypatch.setattr("market.storage.size_cache.HOMES_PER_SECOND_KEPT", 1e-6)
    search = Mock(wraps=silent_meters)
    monkeypatch.setattr("market.portal.office.readings.silent_meters", search)
    staff = sign_in("", Role.STAFF)
    pages = [staff.get("/office/readings.json").json for _ in range(2)]
    assert pages[0] == pages[1]
    assert search.call_count == 1

    start_s = portal.slots_of(day).start
    readings = portal.records.readings(start_s, start_s + 1, source=Source.METER)[start_s]
    portal.records.put_readings(start_s, readings, source=Source.METER)
    staff.get("/office/readings")
    assert search.call_count == 2

    portal.records.change_household("home0001", connection_kw=30.0)
    staff.get("/office/readings")
    assert search.call_count == 3


def test_a_wrong_file_is_refused_and_leaves_no_warning_behind(portal, sign_in):
    staff, file = sign_in("", Role.STAFF), (io.BytesIO(b"name,iban\nAnn,AT611904300234573201\n"), "wrong.csv")
    refused = staff.post("/office/readings", data={"file": file})
    assert refused.status_code == 422
    assert str(portal.town.inbox) not in refused.text
    assert not list(portal.town.inbox.rglob("wrong*"))


def test_staff_see_whose_home_it_is_and_auditors_do_not(portal, sign_in):
    portal.records.put_households((), customers={"home0001": Customer(name="Ann <b>Miller")})
    assert "Ann &lt;b&gt;Miller" in sign_in("", Role.STAFF).get(MOVE).text
    assert "Miller" not in sign_in("", Role.AUDITOR).get(MOVE).text


def test_a_home_sees_which_days_are_estimated(portal, sign_in, day):
    home, pages = sign_in("home0001"), (f"/money/day/{day}", f"/money/month/{day:%Y-%m}")
    assert not any("estimated" in home.get(page).text for page in pages)
    told = portal.records.statements(0, 2**40, home="home0001")
    portal.records.put_statements(changed(each, estimated=True) for each in told)
    assert all("estimated" in home.get(page).text for page in pages)


def test_a_files_note_is_german_on_a_german_page_and_english_in_json(sign_in, day):
    staff, german = sign_in("", Role.STAFF), {"Accept-Language": "de"}
    rows = "".join(f"{day}T{hour:02d}:00+01:00,<NEW>,0.7\n" for hour in range(11, 24))
    file = io.BytesIO(f"slot_start,home_id,load_kwh\n{rows}".encode()), "new.csv"
    refused = staff.post("/office/readings", data={"file": file}, headers=german)
    for page in (refused, staff.get("/office/readings", headers=german)):
        assert (
            'kein Haushalt hat den Zähler &lt;NEW&gt; · <a href="/office/new-home?meter=%3CNEW%3E">'
            in page.text
        )
    assert "no home has the meter" in staff.get("/office/readings.json", headers=german).text
