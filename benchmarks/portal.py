"""The portal's Today page under load, and its first view over a slow network.

Visitors arrive at random (Poisson) whether or not others were answered, and a request's time counts from when
it was due. Open pages listen at `/live` and load themselves again on news, on top of the visitors.
"""

import asyncio
import random
import shutil
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path
from typing import Any, Final

from sqlalchemy import insert, update

from benchmarks.load import cpu_s, latencies_ms
from benchmarks.portal_town import large_town, traded_town
from loadtest.testbed.new_rehearsal import sign_in_all
from market.read_model.database import bills
from market.service.views import open_views
from market.storage import records
from market.storage.folder import Town
from market.storage.records import tables as record_tables
from wattloom import DAY_S
from wattloom.databases import Database
from wattloom.ports import free_address
from wattloom.rpc.server import allow_many_connections

HOMES, DAYS, VISITS_PER_S = 1_000, 365, 100
SECONDS: Final = 60
"""Long enough for all open pages to hear of the news, and for cached pages to expire."""

FRESH: Final = "Cache-Control: no-cache\r\n"

SLOW_PHONE: Final = {
    "offline": False,
    "latency": 150,
    "downloadThroughput": 400_000,
    "uploadThroughput": 100_000,
}
"""Round trip in ms, and bytes a second."""


def run() -> list[dict[str, Any]]:
    """Measure on SQLite and on PostgreSQL; `make services` installs that and Chromium."""
    from tests.identity.postgres import running_postgres

    figures = []
    with tempfile.TemporaryDirectory(prefix="wattloom-") as scratch, running_postgres() as postgres:
        small = traded_town(Path(scratch))
        on_server = {name: postgres.new_database() for name in ("records", "views", "accounts")}
        for name, urls in (("SQLite", {}), ("PostgreSQL", on_server)):
            town = large_town(small, Path(scratch) / name, urls, homes=HOMES, days=DAYS)
            figures += [{"store": name, **each} for each in measure(town)]
    return figures


def measure(town: Town) -> Iterator[dict[str, Any]]:
    """Yield the figures under load after a new slot and after new bills, uncached, and of a first view."""
    allow_many_connections()
    for case, is_billed in (("new slot", False), ("new bills", True)):
        with _served(town) as (port, pid):
            yield {"case": case, **asyncio.run(_load(town, port, pid, _sessions(town), is_billed=is_billed))}
    with _served(town) as (port, pid):
        cookies = _sessions(town)
        for case in ("uncached, first of the day", "uncached"):
            yield {"case": case, **asyncio.run(_one_by_one(port, pid, cookies[:300]))}
        yield {"case": "first view", **_first_view(port, cookies[0])}


@contextmanager
def _served(town: Town) -> Iterator[tuple[int, int]]:
    """Run `wattloom market portal`; yield its port and process id."""
    address = free_address()
    port = int(address.rpartition(":")[2])
    command = ["market", "portal", str(town.path), "--replayed", "--address", address]
    with subprocess.Popen([sys.executable, "-m", "wattloom", *command], start_new_session=True) as server:
        try:
            while not _listens(port):
                assert server.poll() is None, "the portal has ended"
                time.sleep(0.1)
            yield port, server.pid
        finally:
            server.terminate()


