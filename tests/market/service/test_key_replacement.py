"""A stolen key of an officer or an agent is replaced: the thief is out, and the market goes on."""

from contextlib import closing
from datetime import date
from unittest.mock import patch

import pytest

from chaincode.registry.records import Binding
from identity import files
from identity.certificates import Authority
from identity.credentials import AgentIdentity, SigningKey
from market.households.household import Household
from market.readings.meter_enrolment import late_officer
from market.service.health.files import check_unfinished_keys
from market.service.key_replacement import replace_key
from market.service.renewal import RenewalRefused
from market.storage.folder import OFFICERS, Town
from network.client import Refused
from tests.market.service.support import MANDATE, as_agent, authorise
from tests.market.service.town import FIRST, OPENS, make_town, morning_after, opened, start_s, write_readings
from tests.market.storage.support import endpoint_of
from tests.releases.shell import ask, attempt, run
from tests.support.kills import copies_after_each_step, put_back
from wattloom.file_locks import lock_file

pytestmark = pytest.mark.long


async def is_taken(market, identity):
    """Tell whether the ledger answers to a key."""
    asked = Binding(party_id="town.ann", client_id="00" * 32)
    try:
        await market.utility.acting_as(identity).evaluate("registry:read_standing", asked, dict)
    except Refused:
        return False
    return True


async def test_the_old_keys_are_refused_and_the_market_bills_with_the_new_ones(tmp_path):
    town, helper = make_town(tmp_path / "town"), SigningKey.generate()
    stolen = {name: town.member(name) for name in OFFICERS} | {
        home: town.agent(home) for home in ("ann", "bob")
    }
    for name, role in (("meter-admin", "consortium-admin"), ("meter-relay", "relayer")):
        stolen[name] = late_officer(town, name, role)
    async with opened(town) as market:
        await authorise(market.member("ann"), town.agent("ann").key, until=date(2030, 1, 1))
        await authorise(market.member("ann"), helper)
        await market.member("bob").submit("registry:revoke_agent", {"client_id": town.agent("bob").client_id})
        assert [name for name, key in stolen.items() if not await is_taken(market, key)] == ["bob"]
        done = {name: await replace_key(town, endpoint_of(market), name) for name in stolen}
        assert [name for name, key in stolen.items() if await is_taken(market, key)] == []
    assert [name for name in done if not done[name].may_act] == ["bob"]
    assert all(town.member(name).public_key.spki != stolen[name].public_key.spki for name in OFFICERS)
    async with opened(town) as market:
        agent = await as_agent(market, "ann", town.agent("ann").key)
        assert (agent.mandate, agent.not_after_s) == (MANDATE, start_s(date(2030, 1, 1)))
        await as_agent(market, "ann", helper)
        assert not await is_taken(market, town.agent("bob"))
        write_readings(town.inbox / "first.csv")
        assert (await morning_after(market, FIRST)).startswith("2 homes billed")


async def test_a_replacement_that_breaks_off_is_finished_by_the_next(tmp_path):
    town, write = make_town(tmp_path / "town"), files.replace
    async with opened(town) as market:
        for name, load, fails_at in (
            ("utility", town.member, "client.key"),
            ("registrar", town.member, "client.pem"),
            ("ann", town.agent, "agent.key"),
        ):

            def replace(path, *more, fails_at=fails_at, **options):
                if path.name == fails_at:
                    raise OSError("the disk is full")
                write(path, *more, **options)

            old = load(name)
            with patch("identity.files.replace", replace), pytest.raises(OSError, match="full"):
                await replace_key(town, endpoint_of(market), name)
            assert check_unfinished_keys(town).sentence.endswith(f"broke off: {name}")
            assert await replace_key(town, endpoint_of(market), name) == (
                old.client_id,
                load(name).client_id,
                True,
            )
            assert [await is_taken(market, each) for each in (old, load(name))] == [False, True]
    assert list(town.keys.glob("*/next*")) == []
    assert check_unfinished_keys(town) is None


