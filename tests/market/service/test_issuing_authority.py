"""A market on a network holds only an issuing CA, and gets new keys when its root CA is replaced."""

import asyncio
import time
from contextlib import asynccontextmanager
from datetime import date
from types import SimpleNamespace

import pytest

from chaincode.api.versions import NEWEST_RULES
from chaincode.genesis import GenesisSeat, GenesisState
from chaincode.governance.authorities import NewAuthority
from chaincode.registry.agents import MAX_AGENTS
from chaincode.registry.homes import NO_CERTIFICATE
from chaincode.registry.records import Binding, ClientId, Organisation
from identity.certificates import Authority
from identity.credentials import SigningKey
from identity.digests import agent_id, replacement_statement
from identity.tls import TlsAuthority
from identity.verify import verify_client
from market.backup.restoring import RestoreOptions, restore
from market.backup.taking import back_up
from market.households.household import Household
from market.portal.home import custody
from market.readings.meter_enrolment import late_officer
from market.service import issuing_authority
from market.service.issuing_authority import NewKeys, recertify, remove_root_key
from market.service.key_replacement import replace_key
from market.service.renewal import RenewalRefused, RenewalResult, renew_keys
from market.storage.clock import ReplayClock
from market.storage.folder import METER_ADMIN, Town
from market.storage.membership import Membership
from market.storage.settings import TEMPLATE
from network.chain.validator_key import ValidatorKey
from network.client import Refused
from network.gateway.server import GatewayThread
from network.solo.sequencer import SoloEngine
from network.solo.start import write_ledger
from tests.market.backup.towns import ANY_PORT, TlsFolder, connected, endpoint_at, town_on_a_network
from tests.market.service.support import MANDATE, as_agent, authorise
from tests.market.service.town import OPENS, make_town, start_s
from tests.market.simulation.replay.days import TARIFF
from tests.releases.shell import attempt, run
from wattloom import DAY_S

NOW_S = start_s(OPENS)
HOMES = [Household(home=name, meter=f"AT{number}") for number, name in enumerate(("ann", "bob", "cleo"), 1)]
VALIDATOR = ValidatorKey.generate()


def root_ca(path_length=1):
    return Authority.create(
        "town CA", organisation="town", not_before_s=NOW_S - 3_600, path_length=path_length
    )


@asynccontextmanager
async def network_market(path, root, *, holds_root=False, rules_version=NEWEST_RULES, partner=None):
    """Yield a market on a ledger with one validator's seat, its endpoint, and the ledger's clock."""
    clock, tls = ReplayClock(NOW_S + 3_600), TlsAuthority.create("TLS", not_before_s=int(time.time()) - 60)
    seats = [GenesisSeat(organisation="town", node="town-1", public_key=VALIDATOR.public_key)]
    if partner is not None:
        seats.append(
            GenesisSeat(organisation="east", node="east-1", public_key=ValidatorKey.generate().public_key)
        )
    state = GenesisState(
        organisations=[
            Organisation(organisation=each.organisation, ca_certificate=each.certificate)
            for each in filter(None, (partner, root))
        ],
        validators=seats,
        rules_version=rules_version,
    )
    write_tls = tls.issue_server(not_before_s=int(time.time()) - 60).save
    folder = write_ledger(
        path / "ledger", state, chain_id="valley", now_ns=NOW_S * 10**9, write_tls=write_tls
    )
    with (
        SoloEngine(folder, clock=clock.ns) as engine,
        GatewayThread(engine, tls=TlsFolder(folder.tls_path), address=ANY_PORT) as gateway,
    ):
        await clock.drive(engine)
        place = Membership(
            root, "valley", [gateway.address], tls.ca_pem, rules_version=3 if holds_root else 4
        )
        names = {"organisation": "town", "chain_id": "valley", "tariff": "tariff.yaml"}
        text = TEMPLATE.substitute(
            **names, time_zone="+01:00", slot_minutes=60, address="", network=place.parameters()
        )
        town = Town.create(path / "town", text, now_s=NOW_S, membership=place)
        (town.path / "tariff.yaml").write_text(TARIFF)
        town.add_homes(HOMES, now_s=NOW_S)
        yield town, endpoint_at(town, clock), clock


