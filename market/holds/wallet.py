"""A home's wallet: its purses and their commitments.

Everything is written to disk before it is sent. So a wallet that was killed at any instant repeats its last
step, with the same order or commitment that others may have seen already.
"""

import secrets
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import Any, Final, NamedTuple

from msgspec.structs import replace

from chaincode.api.records import decode, encode
from chaincode.escrow.records import (
    MAX_NUMBER,
    Commitment,
    Deal,
    Exit,
    Held,
    Opening,
    Order,
    Purse,
    PurseView,
    Series,
)
from chaincode.escrow.statements import commitment_statement, purpose_of
from identity import files
from identity.existence.receipts import SECRET_BYTES
from identity.existence.signers import OpenSslSigner
from market.holds.errors import NoPurse, NotHeld, WalletUnusable
from market.holds.purse_keys import PurseKeys, PursePlace
from market.holds.rule import free_nano
from wattloom.file_locks import lock_file
from wattloom.formats import SqliteFormat

SECRET_FILE: Final = "wallet.key"  # noqa: S105 - its name
STATE_FILE: Final = "wallet.db"
LOCK_FILE: Final = "wallet.lock"

WALLET_FORMAT: Final = SqliteFormat("""
CREATE TABLE purse (
  name TEXT PRIMARY KEY, term INTEGER NOT NULL, amount_nano INTEGER NOT NULL, together INTEGER NOT NULL,
  batch INTEGER NOT NULL, place INTEGER NOT NULL, order_id TEXT, paid_by TEXT, opening BLOB,
  view BLOB NOT NULL, UNIQUE (term, amount_nano, together, batch, place));
CREATE TABLE commitment (
  purse TEXT NOT NULL REFERENCES purse, number INTEGER NOT NULL, held BLOB NOT NULL, kind TEXT NOT NULL,
  purpose BLOB NOT NULL, PRIMARY KEY (purse, number));
""")
_PURSES: Final = (
    "SELECT name, term, amount_nano, together, batch, place, order_id, paid_by, opening, view FROM purse"
)


_PURPOSES: Final[dict[str, type[Deal] | type[Exit]]] = {"Deal": Deal, "Exit": Exit}


class KeptPurse(NamedTuple):
    """A purse of this wallet.

    Attributes
    ----------
    place : its key follows from this; the amount is 0 for a purse that others pay into
    order_id, paid_by : of the order that fills it, and the purse that pays for it, if not the home's account
    opening : its organisation's signature, once it has come
    view : what the ledger has, as far as is known here, with what the opening will add
    """

    name: str
    place: PursePlace
    order_id: str | None
    paid_by: str | None
    opening: Opening | None
    view: PurseView


class Promise(NamedTuple):
    """A commitment of this wallet, with votes once a quorum holds it, and its deal or withdrawal.

    `purpose` is None for a commitment that was recovered from the hold nodes.
    """

    held: Held
    purpose: Deal | Exit | None