async def test_what_the_market_cannot_replace_is_refused_and_stays(tmp_path):
    homes = [Household(home="ann", meter="AT1"), Household(home="bob", meter="AT2")]
    town = make_town(tmp_path / "town", homes)
    async with opened(town) as market:
        market.records.change_household("ann", own_agent=SigningKey.generate().public_key.spki.hex())
        browser = Authority.load(town.keys / "ca").issue_client(
            "bob", role="home", not_before_s=start_s(OPENS)
        )
        binding = Binding(party_id="town.bob", client_id=browser.client_id)
        await market.member("registrar").submit("registry:replace_client", binding)
        before = {file: file.read_bytes() for file in town.keys.rglob("*.*")}
        for name, told in (
            ("ann", "runs at home"),
            ("bob", "in a browser"),
            ("ca", "no home"),
            ("../keys/bank", "no home"),
        ):
            with pytest.raises(RenewalRefused, match=told):
                await replace_key(town, endpoint_of(market), name)
        assert {file: file.read_bytes() for file in town.keys.rglob("*.*")} == before


@pytest.mark.parametrize("in_browser", [False, True])
async def test_taking_back_ends_the_keys_that_a_former_resident_has(tmp_path, in_browser):
    town, at_home, helper = make_town(tmp_path / "town"), SigningKey.generate(), SigningKey.generate()
    kept = [AgentIdentity(each, "town.ann") for each in (at_home, helper)]
    async with opened(town) as market:
        home = market.member("ann")
        await authorise(home, helper)  # it would work again once the market's key is back
        if in_browser:
            authority = Authority.load(town.keys / "ca")
            kept.append(browser := authority.issue_client("ann", role="home", not_before_s=start_s(OPENS)))
            (town.keys / "ann" / f"{browser.client_id}.der").write_bytes(browser.certificate)
            binding = Binding(party_id="town.ann", client_id=browser.client_id)
            await market.member("registrar").submit("registry:replace_client", binding)
            home = home.acting_as(browser)
        await authorise(home, at_home)
        market.records.change_household("ann", own_agent=at_home.public_key.spki.hex())
        assert await is_taken(market, kept[0])
        for name in ("ann", "bob"):
            (town.keys / name / "pairing.json").write_text("{}")

        done = await replace_key(town, endpoint_of(market), "ann", take_back=True)
        assert done == (kept[0].client_id, town.agent("ann").client_id, True)
        assert not any([await is_taken(market, each) for each in kept])
        for browser in kept[2:]:  # a hold node asks only this of a certificate that release 0.2.0 has issued
            with pytest.raises(Refused, match="CLIENT_REVOKED"):
                await market.utility.acting_as(browser).evaluate("registry:list_agents", {}, dict)
        assert (await as_agent(market, "ann", town.agent("ann").key)).mandate == MANDATE
        assert market.records.household("ann").is_hosted  # so the portal admits no key either
        assert not any(town.keys.glob("ann/*.der"))
        assert [each.parent.name for each in town.keys.glob("*/pairing.json")] == ["bob"]
        with pytest.raises(RenewalRefused, match="is an officer"):
            await replace_key(town, endpoint_of(market), "bank", take_back=True)


@pytest.mark.parametrize("damaged", ["client.key", "client.pem", "agent.key", "*.*"])
async def test_a_homes_damaged_key_is_replaced_also_after_a_break(tmp_path, damaged):
    town = make_town(tmp_path / "town")
    old, agent = town.member("ann"), town.agent("ann")
    async with opened(town) as market:
        await authorise(market.member("ann"), agent.key, until=date(2030, 1, 1))
        for file in (town.keys / "ann").glob(damaged):
            file.write_text("damaged")
        with (
            patch("identity.files.replace", side_effect=OSError("full")),
            pytest.raises(OSError, match="full"),
        ):
            await replace_key(town, endpoint_of(market), "ann")
        assert (await replace_key(town, endpoint_of(market), "ann")).may_act
        assert [await is_taken(market, each) for each in (old, agent)] == [damaged == "agent.key", False]
    assert list(town.keys.glob("*/next*")) == []
    async with opened(town) as market:
        known = await as_agent(market, "ann", town.agent("ann").key)
        assert (known.mandate, known.not_after_s) == (MANDATE, start_s(date(2030, 1, 1)))
        write_readings(town.inbox / "first.csv")
        assert (await morning_after(market, FIRST)).startswith("2 homes billed")


