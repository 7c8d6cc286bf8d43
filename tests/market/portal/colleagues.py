"""Invite and confirm a colleague through the console's forms."""

import re

from market.users.permissions import ALL_PERMISSIONS
from tests.market.portal.conftest import PASSWORD, hidden_fields

INVITATION = {"permission": [each.value for each in ALL_PERMISSIONS], "password": PASSWORD}
CONFIRM = "/office/approvals/colleague"


def invited(app, inviter, name):
    """Return the browser of a new account with all permissions."""
    page = inviter.post("/office/users/invite", data=INVITATION, follow_redirects=True).text
    browser = app.test_client()
    link = re.search(r'/welcome/[^<"]+', page)[0]
    assert browser.post(link, data={"name": name, "password": PASSWORD}).status_code == 303
    return browser


def confirmation_form(approver):
    return hidden_fields(approver.get("/office/approvals")) | {"password": PASSWORD}


def confirm_colleague(approver):
    return approver.post(CONFIRM, data=confirmation_form(approver))
