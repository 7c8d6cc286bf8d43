"""The page Held readings in a market whose slots are shorter than a meter's intervals."""

from contextlib import closing

import pytest

from market.portal.context import Portal
from market.read_model.views import Views
from market.readings.day_readings import readings_of
from market.readings.inbox import import_inbox
from market.service.views import open_views
from market.users.user_accounts import Accounts, Role
from tests.market.portal.conftest import hidden_fields
from tests.market.service.duties.support import changed, june, town_of
from tests.market.service.town import FIRST, start_s, write_readings

HELD = "/office/held-readings"


@pytest.fixture
def portal(tmp_path):
    town = changed(town_of(tmp_path), "slot_minutes = 60", "slot_minutes = 15")
    town.tariffs.add(town.stated_tariff(), FIRST)
    with (
        closing(town.records()) as records,
        closing(open_views(town)) as views,
        closing(Accounts(town.accounts_url)) as accounts,
    ):
        yield Portal(town, records, Views(views), accounts, lambda: start_s(june(4)), None)


def test_a_clerk_accepts_the_hourly_readings_that_the_page_has_shown(portal, sign_in):
    write_readings(portal.town.inbox / "grid.csv", meters=["AT1"], kwh="1.2")
    import_inbox(portal.town, portal.records)
    staff = sign_in("", Role.STAFF)
    page = staff.get(HELD, headers={"Accept-Language": "de"})
    assert "in längeren Intervallen" in page.text
    form = hidden_fields(page) | {"decision": "accepted"}
    assert staff.post(HELD, data=form | {"spread_kwh": "7.2"}).status_code == 422
    assert staff.post(HELD, data=form).status_code == 303
    assert staff.post(HELD, data=form).status_code == 422
    assert readings_of(portal.town, portal.records, FIRST).known["ann"].net_wh == [300] * 96


def test_each_unread_file_is_on_one_of_the_pages(portal, sign_in, monkeypatch):
    monkeypatch.setattr("market.portal.paging.ROWS", 1)
    for name, kwh in (("first.csv", "1.2"), ("second.csv", "1.6")):
        write_readings(portal.town.inbox / name, meters=["AT1"], kwh=kwh)
    import_inbox(portal.town, portal.records)
    staff = sign_in("", Role.STAFF)
    first = staff.get(HELD)
    assert f'href="{HELD}?files-page=2#unread"' in first.text
    second = staff.get(f"{HELD}?files-page=2")
    assert hidden_fields(first)["file"].endswith("first.csv")
    assert hidden_fields(second)["file"].endswith("second.csv")
