# ruff: noqa: F811 - a fixture of another file
"""A new sharing community asks each family with a battery or a car once about the live balance."""

import re
import time
from unittest.mock import patch

import pytest
from msgspec.structs import replace

from market.households.consent import Purpose
from market.storage.settings import TradingSettings
from market.users.user_accounts import Role
from tests.market.portal.conftest import PASSWORD, QUICK_HASH, hidden_fields
from tests.market.portal.support import own_portal  # noqa: F401 - a fixture

QUESTION = "May your battery and car follow the live balance?"
WITH_BATTERY, WITHOUT = "home0001", "home0002"
BATTERY = {"capacity_kwh": 5, "power_kw": 2, "reserve_percent": 0}


def invitation(portal, home, role=Role.HOME):
    return f"/welcome/{portal.accounts.invite(role, home, now_s=int(time.time()))}"


def join(browser, address, **answers):
    with patch("market.users.user_accounts.generate_password_hash", QUICK_HASH):
        assert browser.post(address, data={"name": "ann", "password": PASSWORD, **answers}).status_code == 303


def is_asked(browser):
    return [QUESTION in browser.get(page).text for page in ("/today", "/home/devices")]


@pytest.mark.parametrize(("answer", "follows"), [("yes", True), ("no", False)])
def test_a_joining_family_is_asked_once(own_portal, browser, answer, follows):
    address = invitation(own_portal, WITH_BATTERY)
    page = browser.get(address).text
    for said in (QUESTION, "how much power your home draws", "Neighbours get only", "cents", "voluntary"):
        assert said in page
    assert not re.search(r'name="balance"[^>]* checked', page)
    join(browser, address, balance=answer)
    assert own_portal.records.household(WITH_BATTERY).allows(Purpose.BALANCE) is follows
    assert is_asked(browser) == [False, False]
    assert QUESTION not in browser.get(invitation(own_portal, WITH_BATTERY)).text


@pytest.mark.parametrize("answer", [{}, {"balance": "later"}])
def test_no_answer_is_no_consent_and_the_question_waits(own_portal, browser, answer):
    address = invitation(own_portal, WITH_BATTERY)
    assert 'name="balance" value="later"' in browser.get(address).text
    join(browser, address, **answer)
    assert browser.post("/home/balance", data={"balance": "perhaps"}).status_code == 400
    assert not own_portal.records.household(WITH_BATTERY).allows(Purpose.BALANCE)
    assert is_asked(browser) == [True, True]


@pytest.mark.parametrize(("home", "role"), [(WITHOUT, Role.HOME), (WITH_BATTERY, Role.GUEST)])
def test_neither_a_guest_nor_a_family_without_devices_answers(own_portal, browser, home, role):
    address = invitation(own_portal, home, role)
    assert QUESTION not in browser.get(address).text
    join(browser, address, balance="yes")
    assert not own_portal.records.household(home).allows(Purpose.BALANCE)
    assert QUESTION not in browser.get("/today").text


def test_home_has_the_consent_only_where_it_can_apply_or_is_given(own_portal, sign_in):
    checkbox = 'type="checkbox" name="purpose" value="balance"'
    assert checkbox in sign_in(WITH_BATTERY).get("/home").text
    family = sign_in(WITHOUT)
    assert checkbox not in family.get("/home").text
    family.post("/home/balance")
    assert f"{checkbox} checked" in family.get("/home").text


def test_a_form_without_the_consent_neither_withdraws_nor_gives_it(own_portal, sign_in):
    family = sign_in(WITHOUT)
    form = {"purpose": ["devices"], "omitted": hidden_fields(family.get("/home"))["omitted"]}
    family.post("/home/consent", data=form)
    assert not own_portal.records.household(WITHOUT).allows(Purpose.BALANCE)
    family.post("/home/balance")  # in another tab
    family.post("/home/consent", data=form)
    assert own_portal.records.household(WITHOUT).allows(Purpose.BALANCE)
    family.post("/home/consent", data={"purpose": ["devices"]})
    assert not own_portal.records.household(WITHOUT).allows(Purpose.BALANCE)


def test_a_family_that_has_said_no_is_not_asked_at_its_next_device_and_can_still_agree(own_portal, sign_in):
    family = sign_in(WITHOUT)
    assert family.post("/home/devices/battery", data=BATTERY).location.endswith("#balance")
    assert family.get("/home/devices.json").json["asks_balance"] is True
    family.post("/home/balance", data={"balance": "no"})
    family.post("/home/consent", data={"purpose": ["devices"]})
    assert family.post("/home/devices/battery", data=BATTERY).location.endswith("#battery")
    assert 'href="#balance"' not in family.get("/home/devices?saved=battery").text
    assert is_asked(family) == [False, False]
    assert "Declined on" in family.get("/home").text
    family.post("/home/balance")
    assert own_portal.records.household(WITHOUT).allows(Purpose.BALANCE)


@pytest.mark.parametrize(
    "trading",
    [TradingSettings(ask_live_balance=False), TradingSettings(kind="peer-to-peer")],
    ids=["an existing market", "peer-to-peer"],
)
def test_other_markets_only_offer_it(own_portal, sign_in, browser, monkeypatch, trading):
    monkeypatch.setattr(own_portal.town, "settings", replace(own_portal.town.settings, trading=trading))
    assert QUESTION not in browser.get(invitation(own_portal, WITH_BATTERY)).text
    family = sign_in(WITH_BATTERY)
    assert is_asked(family) == [False, False]
    assert "I agree: follow the live balance" in family.get("/home/devices").text


def test_a_peer_to_peer_market_promises_no_saving(own_portal, sign_in, monkeypatch):
    family = sign_in(WITH_BATTERY)
    assert "a few cents" in family.get("/home/devices").text
    monkeypatch.setattr("market.portal.market_kind.is_peer_to_peer_on", lambda _portal, _day: True)
    page = family.get("/home/devices").text
    assert "expect no saving" in page
    assert "a few cents" not in page


def test_the_console_counts_the_homes_that_take_part(own_portal, sign_in):
    staff = sign_in("", Role.STAFF)
    homes = len(own_portal.records.households())

    def counted():
        return staff.get("/console/savings.json").json["balance_homes"]

    assert counted() == {"homes": homes, "following": 0, "declined": 0, "unanswered": 1}
    family = sign_in(WITH_BATTERY)
    family.post("/home/balance")
    sign_in(WITHOUT).post("/home/balance", data={"balance": "no"})
    assert counted() == {"homes": homes, "following": 1, "declined": 1, "unanswered": 0}
    assert f"1 of {homes}" in staff.get("/console/savings").text
    family.post("/home/consent", data={"purpose": ["balance"]})
    assert counted()["following"] == 0, "without its devices' readings, a hosted agent reports nothing"
