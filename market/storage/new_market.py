"""The first files of a new market, and a way to create a market completely or not at all."""

import os
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path
from typing import Final

from identity import files
from market.storage.countries import EXAMPLE_KEY, ON_DEMAND_TEMPLATE, CountryProfile, example_tariff
from market.storage.folder import SETTINGS, Town
from market.storage.settings import OFFICIAL_TEMPLATE, TEMPLATE, MarketKind, SettingsError
from market.storage.settings_template import NetworkParameters, ServerParameters
from wattloom.file_locks import locked

LEDGER_ADDRESS: Final = "127.0.0.1:7460"

DRAFT, COMPLETE = ".wattloom-draft", ".wattloom-complete"
"""The subfolder in which a market is built, and its name while the finished market is moved out of it."""

_NO_CONTENT: Final = frozenset({DRAFT, ".DS_Store"})  # macOS leaves this file in folders that it has shown


def first_settings(
    country: CountryProfile | None,
    *,
    is_official: bool,
    time_zone: str,
    organisation: str = "town",
    chain_id: str = "town",
    ledger_address: str = LEDGER_ADDRESS,
    network: NetworkParameters | None = None,
    kind: MarketKind = "sharing",
    servers: ServerParameters | None = None,
    order_books: str | None = None,
) -> str:
    """Return the text of a new market's `market.toml`. A peer-to-peer market gets all three mechanisms."""
    is_peer_to_peer = kind == "peer-to-peer"
    if is_official:
        template = OFFICIAL_TEMPLATE
    elif country:
        template = ON_DEMAND_TEMPLATE
    else:
        template = TEMPLATE
    return template.substitute(
        organisation=organisation,
        chain_id=chain_id,
        time_zone=time_zone,
        tariff="tariff.yaml",
        address=ledger_address,
        network=network,
        language=country.language if country else None,
        kind=kind,
        coordination="auto" if is_peer_to_peer else "second-order",
        private_trades=is_peer_to_peer,
        servers=servers,
        market=order_books,
    )


def write_example_prices(town: Town, country: CountryProfile | None, *, has_tariff: bool = False) -> None:
    """Write a sharing key into a treasurer's new market, and an example tariff unless it has a tariff."""
    folder, settings = town.path, town.settings
    if not has_tariff:
        text = example_tariff(town.mode.example_tariff, country, settings.time_zone, datetime.now(UTC).date())
        (folder / "tariff.yaml").write_text(text, encoding="utf-8")
    if settings.sharing:
        key = "rounds: [use]\n" if has_tariff else EXAMPLE_KEY
        (folder / settings.sharing).write_text(key, encoding="utf-8")


def require_empty(folder: Path) -> None:
    """Raise `SettingsError` if a folder holds anything but the draft of an interrupted set-up."""
    if folder.exists() and (names := sorted({each.name for each in folder.iterdir()} - _NO_CONTENT)):
        raise SettingsError(
            "%(folder)s: holds other files, such as %(name)s; name a new or empty folder",
            folder=folder,
            name=names[0],
        )


@contextmanager
def drafting(folder: Path) -> Iterator[Path]:
    """Yield the path at which to build a market, and move the market into `folder` if the block succeeds.

    The draft is inside the folder, because the folder may be a mount point or a shell's working directory,
    which must not be replaced. Raises `SettingsError` if the folder is not empty.
    """
    files.make_folder(folder)
    with locked(folder):
        require_empty(folder)
        shutil.rmtree(folder / DRAFT, ignore_errors=True)
        try:
            yield folder / DRAFT
            require_empty(folder)
            folder.chmod(0o700)  # it will hold readings and accounts
            for path in (folder / DRAFT).rglob("*"):  # a complete draft must survive a power cut
                with _opened(path) as descriptor:
                    os.fsync(descriptor)
            (folder / DRAFT).rename(folder / COMPLETE)
        finally:
            shutil.rmtree(folder / DRAFT, ignore_errors=True)
    finish_set_up(folder)


def finish_set_up(folder: Path) -> None:
    """Move a complete draft into its folder, if there is one. This also resumes an interrupted move."""
    if not (complete := folder / COMPLETE).is_dir():
        return
    with locked(folder):
        # The settings come last, so that no other command takes half a market for a whole one.
        for path in sorted(complete.iterdir(), key=lambda each: each.name == SETTINGS):
            if os.path.lexists(target := folder / path.name):
                raise SettingsError(
                    "%(target)s: is in the way of the new market; move it elsewhere", target=target
                )
            path.rename(target)
        complete.rmdir()
        files.sync_folder(folder)


@contextmanager
def _opened(path: Path) -> Iterator[int]:
    descriptor = os.open(path, os.O_RDONLY)
    try:
        yield descriptor
    finally:
        os.close(descriptor)