class Wallet:
    """A wallet of purses in a folder. Only one process may open it at a time, and it needs no network.

    Parameters
    ----------
    chain_id : the ledger that it signs for
    organisation : whose purses it has
    """

    def __init__(self, folder: Path, *, chain_id: str, organisation: str) -> None:
        self._chain_id = chain_id
        self._organisation = organisation
        if not (folder / STATE_FILE).exists():
            raise WalletUnusable(f"{folder}: is not a wallet; make one with `wattloom purse init`")
        secret = bytes.fromhex(files.read_private(folder / SECRET_FILE).decode())
        self._keys = PurseKeys(secret, chain_id=chain_id, organisation=organisation)
        with ExitStack() as stack:
            try:
                stack.enter_context(lock_file(folder / LOCK_FILE))
            except BlockingIOError:
                raise WalletUnusable(f"{folder}: another process has this wallet open") from None
            self._db = WALLET_FORMAT.open(folder / STATE_FILE)
            stack.callback(self._db.close)
            self._db.execute("PRAGMA journal_mode = WAL")
            self._db.execute("PRAGMA synchronous = FULL")
            self._open = stack.pop_all()

    @classmethod
    def create(cls, folder: Path, *, secret: bytes | None = None) -> None:
        """Make a wallet with a new secret, or with that of a lost one."""
        secret = secrets.token_bytes(SECRET_BYTES) if secret is None else secret
        files.write_new(folder / SECRET_FILE, secret.hex().encode(), mode=files.PRIVATE)
        files.write_new(folder / STATE_FILE, b"", mode=files.PRIVATE)
        WALLET_FORMAT.open(folder / STATE_FILE).close()
        files.sync_folder(folder)

    def close(self) -> None:
        """Close the wallet, so that another process can open it."""
        self._open.close()

    def __enter__(self) -> "Wallet":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def order(self, series: Series, count: int, *, paid_by: str | None = None) -> Order:
        """Create and store an order of `count` new purses; `paid_by` names a purse that pays for it."""
        places = self._next_places(series.term, series.amount_nano, count)
        order = self._order(series, places)
        self._add(places, purpose_of(order), paid_by)
        return order

    def order_again(self, series: Series, order_id: str) -> Order:
        """Rebuild a stored, unsigned order, so that it can be sent again."""
        return self._order(series, [purse.place for purse in self.unsigned(order_id)[order_id]])

    def _order(self, series: Series, places: Sequence[PursePlace]) -> Order:
        return Order(
            organisation=self._organisation,
            term=series.term,
            amount_nano=series.amount_nano,
            blinded=[self._keys.blind(place, series).message for place in places],
        )

    def open_for_payments(self, term: int) -> str:
        """Create an empty purse for receiving payments, and return its name."""
        places = self._next_places(term, 0, 1)
        self._add(places, None)
        return self._keys.name(places[0])

    def next_for_payments(self, term: int, count: int) -> list[str]:
        """Return the names that the next calls of `open_for_payments` will give."""
        [first] = self._next_places(term, 0, 1)
        return [self._keys.name(first._replace(batch=first.batch + more)) for more in range(count)]

    def unsigned(self, order_id: str | None = None) -> dict[str, list[KeptPurse]]:
        """Return the purses that are not yet signed, grouped by order; optionally only for `order_id`."""
        waiting: dict[str, list[KeptPurse]] = {}
        for row in self._db.execute(
            f"{_PURSES} WHERE opening IS NULL AND order_id = coalesce(?, order_id) ORDER BY rowid",
            (order_id,),
        ):
            purse = _purse(*row)
            waiting.setdefault(str(purse.order_id), []).append(purse)
        return waiting

    def fill(self, series: Series, order_id: str, signatures: Sequence[bytes]) -> None:
        """Unblind and store the signatures of an order's purses; raise `IdentityRejected` for a wrong one."""
        filled = []
        for purse, signature in zip(self.unsigned(order_id).get(order_id, []), signatures, strict=False):
            opening = self._keys.open(purse.place, series, signature)
            view = replace(purse.view, balance_nano=series.amount_nano)
            filled.append((encode(opening), encode(view), purse.name))
        self._write("UPDATE purse SET opening = ?, view = ? WHERE name = ?", filled)

    def forget(self, order_id: str) -> None:
        """Forget the purses of an order that was cancelled."""
        self._db.execute("DELETE FROM purse WHERE order_id = ? AND opening IS NULL", (order_id,))

    def void(self, name: str) -> None:
        """Forget the opening of a purse that can never be funded, because a restore has lost its series."""
        purse = self.purse(name)
        view = replace(purse.view, balance_nano=0)
        self._db.execute(
            "UPDATE purse SET order_id = NULL, opening = NULL, view = ? WHERE name = ?", (encode(view), name)
        )

    def purses(self, *, from_term: int = 1) -> list[KeptPurse]:
        """Return the purses of all terms, or of the later ones, oldest first."""
        found = self._db.execute(f"{_PURSES} WHERE term >= ? ORDER BY rowid", (from_term,))
        return [_purse(*row) for row in found]

    def owns(self, name: str) -> bool:
        """Tell whether a purse is in this wallet."""
        return self._db.execute("SELECT 1 FROM purse WHERE name = ?", (name,)).fetchone() is not None

    def purse(self, name: str) -> KeptPurse:
        """Return a purse. May raise `NoPurse`."""
        row = self._db.execute(f"{_PURSES} WHERE name = ?", (name,)).fetchone()
        if row is None:
            raise NoPurse(f"purse {name[:140]}: is not in this wallet")
        return _purse(*row)

    def signer(self, purse: KeptPurse) -> OpenSslSigner:
        """Return a purse's key."""
        return self._keys.signer(purse.place)

    def see(self, view: PurseView) -> None:
        """Store the ledger's view of a purse, adding the amount of an opening that is not credited yet."""
        purse = self.purse(view.purse.purse)
        if purse.opening is not None and not view.purse.filled:
            view = replace(view, balance_nano=view.balance_nano + purse.opening.amount_nano)
        self._db.execute("UPDATE purse SET view = ? WHERE name = ?", (encode(view), purse.name))

    def promises(self, purse: str) -> list[Promise]:
        """Return a purse's commitments in order of number. Only the last one may lack votes."""
        found = self._db.execute(
            "SELECT held, kind, purpose FROM commitment WHERE purse = ? ORDER BY number", (purse,)
        )
        return [
            Promise(decode(held, Held), decode(purpose, _PURPOSES[kind]) if kind else None)
            for held, kind, purpose in found
        ]

    def free_nano(self, purse: KeptPurse) -> int:
        """Return a purse's balance minus its open commitments, nano."""
        return free_nano((held.commitment for held, _ in self.promises(purse.name)), purse.view)

    def commit(self, name: str, purpose: Deal | Exit, amount_nano: int, *, expires_at_s: int) -> Held:
        """Return the purse's next commitment, signed and stored, for hold nodes to sign.

        Raises
        ------
        NoPurse : there is none of this name, or it has too little, or has made all its commitments
        NotHeld : its last commitment has no certificate yet: complete that one first
        """
        purse = self.purse(name)
        before = self.promises(name)
        if before and not before[-1].held.votes:
            raise NotHeld(f"commitment {len(before)} of {name} is not held yet: complete it first")
        if len(before) == MAX_NUMBER:
            raise NoPurse(f"purse {name}: has made all its {MAX_NUMBER} commitments")
        if amount_nano > (left_nano := self.free_nano(purse)):
            raise NoPurse(f"purse {name}: has {left_nano} nano free, not {amount_nano}")
        commitment = Commitment(
            purse=name,
            term=purse.place.term,
            number=len(before) + 1,
            amount_nano=amount_nano,
            expires_at_s=expires_at_s,
            purpose=purpose_of(purpose),
        )
        key = self.signer(purse)
        held = Held(
            commitment=commitment,
            public_key=key.spki,
            signature=key.sign(commitment_statement(self._chain_id, commitment)),
            votes=[],
            opening=purse.opening,
        )
        row = (name, commitment.number, encode(held), type(purpose).__name__, encode(purpose))
        self._db.execute("INSERT INTO commitment VALUES (?, ?, ?, ?, ?)", row)
        return held

    def keep(self, held: Held) -> None:
        """Store a commitment's votes, or a commitment that was recovered from the hold nodes.

        This write is not synced: after a power failure the wallet recovers it from the hold nodes.
        """
        purse, number = held.commitment.purse, held.commitment.number
        self._db.execute("PRAGMA synchronous = NORMAL")
        self._db.execute(
            "INSERT INTO commitment VALUES (?, ?, ?, '', '') ON CONFLICT DO UPDATE SET held = excluded.held",
            (purse, number, encode(held)),
        )
        self._db.execute("PRAGMA synchronous = FULL")

    def _next_places(self, term: int, amount_nano: int, count: int) -> list[PursePlace]:
        """Return the `PursePlace`s for the wallet's next order of `count` purses."""
        last = self._db.execute(
            "SELECT max(batch) FROM purse WHERE term = ? AND amount_nano = ? AND together = ?",
            (term, amount_nano, count),
        ).fetchone()[0]
        batch = 0 if last is None else last + 1
        return [PursePlace(term, amount_nano, count, batch, place) for place in range(count)]

    def _add(self, places: Sequence[PursePlace], order_id: str | None, paid_by: str | None = None) -> None:
        rows = []
        for place in places:
            purse = Purse(purse=self._keys.name(place), term=place.term)
            view = PurseView(purse=purse, balance_nano=0, block_time_s=0)
            rows.append((purse.purse, *place, order_id, paid_by, None, encode(view)))
        self._write("INSERT INTO purse VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?)", rows)

    def _write(self, statement: str, rows: Sequence[tuple[Any, ...]]) -> None:
        """Write rows in one transaction."""
        self._db.execute("BEGIN IMMEDIATE")
        try:
            self._db.executemany(statement, rows)
            self._db.execute("COMMIT")
        except BaseException:
            self._db.execute("ROLLBACK")
            raise


def _purse(
    name: str,
    term: int,
    amount_nano: int,
    together: int,
    batch: int,
    place: int,
    order_id: str | None,
    paid_by: str | None,
    opening: bytes | None,
    view: bytes,
) -> KeptPurse:
    return KeptPurse(
        name=name,
        place=PursePlace(term, amount_nano, together, batch, place),
        order_id=order_id,
        paid_by=paid_by,
        opening=None if opening is None else decode(opening, Opening),
        view=decode(view, PurseView),
    )
