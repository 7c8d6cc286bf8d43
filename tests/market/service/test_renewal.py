"""A market's certificates are renewed in their last month, and all goes on after the old ones have ended."""

import json
import shutil
import time
from contextlib import suppress
from dataclasses import replace
from datetime import date, timedelta
from unittest.mock import AsyncMock

import pytest

from chaincode.registry.records import Binding, ClientId, Succession
from identity.certificates import Authority
from identity.credentials import SigningKey
from identity.digests import succession_statement
from market.billing.bills.proof import check_proof
from market.households.household import Household
from market.office.homes.moves import Move, move
from market.service import renewal
from market.service.duties.opening import prepare
from market.service.renewal import RenewalRefused, RenewalResult, renew_keys
from market.storage.agenda import Duty, Event
from market.storage.clock import ReplayClock
from market.storage.folder import Town
from market.storage.ledger import running_ledger
from network.client import NotSubmitted, Refused
from tests.market.backup.towns import balance_nano
from tests.market.service.support import MANDATE, as_agent, authorise
from tests.market.service.town import FIRST, OPENS, make_town, morning_after, opened, start_s, write_readings
from tests.market.storage.support import endpoint_of, prove
from tests.releases.shell import attempt, run

LAST_MONTH, ENDED = date(2034, 5, 15), date(2034, 7, 1)


@pytest.mark.long
async def test_accounts_mandates_and_proofs_outlive_the_first_certificates(tmp_path):
    at_home, helper, short = (SigningKey.generate() for _ in range(3))
    homes = [Household(home="ann", meter="AT1"), Household(home="bob", meter="AT2")]
    town = make_town(tmp_path / "town", homes)
    old_root = (town.ledger().tls_path / "tls-ca.pem").read_bytes()
    async with opened(town) as market:
        write_readings(town.inbox / "first.csv")
        await morning_after(market, FIRST)
        proof = await prove(market, "ann")
        await authorise(market.member("ann"), town.agent("ann").key, until=date(2034, 5, 20))
        await authorise(market.member("ann"), helper)
        await authorise(market.member("ann"), short, until=date(2030, 1, 1))
        await authorise(market.member("bob"), at_home, until=date(2034, 5, 20))
        revoked = {"client_id": town.agent("bob").client_id}
        await market.member("bob").submit("registry:revoke_agent", revoked)
        market.records.change_household("bob", own_agent=at_home.public_key.spki.hex())
        await market.clock.wait_until(start_s(LAST_MONTH))
        before = await balance_nano(market, "ann")
        assert set((await renew_keys(town, endpoint_of(market))).values()) == {RenewalResult.RENEWED}
        assert (town.ledger().tls_path / "tls-ca.pem").read_bytes() != old_root
        async with replace(endpoint_of(market), ca_certificate=old_root).client(
            town.member("bank")
        ) as client:
            await client.describe()
        await market.clock.wait_until(start_s(ENDED))

    town.add_homes([Household(home="cleo", meter="AT3")], now_s=start_s(ENDED))
    async with opened(town) as market:
        assert await balance_nano(market, "ann") == before < 0
        agents = [
            await as_agent(market, *each) for each in (("ann", town.agent("ann").key), ("bob", at_home))
        ]
        assert {each.mandate for each in agents} == {MANDATE}
        assert min(each.not_after_s for each in agents) > start_s(date(2044, 1, 1))
        assert (await as_agent(market, "ann", helper)).not_after_s == start_s(date(2040, 1, 1))
        for home, key in (("ann", short), ("bob", town.agent("bob").key)):
            with pytest.raises(Refused):
                await as_agent(market, home, key)
        day = ENDED + timedelta(days=1)
        market.records.note(Event(start_s(ENDED), Duty.BILL, 0, 0), "done")  # as a running service does
        write_readings(town.inbox / "later.csv", day, meters=("AT1", "AT2", "AT3"))
        assert (await morning_after(market, day)).startswith("3 homes billed")
        for each in (proof, await prove(market, "ann")):
            assert check_proof(each, town.ledger().genesis().hash).wrong == []


@pytest.mark.long
async def test_a_renewal_that_breaks_off_is_finished_by_the_next_and_leaves_a_browser_its_key(
    tmp_path, monkeypatch
):
    town = make_town(tmp_path / "town")
    async with opened(town) as market:
        browser = Authority.load(town.keys / "ca").issue_client(
            "bob", role="home", not_before_s=start_s(OPENS)
        )
        (town.keys / "bob" / f"{browser.client_id}.der").write_bytes(browser.certificate)
        binding = Binding(party_id="town.bob", client_id=browser.client_id)
        await market.member("registrar").submit("registry:replace_client", binding)
        await authorise(market.utility.acting_as(browser), town.agent("bob").key)
        await market.clock.wait_until(start_s(FIRST))

        async def lose_the_ledger(*_, **__):
            raise NotSubmitted("the ledger is away")

        with monkeypatch.context() as patch:
            patch.setattr(renewal, "bring_agents", lose_the_ledger)
            with pytest.raises(NotSubmitted):
                await renew_keys(town, endpoint_of(market))
        outcomes = await renew_keys(town, endpoint_of(market))
        assert (outcomes["ann"], outcomes["bob"]) == (RenewalResult.RENEWED, RenewalResult.IN_BROWSER)
    async with opened(town) as market:
        for home in ("ann", "bob"):
            await as_agent(market, home, town.agent(home).key)
    assert not list(town.keys.glob("*/renewing-*"))


