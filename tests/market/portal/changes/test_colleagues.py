"""Staff invite colleagues, and nobody becomes their own second person in that way."""

from unittest.mock import Mock

import pytest

from market.office.customers.lookup import customers_of
from market.office.customers.second_person import has_four_eyes
from market.users.permissions import Permission
from market.users.user_accounts import Role
from tests.market.portal.changes.conftest import NEW, PAGE, change, logged
from tests.market.portal.colleagues import CONFIRM, INVITATION, confirm_colleague, confirmation_form, invited
from tests.market.portal.conftest import PASSWORD
from tests.releases.shell import run
from wattloom.errors import WattloomError


def approve_iban(browser):
    [waiting] = browser.get(f"{PAGE}.json").json["unapproved"]
    return browser.post(f"{PAGE}/approve", data={"change": waiting["number"]}).status_code


def remove(browser, name):
    return browser.post("/office/users/remove", data={"user": name, "confirmed": "1", "password": PASSWORD})


def test_a_link_is_shown_once_and_gives_the_ticked_permissions(staff, portal):
    carl = staff("carl")
    assert "Invite a colleague" in carl.get("/office/users").text
    carl.post("/office/users/invite", data=INVITATION | {"password": "a wrong one"})
    carl.post("/office/users/invite", data={"password": PASSWORD})
    assert portal.accounts.open_links(now_s=0) == []
    form = {"permission": "billing", "password": PASSWORD}
    page = carl.post("/office/users/invite", data=form, follow_redirects=True).text
    assert "/welcome/" not in carl.get("/office/users").text
    account = portal.accounts.accept(page.split("/welcome/")[1][:22], "dora", PASSWORD, now_s=0)
    assert (account.role, account.permissions) == (Role.STAFF, (Permission.BILLING,))


def test_an_invited_account_approves_only_once_a_third_person_has_confirmed_it(app, staff, portal, town):
    carl, dora = staff("carl"), staff("dora")
    paul = invited(app, carl, "paul")
    change(carl, "ann", iban=NEW)
    assert approve_iban(paul) == 403
    assert paul.post("/office/users/invite", data=INVITATION).status_code == 403
    form = confirmation_form(dora)
    for browser in (carl, paul):
        assert browser.get("/office/approvals.json").json["colleagues"] == []
        assert browser.post(CONFIRM, data=form).status_code in (403, 422)
    dora.post(CONFIRM, data=form | {"password": "a wrong one"})
    assert portal.accounts.account("paul").unconfirmed_inviter == "carl"

    assert dora.post(CONFIRM, data=form).status_code == 303
    assert logged(dora.get(f"{PAGE}.json").json)[-1][1:3] == ("dora", "confirmation")
    assert approve_iban(paul) == 303
    assert customers_of(town, portal.records).unapproved == {}


def test_the_inviter_cannot_approve_the_accounts_iban_even_after_its_name_has_passed_on(app, staff):
    carl, dora = staff("carl"), staff("dora")
    change(invited(app, carl, "paul"), "ann", iban=NEW)
    assert approve_iban(carl) == 422
    assert remove(carl, "paul").status_code == 303
    assert approve_iban(carl) == 422
    invited(app, carl, "paul")
    assert confirm_colleague(dora).status_code == 303
    assert approve_iban(carl) == 422
    assert approve_iban(dora) == 303


def test_a_confirmation_does_not_pass_to_another_account_of_the_same_name(app, staff, portal):
    carl, dora = staff("carl"), staff("dora")
    invited(app, carl, "paul")
    form = confirmation_form(dora)
    remove(carl, "paul")
    invited(app, carl, "paul")
    assert dora.post(CONFIRM, data=form).status_code == 409
    assert portal.accounts.account("paul").unconfirmed_inviter == "carl"


def test_an_invited_account_cannot_take_the_second_persons_place(app, staff, portal):
    carl, _ = staff("carl"), staff("dora")
    paul = invited(app, carl, "paul")
    assert remove(carl, "dora").status_code == 409
    assert remove(paul, "dora").status_code == 409
    assert portal.accounts.account("dora") is not None


def test_a_new_password_confirms_nothing(app, staff, portal):
    invited(app, staff("carl"), "paul")
    code = portal.accounts.invite(Role.STAFF, "", now_s=0, account="paul")
    assert portal.accounts.accept(code, "", PASSWORD, now_s=0).unconfirmed_inviter == "carl"


def test_somebody_who_works_alone_can_take_an_invitation_back(app, staff, town):
    carl = staff("carl")
    invited(app, carl, "paul")
    assert has_four_eyes(town)
    assert remove(carl, "paul").status_code == 303
    assert not has_four_eyes(town)


def test_the_operator_confirms_the_second_account(app, staff, town):
    carl = staff("carl")
    change(invited(app, carl, "paul"), "ann", iban=NEW)
    assert "confirm-user" in run("market users", town.path)
    run("market confirm-user", town.path, "paul")
    assert approve_iban(carl) == 303


def test_an_account_whose_inviter_cannot_be_logged_is_not_made(app, staff, portal, monkeypatch):
    carl = staff("carl")
    failing = Mock(side_effect=WattloomError("the database is locked"))
    monkeypatch.setattr("market.portal.people.sign_in.log_console_account", failing)
    with pytest.raises((AssertionError, WattloomError)):
        invited(app, carl, "paul")
    assert failing.called
    assert portal.accounts.account("paul") is None
