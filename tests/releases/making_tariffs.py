"""What a release stores of a market with several tariffs, its own hold node and an encrypted backup."""

import asyncio
import re
import shutil
from contextlib import suppress
from datetime import date, timedelta
from pathlib import Path

from chaincode.api.records import encode
from identity.backups.recovery_code import RecoveryCode
from market.holds.home import PurseOwner
from market.holds.ordering import fill_purses, order_purses
from market.holds.wallet import Wallet
from market.households.household import Household
from market.office.customers.home_table import read_home_table
from market.office.homes.importing import import_homes
from market.office.invoice_runs.run import write_run
from market.readings.file_import import take_file
from market.service.hold_node import keep_hold_node
from market.service.views import keeping_views
from market.simulation.replay.holds import give_money
from market.storage.folder import Town
from market.storage.own_servers import prepare_hold_node
from tests.market.office.homes.importing import UTILITY
from tests.market.office.invoice_runs.support import office_of
from tests.market.service.town import FIRST, OPENS, make_town, morning_after, opened, start_s, write_registers
from tests.market.simulation.replay.days import TARIFF
from tests.market.storage.support import prove
from tests.releases.making_markets import on_another_machine
from tests.releases.shell import run
from wattloom.errors import WattloomError
from wattloom.ports import free_ports
from wattloom.supervision import running

PURSE_NANO = 10**9
DAYS = [FIRST + timedelta(days=number) for number in range(3)]
NOON_KWH = {"ann": (2, 0), "bob": (1, 0), "sun": (0, 4), "tom": (0, 2)}

NAMED_TARIFFS = """tariffs:
  - name: Heat pump
    charges: [{name: Energy, part: energy, energy_from: utility, cents_per_kwh: 15}]
"""

CUSTOMER_LISTS = (
    f"""home;name;until;tariff;feed_in_cents_per_kwh;shares
ann;Ann Huber;{DAYS[-1]};;;
bob;Bob Maier;{DAYS[-1]};Heat pump;;
sun;Sam Sun;{DAYS[-1]};;9;
tom;Tom Berg;{DAYS[-1]};;28.74;no
""",
    f"""home;tariff;tariff_since
ann;Heat pump;{DAYS[1]}
""",
)
"""The second list changes Ann's tariff on the second day."""


def tariffs():
    """Four homes with different prices and June's invoices, a purse, and a backup with its printed code."""
    homes = [Household(home=home, meter=home, since=FIRST) for home in NOON_KWH]
    town = _with_private_trades(make_town(Path("town"), homes))
    (town.path / "tariff.yaml").write_text(TARIFF + NAMED_TARIFFS)
    (town.path / "customers.yaml").write_text(UTILITY)
    asyncio.run(_live(town))
    code = run("market recovery-code town")
    RecoveryCode(town.keys).confirm(code)
    Path("code.txt").write_text(code)
    with on_another_machine():
        run("market backup town --to town.tar.gz.age")
    shutil.rmtree("town/run", ignore_errors=True)


def _with_private_trades(town):
    settings = town.path / "market.toml"
    text = settings.read_text().replace("private_trades = false", "private_trades = true")
    for usual, free in zip((7480, 7490), free_ports(2), strict=True):
        text = text.replace(f"= {usual}", f"= {free}")
    settings.write_text(text)
    town = Town(town.path)
    # Each size of purse has an RSA key of its own, so one size is enough.
    node_settings = prepare_hold_node(town).path / "hold.yaml"
    node_settings.write_text(re.sub(r"(?:- \d+\n)+", f"- {PURSE_NANO}\n", node_settings.read_text()))
    return town


async def _live(town):
    async with opened(town) as market:
        for text in CUSTOMER_LISTS:
            Path("homes.csv").write_text(text)
            table = read_home_table(Path("homes.csv"))
            done = import_homes(town, market.records, table, today=OPENS, now_s=start_s(OPENS), apply=True)
            assert done.is_applied, done.faults
        async with running(keep_hold_node(market, market.endpoint)):
            await _buy_purse(market, "ann")
        for day in DAYS:
            take_file(town, market.records, write_registers(Path(f"{day}.csv"), day, **NOON_KWH))
            await morning_after(market, day)
        await market.clock.wait_until(start_s(date(2024, 7, 5)))
        written = await write_run(office_of(market))
        assert len(written.invoices) == len(NOON_KWH)
        async with keeping_views(market) as keeper:
            await keeper.caught_up()
        Path("proof.json").write_bytes(encode(await prove(market, "bob")))


async def _buy_purse(market, home):
    await give_money(market, home, 5 * PURSE_NANO)
    series = {"organisation": "town", "term": 1, "amount_nano": PURSE_NANO}
    async with asyncio.timeout(600):
        while True:
            with suppress(WattloomError):  # until the node has published its key for purses
                await market.utility.evaluate("escrow:read_series", series, dict)
                break
            await asyncio.sleep(1)
        Wallet.create(Path("wallet"))
        with Wallet(Path("wallet"), chain_id="town", organisation="town") as wallet:
            identity = market.town.member(home)
            client = market.member(home)
            async with PurseOwner(
                wallet, client, chain_id="town", identity=identity, now_s=market.clock.seconds
            ) as owner:
                await order_purses(owner, PURSE_NANO, 1)
                while await fill_purses(owner):
                    await asyncio.sleep(1)