def issue(market, authority, name, role):
    return market.utility.acting_as(authority.issue_client(name, role=role, not_before_s=NOW_S))


def request_for(new, until_s):
    signed = replacement_statement(
        "valley", organisation="town", ca_certificate=new.certificate, until_s=until_s
    )
    return NewAuthority(
        organisation="town",
        ca_certificate=new.certificate,
        node="town-1",
        until_s=until_s,
        signature=VALIDATOR.sign(signed),
    )


async def replace_root(market, old):
    new = root_ca()
    request = request_for(new, int(market.clock.seconds()) + 3_600)
    await issue(market, old, "voter", "consortium-admin").submit("governance:approve_authority", request)
    return new


async def move_key_to_browser(market, home):
    town = market.town
    browser = Authority.load(town.keys / "ca").issue_client(home, role="home", not_before_s=NOW_S)
    (town.keys / home / f"{browser.client_id}.der").write_bytes(browser.certificate)
    binding = Binding(party_id=town.party(home), client_id=browser.client_id)
    await market.member("registrar").submit("registry:replace_client", binding)
    await authorise(market.utility.acting_as(browser), town.agent(home).key)
    return browser


def private_keys(town):
    return {file.read_bytes() for file in town.keys.glob("*/*.key")}


async def refusal_of(call):
    with pytest.raises(Refused) as refusal:
        await call
    return refusal.value.code


@pytest.mark.parametrize("path_length", [0, 1])
async def test_a_converted_market_has_no_root_key_and_still_manages_its_members(tmp_path, path_length):
    root = root_ca(path_length)
    async with network_market(tmp_path, root, holds_root=True) as (town, endpoint, clock):
        async with connected(town, clock) as market:
            browser, meter_admin = (
                await move_key_to_browser(market, "bob"),
                late_officer(town, METER_ADMIN, "consortium-admin"),
            )
            admin, unused = issue(market, root, "admin", "consortium-admin"), town.member("meters")
            await admin.submit("governance:declare_software", {"versions": [4]})
            assert root.key.to_pem() in private_keys(town)
            outcomes = await remove_root_key(town, endpoint, root)
            assert (outcomes["ann"], outcomes["bob"]) == (RenewalResult.RENEWED, RenewalResult.IN_BROWSER)
            assert root.key.to_pem() not in private_keys(town)
            for ended in (meter_admin, unused):
                call = market.utility.acting_as(ended).evaluate("governance:read_upgrade", None, dict)
                assert await refusal_of(call) == "CLIENT_REVOKED"
        async with connected(town, clock) as market:
            for home in ("ann", "bob"):
                await as_agent(market, home, town.agent(home).key)
            kept = custody.browser_key(SimpleNamespace(town=town), "bob", browser.client_id)
            assert (
                verify_client(kept.chain, town.member("bob").chain[-1], at_s=int(clock.seconds())).name
                == "bob"
            )
            thief = issue(market, Authority.load(town.keys / "ca"), "thief", "consortium-admin")
            assert (
                await refusal_of(thief.submit("governance:declare_software", {"versions": []}))
                == "CERTIFICATE_REFUSED"
            )
            rebind = Binding(party_id="town.admin", client_id=NO_CERTIFICATE)
            assert (
                await refusal_of(market.member("registrar").submit("registry:replace_client", rebind))
                == "FORBIDDEN"
            )
        await replace_key(town, endpoint, "bob", take_back=True)
        await replace_key(town, endpoint, "meters")
        assert set((await renew_keys(town, endpoint)).values()) == {RenewalResult.RENEWED}


@pytest.mark.long
async def test_an_issuing_ca_is_renewed_with_the_root_whose_key_stays_outside(tmp_path):
    root = root_ca()
    async with network_market(tmp_path, root) as (town, endpoint, clock):
        async with connected(town, clock) as market:
            await authorise(market.member("ann"), town.agent("ann").key)
            await clock.wait_until(start_s(date(2034, 5, 15)))
        before = private_keys(town)
        await renew_keys(town, endpoint, authority=root)
        assert private_keys(town) == before
        await clock.wait_until(start_s(date(2034, 7, 1)))
        async with connected(town, clock) as market:
            assert (await as_agent(market, "ann", town.agent("ann").key)).mandate == MANDATE


