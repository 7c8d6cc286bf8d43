"""Compulsory one-time codes, the length of staff sessions, the names of cookies, and legal links."""

import time
from unittest.mock import patch

import pytest

from market.portal.app import create_app
from market.storage.settings import SettingsError
from market.users.user_accounts import Role
from tests.market.portal.conftest import PASSWORD
from tests.market.portal.providers import add_settings
from tests.market.portal.support import signed_in


def test_staff_without_compulsory_codes_can_only_set_them_up(town, staff, sign_in):
    carl, ann = staff("carl"), sign_in("ann")
    add_settings(town, "[staff]\nsecond_factor = true\n")
    assert carl.get("/homes").location == "/account/codes"
    assert carl.get("/homes.json").status_code == carl.post("/office/homes/ann").status_code == 403
    assert ann.get("/account").status_code == 200
    assert "requires these codes" in carl.get("/account/codes").text
    with patch("market.users.totp.step_of", return_value=1):
        assert carl.post("/account/codes", data={"code": "1", "password": PASSWORD}).status_code == 303
    assert carl.get("/homes").status_code == 200
    assert carl.post("/account/codes/stop", data={"password": PASSWORD}).status_code == 403


def test_a_staff_session_ends_after_the_set_hours_even_if_it_is_in_use(town, staff, sign_in):
    carl, ann, start_s = staff("carl"), sign_in("ann"), time.time()

    def statuses(hours):
        with patch("time.time", return_value=start_s + 3_600 * hours):
            return [each.get("/account.json").status_code for each in (carl, ann)]

    assert statuses(0) == [200, 200]
    add_settings(town, "[staff]\nsession_hours = 2\n")
    assert (statuses(1), statuses(2.1)) == ([200, 200], [401, 200])


@pytest.mark.parametrize(
    ("options", "names"),
    [
        ({"port": 8470}, {"session", "device"}),
        ({"port": 8471, "url": "https://localhost:8443"}, {"__Host-session", "device"}),
        ({"port": 8471}, {"session-8471", "device-8471"}),
        ({"port": 8470, "url": "http://localhost:9000"}, {"session-9000", "device-9000"}),
    ],
)
def test_cookies_have_the_port_in_their_names_unless_it_is_the_usual_one(portal, staff, options, names):
    staff("carl")
    form = {"name": "carl", "password": PASSWORD}
    answer = create_app(portal, **options).test_client().post("/sign-in", data=form)
    assert {each.split("=")[0] for each in answer.headers.getlist("Set-Cookie")} == names


def test_a_second_market_leaves_the_first_ones_cookie_alone_and_accepts_its_own_old_one(portal, app):
    old = signed_in(app, portal, Role.STAFF, name="carl").get_cookie("session").value
    moved, other = create_app(portal, port=8471), create_app(portal, port=8472)
    other.secret_key = b"another market's key"
    browser = other.test_client()
    browser.set_cookie("session", old)
    assert browser.get("/account.json").status_code == 401
    browser.post("/sign-in", data={"name": "carl", "password": PASSWORD})
    browser.post("/sign-out")
    assert browser.get_cookie("session").value == old

    browser.application = moved
    assert browser.get("/account.json").status_code == 200
    browser.post("/sign-out")
    assert browser.get("/account.json").status_code == 401
    browser.post("/sign-in", data={"name": "carl", "password": PASSWORD})
    browser.set_cookie("session", signed_in(app, portal, Role.AUDITOR).get_cookie("session").value)
    assert browser.get("/account.json").json["account"]["name"] == "auditor", "as a script switches users"


def test_every_page_links_the_legal_notices_that_are_set(town, portal, browser):
    assert 'class="legal' not in browser.get("/sign-in").text
    add_settings(town, '[legal]\nimprint = "https://example.org/?a=1&b"\nprivacy = "https://example.org/p"\n')
    app = create_app(portal)
    for page in (app.test_client().get("/sign-in"), signed_in(app, portal, Role.STAFF).get("/homes")):
        assert '<a href="https://example.org/?a=1&amp;b">Imprint</a>' in page.text
        assert "Privacy notice" in page.text
        assert "Accessibility" not in page.text


@pytest.mark.parametrize(
    ("text", "field"),
    [
        ('[legal]\nimprint = "javascript:alert(1)"', "imprint"),
        ('[sign_on]\nissuer = "http://id.example.org"\nclient_id = "w"\ngroups = {}', "issuer"),
        ('[sign_on]\nissuer = "https://id.example.org"\nclient_id = "w"\ngroups = {a = ["root"]}', "groups"),
    ],
)
def test_a_mistake_in_these_settings_names_its_field(town, text, field):
    with pytest.raises(SettingsError, match=field):
        add_settings(town, text)
