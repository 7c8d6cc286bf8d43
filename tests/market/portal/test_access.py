import dataclasses
from unittest.mock import patch

import msgspec
import pytest

from market.agents import pairing
from market.portal.home.custody import has_mandate
from market.portal.people.throttle import Throttle, network_of
from market.users.user_accounts import Role
from tests.market.portal.paired_computer import Computer


def test_pages_lead_strangers_to_the_sign_in_and_back(browser, portal):
    answer = browser.get("/today?week=2")
    assert answer.status_code == 303
    assert answer.location == "/sign-in?next=/today?week%3D2"


def test_figures_are_refused_to_strangers(browser):
    answer = browser.get("/today.json")
    assert (answer.status_code, answer.json) == (401, {"error": "Unauthorized"})


@pytest.mark.parametrize(
    "headers",
    [{"Sec-Fetch-Site": "cross-site"}, {"Sec-Fetch-Site": "same-site"}, {"Origin": "http://evil.example"}],
)
def test_what_other_sites_send_is_refused(sign_in, headers):
    browser = sign_in("home0001")
    assert browser.post("/sign-out", headers=headers).status_code == 403
    assert browser.get("/today").status_code == 200


def test_no_page_runs_foreign_or_inline_code(sign_in):
    answer = sign_in("home0001").get("/today")
    policy = answer.headers["Content-Security-Policy"]
    assert "default-src 'none'" in policy
    assert "unsafe" not in policy
    assert "style=" not in answer.text


def test_signing_out_everywhere_ends_all_sessions(app, sign_in, portal):
    first = sign_in("home0001")
    second = app.test_client()
    second.post("/sign-in", data={"name": "home@home0001", "password": "three plain words"})
    second.post("/sign-out", data={"everywhere": "1"})
    assert first.get("/today").status_code == 303


def test_after_a_few_wrong_passwords_a_name_has_to_wait(browser):
    asked = [
        browser.post("/sign-in", data={"name": "eve", "password": "wrong"}).status_code for _ in range(11)
    ]
    assert asked == [401] * 10 + [429]


def test_a_throttle_remembers_a_bounded_number_of_keys():
    throttle = Throttle(most=1, within_s=1_000, keys=2)
    assert [throttle.allows(key) for key in "aabca"] == [True, False, True, True, True]


@pytest.mark.parametrize(
    ("one", "other", "is_same"),
    [
        ("2001:db8::1", "2001:db8::ffff:2", True),
        ("2001:db8::1", "2001:db8:0:1::1", False),
        ("::ffff:192.0.2.1", "::ffff:192.0.2.2", False),
        ("192.0.2.1", "192.0.2.2", False),
    ],
)
def test_all_addresses_of_a_subscriber_count_as_one(one, other, is_same):
    assert (network_of(one) == network_of(other)) is is_same


def test_guests_may_look_and_sign_out(sign_in):
    guest = sign_in("home0001", Role.GUEST)
    assert guest.get("/today").status_code == 200
    assert guest.post("/sign-out").status_code == 303


@pytest.mark.parametrize(
    "wanted", ["//evil.example", "/\\evil.example", "/\t\\evil.example", "https://evil.example"]
)
def test_signing_in_never_leads_to_another_site(sign_in, wanted):
    assert sign_in("home0001").get("/sign-in", query_string={"next": wanted}).location == "/today"


def test_without_a_ledger_an_agents_key_needs_a_mandate_in_the_read_model(app, portal):
    hosted = portal.records.household("home0001")
    with app.app_context():
        assert has_mandate(portal, hosted)
        assert not has_mandate(portal, msgspec.structs.replace(hosted, own_agent="ab"))
        assert not has_mandate(dataclasses.replace(portal, now_s=lambda: 2**40), hosted)


def test_without_ledger_and_read_model_an_agent_is_not_told_that_its_key_is_revoked(app, portal):
    computer = Computer(app)
    household = portal.records.household(computer.home)
    paired = msgspec.structs.replace(household, own_agent=computer.key.public_key.spki.hex())
    with patch.object(type(portal.records), "household", return_value=paired):
        assert "is revoked" in computer.call(pairing.MARKET).json["error"]
        with patch.object(type(portal.views), "home", return_value=None):
            assert computer.call(pairing.MARKET).status_code == 503
