"""A market renews its own certificates in their last year, and recovers after they have expired."""

import time
from datetime import date
from unittest.mock import AsyncMock

import pytest

from chaincode.governance.messages import Validators
from chaincode.registry.records import ClientId
from identity.certificates import Authority
from identity.parsing import load_certificate, parse
from identity.tls import TlsAuthority, TlsIdentity
from market.service import renewal
from market.service.own_renewal import renew_own_certificates
from market.service.renewal import RenewalResult, renew_keys
from market.storage.agenda import Duty, Event
from market.storage.clock import ReplayClock
from market.storage.ledger import extend_certificate, running_ledger
from network.client import NotSubmitted, Refused
from tests.market.backup.towns import balance_nano
from tests.market.service.support import MANDATE, as_agent, authorise
from tests.market.service.town import FIRST, make_town, morning_after, opened, start_s, write_readings
from wattloom import DAY_S

EARLY, LAST_YEAR, ENDED = date(2032, 1, 1), date(2034, 1, 1), date(2034, 9, 1)
"""The first certificates end in June 2034."""


@pytest.fixture
async def town(tmp_path):
    """A market that has billed one day, and in which Ann's agent has a mandate until May 2034."""
    town = make_town(tmp_path / "town")
    async with opened(town) as market:
        write_readings(town.inbox / "first.csv")
        await morning_after(market, FIRST)
        await authorise(market.member("ann"), town.agent("ann").key, until=date(2034, 5, 20))
    return town


def last_year_of(town, name):
    return time.gmtime(parse(town.member(name).certificate).not_after_s).tm_year


async def start_on(town, day):
    async with running_ledger(town, ReplayClock(start_s(day))) as endpoint:
        await renew_own_certificates(town, endpoint)


async def test_the_service_renews_its_officers_but_no_revoked_key_and_no_mandate(town):
    async with opened(town) as market:
        revoked = ClientId(client_id=town.member("meters").client_id)
        await market.member("registrar").submit("registry:revoke_client", revoked)
    first = town.member("bank").client_id
    await start_on(town, EARLY)
    assert town.member("bank").client_id == first
    await start_on(town, LAST_YEAR)
    years = {name: last_year_of(town, name) for name in ("bank", "utility", "meters", "ann")}
    assert years == {"bank": 2043, "utility": 2043, "meters": 2034, "ann": 2034}
    async with opened(town, ReplayClock(start_s(LAST_YEAR))) as market:
        agent = await as_agent(market, "ann", town.agent("ann").key)
        assert agent.not_after_s == start_s(date(2034, 5, 20))


async def test_the_service_bills_again_after_its_authority_has_expired(town):
    await start_on(town, ENDED)
    day = date(2034, 9, 2)
    async with opened(town, ReplayClock(start_s(ENDED))) as market:
        assert await balance_nano(market, "ann") < 0
        market.records.note(Event(start_s(ENDED), Duty.BILL, 0, 0), "done")  # as a running service does
        write_readings(town.inbox / "later.csv", day)
        assert (await morning_after(market, day)).startswith("2 homes billed")


async def test_renew_keys_recovers_an_expired_authority_even_if_it_is_interrupted(town, monkeypatch):
    async with running_ledger(town, ReplayClock(start_s(ENDED))) as endpoint:
        with monkeypatch.context() as patch:
            patch.setattr(renewal.KeyRenewal, "follow_authority", AsyncMock(side_effect=NotSubmitted("away")))
            with pytest.raises(NotSubmitted):
                await renew_keys(town, endpoint)
    async with running_ledger(town, ReplayClock(start_s(ENDED) + DAY_S)) as endpoint:
        assert set((await renew_keys(town, endpoint)).values()) == {RenewalResult.RENEWED}
    async with opened(town, ReplayClock(start_s(ENDED) + DAY_S)) as market:
        assert (await as_agent(market, "ann", town.agent("ann").key)).mandate == MANDATE


@pytest.mark.parametrize(("day", "has_key"), [(ENDED, False), (LAST_YEAR, True)])
async def test_a_new_root_needs_the_old_key_and_counts_only_after_the_expiry(town, day, has_key):
    key = Authority.load(town.keys / "ca").key if has_key else None
    since_s = start_s(day) - 3_600
    root = Authority.create("town CA", organisation="town", not_before_s=since_s, key=key)
    admin = root.issue_client("stranger", role="consortium-admin", not_before_s=since_s)
    async with running_ledger(town, ReplayClock(start_s(day))) as endpoint, endpoint.client(admin) as client:
        with pytest.raises(Refused, match="CERTIFICATE_REFUSED"):
            await client.evaluate("governance:read_validators", None, Validators)


def test_the_tls_root_of_an_own_ledger_is_renewed_after_it_has_expired(tmp_path):
    town = make_town(tmp_path / "town")
    folder, since_s = town.ledger().tls_path, int(time.time()) - 4_000 * DAY_S
    for file in folder.iterdir():
        file.unlink()
    root = TlsAuthority.create("TLS", not_before_s=since_s)
    root.save(folder)
    root.issue_server(not_before_s=since_s).save(folder)
    extend_certificate(town)
    assert (
        load_certificate(TlsAuthority.load(folder).certificate).not_valid_after_utc.timestamp() > time.time()
    )
    assert TlsIdentity.load(folder).chain[-1] == TlsAuthority.load(folder).certificate
