import re
import time
from base64 import b32decode

import pytest
from cryptography.hazmat.primitives.hashes import SHA1
from cryptography.hazmat.primitives.twofactor.totp import TOTP

from market.portal.people import account_page
from market.users import totp
from market.users.user_accounts import MAX_GUEST_LINKS, Role
from tests.market.portal.conftest import PASSWORD


@pytest.fixture
def phone(monkeypatch):
    """An authenticator app: it knows the key that the portal shows, and tells codes."""
    key = totp.new_key()
    monkeypatch.setattr(account_page.totp, "new_key", lambda: key)
    secret = b32decode(re.search("secret=([A-Z2-7]+)", totp.link(key, "ann")).group(1))
    return lambda steps=0: TOTP(secret, 6, SHA1(), 30).generate(time.time() + 30 * steps).decode()


def test_with_codes_a_password_alone_does_not_do(app, sign_in, phone):
    browser = sign_in("home0001")
    page = browser.get("/account/codes").text
    assert '<div class="scan"><svg' in page
    assert 'href="otpauth://totp/' in page
    assert browser.post("/account/codes", data={"password": PASSWORD, "code": "000 00"}).status_code == 400
    assert browser.post("/account/codes", data={"password": PASSWORD, "code": phone()}).status_code == 303
    other = app.test_client()
    answer = other.post("/sign-in", data={"name": "home@home0001", "password": PASSWORD})
    assert answer.location.startswith("/sign-in/code")
    assert other.get("/today").status_code == 303
    assert other.post("/sign-in/code", data={"code": "123"}).status_code == 401
    code = phone(1)
    assert other.post("/sign-in/code", data={"code": code}).location == "/today"
    assert other.get("/today").status_code == 200
    third = app.test_client()
    third.post("/sign-in", data={"name": "home@home0001", "password": PASSWORD})
    assert third.post("/sign-in/code", data={"code": code}).status_code == 401


def give_password(browser):
    return browser.post("/sign-in", data={"name": "home@home0001", "password": PASSWORD})


def turn_codes_on(browser, code):
    browser.get("/account/codes")
    assert browser.post("/account/codes", data={"password": PASSWORD, "code": code}).status_code == 303


def test_the_code_that_turns_codes_on_is_used_up(browser, sign_in, phone):
    turn_codes_on(sign_in("home0001"), code := phone())
    give_password(browser)
    assert browser.post("/sign-in/code", data={"code": code}).status_code == 401


def test_turning_codes_on_signs_other_devices_out(browser, sign_in, phone):
    owner = sign_in("home0001")
    give_password(browser)
    turn_codes_on(owner, phone())
    assert [each.get("/account.json").status_code for each in (browser, owner)] == [401, 200]


def test_who_knows_the_password_has_few_guesses_at_codes_and_locks_no_known_browser_out(app, sign_in, phone):
    def guesses(browser, count):
        give_password(browser)
        return [browser.post("/sign-in/code", data={"code": "1"}).status_code for _ in range(count)]

    owner, thief = sign_in("home0001"), app.test_client()
    give_password(thief)  # so this browser was known before there were codes
    turn_codes_on(owner, phone())
    owner.post("/sign-out")
    assert guesses(thief, 11) + guesses(app.test_client(), 1) == [401] * 10 + [429] * 2
    give_password(owner)
    assert owner.post("/sign-in/code", data={"code": phone(1)}).location == "/today"
    owner.post("/sign-out")
    assert guesses(owner, 21)[-1] == 429


def test_a_new_password_signs_other_devices_out(app, sign_in):
    browser, other = sign_in("home0001"), app.test_client()
    other.post("/sign-in", data={"name": "home@home0001", "password": PASSWORD})
    refused = browser.post("/account/password", data={"old": "wrong", "new": "four more plain words"})
    assert "Your old password is wrong." in refused.text
    browser.post("/account/password", data={"old": PASSWORD, "new": "four more plain words"})
    assert browser.get("/today").status_code == 200
    assert other.get("/today").status_code == 303


def guest_link(browser):
    page = browser.post("/account/guests", data={"password": PASSWORD}, follow_redirects=True)
    return re.search("http://localhost(/welcome/[^<]+)<", page.text)[1]


def copy_of_cookie(app, browser):
    copy = app.test_client()
    copy.set_cookie("session", browser.get_cookie("session").value)
    return copy


def test_signing_out_ends_every_copy_of_the_cookie_and_no_other_device(app, sign_in):
    owner, phone = sign_in("home0001"), app.test_client()
    phone.post("/sign-in", data={"name": "home@home0001", "password": PASSWORD})
    early = copy_of_cookie(app, owner)
    assert owner.post("/account/codes/stop", data={"password": PASSWORD}).status_code == 303  # a new cookie
    late = copy_of_cookie(app, owner)
    assert [each.get("/account.json").status_code for each in (early, late)] == [200, 200]
    owner.post("/sign-out")
    assert [each.get("/account.json").status_code for each in (early, late, phone)] == [401, 401, 200]
    owner.post("/sign-in", data={"name": "home@home0001", "password": PASSWORD})
    assert [each.get("/account.json").status_code for each in (early, owner)] == [401, 200]


def test_a_full_list_of_sign_outs_revives_no_session(app, sign_in, monkeypatch):
    monkeypatch.setattr("market.users.user_accounts.MAX_SIGN_OUTS", 2)
    owner, copies = sign_in("home0001"), []
    for _ in range(4):
        copies.append(copy_of_cookie(app, owner))
        owner.post("/sign-out")
        owner.post("/sign-in", data={"name": "home@home0001", "password": PASSWORD})
    assert [each.get("/account.json").status_code for each in (*copies, owner)] == [401] * 4 + [200]


