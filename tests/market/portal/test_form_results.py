"""A browser's form is answered with a redirect, and its refusal is shown in the form."""

import re

import pytest

from market.portal import form_results
from market.portal.form_results import FormResult, FormResults
from market.users.user_accounts import Role
from tests.market.portal.browsers import PHONE, running_chromium, running_portal
from tests.market.portal.conftest import PASSWORD
from tests.market.portal.support import signed_in

NEW_PASSWORD = "four other plain words"
TOKEN = {"label": "billing", "days": "30", "permission": "billing", "password": PASSWORD}


def as_browser(client):
    client.environ_base["HTTP_ACCEPT"] = "text/html,*/*;q=0.8"
    return client


def send(browser, path, form, *, page):
    """Send a form from a page, and follow its redirect."""
    referrer = {"Referer": f"http://localhost{page}"}
    answer = browser.post(path, data=form, headers=referrer)
    assert answer.status_code == 303
    return browser.get(answer.location, headers=referrer)


def refusal_of(page):
    return re.search(r'id="refusal".*?\'>(.*?)</p>', page.text)[1]


@pytest.fixture
def anna(sign_in):
    return as_browser(sign_in("home0001"))


@pytest.fixture
def clerk(app, portal):
    return as_browser(signed_in(app, portal, Role.STAFF))


def test_a_reload_after_changing_the_password_shows_the_account(anna):
    done = send(anna, "/account/password", {"old": PASSWORD, "new": NEW_PASSWORD}, page="/account")
    assert "Your password is changed" in done.text
    again = anna.get(done.request.path, follow_redirects=True)
    assert again.request.path == "/account"
    assert again.status_code == 200
    assert "password is" not in re.sub('data-status403=".*?"', "", again.text)


def test_a_secret_is_shown_once_and_only_to_the_browser_that_asked(clerk, app, portal):
    colleague = as_browser(signed_in(app, portal, Role.STAFF, name="colleague"))
    answer = clerk.post("/office/tokens", data=TOKEN)
    assert answer.location == "/office/tokens"
    assert 'class="copy' not in colleague.get("/office/tokens").text
    assert 'class="copy' not in clerk.get("/office/tokens", headers={"Accept": "*/*"}).text  # a script
    assert 'class="copy' in clerk.get("/office/tokens").text
    assert 'class="copy' not in clerk.get("/office/tokens").text
    assert len(portal.accounts.tokens.all()) == 1


def test_a_wrong_password_for_an_invitation_returns_to_its_form(anna):
    page = send(anna, "/account/guests", {"password": "a wrong guess"}, page="/account")
    assert page.request.path == "/account"
    assert page.status_code == 403
    assert refusal_of(page).startswith("The password is wrong")
    assert "Invite somebody who may look" in page.text
    assert "a wrong guess" not in page.text
    assert 'id="refusal"' not in anna.get("/account").text


def test_a_refusal_does_not_repeat_that_an_earlier_form_has_succeeded(anna):
    earlier = "/account/details?done=address&other=1"
    assert "Your postal address is changed" in anna.get(earlier).text
    page = send(anna, "/account/details/address", {"password": "a wrong guess"}, page=earlier)
    assert refusal_of(page).startswith("The password is wrong")
    assert "Your postal address is changed" not in page.text
    assert page.request.query_string == b"other=1"


def test_a_wrong_password_on_the_backup_page_returns_to_its_form(clerk, monkeypatch):
    monkeypatch.setattr("market.portal.office.backup.offers_download", lambda _: True)
    for action in ("/office/backup", "/office/backup/code"):
        page = send(clerk, action, {"password": "a wrong guess"}, page="/office/backup")
        assert refusal_of(page).startswith("The password is wrong")
        assert "Download a backup" in page.text


def test_a_wrong_password_on_a_preview_returns_to_that_preview(clerk, sign_in, portal):
    sign_in("home0001")
    user = {"user": "home@home0001"}
    preview = send(clerk, "/office/users/remove", user, page="/office/users")
    confirmed = user | {"confirmed": "1"}
    page = send(clerk, preview.request.path, confirmed | {"password": "a guess"}, page=preview.request.path)
    assert refusal_of(page).startswith("The password is wrong")
    assert 'name="confirmed"' in page.text
    assert portal.accounts.account("home@home0001") is not None


def test_an_offices_refusal_is_shown_on_the_page_of_its_form_and_stays_text(clerk):
    page = send(clerk, "/office/users/withdraw", {"link": "'><b>"}, page="/office/users?q=anna")
    assert page.request.full_path == "/office/users?q=anna"
    assert page.status_code == 409
    assert refusal_of(page).startswith("This link is used or withdrawn already.")
    assert "'><b>" not in page.text


@pytest.mark.parametrize(
    "referrer", ["", "http://[", "http://localhost/nowhere", "http://localhost//account"]
)
def test_a_refusal_finds_a_page_of_this_portal_whatever_the_referrer(anna, referrer):
    answer = anna.post("/account/guests", data={"password": "a guess"}, headers={"Referer": referrer})
    assert answer.location == "/account"


def test_a_program_gets_the_answer_without_a_redirect(sign_in):
    assert sign_in("home0001").post("/account/guests", data={"password": "a guess"}).status_code == 403


def test_waiting_pages_are_limited_in_size_and_age(monkeypatch):
    monkeypatch.setattr(form_results, "MAX_BYTES", 10)
    results = FormResults()
    for token in "abc":
        results.put(token, FormResult(200, "/", b"four"))
    assert results.pop("a") is None
    assert results.pop("b").page == b"four"
    monkeypatch.setattr(form_results, "KEPT_S", -1)
    assert results.pop("c") is None


@pytest.mark.long
def test_a_browser_sends_a_form_once_and_keeps_what_was_typed_in_a_refused_one(portal, clerk):
    with running_portal(portal, lambda: 0) as address, running_chromium() as chromium:
        page = chromium.new_context(**PHONE | {"viewport": {"width": 390, "height": 400}}).new_page()
        page.request.post(f"{address}/sign-in", form={"name": "staff", "password": PASSWORD})
        posts = []
        page.on("request", lambda request: request.method == "POST" and posts.append(request.url))
        page.goto(f"{address}/office/tokens")
        page.fill("[name=label]", "billing")
        page.check("[name=permission][value=billing]")
        page.fill("[name=password]", "a guess")
        with page.expect_navigation():
            page.press("[name=password]", "Enter")
        assert "The password is wrong" in page.inner_text("#refusal:has(+ form)")
        assert 100 < page.locator("#refusal").bounding_box()["y"] < 250, "in the middle of the screen"
        assert page.input_value("[name=label]") == "billing"
        assert page.is_checked("[name=permission][value=billing]")
        page.fill("[name=password]", PASSWORD)
        click_twice = """form => {
            const seen = [];
            addEventListener("submit", (event) => seen.push(event.defaultPrevented));
            form.requestSubmit();
            form.requestSubmit();
            return seen;
        }"""
        with page.expect_navigation():
            assert page.locator("#refusal + form").evaluate(click_twice) == [False, True]
        assert page.locator(".copy").count() == 1
        page.reload()
        page.go_back()
        assert len(posts) == 2
        assert len(portal.accounts.tokens.all()) == 1
