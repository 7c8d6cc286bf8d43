"""What a release stores of a joint community, of a member's own contract, and of a utility's staff."""

import asyncio
import shutil
from contextlib import closing
from datetime import timedelta
from pathlib import Path

from chaincode.api.records import encode
from chaincode.genesis import GenesisAccount
from identity.certificates import Authority
from market.households.household import Household
from market.office.documents.bill_proofs import prove_bills
from market.service.views import keeping_views
from market.storage.folder import Town
from market.users.permissions import Permission
from market.users.user_accounts import Accounts, Role
from network.solo.folder import LedgerFolder
from network.solo.start import create_ledger
from tests.conformance import ledgers
from tests.market.service import joint_homes
from tests.market.service.duties.joint_markets import CHARTER
from tests.market.service.town import FIRST, morning_after, start_s
from tests.market.service.two_markets import endpoint_at, two_markets
from tests.releases import making
from tests.releases.every_call import Stepped
from tests.releases.looks import PERSON, UTILITIES, python_with_plugin
from tests.releases.shell import HERE


def joint():
    """Two utilities under a charter, which have shared and billed one day, and the proof of a bill."""
    asyncio.run(_share_a_day())


async def _share_a_day():
    tariffs = [joint_homes.TARIFF.format(*joint_homes.CENTS[name]) for name in UTILITIES]
    homes = [
        [Household(home=home, meter=f"AT{at}") for at, home in enumerate(joint_homes.homes_of(name))]
        for name in UTILITIES
    ]
    async with two_markets(Path.cwd(), tariffs, homes=homes) as markets:
        for name, market in zip(UTILITIES, markets, strict=True):
            await market.utility.submit("metering:sign_charter", CHARTER)
            joint_homes.deliver(market.town, FIRST, joint_homes.meters_of(name, FIRST))
        for day in (FIRST, FIRST + timedelta(days=1)):
            for market in markets:
                await morning_after(market, day)
                async with keeping_views(market) as keeper:
                    await keeper.caught_up()
            await market.clock.wait_until(start_s(day + timedelta(days=2)))
        statements = market.records.statements(start_s(FIRST), start_s(FIRST) + 1)
        endpoint = endpoint_at(market.town, market.clock)
        proof = await asyncio.to_thread(prove_bills, market.town, endpoint, statements[:1])
    sums = [each.value for each in proof.state.values if each.key.startswith("sums/")]
    assert any('"joint"' in each for each in sums), "the bill has no energy from the other utility"
    Path("proof.json").write_bytes(encode(proof))


def _install(source, contract):
    info = Path(f"site/{source.stem}-1.dist-info")
    info.mkdir(parents=True)
    (info / "METADATA").write_text(f"Metadata-Version: 2.1\nName: {source.stem}\nVersion: 1\n")
    (info / "entry_points.txt").write_text(f"[wattloom.contracts]\n{contract} = {source.stem}:{contract}\n")
    shutil.copy(source, "site")


def private():
    """A ledger with its plug-in's package, a key's history, and private fields of which one is erased."""
    _install(HERE.parents[1] / "examples/private-price/private_price.py", "deliveries")
    python_with_plugin("-m", "tests.releases.private_prices", "make")


def plugin():
    """A ledger with the installed package of its plug-in, two paid calls, and a pending timer."""
    _install(HERE / "raffle.py", "raffle")
    north = ledgers.authority("north")
    north.save(Path("north"))
    accounts = [GenesisAccount(party_id=f"north.{name}", free_nano=1_000) for name in ("ann", "ben", "cy")]
    create_ledger(
        Path("ledger"), chain_id="fair", organisations=[north], accounts=accounts, plugins={"raffle": 1}
    )
    python_with_plugin("-c", f"from {__name__} import buy_tickets; buy_tickets()")


def buy_tickets():
    ledger = Stepped(LedgerFolder(Path("ledger")), {"north": Authority.load(Path("north"))})
    ticket = {"seller": "north.cy", "prizes": ["lamp", "bike", "cake"], "price_nano": 7}
    for buyer in ("north.ann", "north.ben"):
        ledger.wait(61)
        ledger.submit(buyer, "home", "raffle:buy", ticket)
    ledger.engine.stop()


def staff():
    """A town with an administrator, a clerk who has two permissions, and a token that has one of them."""
    making.town()
    permissions = {"chief": tuple(Permission), "clerk": (Permission.BILLING, Permission.CUSTOMERS)}
    with closing(Accounts(Town(Path("town")).accounts_url)) as accounts:
        for name, held in permissions.items():
            code = accounts.invite(Role.STAFF, "", now_s=0, permissions=held)
            accounts.accept(code, name, PERSON["password"], now_s=0)
        secret = accounts.tokens.issue("clerk", "bookkeeping", [Permission.BILLING], until_s=2**33)
    Path("token.txt").write_text(secret)
