"""Forms that are sent after the sign-in has ended."""

import re

import pytest

from market.portal.people.unsent import KEPT_S
from tests.market.portal.conftest import PASSWORD, copy_of, hidden_fields

BATTERY = {"capacity_kwh": "7 kWh", "power_kw": "3 kW", "reserve_percent": "20 %"}


@pytest.fixture
def town(town, tmp_path):
    return copy_of(town, tmp_path)


@pytest.fixture
def ended(sign_in, portal):
    browser = sign_in("home0002")
    portal.accounts.end_sessions("home@home0002")
    return browser


def action_of(page):
    return re.search(r'<form method="post" action="([^"]*)"', page.text)[1]


def sign_in_again(browser, refused, name="home@home0002"):
    assert refused.status_code == 401
    assert "Your sign-in has ended" in refused.text
    return browser.post(action_of(refused), data={"name": name, "password": PASSWORD}, follow_redirects=True)


def test_input_outlasts_the_sign_in_and_is_sent_by_one_click(ended, portal):
    before = portal.records.household("home0002")
    offered = sign_in_again(ended, ended.post("/home/devices/battery", data=BATTERY))
    assert portal.records.household("home0002") == before
    assert ended.post(action_of(offered), data=hidden_fields(offered)).status_code == 303
    battery = portal.records.household("home0002").battery
    assert (battery.capacity_kwh, battery.power_kw, battery.reserve_share) == (7, 3, 0.2)
    assert ended.get("/unsent").location == "/today"


def test_a_password_is_not_kept_but_asked_for_again(ended):
    refused = ended.post("/account/notices", data={"address": "ann@example.org", "password": PASSWORD})
    with ended.session_transaction() as session:
        assert PASSWORD not in str(dict(session))
    offered = sign_in_again(ended, refused)
    assert hidden_fields(offered) == {"address": "ann@example.org"}
    assert 'type="password"' in offered.text


def test_another_account_is_not_offered_the_form(ended, sign_in):
    sign_in("home0001")
    refused = ended.post("/home/devices/battery", data=BATTERY)
    assert sign_in_again(ended, refused, "home@home0001").request.path == "/today"


def test_an_old_form_is_not_offered(ended, monkeypatch):
    monkeypatch.setattr("market.portal.people.unsent.KEPT_S", -KEPT_S)
    refused = ended.post("/home/devices/battery", data=BATTERY)
    assert sign_in_again(ended, refused).request.path == "/today"


def test_a_form_that_no_cookie_holds_is_refused(ended):
    refused = ended.post("/home/devices/battery", data={"capacity_kwh": "7" * 5_000})
    assert refused.status_code == 401
    assert "Sign in first" in refused.text
