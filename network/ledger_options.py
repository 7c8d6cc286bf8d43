"""Command options that choose a ledger and a member, with defaults from the environment or a folder.

A command that is decorated by `with_ledger` has all these options, and is handed what they say.
"""

import asyncio
import time
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Annotated, Final, TypeVar

import msgspec
import typer

from identity.credentials import ClientIdentity, load_roots
from identity.passphrases import PassphraseFile, read_passphrase
from network.client import AsyncClient, Client, connect_async
from wattloom.errors import WattloomError
from wattloom.form import FieldError
from wattloom.option_groups import with_options
from wattloom.terminal import host_and_port
from wattloom.toml_form import parse_form

T = TypeVar("T")

USUAL_ADDRESS: Final = "127.0.0.1:7460"
SETTINGS_FILE: Final = "market.toml"
PANEL: Final = "Ledger connection"
MAX_NAMES: Final = 10
"""How many of a town's members an error lists."""

HEARTBEAT_FILE, STALE_S = "run/service.json", 60
"""The town service's heartbeat file, and the age in seconds at which it counts as stale."""

LOOK_S: Final = 0.2
AHEAD_S: Final = 240
"""Seconds by which commands sign ahead of the ledger time, because the clock of a simulation jumps."""


class LedgerUnclear(WattloomError):
    """Neither the options nor the folder say which ledger is meant, or who signs."""


class LedgerSettings(msgspec.Struct, frozen=True):
    """The `ledger` table of a town's `market.toml`; keys that other modules use are ignored.

    Attributes
    ----------
    address : of the town's own ledger, whose folder is `ledger`
    gateways, gateway_ca : of a network's ledger in its place: host:port of each, and the root of their TLS
    """

    address: str = USUAL_ADDRESS
    gateways: tuple[str, ...] = ()
    gateway_ca: str = "tls-ca.pem"


