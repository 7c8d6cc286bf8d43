"""The folder of a solo ledger: genesis, validator key, TLS files and store, readable by their owner alone."""

from pathlib import Path
from typing import TYPE_CHECKING

from identity import files
from network.block_records import TABLES
from network.chain.errors import ChainError
from network.chain.genesis import Genesis
from network.state.damage import DATA_FILE, LOCK_FILE
from network.state.store import FORMAT, Store
from wattloom.clock_guard import ClockGuard
from wattloom.formats import FolderFormat
from wattloom.health import Part
from wattloom.messages import Message, TranslatedError, prefixed

if TYPE_CHECKING:
    from network.chain.validator_key import ValidatorKey


LEDGER_FOLDER = FolderFormat("solo ledger")

SIGNED_TEXT = b"This ledger has signed blocks, so it never starts without them.\n"


class LedgerFolderError(TranslatedError):
    """A folder is not a ledger, or already holds one."""


class LedgerFolder:
    """Paths and contents of one ledger's folder."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self.genesis_path = path / "genesis.json"
        self.validator_key_path = path / "validator_key.json"
        self.tls_path = path / "tls"
        self.data_path = path / "data"
        self.signed_path = path / "SIGNED"
        self.payloads_path = path / "private"

    @classmethod
    def create(cls, path: Path) -> "LedgerFolder":
        """Create an empty folder for a new ledger; raise `LedgerFolderError` if the path is not empty."""
        if path.exists() and any(path.iterdir()):
            raise LedgerFolderError(f"{path} is not empty: choose a new folder for a new ledger")
        path.mkdir(mode=0o700, parents=True, exist_ok=True)
        path.chmod(0o700)
        return cls(path)

    def write(self, genesis: Genesis, validator_key: "ValidatorKey") -> None:
        """Write a new ledger's format file, validator key and genesis."""
        LEDGER_FOLDER.write(self.path)
        validator_key.save(self.validator_key_path)
        files.write_new(self.genesis_path, genesis.encode(), mode=files.PRIVATE)

    def make_names_durable(self) -> None:
        """Sync the directories, because a power loss could otherwise lose files that were synced."""
        for path in (self.tls_path, self.path, self.path.parent):
            files.sync_folder(path)

    def genesis(self) -> Genesis:
        """Read the genesis document; raise `LedgerFolderError`, also for the folder of a network."""
        if any(self.path.glob("nodes/*/node.json")) or (self.path / "node.json").is_file():
            raise LedgerFolderError(
                f"{self.path} is a network, not a solo ledger: its commands are those of `wattloom network`"
            )
        LEDGER_FOLDER.require(self.path)
        try:
            return Genesis.decode(self.genesis_path.read_bytes())
        except FileNotFoundError:
            inner = LedgerFolder(self.path / "ledger")  # where a market keeps its own
            is_inside = inner.genesis_path.is_file()
            if is_inside:
                remedy = Message("name %(folder)s", folder=inner.path)
            else:
                remedy = Message("make one with `wattloom ledger init`")
            problem = Message(
                "%(folder)s holds no ledger (no genesis.json): %(what_to_do)s",
                folder=self.path,
                what_to_do=remedy,
            )
            raise LedgerFolderError(problem) from None
        except ChainError as error:
            raise LedgerFolderError(prefixed(self.genesis_path, error)) from error

    def validator_key(self) -> "ValidatorKey":
        """Read the validator's signing key; raise `LedgerFolderError` where the genesis has another."""
        from network.chain.validator_key import ValidatorKey  # `status` need not wait for it

        key = ValidatorKey.load(self.validator_key_path)
        if key.public_key not in (validator.public_key for validator in self.genesis().validators):
            raise LedgerFolderError(
                "%(file)s is not the key of this ledger's validator: put that one back",
                file=self.validator_key_path,
            )
        return key

    def clock_guard(self) -> ClockGuard:
        """Return the guard against leaps of the clock, for a ledger that is served without a market."""
        return ClockGuard(self.path, Part.LEDGER)

    def read_store(self, *, oldest_format: int = FORMAT) -> Store:
        """Open the store for reading, also while another process writes it. May raise `LedgerFolderError`."""
        if not self.has_store():
            raise LedgerFolderError(f"{self.path} holds no blocks: start it with `wattloom ledger serve`")
        return Store(self.data_path, tables=TABLES, read_only=True, oldest_format=oldest_format)

    def open_store(self) -> Store:
        """Open the store for writing; a second process is refused."""
        self.has_store()
        return Store(self.data_path, tables=TABLES)

    def has_store(self) -> bool:
        """Tell whether the store's file exists; raise `LedgerFolderError` if the ledger has lost it."""
        if (self.data_path / DATA_FILE).exists():
            return True
        self.require_unsigned()
        if (self.data_path / LOCK_FILE).exists():  # earlier releases leave no other trace
            raise self._lost_blocks()
        return False

    def require_unsigned(self) -> None:
        """Raise `LedgerFolderError` if the key has signed blocks. Call this if the store has none."""
        if self.signed_path.exists():
            raise self._lost_blocks()

    def note_signed(self) -> None:
        """Record that the key has signed blocks, so that a lost store is not taken for a new one."""
        if not self.signed_path.exists():
            files.write_new(self.signed_path, SIGNED_TEXT, mode=files.PRIVATE)
            files.sync_folder(self.path)

    def _lost_blocks(self) -> LedgerFolderError:
        return LedgerFolderError(
            f"{self.path}: has lost its blocks, and must not sign a second history; put "
            f"{self.data_path / DATA_FILE} back, or restore a backup"
        )
