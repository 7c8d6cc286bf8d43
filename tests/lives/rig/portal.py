"""The market's web pages, in this process."""

from contextlib import closing, contextmanager

from market.portal.app import create_app
from market.portal.context import Portal
from market.read_model.views import Views
from market.service.views import open_views
from market.storage.folder import Town
from market.storage.ledger import endpoint_of
from market.users.user_accounts import Accounts

PASSWORD = "three plain words"


@contextmanager
def opened_portal(market):
    """Yield the Flask application of an installation."""
    town = Town(market.folder)
    with (
        closing(town.records()) as records,
        closing(open_views(town)) as views,
        closing(Accounts(town.accounts_url)) as accounts,
    ):
        portal = Portal(
            town, records, Views(views), accounts, lambda: market.now_s, lambda: endpoint_of(town)
        )
        yield create_app(portal)


def sees_home(app, name):
    """Tell whether somebody can sign in, and then gets the page of the home."""
    browser = app.test_client()
    browser.post("/sign-in", data={"name": name, "password": PASSWORD})
    return browser.get("/home.json").status_code == 200