async def test_a_damaged_key_is_no_way_to_end_a_familys_other_keys_unasked(tmp_path):
    town, helper = make_town(tmp_path / "town"), SigningKey.generate()
    async with opened(town) as market:
        await authorise(market.member("ann"), helper)
        browser = Authority.load(town.keys / "ca").issue_client(
            "bob", role="home", not_before_s=start_s(OPENS)
        )
        binding = Binding(party_id="town.bob", client_id=browser.client_id)
        await market.member("registrar").submit("registry:replace_client", binding)
        assert await is_taken(market, browser)
        (town.keys / "bob" / f"{browser.client_id}.der").write_bytes(browser.certificate)
        for file in ("ann/agent.key", "ann/client.key", "bob/client.key"):
            (town.keys / file).write_text("damaged")
        done = await replace_key(town, endpoint_of(market), "ann")
        assert (done.old_id, done.may_act) == ("", False)
        await as_agent(market, "ann", helper)
        with pytest.raises(RenewalRefused, match="--take-back"):
            await replace_key(town, endpoint_of(market), "bob")
        assert await is_taken(market, browser)
        assert (await replace_key(town, endpoint_of(market), "bob", take_back=True)).may_act
        assert [await is_taken(market, each) for each in (browser, town.member("bob"))] == [False, True]


async def test_a_home_whose_damaged_key_kept_it_off_the_ledger_is_registered_with_a_new_one(tmp_path):
    town = make_town(tmp_path / "town")
    old = town.member("ann")
    (town.keys / "ann" / "client.key").unlink()
    async with opened(town) as market:
        await replace_key(town, endpoint_of(market), "ann")
        assert not await is_taken(market, old)
    async with opened(town) as market:
        write_readings(town.inbox / "first.csv")
        assert (await morning_after(market, FIRST)).startswith("2 homes billed")
        await as_agent(market, "ann", town.agent("ann").key)


def test_the_command_waits_for_a_stopped_service_and_is_logged(tmp_path):
    run("market init", tmp_path / "town", "--time-zone", "Europe/Vienna")
    settings = tmp_path / "town" / "market.toml"
    settings.write_text(settings.read_text().replace("127.0.0.1:7460", "127.0.0.1:0"))
    town = Town(tmp_path / "town")
    old_id = town.member("bank").client_id
    with closing(lock_file(town.path / "service.lock")):
        assert "its service runs" in attempt("market replace-key", town.path, "bank").output
    assert "is an officer" in attempt("market replace-key", town.path, "bank", "--take-back").output
    told = ask("market replace-key", town.path, "bank")
    assert told == {"name": "bank", "old_id": old_id, "new_id": town.member("bank").client_id}
    [entry] = ask("market changes", town.path)["changes"]
    assert entry["fields"] == [{"column": "bank", "before": old_id, "after": told["new_id"]}]


@pytest.mark.parametrize("name", ["utility", "ann"])
async def test_a_replacement_that_is_killed_after_any_step_is_finished_by_the_next(tmp_path, name):
    town = make_town(tmp_path / "town")
    load = town.agent if name == "ann" else town.member
    async with opened(town) as market:
        stolen = load(name)
        with copies_after_each_step(town.keys / name) as copies:
            await replace_key(town, endpoint_of(market), name)
        staged = [each for each in copies if (each / "next").exists()]
        assert len(staged) > 1
        for copy in staged:
            put_back(copy, town.keys / name)
            await replace_key(town, endpoint_of(market), name)
            assert await is_taken(market, load(name))
            assert not await is_taken(market, stolen)
