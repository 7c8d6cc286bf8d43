"""The ledger that a market runs on: its own, inside this process, or that of a network."""

import asyncio
import time
from collections.abc import AsyncIterator
from contextlib import ExitStack, asynccontextmanager, closing, nullcontext
from dataclasses import dataclass, field
from functools import partial
from typing import Final

from chaincode.governance.errors import UpgradePlanned
from identity.credentials import ClientIdentity, load_pem, load_roots
from identity.errors import IdentityError
from identity.parsing import load_certificate, to_seconds
from identity.tls import TlsFolder, extend_tls, renew_tls_authority
from market import inventory
from market.endpoint import Endpoint
from market.read_model.database import ViewDatabase
from market.read_model.generations import highest_height
from market.storage.clock import Clock, LedgerClock, LiveClock, ReplayClock
from market.storage.folder import Town
from market.storage.heartbeat import read_heartbeat
from network.client import AsyncClient
from network.engine import EngineStopped
from network.gateway.server import GatewayThread
from network.solo.folder import LedgerFolderError
from network.solo.local_client import LocalClient
from network.solo.moved import EarlierLedger, find_earlier_ledger, note_path
from network.solo.sequencer import SoloEngine
from network.state.history import read_version
from wattloom import DAY_S
from wattloom.health import Part, reason_of
from wattloom.logs import log
from wattloom.messages import Message
from wattloom.rpc.server import ANY_PORT
from wattloom.supervision import Supervisor, Task, running

HEARTBEAT_S: Final = 3_600
"""Interval of idle blocks on a market's own ledger, s; five minutes would use as much disk as 100 homes."""

RENEW_WITHIN_S: Final = 365 * DAY_S
"""How long before their end a market renews its own certificates of ten years, s."""

LOOK_S: Final = 1.0
"""Interval at which the service checks whether its own ledger has stopped, s."""

OWN_LEDGER: Final = Task(
    Part.MARKET,
    "own_ledger",
    "All homes: sessions, orders, bills and invoices wait.",
    "Remove the cause, such as a full disk; the log has it. The ledger then starts again by itself.",
    does="makes blocks",
)


@dataclass(frozen=True, slots=True)
class _LocalEndpoint(Endpoint):
    engine: SoloEngine = field(kw_only=True)

    def client(self, identity: ClientIdentity, *, number: int = 0) -> AsyncClient:  # noqa: ARG002 - one gateway
        client = LocalClient(
            self.addresses, ca_certificate=self.ca_certificate, identity=identity, clock=self.clock
        )
        client.engine = self.engine
        return client


@asynccontextmanager
async def running_ledger(
    town: Town, clock: Clock, *, asks_directly: bool = False, tasks: Supervisor | None = None
) -> AsyncIterator[Endpoint]:
    """Start the market's own ledger, unless it uses a network, and yield the endpoint.

    With `asks_directly`, queries to the market's own ledger bypass the gateway, which saves CPU time. Without
    it, you can pass `tasks` to restart the ledger at the same address whenever it stops.
    """
    settings = town.settings.ledger
    if settings.gateways:
        yield Endpoint(settings.gateways, load_roots(town.path / settings.gateway_ca))
        return
    address = ANY_PORT if isinstance(clock, ReplayClock) else settings.address
    with ExitStack() as stack:
        engine, address = await _start(stack, town, clock, address)
        place = [address], load_roots(town.ledger().tls_path / "tls-ca.pem"), clock.seconds

        async def keep_running(tasks: Supervisor) -> None:
            nonlocal engine
            if engine.failure is not None:
                stack.close()
                engine, _ = await _start(stack, town, clock, address)
                tasks.works(OWN_LEDGER)
            while engine.failure is None:
                await asyncio.sleep(LOOK_S)
            raise EngineStopped(
                Message("the ledger has stopped: %(failure)s", failure=reason_of(engine.failure))
            )

        async with running(tasks.keep(OWN_LEDGER, partial(keep_running, tasks))) if tasks else nullcontext():
            yield _LocalEndpoint(*place, engine=engine) if asks_directly else Endpoint(*place)


async def _start(stack: ExitStack, town: Town, clock: Clock, address: str) -> tuple[SoloEngine, str]:
    """Start the market's own ledger and gateway, and return the engine and address. `stack` stops both."""
    _require_blocks(town)
    extend_certificate(town)
    folder = town.ledger()
    if isinstance(clock, ReplayClock):
        engine = SoloEngine(folder, heartbeat_s=HEARTBEAT_S, clock=clock.ns)
    else:
        guard = clock.guard if isinstance(clock, LiveClock) else None
        engine = SoloEngine(folder, heartbeat_s=HEARTBEAT_S, guard=guard)
    stack.callback(engine.stop)  # even if the start fails, because the next attempt must open the store
    await asyncio.to_thread(_require_newest_blocks, town, engine.genesis_hash, engine.latest()[0])
    try:
        if notice := engine.take_up_rules():
            log.warning(notice)
    except UpgradePlanned as plan:
        log.warning("the ledger keeps its rules for now", reason=str(plan))
    engine.start()
    if isinstance(clock, ReplayClock):
        await clock.drive(engine)
    gateway = stack.enter_context(GatewayThread(engine, tls=TlsFolder(folder.tls_path), address=address))
    return engine, gateway.address