@dataclass(frozen=True, kw_only=True)
class LedgerOptions:
    """The options that select a ledger and a signing member; files are read only when needed."""

    town: Annotated[
        Path,
        typer.Option(
            envvar="WATTLOOM_TOWN",
            rich_help_panel=PANEL,
            help="Folder with `market.toml` or `ledger`, and members' keys in `keys/NAME`, such as town. "
            "The other connection options default to what it holds. Default: the current folder.",
        ),
    ] = Path()
    ledger: Annotated[
        list[str] | None,
        typer.Option(
            envvar="WATTLOOM_LEDGER",
            rich_help_panel=PANEL,
            parser=host_and_port,
            metavar="HOST:PORT",
            help="Address of a ledger gateway, such as ledger.example.org:7460. Default: that of --town, "
            f"else {USUAL_ADDRESS}.",
        ),
    ] = None
    ledger_ca: Annotated[
        Path | None,
        typer.Option(
            envvar="WATTLOOM_LEDGER_CA",
            rich_help_panel=PANEL,
            help="TLS root certificate (PEM) of the gateways, such as tls-ca.pem. Default: that of --town.",
        ),
    ] = None
    member: Annotated[
        str | None,
        typer.Option(
            "--as",
            "--identity",
            envvar="WATTLOOM_IDENTITY",
            rich_help_panel=PANEL,
            metavar="NAME",
            help="Member who signs: a name in the `keys` of --town, such as ann, or a folder with "
            "client.key and client.pem. Default: the only member in `keys`, if there is just one.",
        ),
    ] = None
    passphrase_file: PassphraseFile = None

    def client(self, identity: ClientIdentity | None = None) -> Client:
        """Return the member's client of the ledger. Pass its `identity` if that is already loaded."""

        def ledger_s() -> float:
            return client.describe().block_time_s + AHEAD_S

        client: Client = Client(
            self.gateways(),
            ca_certificate=self.ca_certificate(),
            identity=identity or self.identity(),
            clock=ledger_s if self._simulation() else time.time,
        )
        return client

    def run(self, act: Callable[[AsyncClient], Awaitable[T]]) -> T:
        """Run the coroutine function `act` with the member's client, and return its result."""

        async def run() -> T:
            client = await connect_async(
                self.gateways(), ca_certificate=self.ca_certificate(), identity=self.identity()
            )
            try:
                return await act(client)
            finally:
                await client.close()

        return asyncio.run(self._run_simulated(act) if self._simulation() else run())

    async def _run_simulated(self, act: Callable[[AsyncClient], Awaitable[T]]) -> T:
        """Run `act` with a client that signs by the simulated ledger's time instead of the machine's."""
        roots = self.ca_certificate()
        member = self.identity()
        now_s = 0

        async def follow() -> None:
            nonlocal now_s
            while True:
                await asyncio.sleep(LOOK_S)
                now_s = (await client.describe()).block_time_s

        async with AsyncClient(
            self.gateways(), ca_certificate=roots, identity=member, clock=lambda: now_s + AHEAD_S
        ) as client:
            now_s = (await client.describe()).block_time_s
            following = asyncio.create_task(follow())
            try:
                return await act(client)
            finally:
                following.cancel()
                await asyncio.gather(following, return_exceptions=True)

    def gateways(self) -> Sequence[str]:
        """Return host:port of the gateways, the preferred one first."""
        if self.ledger:
            return self.ledger
        settings = self._settings()
        return settings.gateways or self._simulation() or [settings.address]

    def _simulation(self) -> Sequence[str]:
        """Return the gateways of a simulation running in the town's folder, whose ports vary."""
        try:
            beat = msgspec.json.decode((self.town / HEARTBEAT_FILE).read_bytes(), type=_Heartbeat)
        except (OSError, msgspec.DecodeError):
            return ()
        is_running = not beat.has_ended and time.time() - beat.at_s < STALE_S
        return beat.gateways if is_running and beat.simulated_s is not None else ()

    def ca_certificate(self) -> bytes:
        """Return the gateways' TLS root certificates; raise `LedgerUnclear` if none is found."""
        if self.ledger_ca is not None:
            return load_roots(self.ledger_ca)
        settings = self._settings()
        path = self.town / (settings.gateway_ca if settings.gateways else "ledger/tls/tls-ca.pem")
        if not path.is_file():
            raise LedgerUnclear(
                f"{path} does not exist: name the gateways' TLS root certificate with --ledger-ca, "
                "or with --town the folder that has it"
            )
        return load_roots(path)

    def identity(self) -> ClientIdentity:
        """Return the member's key and certificate. May raise `LedgerUnclear` or `KeyFileError`."""
        return ClientIdentity.load(self._member_path(), password=read_passphrase(self.passphrase_file))

    def _member_path(self) -> Path:
        keys = self.town / "keys"
        known = {path.parent.name: path.parent for path in sorted(keys.glob("*/client.pem"))}
        name = self.member
        if name is None and len(known) == 1:
            return next(iter(known.values()))
        more = [f"{len(known) - MAX_NAMES} more"] if len(known) > MAX_NAMES else []
        there = f"{keys} has {', '.join([*list(known)[:MAX_NAMES], *more]) or 'no identities'}"
        if name is None:
            raise LedgerUnclear(f"say who signs with --as; {there}")
        if name not in known and not Path(name).is_dir():
            raise LedgerUnclear(f"--as {name}: is neither a folder nor a member's name; {there}")
        return known.get(name, Path(name))

    def _settings(self) -> LedgerSettings:
        path = self.town / SETTINGS_FILE
        try:
            return parse_form(path.read_bytes(), _TownSettings).ledger
        except FileNotFoundError:
            return LedgerSettings()
        except FieldError as error:
            raise LedgerUnclear(error.in_file(path)) from error


class _Heartbeat(msgspec.Struct, frozen=True):
    """What this module reads of `market.storage.heartbeat.Heartbeat`."""

    at_s: int = 0
    has_ended: bool = False
    gateways: tuple[str, ...] = ()
    simulated_s: int | None = None


class _TownSettings(msgspec.Struct, frozen=True):
    ledger: LedgerSettings = LedgerSettings()


with_ledger: Final = with_options("ledger", LedgerOptions)
"""Replaces a command's `ledger` parameter by the connection options, passed as `LedgerOptions`."""
