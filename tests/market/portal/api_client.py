"""Make a token in the console, and call the API with it."""

import re

from tests.market.portal.conftest import PASSWORD


def make_token(browser, *permissions, label="crm"):
    form = {"label": label, "days": "30", "permission": list(permissions), "password": PASSWORD}
    return re.search(r'id="secret">([^<]+)', browser.post("/office/tokens", data=form).text)[1]


def caller(office, token):
    client, headers = office.app.test_client(), {"Authorization": f"Bearer {token}"}
    return lambda path, method="GET", **more: client.open(
        f"/api/v1{path}", method=method, headers=headers, **more
    )
