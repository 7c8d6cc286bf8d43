"""Running markets send their links, notices and invoices through a real mail server."""

import asyncio
import re
import subprocess
import sys
import time
from contextlib import ExitStack, closing, contextmanager
from datetime import date
from urllib.parse import parse_qs, urlsplit

import pytest
from typer.testing import CliRunner

from market.households.household import Household
from market.simulation.replay.practice.service import serve
from market.simulation.replay.practice.town import OPENS, Practice
from market.storage.folder import SETTINGS, Town
from market.users.user_accounts import Accounts, Role
from tests.market.devices.support import TARIFF
from tests.market.portal.changes.conftest import CUSTOMERS, NEW, OLD, edit
from tests.market.portal.conftest import PASSWORD
from tests.market.portal.mail_server import named_mail_server
from tests.market.portal.visitor import signed_in
from tests.network.waiting import wait_for
from wattloom.cli import app
from wattloom.ports import free_address
from wattloom.supervision import running

pytestmark = pytest.mark.long

SERVE = "import market.service.mailing as m; m.CHANGES_S = 0.2; from wattloom.cli import main; main()"


def new_market(tmp_path):
    """Return a market with the customers ann and bob, the resident ann and the clerk bea."""
    folder = tmp_path / "town"
    (tmp_path / "flat.yaml").write_text(TARIFF)
    for arguments in (
        ["init", str(folder), "--time-zone", "UTC", "--tariff", str(tmp_path / "flat.yaml")],
        *(["add-home", str(folder), home] for home in ("ann", "bob")),
    ):
        assert CliRunner().invoke(app, ["market", *arguments]).exit_code == 0
    (folder / "customers.yaml").write_text(CUSTOMERS)
    town, now_s = Town(folder), int(time.time())
    edit(town, SETTINGS, "127.0.0.1:7460", free_address())
    with closing(Accounts.of(town)) as accounts:
        for role, home, name in ((Role.HOME, "ann", "ann"), (Role.STAFF, "", "bea")):
            accounts.accept(accounts.invite(role, home, now_s=now_s), name, PASSWORD, now_s=now_s)
    return town


@contextmanager
def served(town):
    """Run `market serve --portal`, and yield the portal's URL."""
    address = free_address()
    command = [sys.executable, "-c", SERVE, "market", "serve", town.path, "--portal", "--address", address]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as service:
        try:
            assert any("runs; its ledger" in line for line in service.stderr)
            yield f"http://{address}"
        finally:
            service.kill()


def test_a_served_market_sends_the_link_for_an_address_and_the_notice_of_a_new_iban(tmp_path):
    town = new_market(tmp_path)
    with named_mail_server(town, tmp_path) as inbox, served(town) as url:
        ann, bea = (signed_in(url, name, PASSWORD) for name in ("ann", "bea"))
        ann("/account/details/email", email="new@example.org", password=PASSWORD)
        assert inbox[0]["To"] == "new@example.org"
        [code] = parse_qs(urlsplit(inbox.link()).query)["code"]
        ann("/account/details/email/confirm", code=code)
        assert ann("/account/details.json")["email"] == "new@example.org"

        ann("/account/details/bank", iban=NEW, password=PASSWORD)
        [request] = bea("/office/approvals.json")["requests"]
        bea(f"/office/approvals/{request['number']}", decision="approved")
        wait_for(lambda: len(inbox) == 2, "the notices")
    assert {each["To"] for each in inbox} == {"ann@example.org", "new@example.org"}
    assert all(NEW[-4:] in each.get_content() for each in inbox)


async def test_a_practice_market_sends_its_invoices_and_notices_by_itself(tmp_path, monkeypatch):
    monkeypatch.setattr("market.service.mailing.SIMULATED_LOOK_S", 0.2)
    practice = Practice.create(tmp_path / "town", customers=10)
    town = practice.town
    homes = [Household(home="ann", meter="AT0010001", since=date(2026, 4, 1))]
    town.add_homes(homes, now_s=practice.morning_s(OPENS) - 3_600)
    (town.path / "customers.yaml").write_text(re.sub("  bob:.*\n", "", CUSTOMERS))
    is_idle = asyncio.Event()
    with ExitStack() as stack:
        inbox = stack.enter_context(named_mail_server(town, tmp_path, "invoices_from = 2026-01-01"))
        stack.enter_context(town.acquire_service_lock(print))
        async with running(serve(practice, is_idle.set)):
            await is_idle.wait()
            days = practice.advance(date(2026, 5, 21), is_stopped=False, show=lambda _: None)
            await asyncio.to_thread(list, days)
            await asyncio.to_thread(wait_for, lambda: inbox, "the invoice")
            assert [part.get_content_type() for part in inbox.pop().iter_attachments()] == ["application/pdf"]
            edit(town, "customers.yaml", OLD, NEW)
            await asyncio.to_thread(wait_for, lambda: inbox, "the notice")
    assert NEW[-4:] in inbox[0].get_content()
    assert "21. Mai 2026" in inbox[0].get_content()
