"""A restore brings back neither a removed resident, nor an old password, nor a revoked key."""

import asyncio
import csv
import shutil
import time
from contextlib import closing
from unittest.mock import patch

import pytest

from chaincode.api import Page
from chaincode.registry.records import AgentKey, Binding, Client, ClientId, PageOfAgents
from identity.certificates import Authority
from identity.credentials import SigningKey
from market.backup.taking import back_up
from market.holds.declarations import IN_BROWSER
from market.portal.people.inviting import Inviting
from market.service.duties.registration import usual_mandate
from market.service.key_replacement import replace_key
from market.storage.folder import Town
from market.users.user_accounts import Accounts, Role
from network.client import Refused
from tests.market.backup.towns import HOMES, june_town, restored
from tests.market.portal.conftest import PASSWORD, QUICK_HASH
from tests.market.portal.mail_server import mail_server
from tests.market.service.town import OPENS, opened, start_s
from tests.releases.shell import run

pytestmark = pytest.mark.long

RESIDENTS = {"ann": "ann", "former": "ann", "lodger": "ann", "bob": "bob"}


@pytest.fixture
def old(tmp_path):
    """Return a market and its backup, after which one resident is removed, and one changes the password."""
    town = june_town(tmp_path / "old")
    with patch("market.users.user_accounts.generate_password_hash", QUICK_HASH):
        with closing(Accounts.of(town)) as accounts:
            for name, home in RESIDENTS.items():
                accounts.accept(accounts.invite(Role.HOME, home, now_s=0), name, PASSWORD, now_s=0)
            file = back_up(town, tmp_path).file
            accounts.remove("former", now_s=0)
            accounts.change_password("lodger", PASSWORD, f"another {PASSWORD}")
        yield town, file


def who_signs_in(town):
    with closing(Accounts.of(town)) as accounts:
        return [name for name in RESIDENTS if accounts.sign_in(name, PASSWORD)]


def test_the_old_folder_tells_who_was_removed_and_whose_password_has_changed(old, tmp_path):
    _, file = old
    for folder in ("new", "again"):
        town, outcome = restored(file, tmp_path / folder)
        assert who_signs_in(town) == ["ann", "bob"]
        assert any(note.endswith("are removed again: former") for note in outcome.notes)
    with closing(Accounts.of(town)) as accounts:
        assert [(each.name, each.is_locked) for each in accounts.of_home("ann")] == [
            ("ann", False),
            ("lodger", True),
        ]


def test_a_renamed_old_folder_still_tells_who_was_removed(old, tmp_path):
    lost, file = old
    with closing(Accounts.of(lost)) as accounts:
        accounts.remove("bob", now_s=0)
    lost.path.rename(tmp_path / "renamed")
    town, outcome = restored(file, lost.path)
    assert who_signs_in(town) == []
    [note] = [each for each in outcome.notes if "are removed again: " in each]
    assert sorted(note.partition(": ")[2].split(", ")) == ["bob", "former"]


def test_without_the_old_folder_residents_who_share_a_home_need_links_from_its_customer(old, tmp_path):
    lost, file = old
    shutil.rmtree(lost.path)
    town, _ = restored(file, tmp_path / "new")
    with closing(town.records()) as records:
        records.change_household("ann", until=None)
    assert who_signs_in(town) == ["bob"]

    run("market invite-homes", town.path, "--write", "--letters", tmp_path / "letters.csv")
    letters = list(csv.DictReader((tmp_path / "letters.csv").read_text("utf-8-sig").splitlines()))
    assert [(each["home"], each["account"]) for each in letters] == [
        ("ann", name) for name in ("ann", "former", "lodger")
    ]
    with closing(Accounts.of(town)) as accounts:
        accounts.accept(letters[0]["link"].rpartition("/")[2], "", PASSWORD, now_s=int(time.time()))
    assert who_signs_in(town) == ["ann", "bob"]
    assert "0 letters" in run("market invite-homes", town.path, "--write", "--letters", tmp_path / "more.csv")

    customers = town.path / "customers.yaml"
    customers.write_text(customers.read_text().replace("name: Ann", "email: ann@example.org, name: Ann"))
    with (
        mail_server(town, tmp_path) as inbox,
        closing(town.records()) as records,
        closing(Accounts.of(town)) as accounts,
    ):
        now_s = int(time.time())
        again = {"now_s": now_s, "again_before_s": now_s + 1}
        Inviting(town, records, accounts, url="http://localhost", today=HOMES[0].since, **again).send_mails()
    [mail] = inbox
    assert mail.get_content().count("/welcome/") == 2
    assert "should still see your home" in mail.get_content()


async def agents_of(market, home):
    listed = await market.member(home).evaluate("registry:list_agents", PageOfAgents(), Page[Client])
    return [each.client_id for each in listed.items]


async def test_keys_that_the_old_ledger_has_revoked_stay_revoked_and_their_members_go_on(tmp_path):
    old = june_town(tmp_path / "old")
    at_home = SigningKey.generate().public_key.spki
    browser = Authority.load(old.keys / "ca").issue_client(
        "bob", role="home", attributes=IN_BROWSER, not_before_s=start_s(OPENS)
    )
    async with opened(old) as market:
        mandate = usual_mandate(HOMES[0], market.tariff, now_s=start_s(OPENS))
        key = AgentKey(public_key=at_home, mandate=mandate, until_s=start_s(OPENS) + 10**7)
        agent = (await market.member("ann").submit("registry:authorise_agent", key, Client)).result
        binding = Binding(party_id="town.bob", client_id=browser.client_id)
        await market.member("registrar").submit("registry:replace_client", binding)
        hosted = AgentKey(
            public_key=old.agent("bob").key.public_key.spki, mandate=mandate, until_s=key.until_s
        )
        await market.utility.acting_as(browser).submit("registry:authorise_agent", hosted)
    file = (await asyncio.to_thread(back_up, old, tmp_path)).file
    stolen = old.member("utility")
    hosted_before = old.agent("ann").client_id
    async with opened(old) as market:
        await market.member("ann").submit("registry:revoke_agent", ClientId(client_id=agent.client_id))
        await replace_key(old, market.endpoint, "ann")
        await replace_key(old, market.endpoint, "bob", take_back=True)
        await replace_key(old, market.endpoint, "utility")

    town, outcome = await asyncio.to_thread(restored, file, tmp_path / "new")
    assert any(note.endswith("revoked again: ann, bob, utility") for note in outcome.notes)
    async with opened(Town(town.path)) as market:
        assert town.agent("ann").client_id != hosted_before
        for home in ("ann", "bob"):
            assert await agents_of(market, home) == [town.agent(home).client_id]
            await market.agent(home).evaluate("registry:list_agents", PageOfAgents(), Page[Client])
        for revoked in (stolen, browser):
            with pytest.raises(Refused, match="revoked"):
                await market.utility.acting_as(revoked).evaluate("escrow:read_hold_nodes", None, dict)
