"""Single sign-on through a real OpenID Connect provider."""

import re
import time
from unittest.mock import patch
from urllib.parse import parse_qs, urljoin, urlsplit

import pytest
import requests
from typer.testing import CliRunner

from market.commands.market.main import app as commands
from market.portal.app import create_app
from market.portal.people.sign_on import PROVIDER
from market.users.user_accounts import AccountError
from tests.market.portal.changes.conftest import PAGE, logged
from tests.market.portal.conftest import PASSWORD
from tests.market.portal.providers import running_provider, use_provider
from wattloom.errors import WattloomError
from wattloom.ports import free_address

pytestmark = pytest.mark.long

START = "/sign-in/oidc"


@pytest.fixture(scope="module")
def provider(tmp_path_factory):
    with running_provider(tmp_path_factory.mktemp("provider")) as running:
        yield running


@pytest.fixture
def app(portal, provider):
    use_provider(portal.town, provider.issuer)
    return create_app(portal)


def way_back(browser, subject, query=""):
    """Sign in at the provider, and return the URL to which it sends the browser."""
    return visit_provider(browser.get(START + query).location, subject)


def visit_provider(url, subject):
    prompts = ["login", "consent"]
    with requests.Session() as visitor:
        while not url.startswith("http://localhost/"):
            form = {"prompt": prompts.pop(0), "login": subject} if "/interaction/" in url else None
            answer = visitor.request("POST" if form else "GET", url, data=form, allow_redirects=False)
            url = urljoin(url, answer.headers["Location"])
    return url


def sign_on(browser, subject, query=""):
    return browser.get(way_back(browser, subject, query))


def account_of(browser):
    return browser.get("/account.json").json["account"]


def test_groups_decide_the_permissions_at_each_sign_in(app, provider, staff):
    boss, browser, elsewhere = staff("boss"), app.test_client(), app.test_client()
    provider.set_users(u1={"preferred_username": "Bea", "groups": ["billing", "canteen"]})
    assert sign_on(browser, "u1", "?next=/homes").location == "/homes"
    assert account_of(browser)["permissions"] == ["customers", "billing"]

    provider.set_users(u1={"preferred_username": "renamed", "groups": "finance"})
    assert sign_on(elsewhere, "u1", "?next=//example.org").location == "/console"
    assert (account_of(browser)["name"], account_of(browser)["permissions"]) == ("bea", ["payments"])

    provider.set_users(u1={"groups": []}, u2={"preferred_username": "eve"})
    assert [sign_on(app.test_client(), each).status_code for each in ("u1", "u2")] == [403, 403]
    assert browser.get("/account.json").status_code == 401
    assert [each["name"] for each in boss.get("/office/users.json").json["users"]] == ["bea", "boss"]
    assert [(way, fields[0]) for way, _, _, _, fields in logged(boss.get(f"{PAGE}.json").json)] == [
        ("sign-on", ("permissions", "", "customers, billing")),
        ("sign-on", ("permissions", "customers, billing", "payments")),
        ("sign-on", ("permissions", "payments", "")),
    ]


def test_a_providers_user_gets_no_local_account_and_no_local_way_in(portal, browser, provider, staff):
    boss = staff("boss")
    provider.set_users(u1={"preferred_username": "boss", "groups": ["it"]})
    sign_on(browser, "u1")
    assert (account_of(browser)["name"], account_of(boss)["name"]) == ("boss (2)", "boss")
    assert "Passkeys" not in browser.get("/account").text
    assert browser.post("/account/passkeys/begin").status_code == 403
    assert (
        CliRunner().invoke(commands, ["invite", str(portal.town.path), "--lost", "boss (2)"]).exit_code == 2
    )
    form = {"user": "boss (2)", "permission": "payments", "password": PASSWORD}
    assert boss.post("/office/users/permissions", data=form).status_code == 409
    with pytest.raises(AccountError, match="last administrator with a password"):
        portal.accounts.remove("boss", now_s=0)


