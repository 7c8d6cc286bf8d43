"""Three days in June: Ann draws energy and pays by direct debit; Bob feeds in and is paid."""

from contextlib import asynccontextmanager, contextmanager
from dataclasses import replace
from datetime import date

from chaincode.accounts.records import Account, Party
from chaincode.api.versions import NEWEST_RULES
from identity import files
from identity.backups.encryption import key_file_text, new_key
from identity.backups.recovery_code import RecoveryCode
from identity.certificates import Authority
from identity.tls import TlsFolder
from market.backup.encryption import keys_near
from market.backup.restoring import RestoreOptions, restore
from market.endpoint import Endpoint
from market.households.household import Household
from market.service.duties.opening import prepare
from market.service.hosting import SilentHouses
from market.service.market import Market
from market.service.schedule import events_of
from market.storage.agenda import Duty
from market.storage.folder import Town
from market.storage.ledger import endpoint_of
from market.storage.membership import remote_membership
from market.storage.settings import TEMPLATE
from network.gateway.server import GatewayThread
from network.solo.sequencer import SoloEngine
from network.solo.start import create_ledger
from tests.market.service.duties.invoiced_month import CUSTOMERS, DAYS
from tests.market.service.town import OPENS, make_town, morning_after, start_s
from tests.market.simulation.replay.days import TARIFF
from wattloom.rpc.server import ANY_PORT

HOMES = [
    Household(home=home, meter=meter, since=DAYS[0], until=DAYS[-1])
    for home, meter in (("ann", "AT1"), ("bob", "AT2"))
]
WITH_BANKS = CUSTOMERS.replace("{name: Bob Maier}", "{name: Bob Maier, iban: DE89 3704 0044 0532 0130 00}")
LOST_ON = date(2024, 7, 6)
CODE = new_key()
"""The recovery code of all these towns, which their operator has printed and confirmed."""


def write_code(file):
    files.write_new(file, key_file_text(CODE), mode=files.PRIVATE)
    return file


def with_confirmed_code(town):
    recovery = RecoveryCode(town.keys)
    write_code(recovery.key_file)
    recovery.confirm(CODE)
    return town


def june_town(path):
    town = with_confirmed_code(make_town(path, HOMES))
    (path / "customers.yaml").write_text(WITH_BANKS)
    return town


def deliver(town, day, *, ann_kwh="0.5"):
    hours = [f"{day}T{hour:02d}:00+01:00" for hour in range(24)]
    rows = [row for hour in hours for row in (f"{hour},AT1,{ann_kwh},0", f"{hour},AT2,0.1,2")]
    (town.inbox / f"{day}.csv").write_text("\n".join(["slot_start,home_id,load_kwh,pv_kwh", *rows]))


async def live(market, days):
    for day in days:
        deliver(market.town, day)
        note = await morning_after(market, day)
        [*_, last] = (
            each
            for each in events_of(market.settings, market.day(int(market.clock.seconds())))
            if each.duty is Duty.BILL
        )
        market.records.note(last, "done", note)


def restored(file, folder, *, on=LOST_ON, **wishes):
    """Restore a backup on a day; return the town and what came of it."""
    keys = [CODE, *keys_near(file)]
    outcome = restore(file, folder, RestoreOptions(keys=keys, **wishes), clock=lambda: start_s(on))
    return Town(folder), outcome


async def balance_nano(market, home):
    asked = Party(party_id=market.town.party(home))
    return (await market.member("bank").evaluate("accounts:statement", asked, Account)).balance_nano


def bank_files(town):
    return sorted(file.name for file in (town.path / "invoices" / "bank").glob("*"))


@contextmanager
def town_on_a_network(path, clock, homes, *, rules_version=NEWEST_RULES):
    """Yield a town whose ledger is not its own, and that ledger's engine, whose time a test can move."""
    now_s = start_s(OPENS)
    authority = Authority.create("town CA", organisation="town", not_before_s=now_s - 3_600, path_length=1)
    authority.save(path / "ca")
    folder = create_ledger(
        path / "ledger",
        chain_id="valley",
        organisations=[authority],
        now_ns=now_s * 10**9,
        rules_version=rules_version,
    )
    with (
        SoloEngine(folder, clock=clock.ns) as engine,
        GatewayThread(engine, tls=TlsFolder(folder.tls_path), address=ANY_PORT) as gateway,
    ):
        place = remote_membership(path / "ca", [gateway.address], folder.tls_path / "tls-ca.pem")
        text = TEMPLATE.substitute(
            organisation="town",
            chain_id="valley",
            time_zone="+01:00",
            tariff="tariff.yaml",
            slot_minutes=60,
            address="",
            network=place.parameters(),
        )
        town = with_confirmed_code(Town.create(path / "town", text, now_s=now_s, membership=place))
        (town.path / "tariff.yaml").write_text(TARIFF)
        (town.path / "customers.yaml").write_text(WITH_BANKS)
        town.add_homes(homes, now_s=now_s)
        yield town, engine


def endpoint_at(town, clock) -> Endpoint:
    return replace(endpoint_of(town), clock=clock.seconds)


@asynccontextmanager
async def connected(town, clock):
    """Start a town's market on its network."""
    records = town.records()
    market = Market(town, records, endpoint_at(town, clock), clock, SilentHouses())
    try:
        await prepare(market)
        yield market
    finally:
        await market.close()
        records.close()
