"""The explorer's search in a million transactions: whole pages, through the portal's application.

The transactions are made up and unsigned, because a ledger would take a quarter of an hour for them. The
portal's own indexer writes them into SQLite, and a search reads nothing else.
"""

import gc
import hashlib
import random
import statistics
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import closing
from datetime import date, timedelta
from pathlib import Path
from typing import Any, Final

from chaincode.api.execution import Status
from market.households.household import Household
from market.local_time import day_start_s
from market.portal.app import create_app
from market.portal.context import Portal
from market.read_model.blocks import BlockTransaction, ReadBlock, read_block
from market.read_model.indexer import Indexer
from market.read_model.search import position_of
from market.read_model.views import Views
from market.service.views import open_views
from market.storage.folder import Town
from market.storage.ledger import endpoint_of
from market.users.user_accounts import Accounts, Role
from network.client import Event, LedgerBlock, TransactionResult
from network.transactions import SignedTransaction
from network.wire import cometbft_pb2
from wattloom import DAY_S

HOMES, DAYS, IN_A_BLOCK, AT_ONCE, ASKED = 1_000, 365, 50, 400, 50
FIRST: Final = date(2025, 1, 1)
SETTINGS: Final = """
organisation = "town"
chain_id = "town"
time_zone = "Europe/Vienna"
tariff = "at-upper-austria-2025"
"""
REFUSAL: Final = b'{"code":"GATE_CLOSED","details":{}}'
PASSWORD: Final = "three plain words"  # noqa: S105 - of an account that lasts a minute


def run(transactions: int = 1_000_000) -> list[dict[str, Any]]:
    """Return a row for each kind of search, and for what the index costs."""
    with tempfile.TemporaryDirectory() as scratch:
        town = Town.create(Path(scratch) / "town", SETTINGS, now_s=int(time.time()))
        with closing(town.records()) as records, closing(open_views(town)) as database:
            records.put_households(Household(home=_home(each), meter=_home(each)) for each in range(HOMES))
            start_s = day_start_s(FIRST, town.settings.zone)
            blocks = transactions // IN_A_BLOCK
            cpu_s = _index(Indexer(database), start_s, blocks)
            with database.erasing():  # empties the log into the file
                pass
            each_bytes = (town.path / "views.db").stat().st_size / transactions
            with closing(Accounts(town.accounts_url)) as accounts:
                now_s = start_s + DAYS * DAY_S
                portal = Portal(
                    town, records, Views(database), accounts, lambda: now_s, lambda: endpoint_of(town)
                )
                rows = list(_searches(portal, blocks))
    cost = f"{each_bytes:.0f} bytes and {1e6 * cpu_s / transactions:.0f} µs of CPU"
    return [*rows, {"search": f"(the index, for each of {transactions:,} transactions: {cost})"}]


def _index(indexer: Indexer, start_s: int, blocks: int) -> float:
    """Index a year's blocks; return the CPU seconds of the indexer alone."""
    cpu_s = 0.0
    for first in range(1, blocks + 1, AT_ONCE):
        heights = range(first, min(first + AT_ONCE, blocks + 1))
        made = [_block(height, start_s + (height - 1) * DAYS * DAY_S // blocks) for height in heights]
        began_s = time.process_time()
        indexer.write("0" * 64, made, after=first - 1)
        cpu_s += time.process_time() - began_s
    return cpu_s


def _block(height: int, time_s: int) -> ReadBlock:
    """Return orders that name their home and the utility; one in a hundred is refused."""
    calls = []
    for place in range(IN_A_BLOCK):
        number = (height - 1) * IN_A_BLOCK + place
        tx_id = _id(number)
        party = f'"town.{_home(number % HOMES)}"'.encode()
        signed = SignedTransaction(
            raw=b"",
            tx_id=tx_id,
            body=b"",
            signature=b"",
            chain_id="town",
            function="auction:place_order",
            arguments=b'{"energy_wh":500,"party_id":%b,"utility":"town.utility"}' % party,
            creator=_id(-1 - number % HOMES),
            certificates=(),
            valid_until_s=time_s,
        )
        if number % 101:
            event = Event(
                height, place, time_s, tx_id.hex(), "auction", "order_placed", b'{"owner":%b}' % party
            )
            calls.append(
                BlockTransaction(place, signed, TransactionResult(tx_id.hex(), Status.OK, b"{}"), [event])
            )
        else:
            calls.append(
                BlockTransaction(place, signed, TransactionResult(tx_id.hex(), Status.REFUSED, REFUSAL), [])
            )
    header = cometbft_pb2.Block(header=cometbft_pb2.Header(height=height)).SerializeToString()
    return read_block(LedgerBlock(height, time_s, header, b"", ()), (), time_s)._replace(calls=calls)


def _searches(portal: Portal, blocks: int) -> Iterator[dict[str, Any]]:
    portal.accounts.accept(portal.accounts.invite(Role.STAFF, "", now_s=0), "staff", PASSWORD, now_s=0)
    browser = create_app(portal).test_client()
    chance = random.Random(1)  # noqa: S311 - no secret
    browser.post("/sign-in", data={"name": "staff", "password": PASSWORD})
    browser.get("/console/explorer")  # compiles the templates
    gc.collect()
    gc.freeze()  # as `wattloom market portal` does

    def home() -> str:
        return _home(chance.randrange(HOMES))

    def day() -> date:
        return FIRST + timedelta(days=chance.randrange(DAYS))

    searches: dict[str, Callable[[], str]] = {
        "id": lambda: f".json?q={_id(chance.randrange(blocks * IN_A_BLOCK)).hex()}",
        "height": lambda: f".json?q={1 + chance.randrange(blocks)}",
        "home": lambda: f"?q={home()}",
        "day": lambda: f"?day={day()}",
        "home and day": lambda: f"?q={home()}&day={day()}",
        "refused of a home": lambda: f"?q={home()}&refused=1",
        "the utility, named in all, on an old page": lambda: (
            f"?q=utility&before={position_of(2 + chance.randrange(blocks), None)}"
        ),
    }
    for name, query in searches.items():
        took_ms, cpu_ms = [], []
        for _ in range(ASKED):
            path = f"/console/explorer{query()}"
            began_s = time.perf_counter()
            cpu_s = time.process_time()
            answer = browser.get(path)
            took_ms.append(1e3 * (time.perf_counter() - began_s))
            cpu_ms.append(1e3 * (time.process_time() - cpu_s))
            assert "auction:place_order" in answer.text, path
        yield {
            "search": name,
            "median_ms": round(statistics.median(took_ms), 1),
            "slowest_ms": round(max(took_ms), 1),
            "median_cpu_ms": round(statistics.median(cpu_ms), 1),
            "highest_cpu_ms": round(max(cpu_ms), 1),
        }


def _home(number: int) -> str:
    return f"home{number:04d}"


def _id(number: int) -> bytes:
    return hashlib.sha256(str(number).encode()).digest()