@pytest.mark.long
@pytest.mark.parametrize("way", ["key", "vote"])
async def test_a_market_on_a_network_recovers_from_an_expired_root(tmp_path, way):
    root = Authority.create("town CA", organisation="town", not_before_s=NOW_S - 3_600, days=2, path_length=1)
    ended_s = NOW_S + 3 * DAY_S
    since_s = ended_s - 3_600
    east = Authority.create("east CA", organisation="east", not_before_s=since_s)
    rules_version = 8 if way == "key" else 7
    async with network_market(tmp_path, root, rules_version=rules_version, partner=east) as (
        town,
        endpoint,
        clock,
    ):
        async with connected(town, clock) as market:
            await authorise(market.member("ann"), town.agent("ann").key)
        await clock.wait_until(ended_s)
        with pytest.raises(RenewalRefused, match="--authority"):
            await renew_keys(town, endpoint)
        if way == "key":
            await renew_keys(town, endpoint, authority=root)
        else:
            with pytest.raises(RenewalRefused, match="replace-ca"):
                await renew_keys(town, endpoint, authority=root)
            new = Authority.create("town CA", organisation="town", not_before_s=since_s, path_length=1)
            voter = east.issue_client("admin", role="consortium-admin", not_before_s=since_s)
            async with endpoint.client(voter) as client:
                await client.submit("governance:approve_authority", request_for(new, ended_s + 3_600))
            await recertify(town, endpoint, new)
        async with connected(town, clock) as market:
            assert (await as_agent(market, "ann", town.agent("ann").key)).mandate == MANDATE


async def test_new_keys_undo_a_thiefs_work_even_if_the_first_attempt_breaks_off(tmp_path, monkeypatch):
    root, at_home, planted = root_ca(), SigningKey.generate(), SigningKey.generate()
    async with network_market(tmp_path, root, holds_root=True) as (town, endpoint, clock):
        async with connected(town, clock) as market:
            await authorise(market.member("ann"), town.agent("ann").key)
            await authorise(market.member("ann"), planted)
            await move_key_to_browser(market, "bob")
            await authorise(market.member("cleo"), at_home)
            market.records.change_household("cleo", own_agent=at_home.public_key.spki.hex())
            thief = issue(market, root, "thief", "registrar")
            for _ in range(MAX_AGENTS - 2):  # which fills ann's list with agents that are revoked already
                await authorise(market.member("ann"), key := SigningKey.generate())
                revoked = ClientId(client_id=agent_id("town.ann", key.public_key.spki))
                await thief.submit("registry:revoke_client", revoked)
            for name in ("ann", "utility"):
                await thief.submit(
                    "registry:replace_client", Binding(party_id=town.party(name), client_id=NO_CERTIFICATE)
                )
            await thief.submit(
                "registry:revoke_client", ClientId(client_id=town.member("registrar").client_id)
            )
            with pytest.raises(RenewalRefused, match="replace-ca"):
                await recertify(town, endpoint, root)
            new = await replace_root(market, root)
        stolen, old_agent = (
            private_keys(town) - {(town.keys / "salt.key").read_bytes()},
            town.agent("ann").key,
        )
        for authority in (None, new):
            with pytest.raises(RenewalRefused, match="recertify"):
                await renew_keys(town, endpoint, authority=authority)
        with monkeypatch.context() as patch:
            patch.setattr(issuing_authority, "AT_ONCE", 1)
            patch.setattr(issuing_authority, "_install_agent", lose_the_disk)
            with pytest.raises(OSError, match="disk"):
                await recertify(town, endpoint, new)
        outcomes = await recertify(town, endpoint, new)
        assert outcomes.pop("bob") is NewKeys.TAKEN_BACK
        assert outcomes.keys() >= {"ann", "cleo", "utility"}
        assert set(outcomes.values()) == {NewKeys.DONE}
        with pytest.raises(RenewalRefused, match="nothing is left to do"):
            await recertify(town, endpoint, new)
        assert not private_keys(town) & (stolen | {new.key.to_pem()})
        async with connected(town, clock) as market:
            for home, key in (
                ("ann", town.agent("ann").key),
                ("bob", town.agent("bob").key),
                ("cleo", at_home),
            ):
                assert (await as_agent(market, home, key)).mandate == MANDATE
            for key in (planted, old_agent):
                assert await refusal_of(as_agent(market, "ann", key)) == "CLIENT_REVOKED"