def require_stored_blocks(town: Town) -> None:
    """Raise `LedgerFolderError` if a stopped market would refuse to start, because blocks are lost."""
    _require_blocks(town)
    folder = town.ledger()
    version = None
    if folder.has_store():
        with folder.read_store() as store, store.snapshot() as view:
            version = read_version(view)
    height = 0 if version is None else version.height
    if not height:
        folder.require_unsigned()
    _require_newest_blocks(town, folder.genesis().hash, height)


def _require_blocks(town: Town) -> None:
    """Raise `LedgerFolderError` if the market's own ledger has no blocks, but the records show past work.

    The ledger would otherwise silently start again from its genesis.
    """
    folder = town.ledger()
    if (folder.data_path / "data.mdb").exists():
        return
    with town.records() as records:
        if (last := records.last_entry()) is None:
            is_lost = town.has_billed_without_journal(records)
        else:
            # A ledger that was carried over has no blocks either, but its genesis is later than the journal's
            # last entry.
            is_lost = not folder.path.exists() or last.at_s > folder.genesis().genesis_time.seconds
    if is_lost:
        raise LedgerFolderError(
            "%(path)s: has lost its blocks; put them back, or restore a backup", path=folder.path
        )


def _require_newest_blocks(town: Town, genesis_hash: bytes, height: int) -> None:
    """Raise `LedgerFolderError` if the ledger has fewer blocks than the read model has already seen.

    This happens, for example, if only the ledger's folder was copied from a backup.
    """
    with closing(ViewDatabase(town.views_url)) as views:
        seen = highest_height(views, genesis_hash.hex())
    if height < seen:
        raise LedgerFolderError(
            "%(path)s: has lost its blocks after %(height)s, but the read model has block %(seen)s; "
            "put the newest ones back, or restore the whole market from a backup; to go on without "
            "them and their money, delete the read model",
            path=town.ledger().path,
            height=height,
            seen=seen,
        )


async def earlier_ledger(town: Town, client: AsyncClient) -> EarlierLedger | None:
    """Return the solo ledger in the market's folder, if the market's network continues from it.

    Raises
    ------
    LedgerFolderError : the market has gone on working on the solo ledger after the network was made
    """
    folder = town.ledger()
    if not town.settings.ledger.gateways or not folder.path.exists():
        return None
    network_hash = (await client.describe()).genesis_hash
    earlier = find_earlier_ledger(folder, network_hash)
    if earlier is None:
        return None
    inventory.enter(note_path(folder, network_hash))  # so that a check fails if the folder is deleted
    with closing(ViewDatabase(town.views_url)) as views:
        seen = highest_height(views, earlier.genesis_hash)
    if seen > earlier.height:
        raise LedgerFolderError(
            "%(path)s: the network continues from block %(height)s, but the market has worked here "
            "up to block %(seen)s; make a new network with `wattloom network from-solo`; to go on "
            "without those blocks and their money, delete the read model",
            path=folder.path,
            height=earlier.height,
            seen=seen,
        )
    return earlier


def extend_certificate(town: Town) -> None:
    """Renew the own ledger's TLS certificate and root before they expire; a running gateway picks them up."""
    if town.settings.ledger.gateways:
        return
    try:
        folder, now_s = town.ledger().tls_path, int(town.clock_guard().seconds())
        root = load_certificate(load_pem(folder / "tls.pem")[-1])  # a renewal writes this file last
        if to_seconds(root.not_valid_after_utc) < now_s + RENEW_WITHIN_S:
            renew_tls_authority(folder, now_s=now_s)
            log.warning(
                "the ledger has a new TLS root; give it to other clients", file=str(folder / "tls-ca.pem")
            )
        extend_tls(folder, now_s=now_s)
    except IdentityError as error:
        log.error("renew the ledger's certificate with `wattloom identity renew-tls`", reason=str(error))


def endpoint_of(town: Town) -> Endpoint:
    """Return the endpoint of the ledger of a market or simulation that runs in another process."""
    settings = town.settings.ledger
    own = town.ledger().tls_path / "tls-ca.pem"
    roots = load_roots(town.path / settings.gateway_ca if settings.gateways else own)
    beat = read_heartbeat(town, "service") if town.is_simulated else None
    if beat is not None and (now_s := beat.simulated_s) is not None and beat.is_fresh(time.time()):
        return Endpoint(beat.gateways, roots, clock=lambda: now_s)
    return Endpoint(settings.gateways or [settings.address], roots)


def resting_clock(town: Town) -> Clock:
    """Return the clock for work on a stopped market; a simulation stays at the time at which it stopped."""
    town.clock_guard().require()
    if not town.is_simulated or town.settings.ledger.gateways:
        return LiveClock()
    with town.records() as records:
        last = records.last_entry()
    return ReplayClock(town.ledger().genesis().genesis_time.seconds if last is None else last.at_s)


async def clock_of(town: Town, endpoint: Endpoint, live: LiveClock | None = None) -> Clock:
    """Return the clock of the ledger's contracts: real time, unless it is a test ledger."""
    async with endpoint.client(town.member("utility")) as client:
        found = (await client.describe()).market_clock
    if found is not None:
        return LedgerClock(found)
    return live or LiveClock()
