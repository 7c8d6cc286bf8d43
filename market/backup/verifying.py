"""Verify a backup without restoring it: its checksums, and whether a market could run from it."""

import os
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from pathlib import Path
from tempfile import gettempdir
from typing import Final

from market import inventory
from market.backup import databases, tar_file
from market.backup.tar_file import BackupError, MarketDescription
from market.billing.bank.journal import read_journal
from market.billing.invoicing.numbering import last_number, require_whole
from market.office.customers.lookup import CUSTOMERS, customers_in_file
from market.service.contents import all_faults, pdf_faults
from market.storage.folder import OFFICERS, Town
from network.solo.folder import LedgerFolder
from network.solo.moved import PUT_BACK, has_moved
from network.solo.verify import verify_ledger
from network.state.history import read_version
from wattloom.errors import WattloomError
from wattloom.messages import Message, join_messages, message_of, with_values
from wattloom.scratch import scratch_folder

NAMED: Final = 20
"""Maximum number of problems that are listed. The same limit applies to warnings."""


def verify(
    file: Path,
    *,
    replay: bool = False,
    keys: Sequence[str] = (),
    tell: Callable[[str], None] = lambda _: None,
    warn: Callable[[str], None] = lambda _: None,
) -> MarketDescription:
    """Unpack a backup into a temporary folder, check it, and return its description.

    With `replay`, the blocks of a solo ledger are executed again. `keys` is described at `archive.unpack`,
    and `warn` at `problems_of`.

    Raises
    ------
    BackupDamaged, FormatRefused, LedgerRejected : it cannot be restored as it was
    """
    with scratch_folder(Path(gettempdir()), "wattloom-backup-") as folder:
        tell("each file is compared with its SHA-256")
        facts = tar_file.unpack(file, folder, keys=keys).facts
        tell("keys, databases, invoices and ledger are opened")
        if problems := problems_of(folder, warn=warn):
            raise tar_file.BackupDamaged(file, str(join_messages(problems)))
        if replay and facts.is_solo and facts.height:
            verify_ledger(
                LedgerFolder(folder / "ledger"),
                genesis_hash=bytes.fromhex(facts.genesis_hash),
                progress=lambda done, of: tell(f"block {done} of {of} is executed again"),
            )
    return facts


def problems_of(
    folder: Path,
    *,
    note: Callable[[Iterable[str]], None] = lambda _: None,
    warn: Callable[[str], None] = lambda _: None,
    skips: Callable[[Path], bool] = lambda _: False,
) -> list[Message]:
    """Return the problems of an unpacked backup; only the databases in the folder are opened.

    `note` is called with the names of the faulty files. A file that can be generated again does not count as
    a problem. Instead, `warn` is called with a sentence that says how to generate it. `skips` tells
    whether an earlier check has found a file to be sound.
    """
    found = []
    checks = _check_databases, _check_keys, _check_ledger, _check_settings, _check_invoices
    for check in (databases.require_sound, *checks):
        try:
            check(folder)
        except WattloomError as error:
            found.append(message_of(error))
    # If the market cannot be opened, the checks above have already reported that.
    with suppress(WattloomError):
        faults = all_faults(Town(folder), skips)
        pdfs = pdf_faults(Town(folder), skips)
        note(faults | pdfs)
        found += faults.values()
        for sentence in _shortened(pdfs.values(), folder):
            warn(str(sentence))
    return _shortened(found, folder)


def _shortened(messages: Iterable[Message], folder: Path) -> list[Message]:
    """Return the first `NAMED` different messages, with paths relative to the folder."""
    relative = (with_values(each, lambda value: value.replace(f"{folder}/", "")) for each in messages)
    found = list({str(each): each for each in relative}.values())
    if len(found) <= NAMED:
        return found
    return [*found[:NAMED], Message("and %(count)s more", count=len(found) - NAMED)]


def height_of(ledger: LedgerFolder) -> int:
    """Return the height of a solo ledger; 0 if it has never run."""
    if not ledger.has_store():
        return 0
    with ledger.read_store() as store, store.snapshot() as view:
        version = read_version(view)
    return 0 if version is None else version.height


def _check_databases(folder: Path) -> None:
    if Town(folder).has_served_homes() and not (folder / "records.db").exists():
        raise BackupError("records.db: is missing, although the market has homes")
    inventory.require(folder / inventory.ACCOUNTS, BackupError)
    if (folder / "keys" / "portal.key").exists() and not (folder / "accounts.db").exists():
        raise BackupError("accounts.db: is missing, although the portal has run")


def _check_keys(folder: Path) -> None:
    town = Town(folder)
    homes = [row[0] for row in databases.ask(folder / "records.db", "SELECT home FROM households")]
    erased = town.erased_homes()
    homes = [name for name in homes if name not in erased]
    for name in (*OFFICERS, *homes):
        town.member(name)
    for name in homes:
        town.agent(name)


def _check_ledger(folder: Path) -> None:
    town = Town(folder)
    if town.settings.ledger.gateways:
        if has_moved(town.ledger()) and not town.ledger().data_path.exists():
            raise BackupError(f"ledger/data: lacks the blocks from before the move; {PUT_BACK}")
        return
    seen = databases.ask(folder / "views.db", "SELECT height FROM generations")
    if max((row[0] for row in seen), default=0) > height_of(town.ledger()):
        raise BackupError("ledger/data: lacks blocks that the read model has")


def _check_settings(folder: Path) -> None:
    """Check the customer, tariff and sharing files, if the market has already used them.

    The health checks report faults in these files with their own messages.
    """
    town = Town(folder)
    if last_number(town.invoices) and customers_in_file(town) is None:
        raise BackupError("%(file)s: is missing, although the market has written invoices", file=CUSTOMERS)
    if town.tariffs.first_days():
        for name, read in (
            (town.settings.tariff, town.stated_tariff),
            (town.settings.sharing, town.sharing_key),
        ):
            # A backup does not contain files outside the market's folder.
            if not os.path.normpath(name).startswith(("/", "..")):
                read()


def _check_invoices(folder: Path) -> None:
    require_whole(Town(folder).invoices)
    read_journal(Town(folder).invoices)  # this raises an error if a step of the journal is missing
