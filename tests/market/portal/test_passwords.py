from dataclasses import replace

import pytest

from market.portal.people.throttle import Throttle
from tests.market.portal.conftest import PASSWORD


@pytest.fixture
def portal(portal):
    """A portal that allows few attempts, and forgets none while a test runs."""
    return replace(portal, guesses=Throttle(most=2, within_s=1e6), by_name=Throttle(most=4, within_s=1e6))


def attempt(browser, password, address):
    form = {"name": "home@home0001", "password": password}
    return browser.post("/sign-in", data=form, environ_base={"REMOTE_ADDR": address}).status_code


@pytest.mark.parametrize("path", ["passkeys/begin", "passkeys", "codes", "codes/stop", "guests"])
def test_a_copied_cookie_opens_no_other_way_in(browser, sign_in, path):
    owner = sign_in("home0001")
    assert owner.post("/account/passkeys/begin", data={"password": PASSWORD}).status_code == 200
    browser.set_cookie("session", owner.get_cookie("session").value)
    assert "The password is wrong" in browser.post(f"/account/{path}").text


def test_a_copied_cookie_has_few_guesses_and_cannot_keep_the_owner_from_a_new_password(browser, sign_in):
    owner = sign_in("home0001")
    browser.set_cookie("session", owner.get_cookie("session").value)
    assert [browser.post("/account/guests").status_code for _ in range(3)] == [403, 403, 429]
    owner.post("/sign-out", data={"everywhere": "1"})
    assert attempt(owner, PASSWORD, "192.0.2.1") == 303
    assert owner.post("/account/password", data={"old": PASSWORD, "new": "other words"}).status_code == 200


def test_a_stranger_locks_only_their_own_network_out(app, browser, sign_in):
    sign_in("home0001")
    assert [attempt(browser, "wrong", "192.0.2.1") for _ in range(6)] == [401] * 2 + [429] * 4
    assert attempt(app.test_client(), PASSWORD, "192.0.2.2") == 303


def test_many_networks_have_few_guesses_together_and_cannot_lock_a_known_browser_out(sign_in):
    owner, neighbour = sign_in("home0001"), sign_in("home0002")
    owner.post("/sign-out")
    assert [attempt(neighbour, "wrong", f"192.0.2.{each}") for each in range(5)] == [401] * 4 + [429]
    assert attempt(owner, PASSWORD, "192.0.2.1") == 303


def test_a_browser_that_knew_the_old_password_uses_up_no_attempts_of_known_ones(browser, sign_in):
    owner = sign_in("home0001")
    assert attempt(browser, PASSWORD, "192.0.2.1") == 303
    owner.post("/account/password", data={"old": PASSWORD, "new": "other words"})
    assert [attempt(browser, "wrong", "192.0.2.1") for _ in range(5)][-1] == 429
    assert attempt(owner, "other words", "192.0.2.1") == 303