@pytest.mark.long
async def test_a_market_follows_its_organisation_to_an_authority_with_another_key(tmp_path):
    town = make_town(tmp_path / "town")
    old, since_s = Authority.load(town.keys / "ca"), start_s(OPENS)
    new = Authority.create("next", organisation="town", not_before_s=since_s)
    async with opened(town) as market:
        handover = Succession(
            ca_certificate=new.certificate,
            signature=old.sign(succession_statement(new.certificate)),
            accept_until_s=start_s(FIRST),
        )
        admin = old.issue_client("admin", role="consortium-admin", not_before_s=since_s)
        await market.utility.acting_as(admin).submit("registry:rotate_authority", handover)
        for at_s in (start_s(FIRST) - 3_600, start_s(FIRST) + 3_600):  # within the overlap, and after it
            await market.clock.wait_until(at_s)
            with pytest.raises(RenewalRefused, match="--authority"):
                await renew_keys(town, endpoint_of(market))
        await renew_keys(town, endpoint_of(market), authority=new)
    assert Authority.load(town.keys / "ca").public_key.spki == new.public_key.spki
    async with opened(town) as market:
        await as_agent(market, "ann", town.agent("ann").key)


async def test_homes_with_damaged_keys_stay_as_they_are_and_the_others_are_renewed(tmp_path):
    homes = [Household(home=name, meter=name) for name in ("ann", "bob", "cleo")]
    town = make_town(tmp_path / "town", homes)
    damaged = [town.keys / "ann" / "client.key", town.keys / "bob" / "agent.key"]
    async with opened(town) as market:
        shutil.copytree(town.keys / "ann", town.keys / "dora")  # a crash has left keys without a record
        (town.keys / "dora" / "client.key").write_text("damaged")
        whole = {file: file.read_bytes() for file in damaged}
        for file in damaged:
            file.write_text("damaged")
        outcomes = await renew_keys(town, endpoint_of(market))
        assert [outcomes[each.home] for each in homes] == ["damaged_key", "damaged_key", "renewed"]
        for file, content in whole.items():
            file.write_bytes(content)
        for each in homes:
            await as_agent(market, each.home, town.agent(each.home).key)
        assert set((await renew_keys(town, endpoint_of(market))).values()) == {RenewalResult.RENEWED}


def test_the_command_names_a_home_with_a_damaged_key_and_fails(tmp_path):
    run("market init", tmp_path / "town", "--time-zone", "Europe/Vienna")
    settings = tmp_path / "town" / "market.toml"
    settings.write_text(settings.read_text().replace("127.0.0.1:7460", "127.0.0.1:0"))
    town = Town(tmp_path / "town")
    town.add_homes([Household(home="ann", meter="AT1")], now_s=int(time.time()))
    (town.keys / "ann" / "client.pem").unlink()
    done = attempt("market renew-keys --json --take-back ann", town.path)
    assert "ann/client.pem: cannot be read" in done.stderr
    assert done.exit_code == 1
    assert json.loads(done.stdout)["damaged_key"] == ["ann"]
    assert "from a backup" in done.stderr
    assert "taken_back" not in run("market changes --json", town.path)


async def test_taking_back_revokes_the_browsers_key_and_keeps_the_agent(tmp_path):
    """A hold node asks only this of a certificate that release 0.2.0 has issued."""
    town = make_town(tmp_path / "town")
    async with opened(town) as market:
        authority = Authority.load(town.keys / "ca")
        browser = authority.issue_client("ann", role="home", not_before_s=start_s(OPENS))
        binding = Binding(party_id="town.ann", client_id=browser.client_id)
        await market.member("registrar").submit("registry:replace_client", binding)
        await authorise(market.utility.acting_as(browser), town.agent("ann").key)
        await renew_keys(town, endpoint_of(market), take_back=["ann"])
        assert (await as_agent(market, "ann", town.agent("ann").key)).mandate == MANDATE
        with pytest.raises(Refused, match="CLIENT_REVOKED"):
            await authorise(market.utility.acting_as(browser), SigningKey.generate())


async def test_a_home_that_was_away_returns_with_its_renewed_certificate_unless_revoked(
    tmp_path, monkeypatch
):
    town, clock = make_town(tmp_path / "town"), ReplayClock(start_s(OPENS) + 3_600)
    old, later = town.member("ann"), FIRST + timedelta(days=2)
    async with opened(town, clock) as market:
        await authorise(market.member("ann"), town.agent("ann").key)
        for home in ("ann", "bob"):
            move(town, market.records, Move(home=home, last_day=FIRST), today=OPENS)
        await clock.wait_until(start_s(later))
        await prepare(market)
        stolen = ClientId(client_id=town.member("bob").client_id)
        await market.member("registrar").submit("registry:revoke_client", stolen)
    async with running_ledger(town, clock) as endpoint:
        assert (await renew_keys(town, endpoint))["ann"] is RenewalResult.LEFT

    async with opened(town, clock) as market:
        for home in ("ann", "bob"):
            move(town, market.records, Move(home=home, stays=True), today=later)
        with monkeypatch.context() as patch:
            patch.setattr(renewal, "bring_agents", AsyncMock(side_effect=InterruptedError))
            with suppress(InterruptedError, ExceptionGroup):
                await prepare(market)
        await prepare(market)
        agent = await as_agent(market, "ann", town.agent("ann").key)
        assert (agent.authorised_by, agent.mandate) == (town.member("ann").client_id, MANDATE)
        for refused in (old, town.member("bob")):
            with pytest.raises(Refused, match="PARTY_BOUND"):
                await authorise(market.utility.acting_as(refused), SigningKey.generate())
