"""Verify a backup without restoring it: its checksums, and whether a market could run from it."""

from collections.abc import Callable
from pathlib import Path
from tempfile import TemporaryDirectory

from identity.certificates import Authority
from identity.tls import TlsIdentity
from market.backup import archive, databases
from market.backup.archive import BackupError, Facts
from market.billing.bank.account_terms import read_terms
from market.billing.bank.journal import read_journal
from market.billing.bank.waiting import read_waiting
from market.billing.invoicing.documents import read_issued
from market.billing.invoicing.numbering import read_gap, require_whole
from market.town.folder import OFFICERS, Town
from network.solo.folder import LedgerFolder
from network.solo.verify import verify_ledger
from network.state.history import read_version
from wattloom.errors import WattloomError


def verify(
    file: Path, *, replay: bool = False, key: Path | None = None, tell: Callable[[str], None] = lambda _: None
) -> Facts:
    """Unpack a backup into a temporary folder, check it, and return its description.

    With `replay` a solo ledger's blocks are executed again. `key` has the private key of an encrypted one.

    Raises
    ------
    BackupDamaged, FormatRefused, LedgerRejected : it cannot be restored as it was
    """
    with TemporaryDirectory(prefix="wattloom-backup-") as scratch:
        folder = Path(scratch)
        tell("each file is compared with its SHA-256")
        facts = archive.unpack(file, folder, key=key).facts
        tell("keys, databases, invoices and ledger are opened")
        if problems := problems_of(folder):
            raise archive.BackupDamaged(file, "; ".join(problems))
        if replay and facts.is_solo and facts.height:
            verify_ledger(
                LedgerFolder(folder / "ledger"),
                genesis_hash=bytes.fromhex(facts.genesis_hash),
                progress=lambda done, of: tell(f"block {done} of {of} is executed again"),
            )
    return facts


def problems_of(folder: Path) -> list[str]:
    """Return the problems of an unpacked backup; only the databases in the folder are opened."""
    found = []
    checks = _check_records, _check_keys, _check_ledger, _check_tariffs, _check_invoices
    for check in (databases.require_sound, *checks):
        try:
            check(folder)
        except WattloomError as error:
            found.append(str(error).replace(f"{folder}/", ""))
    return list(dict.fromkeys(found))


def height_of(ledger: LedgerFolder) -> int:
    """Return the height of a solo ledger; 0 if it has never run."""
    if not (ledger.data_path / "data.mdb").exists():
        return 0
    with ledger.read_store() as store, store.snapshot() as view:
        version = read_version(view)
    return 0 if version is None else version.height


def _check_records(folder: Path) -> None:
    if Town(folder).has_served_homes() and not (folder / "records.db").exists():
        raise BackupError("records.db: is missing, although the market has homes")


def _check_keys(folder: Path) -> None:
    town = Town(folder)
    homes = [row[0] for row in databases.ask(folder / "records.db", "SELECT home FROM households")]
    erased = {folder.name for folder in town.keys.glob("*/") if folder.is_dir() and not any(folder.iterdir())}
    homes = [name for name in homes if name not in erased]
    Authority.load(town.keys / "ca")
    town.secret_of("backup")
    for name in (*OFFICERS, *homes):
        town.member(name)
    for name in homes:
        town.agent(name)


def _check_ledger(folder: Path) -> None:
    town = Town(folder)
    if town.settings.ledger.gateways:
        return
    town.ledger().validator_key()
    TlsIdentity.load(town.ledger().tls_path)
    seen = databases.ask(folder / "views.db", "SELECT height FROM generations")
    if max((row[0] for row in seen), default=0) > height_of(town.ledger()):
        raise BackupError("ledger/data: lacks blocks that the read model has")


def _check_tariffs(folder: Path) -> None:
    Town(folder).tariffs.joined()


def _check_invoices(folder: Path) -> None:
    invoices = Town(folder).invoices
    for read in (read_issued, read_gap, require_whole, read_journal, read_waiting, read_terms):
        read(invoices)
