"""What pages say while a database is away, or the read model is behind."""

from contextlib import ExitStack, closing
from dataclasses import replace

import pytest

from market.portal.app import create_app
from market.read_model.database import ViewDatabase
from market.read_model.views import Views
from market.service.health import checks
from market.service.views import open_views
from market.storage.folder import Town
from market.storage.records import Records
from market.users.user_accounts import Accounts, Role
from tests.identity.postgres import running_postgres
from tests.market.portal.conftest import copy_of
from tests.market.portal.support import signed_in

BEHIND, FOR_FAMILIES = "bills and trades may be missing", "tell your utility"


def test_pages_say_that_bills_are_missing_while_the_read_model_is_empty(portal, sign_in, tmp_path):
    assert BEHIND not in sign_in("home0001").get("/money").text
    with closing(ViewDatabase(f"sqlite:///{tmp_path / 'views.db'}")) as empty:
        empty.migrate()
        behind = replace(portal, views=Views(empty))
        app = create_app(behind)
        assert BEHIND in signed_in(app, behind, Role.HOME, "home0001").get("/money").text
        assert BEHIND not in app.test_client().get("/sign-in").text


@pytest.mark.long
def test_staff_learn_which_database_is_away_and_what_to_do(portal, tmp_path, monkeypatch):
    monkeypatch.setattr(checks, "FRESH_S", -1)
    with running_postgres() as postgres, ExitStack() as stack:
        folder = copy_of(portal.town, tmp_path).path
        urls = "".join(f'{name} = "{postgres.new_database()}"\n' for name in ("records", "views", "accounts"))
        with (folder / "market.toml").open("a") as settings:
            settings.write(f"[databases]\n{urls}")
        town = Town(folder)
        records, views, accounts = (
            stack.enter_context(closing(each))
            for each in (Records(town.records_url), open_views(town), Accounts(town.accounts_url))
        )
        portal = replace(portal, town=town, records=records, views=Views(views), accounts=accounts)
        app = create_app(portal)
        staff, family = signed_in(app, portal, Role.STAFF), signed_in(app, portal, Role.HOME, "home0001")

        with postgres.closed(town.records_url):  # the portal still knows who asks
            page = staff.get("/homes")
            assert page.status_code == 503
            assert FOR_FAMILIES not in page.text
            assert "Market: records" in page.text
            assert "the server cannot be reached, or refuses the connection" in page.text
            assert "not currently accepting connections" not in page.text
            assert family.get("/homes").status_code == 404

        for name, url in (("records", town.records_url), ("accounts", town.accounts_url)):
            with postgres.read_only(url):
                [check] = [each for each in staff.get("/console.json").json["checks"] if each["name"] == name]
                assert check["state"] == "failing"
                assert "only reads" in check["sentence"]
        assert staff.post("/homes", data={"home": "a\0b"}).status_code == 400

        with postgres.away():
            signing_in = app.test_client().post("/sign-in?next=/console", data={"name": "a", "password": "b"})
            for page in (*map(staff.get, ("/console", "/console/members", "/homes")), signing_in):
                assert page.status_code == 503
                assert FOR_FAMILIES not in page.text
                for words in ("Portal: accounts", "Start the database server", "wattloom market status"):
                    assert words in page.text
                assert "127.0.0.1" not in page.text  # anybody may be asking
            answer = staff.get("/console.json")
            assert {each["name"] for each in answer.json["checks"]} == {"records", "views", "accounts"}
            assert "127.0.0.1" not in answer.text
            page = family.get("/today")
            assert FOR_FAMILIES in page.text
            assert 'href="/console"' in page.text
        assert staff.get("/homes").status_code == 200