def test_a_cookie_of_an_earlier_release_is_refused_because_it_may_have_signed_out(sign_in):
    owner = sign_in("home0001")
    with owner.session_transaction() as session:
        del session["id"]
    assert owner.get("/account.json").status_code == 401


def test_a_reload_makes_no_invitation_and_only_its_home_can_withdraw_one(browser, sign_in):
    home, neighbour = sign_in("home0001"), sign_in("home0002")
    link = guest_link(home)
    page = home.get("/account").text
    assert "Open invitation" in page
    assert link not in page
    [listed] = home.get("/account.json").json["invitations"]
    assert neighbour.get("/account.json").json["invitations"] == []
    assert sign_in("home0001", Role.GUEST).get("/account.json").json["invitations"] == []
    neighbour.post("/account/guests/withdraw", data={"link": listed["link_id"]})
    assert browser.get(link).status_code == 200
    home.post("/account/guests/withdraw", data={"link": listed["link_id"]})
    assert browser.get(link).status_code == 404


def test_a_removed_guest_cannot_return_by_a_second_link(browser, sign_in):
    home = sign_in("home0001")
    first, second, neighbours = guest_link(home), guest_link(home), guest_link(sign_in("home0002"))
    browser.post(first, data={"name": "grandma", "password": PASSWORD})
    home.post("/account/guests/remove", data={"name": "grandma"})
    assert [browser.get(link).status_code for link in (second, neighbours)] == [404, 200]


def test_a_home_invites_a_guest_who_cannot_invite_others(app, sign_in):
    link = guest_link(sign_in("home0001"))
    guest = app.test_client()
    guest.post(link, data={"name": "grandma", "password": PASSWORD})
    assert guest.get("/today.json").json["home"] == "home0001"
    assert guest.post("/account/guests", data={"password": PASSWORD}).status_code == 403


def test_a_home_cannot_fill_the_database_with_links_for_guests(portal):
    accounts, now_s = portal.accounts, int(time.time())
    others = [
        accounts.invite(Role.GUEST, "home0002", now_s=now_s),
        accounts.invite(Role.HOME, "home0001", now_s=now_s),
        accounts.invite(Role.GUEST, "home0001", now_s=now_s, account="grandma"),
    ]
    oldest = accounts.invite(Role.GUEST, "home0001", now_s=now_s)
    newer = [accounts.invite(Role.GUEST, "home0001", now_s=now_s + 1) for _ in range(MAX_GUEST_LINKS)]
    assert accounts.invitation(oldest, now_s=now_s) is None
    assert all(accounts.invitation(code, now_s=now_s) for code in [*others, *newer])


def test_a_home_removes_a_guest_whose_session_does_not_come_back_with_the_name(app, portal, sign_in):
    home, guest = sign_in("home0001"), sign_in("home0001", Role.GUEST)
    name = "guest@home0001"
    guest.post("/account/guests/remove", data={"name": name})
    sign_in("home0002").post("/account/guests/remove", data={"name": name})
    home.post("/account/guests/remove", data={"name": "home@home0001"})
    assert guest.get("/today").status_code == home.get("/today").status_code == 200
    home.post("/account/guests/remove", data={"name": name})
    assert guest.get("/today").status_code == 303
    portal.accounts.accept(portal.accounts.invite(Role.HOME, "home0002", now_s=0), name, PASSWORD, now_s=0)
    assert guest.get("/today").status_code == 303


def test_who_has_lost_a_phone_gets_in_with_a_link(app, portal, sign_in, phone):
    browser = sign_in("home0001")
    browser.get("/account/codes")
    browser.post("/account/codes", data={"password": PASSWORD, "code": phone()})
    name = "home@home0001"
    code = portal.accounts.invite(Role.HOME, "home0001", now_s=int(time.time()), account=name)
    assert name in app.test_client().get(f"/welcome/{code}").text
    app.test_client().post(f"/welcome/{code}", data={"password": "four more plain words"})
    assert browser.get("/today").status_code == 303
    assert (
        browser.post("/sign-in", data={"name": name, "password": "four more plain words"}).location
        == "/today"
    )


def test_a_made_up_passkey_is_refused(browser):
    assert browser.post("/sign-in/passkey?id=x", data="{}").status_code == 401
    assert browser.post("/sign-in/passkey/begin").json["userVerification"] == "required"
    assert browser.post("/sign-in/passkey?id=x", data="nonsense").status_code == 401


def test_staff_see_the_home_that_they_choose_and_change_nothing(sign_in):
    staff = sign_in("", Role.STAFF)
    assert staff.get("/today").location == staff.get("/money").location == "/homes"
    assert "home0002" in staff.get("/homes").text
    assert staff.post("/homes", data={"home": "home0099"}).status_code == 404
    staff.post("/homes", data={"home": "home0002"})
    assert staff.get("/today.json").json["home"] == "home0002"
    assert staff.post("/account/guests", data={"password": PASSWORD}).status_code == 403


def test_homes_do_not_see_each_other(sign_in):
    browser = sign_in("home0001")
    assert browser.get("/homes").status_code == 404
    browser.post("/homes", data={"home": "home0002"})
    assert browser.get("/today.json").json["home"] == "home0001"