def _listens(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def _sessions(town: Town) -> list[str]:
    with closing(town.records()) as known:
        return sign_in_all(town, [each.home for each in known.households()])


def _make_news(town: Town, *, is_billed: bool) -> None:
    """Move the journal on; with `is_billed` give every home's last bill a new version too."""
    with closing(town.records()) as known:
        last = known.last_entry()
    assert last is not None
    if is_billed:
        with closing(open_views(town)) as views, views.writing() as connection:
            newest = bills.c.generation == 1, bills.c.slot_start_s > last.at_s - 2 * DAY_S
            connection.execute(update(bills).where(*newest).values(version=bills.c.version + 1))
    with (
        closing(Database(town.records_url, migrations=records.MIGRATIONS)) as kept,
        kept.writing() as connection,
    ):
        connection.execute(
            insert(record_tables.journal), last._asdict() | {"at_s": last.at_s + 1, "duty": int(last.duty)}
        )


async def _ask(
    port: int, path: str, cookie: str, more: str = ""
) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    """Send a request on a new connection, as nginx does; a full client would take much of the machine."""
    reader, writer = await asyncio.open_connection("127.0.0.1", port)
    headers = f"Host: localhost\r\nAccept-Language: en\r\nConnection: close\r\nCookie: session={cookie}"
    writer.write(f"GET {path} HTTP/1.1\r\n{more}{headers}\r\n\r\n".encode())
    status = await reader.readline()
    assert b" 200 " in status, status
    return reader, writer


async def _visit(port: int, cookie: str, due_s: float, more: str = "") -> float:
    """Read Today, and return the seconds since that was due."""
    reader, writer = await _ask(port, "/today", cookie, more)
    with closing(writer):
        assert b"With your utility alone" in await reader.read()
    return time.perf_counter() - due_s


async def _load(
    town: Town, port: int, pid: int, cookies: Sequence[str], *, is_billed: bool
) -> dict[str, Any]:
    async def follow(news: asyncio.StreamReader, cookie: str) -> float:
        await news.readuntil(b"event: news")
        return await _visit(port, cookie, time.perf_counter(), FRESH)

    chance = random.Random(0)  # noqa: S311 - no secret
    requests = []
    with ExitStack() as pages:
        for cookie in cookies:
            await _visit(port, cookie, 0)
            news, writer = await _ask(port, "/live", cookie)
            pages.callback(writer.close)
            requests.append(asyncio.create_task(follow(news, cookie)))
        _make_news(town, is_billed=is_billed)
        used_s = cpu_s(pid)
        began_s = due_s = time.perf_counter()
        while (due_s := due_s + chance.expovariate(VISITS_PER_S)) < began_s + SECONDS:
            await asyncio.sleep(due_s - time.perf_counter())
            requests.append(asyncio.create_task(_visit(port, chance.choice(cookies), due_s)))
        return _figures(await asyncio.gather(*requests), began_s, cpu_s(pid) - used_s)


async def _one_by_one(port: int, pid: int, cookies: Sequence[str]) -> dict[str, Any]:
    """Return how fast the portal draws pages without its cache."""
    began_s = time.perf_counter()
    used_s = cpu_s(pid)
    times_s = [await _visit(port, cookie, time.perf_counter(), FRESH) for cookie in cookies]
    return _figures(times_s, began_s, cpu_s(pid) - used_s)


def _figures(times_s: Sequence[float], began_s: float, used_s: float) -> dict[str, Any]:
    per_s = round(len(times_s) / (time.perf_counter() - began_s))
    return {"per_s": per_s, **latencies_ms(times_s), "cpu_ms": round(1e3 * used_s / len(times_s), 1)}


def _first_view(port: int, cookie: str) -> dict[str, Any]:
    """Return the median time until Today has loaded in a phone's empty browser, and all that it receives."""
    from playwright.sync_api import sync_playwright

    times_ms = []
    received = list[int]()
    address = f"http://localhost:{port}"
    with sync_playwright() as playwright:
        program = shutil.which("chromium") or shutil.which("chromium-headless-shell")
        browser = playwright.chromium.launch(executable_path=program)
        for _ in range(5):
            page = browser.new_page(viewport={"width": 390, "height": 844}, is_mobile=True)
            page.context.add_cookies([{"name": "session", "value": cookie, "url": address}])
            network = page.context.new_cdp_session(page)
            network.send("Network.enable")
            network.send("Network.emulateNetworkConditions", SLOW_PHONE)
            network.on("Network.loadingFinished", lambda done: received.append(done["encodedDataLength"]))
            page.goto(f"{address}/today")
            page.get_by_text("With your utility alone", exact=True).wait_for()
            times_ms.append(page.evaluate("performance.getEntriesByType('navigation')[0].loadEventStart"))
            page.close()
    return {"p50_ms": round(statistics.median(times_ms)), "kB": round(sum(received) / len(times_ms) / 1e3)}
