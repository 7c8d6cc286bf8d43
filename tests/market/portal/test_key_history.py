"""The explorer shows the history of a plug-in's record."""

import re
from contextlib import ExitStack, closing
from types import SimpleNamespace

import pytest

from identity.certificates import PublicAuthority
from identity.tls import TlsIdentity
from market.endpoint import Endpoint
from market.households.household import Household
from market.portal.app import create_app
from market.portal.console import key_history
from market.portal.context import Portal
from market.read_model.views import Views
from market.service.views import open_views
from market.users.user_accounts import Accounts, Role
from network.application.rules import RuleBook
from network.client import Client, Refused
from network.gateway import GatewayThread
from network.solo.sequencer import SoloEngine
from network.solo.start import create_ledger
from tests.chaincode.plugins.ledger_queries import Asset, Handover, Named
from tests.chaincode.plugins.samples import ledger_queries
from tests.market.portal.conftest import copy_of
from tests.market.portal.support import signed_in
from tests.network.waiting import TIMEOUT_S

PAGE = "/console/history?record=assets:asset/pv"


@pytest.fixture(scope="module")
def site(town, tmp_path_factory):
    """A town's portal on a ledger whose plug-in has created, changed and deleted a record."""
    path = tmp_path_factory.mktemp("history")
    town = copy_of(town, path)
    organisations = [PublicAuthority.load(town.keys / "ca")]
    folder = create_ledger(path / "ledger", chain_id="c", organisations=organisations, plugins={"assets": 1})
    tls = TlsIdentity.load(folder.tls_path)
    with ExitStack() as stack:
        engine = stack.enter_context(SoloEngine(folder, rules=RuleBook(plugins=ledger_queries(path))))
        endpoint = Endpoint([stack.enter_context(GatewayThread(engine, tls=tls)).address], tls.ca_pem)
        with endpoint.blocking_client(town.member("utility"), patience_s=TIMEOUT_S) as client:
            panel = Asset(asset_id="pv", color="blue", size=5, owner="Tom", appraised_value=100)
            client.submit("assets:create", panel)
            client.submit("assets:transfer", Handover(what="pv", new_owner="<b>Max</b>"))
            client.submit("assets:delete", Named(asset_id="pv"))
        opened = (town.records(), open_views(town), Accounts(town.accounts_url))
        records, views, accounts = (stack.enter_context(closing(each)) for each in opened)
        now_s = records.last_entry().at_s
        portal = Portal(town, records, Views(views), accounts, lambda: now_s, lambda: endpoint)
        yield SimpleNamespace(town=town, get=signed_in(create_app(portal), portal, Role.AUDITOR).get)


def test_the_search_leads_to_a_history_whose_entries_link_to_their_transactions(site):
    page = site.get("/console/explorer?q=assets:asset/pv", follow_redirects=True).text
    assert "The record was deleted." in page
    assert "&lt;b&gt;Max" in page
    link = re.search(r'href="([^"]+)">assets:transfer<', page)[1]
    assert site.get(f"{link}.json").json["arguments"]["new_owner"] == "<b>Max</b>"
    assert "Der Datensatz wurde gelöscht." in site.get(PAGE, headers={"Accept-Language": "de"}).text
    assert "/console/history" in site.get("/console/contracts").text


def test_older_changes_are_on_the_next_page(site, monkeypatch):
    monkeypatch.setattr(key_history, "PAGE", 2)
    address = PAGE.replace("?", ".json?")
    first = site.get(address).json
    second = site.get(f"{address}&bookmark={first['older']}").json
    assert [each["function"] for each in first["changes"]] == ["assets:delete", "assets:transfer"]
    assert [each["value"]["owner"] for each in second["changes"]] == ["Tom"]
    assert second["older"] == ""


@pytest.mark.parametrize(
    ("query", "status", "text"),
    [
        ("", 200, "assets:asset/…"),
        ("record=assets:asset/other", 200, "never been written"),
        ("record=assets:owner/Tom/pv", 404, "No contract keeps a history"),
        ("record=assets:asset/pv&bookmark=1", 400, "belongs to another record"),
    ],
)
def test_a_search_without_a_result_says_why(site, query, status, text):
    page = site.get(f"/console/history?{query}")
    assert page.status_code == status
    assert text in page.text


def test_a_history_that_no_gateway_has_is_not_shown_as_empty(site, monkeypatch):
    def refuse(*_, **__):
        raise Refused("HISTORY_UNAVAILABLE", {}, "")

    monkeypatch.setattr(Client, "history", refuse)
    page = site.get(PAGE)
    assert page.status_code == 503
    assert "add an archive node" in page.text


def test_a_record_that_is_named_after_a_home_needs_its_consent(site, monkeypatch):
    monkeypatch.setattr(Household, "allows", lambda *_: False)
    page = site.get(f"/console/history?record=assets:asset/{site.town.party('home0001')}")
    assert page.status_code == 403
