import re
import time
from datetime import timedelta

import pytest

from market.households.consent import ON_JOINING
from market.households.readings import Reading, Source
from market.users.user_accounts import Role
from tests.market.portal.conftest import PASSWORD
from tests.market.portal.living_portal import SUNDAY, go_on, living, portal  # noqa: F401 - fixtures


def withdraw(browser, *purposes):
    given = {"devices", "trading", "support", "balance"} - set(purposes)
    return browser.post("/home/consent", data={"purpose": list(given)}, follow_redirects=True)


def test_without_consent_devices_are_neither_read_nor_steered_until_it_is_given_again(sign_in, portal, go_on):  # noqa: F811
    browser, midnight = sign_in("home0001"), portal.slots_of(SUNDAY - timedelta(days=1)).start

    def told():
        return portal.records.readings(midnight, midnight + 1, source=Source.LIVE)[midnight]

    before = told()
    for start_s in portal.records.readings(0, midnight, source=Source.METER):  # these may make a forecast
        portal.records.put_readings(start_s, {"home0001": Reading(net_wh=[0] * 24)}, source=Source.METER)
    assert withdraw(browser, "devices").text.count("Withdrawn on 8 June 2024") == 1
    go_on(2)
    assert told()["home0001"] == before["home0001"]
    assert len(told()["home0002"].net_wh) == 12
    plan = portal.records.plans()["home0001"]
    assert not plan.actions
    assert not any(plan.net_wh)  # what devices told before makes no forecast either
    page = browser.get("/today").text
    assert "you have withdrawn your consent" in page
    assert "not in the plan" not in page

    assert withdraw(browser).text.count("Given on 8 June 2024") == 1
    go_on(1)
    assert told()["home0001"].missing[-2:] == [10, 11]
    assert portal.records.plans()["home0001"].actions


def test_without_consent_an_agent_trades_nothing_and_the_others_go_on(sign_in, portal, go_on):  # noqa: F811
    assert withdraw(sign_in("home0003", Role.GUEST), "trading").status_code == 403
    assert "It does not trade" in withdraw(sign_in("home0002"), "trading").text
    go_on(2)
    plans_wh = portal.records.day_plans(portal.slots_of(SUNDAY).start)
    assert [any(plans_wh.get(home, ())) for home in ("home0002", "home0003")] == [False, True]


@pytest.mark.parametrize("role", [Role.STAFF, Role.AUDITOR])
def test_without_consent_people_of_the_utility_open_bills_alone(app, sign_in, role):
    home, office = sign_in("home0001"), sign_in("", role)
    sign_in("home0001", Role.GUEST)
    office.post("/homes", data={"home": "home0001"})
    assert office.get("/today").status_code == 200
    withdraw(home, "support")
    assert withdraw(office).status_code == 403
    assert "keeps its pages to itself" in office.get("/today").text
    paths = [rule.rule for rule in app.url_map.iter_rules() if "GET" in rule.methods and not rule.arguments]
    paths = [path for path in paths if not path.startswith("/market/book")]  # it shows nothing of a home
    opened = {
        path.split("/")[1].removesuffix(".json") for path in paths if office.get(path).status_code == 200
    }
    assert office.get("/market/book").status_code == 200
    assert opened - {"healthz", "office"} == {"money", "homes", "console", "account", "openapi"}
    assert "guest@" not in office.get("/account.json").text
    assert home.get("/today").status_code == 200


@pytest.mark.parametrize(
    ("form", "expected"),
    [
        ({"shown_purpose": ["devices", "trading", "support"], "purpose": ["devices"]}, ["devices"]),
        ({}, ["devices", "trading", "support"]),
    ],
    ids=["a family unticks two", "a script sends no answer"],
)
def test_an_invitation_shows_the_consents_that_are_ticked(browser, portal, form, expected):  # noqa: F811
    portal.records.change_household("home0001", consents=ON_JOINING)
    link = f"/welcome/{portal.accounts.invite(Role.HOME, 'home0001', now_s=int(time.time()))}"
    ticked = re.findall(r'name="purpose" value="(\w+)" checked', browser.get(link).text)
    assert ticked == ["devices", "trading", "support"]
    browser.post(link, data={"name": "ann", "password": PASSWORD, **form})
    given = [each.purpose for each in portal.records.household("home0001").consents if each.is_given]
    assert given == expected