def test_a_recent_check_by_the_provider_replaces_the_password_and_sessions_end(browser, provider, staff):
    staff("boss"), staff("carl")
    provider.set_users(u1={"groups": ["it"]})
    sign_on(browser, "u1")
    form, page = {"user": "carl", "permission": "prices"}, "/office/users/permissions"
    assert browser.post(page, data=form).status_code == 403, "the provider has not said when it checked"
    assert f"{START}?again=1" in browser.get(f"{page}?user=carl").text
    assert parse_qs(urlsplit(browser.get(f"{START}?again=1").location).query)["max_age"] == ["0"]
    sign_on(browser, "u1", "?again=1")
    assert browser.post(page, data=form).status_code == 303
    with patch("time.time", return_value=time.time() + 700):
        assert browser.post(page, data=form).status_code == 403
    with patch("time.time", return_value=time.time() + 8 * 3_600 + 60):
        assert browser.get("/account.json").status_code == 401


def test_a_way_back_works_only_once_and_only_in_the_browser_that_began(app, browser, provider):
    provider.set_users(u1={"groups": ["it"]})
    url = way_back(browser, "u1")
    assert app.test_client().get(url).status_code == 401
    assert [browser.get(url).status_code for _ in range(2)] == [303, 401]
    assert app.test_client().get(f"{START}/back?error=access_denied").status_code == 401


def test_a_wrong_secret_signs_nobody_in(portal, provider):
    use_provider(portal.town, provider.issuer, secret="another")
    browser = create_app(portal).test_client()
    provider.set_users(u1={"groups": ["it"]})
    assert sign_on(browser, "u1").status_code == 401
    assert portal.accounts.everybody() == []


def test_while_the_provider_is_down_the_page_says_so_and_offers_the_local_sign_in(portal):
    use_provider(portal.town, f"http://{free_address()}")
    answer = create_app(portal).test_client().get(START)
    assert answer.status_code == 502
    assert 'type="password"' in answer.text
    (portal.town.keys / "sign-on.secret").unlink()
    with pytest.raises(WattloomError, match="client_secret_file"):
        create_app(portal)


def without_new_check(url):
    return re.sub("&(prompt|max_age|claims)=[^&]*", "", url)


def test_after_a_sign_out_only_a_new_check_by_the_provider_opens_the_account(app, browser, provider):
    provider.set_users(u1={"groups": ["it"]})
    sign_on(browser, "u1")
    browser.post("/sign-out")
    url = browser.get(START).location
    assert parse_qs(urlsplit(url).query)["prompt"] == ["login"]
    refusal = browser.get(visit_provider(without_new_check(url), "u1"))
    assert refusal.status_code == 401
    assert "Sign out there" in refusal.text
    without_cookie = app.test_client()
    assert sign_on(without_cookie, "u1").location.startswith(f"{START}?again=1")
    assert without_cookie.get("/account.json").status_code == 401
    assert sign_on(browser, "u1").location == "/console"


def test_a_confirmation_without_its_time_is_explained(browser, provider):
    provider.set_users(u1={"groups": ["it"]})
    sign_on(browser, "u1")
    url = browser.get(f"{START}?again=1").location
    assert "auth_time" in parse_qs(urlsplit(url).query)["claims"][0]
    assert "has not said when" in browser.get(visit_provider(without_new_check(url), "u1")).text


def test_groups_may_come_from_userinfo_as_an_object_and_an_overage_changes_nothing(app, browser, provider):
    provider.set_users(u1={"upn": "bea", "userinfo": {"groups": {"finance": {"1": "example.org"}}}})
    sign_on(browser, "u1")
    assert account_of(browser)["name"] == "bea"
    sources = {"src1": {"endpoint": f"{provider.issuer}/unused"}}
    provider.set_users(u1={"_claim_names": {"groups": "src1"}, "_claim_sources": sources})
    assert "too many groups" in sign_on(app.test_client(), "u1").text
    assert account_of(browser)["permissions"] == ["payments"]


def test_a_providers_corrected_settings_apply_without_a_restart(app, browser, provider):
    provider.set_users(u1={"groups": ["it"]})
    app.extensions[PROVIDER].load_server_metadata()["id_token_signing_alg_values_supported"] = ["HS256"]
    assert sign_on(browser, "u1").status_code == 401
    assert sign_on(browser, "u1").status_code == 303


def test_a_confirmation_with_an_old_check_says_what_to_do(browser, provider):
    provider.set_users(u1={"groups": ["it"]})
    sign_on(browser, "u1")
    with patch("market.portal.people.sign_on.CONFIRMED_FOR_S", -3_600):  # every check is too old
        assert "Sign out there" in sign_on(browser, "u1", "?again=1").text