def lose_the_disk(key, folder, install=issuing_authority._install_agent):
    """Fail for the last two homes, after their certificates have been replaced."""
    if folder.name != "ann":
        raise OSError("the disk is gone")
    install(key, folder)


async def test_homes_are_told_what_they_lost_and_one_that_a_thief_moved_out_comes_back(tmp_path):
    root = root_ca()
    async with network_market(tmp_path, root) as (town, endpoint, clock):
        async with connected(town, clock) as market:
            await move_key_to_browser(market, "ann")
            await market.member("bob").submit(
                "registry:revoke_agent", {"client_id": town.agent("bob").client_id}
            )
            await market.member("registrar").submit("registry:move_out", {"party_id": "town.cleo"})
            new = await replace_root(market, root)
        outcomes = await recertify(town, endpoint, new)
        assert [outcomes[each.home] for each in HOMES] == [
            NewKeys.TAKEN_BACK,
            NewKeys.NO_MANDATE,
            NewKeys.LEFT,
        ]
        async with connected(town, clock) as market:
            await as_agent(market, "cleo", town.agent("cleo").key)


async def test_a_backup_from_before_the_replacement_is_restored_with_the_new_root(tmp_path):
    root = root_ca()
    async with network_market(tmp_path, root) as (town, _, clock):
        async with connected(town, clock) as market:
            file = (await asyncio.to_thread(back_up, town, tmp_path)).file
            new = await replace_root(market, root)
        with pytest.raises(RenewalRefused, match="--authority"):
            await asyncio.to_thread(restore, file, tmp_path / "new", RestoreOptions(), clock=clock.seconds)
        for folder in ("interrupted", "new"):  # the keys of the first attempt are lost
            await asyncio.to_thread(
                restore, file, tmp_path / folder, RestoreOptions(root=new), clock=clock.seconds
            )
        restored = Town(tmp_path / "new")
        async with connected(restored, clock) as market:
            await as_agent(market, "ann", restored.agent("ann").key)


async def test_under_rules_3_a_new_market_keeps_the_root_key_and_is_warned(tmp_path):
    clock = ReplayClock(NOW_S + 3_600)
    with town_on_a_network(tmp_path, clock, HOMES, rules_version=3) as (town, _):
        with pytest.raises(RenewalRefused, match="vote for rules 4"):
            await remove_root_key(town, endpoint_at(town, clock), Authority.load(tmp_path / "ca"))
        run("identity create-organisation --name town", tmp_path / "root")
        run("identity issue-market-ca", tmp_path / "root", "--out", tmp_path / "issuing")
        reach = f"--gateway {town.settings.ledger.gateways[0]} --gateway-ca {town.path}/tls-ca.pem"
        init = f"market init {tmp_path}/new {reach}"
        refused = attempt(init, "--authority", tmp_path / "issuing")
        assert refused.exit_code == 2
        assert "needs rules 4" in refused.stderr
        assert "remove-root-key" in attempt(init, "--authority", tmp_path / "root").stderr
        assert (tmp_path / "root/ca.key").read_bytes() in private_keys(Town(tmp_path / "new"))


def test_the_root_key_is_not_removed_without_a_copy_or_from_a_market_with_its_own_ledger(tmp_path):
    town = make_town(tmp_path / "town")
    Authority.load(town.keys / "ca").save(tmp_path / "copy")
    for folder, told in (
        (town.keys / "ca", "copy it to a safe place"),
        (tmp_path / "copy", "its own ledger"),
    ):
        refused = attempt("market remove-root-key", town.path, "--authority", folder)
        assert refused.exit_code == 2
        assert told in refused.stderr
    assert not town.has_issuing_authority()
