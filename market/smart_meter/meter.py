"""A reference meter: signed readings and anonymous receipts.

It computes with OpenSSL or with portable code; both give the same bytes.
"""

import binascii
import hmac
import re
import secrets
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import IO, Final, NamedTuple

from chaincode.existence.records import (
    Enlist,
    Epoch,
    Received,
    ReportSilence,
    RequestTrees,
    SignedTree,
    Spend,
)
from identity import files
from identity.digests import lfdi
from identity.errors import IdentityRejected
from identity.existence import blinding, receipts
from identity.existence.receipts import TREE_SALT_BYTES, Tree, derive_scalar, modulus
from identity.existence.signers import SIGNERS, Signer
from market.smart_meter.errors import MeterUnusable
from market.smart_meter.store import KeptTree, MeterStore, RollbackCounter, WitnessQuestion
from wattloom.file_locks import lock_file

_PEM = re.compile(rb"-----BEGIN CERTIFICATE-----([A-Za-z0-9+/=\s]+)-----END CERTIFICATE-----")


def certificate_of(pem: bytes) -> bytes:
    """Return the first certificate of a PEM file as DER; raise `MeterUnusable` if there is none."""
    found = _PEM.search(pem)
    if found is None:
        raise MeterUnusable("meter.pem: holds no PEM certificate")
    return binascii.a2b_base64(found.group(1))


KEY_FILE: Final = "meter.key"
CHAIN_FILE: Final = "meter.pem"
STATE_FILE: Final = "meter.db"
LOCK_FILE: Final = "meter.lock"


EXISTENCE: Final = "existence"
"""The contract to which a receipt is addressed by default."""


class BlindQuestion(NamedTuple):
    """A request to a witness for a blind signature; the witness can identify the meter, but not the tree."""

    epoch: int
    lfdi: str
    witness: str
    tree: int
    blinded: bytes
    signature: bytes

    @property
    def statement(self) -> bytes:
        """The statement that the meter has signed."""
        return receipts.question_statement(
            epoch=self.epoch, lfdi=self.lfdi, witness=self.witness, tree=self.tree, blinded=self.blinded
        )


class SignedMeterReading(NamedTuple):
    """The net energy of consecutive slots (positive for import), signed with the meter's identity key.

    The signature is over the hash of salt and energy, so hash and signature can stand on the ledger.
    """

    lfdi: str
    slot_start_s: int
    slot_s: int
    net_wh: tuple[int, ...]
    salt: str
    digest: str
    signature: bytes


def counter_path(folder: Path) -> Path:
    """Return the default path of a meter's rollback counter."""
    return folder.parent / f"{folder.name}.counter"


def _own_counter(folder: Path) -> Path:
    """Return the default path of an existing meter's rollback counter, renaming an old-format file.

    Raises
    ------
    MeterUnusable : it is missing, and the folder may have been renamed without it
    """
    path = counter_path(folder)
    if not path.exists() and (anchor := path.with_suffix(".anchor")).exists():  # its name in format 0
        anchor.rename(path)
    strays = [] if path.exists() else sorted(path.parent.glob("*.counter"))
    if stray := next((each for each in strays if not each.with_suffix("").exists()), None):
        raise MeterUnusable(
            f"{path} is missing: if the meter's folder was {stray.with_suffix('')}, rename {stray} too; "
            "else remove that file, and the meter discards its trees as after a restore"
        )
    return path


class Meter:
    """A reference meter whose state is in a folder. Only one process at a time may open it.

    Parameters
    ----------
    folder : with `meter.key` and `meter.pem`, as the manufacturer has made them, and `meter.db`
    counter : the file of the meter's rollback counter; keep it out of backups
    wait : whether to wait for another process that has it open
    """

    def __init__(
        self,
        folder: Path,
        *,
        counter: Path | None = None,
        password: str | None = None,
        keys: str = "openssl",
        wait: bool = False,
    ) -> None:
        self.folder = folder
        if not (folder / STATE_FILE).exists():
            raise MeterUnusable(f"{folder}: no meter was prepared here; run: wattloom meter prepare {folder}")
        self._signer_type: Final = SIGNERS[keys]
        private = self._signer_type.read_scalar(files.read_private(folder / KEY_FILE), password)
        self._own = self._signer_type(private)
        self._secret = hmac.digest(private.to_bytes(32, "big"), b"wattloom/existence/secret/v1", "sha256")
        self.lfdi: Final = lfdi(certificate_of(files.read_public(folder / CHAIN_FILE)))
        with ExitStack() as stack:
            stack.enter_context(_locked(folder, wait=wait))
            self._store = MeterStore(folder / STATE_FILE, RollbackCounter(counter or _own_counter(folder)))
            stack.callback(self._store.close)
            self._open = stack.pop_all()

    @classmethod
    def prepare(cls, folder: Path, *, chain_id: str, counter: Path | None = None) -> None:
        """Create the state of a meter whose keys are in the folder already."""
        if not (folder / KEY_FILE).exists():
            raise MeterUnusable(f"{folder}: has no {KEY_FILE}; make one with `wattloom identity issue-meter`")
        if (folder / STATE_FILE).exists():
            raise MeterUnusable(f"{folder}: is prepared already; its keys would be used twice")
        MeterStore.create(
            folder / STATE_FILE, RollbackCounter(counter or counter_path(folder)), chain_id=chain_id
        )

    def close(self) -> None:
        """Close the folder, so that another process can open it."""
        self._open.close()

    def __enter__(self) -> "Meter":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    @property
    def chain_id(self) -> str:
        """The chain ID of the ledger that the meter signs for."""
        return str(self._store.chain_id)

    @property
    def discarded(self) -> int:
        """How many trees were discarded at opening, because the folder had been restored."""
        return self._store.discarded

    def ask(self, epoch: int, trees: int) -> RequestTrees:
        """Return a signed request to have `trees` trees of one-time keys certified in an epoch."""
        signed = receipts.request_statement(self.chain_id, epoch=epoch, lfdi=self.lfdi, trees=trees)
        return RequestTrees(epoch=epoch, lfdi=self.lfdi, trees=trees, signature=self._own.sign(signed))

    def report_silence(self, epoch: Epoch) -> ReportSilence:
        """Return a signed report of the witnesses that have not answered all questions yet."""
        questions = [
            asked for tree in self._store.trees(epoch.number) for asked in self._store.questions(tree)
        ]
        silent = sorted({asked.position for asked in questions if asked.signature is None})
        signed = receipts.silence_statement(self.chain_id, epoch=epoch.number, lfdi=self.lfdi, silent=silent)
        signature = self._own.sign(signed)
        return ReportSilence(epoch=epoch.number, lfdi=self.lfdi, silent=silent, signature=signature)

    def enlist(self, blind_key: bytes, *, version: int) -> Enlist:
        """Return a signed offer to be a witness; each offer needs a higher `version`."""
        signed = receipts.enlistment_statement(
            self.chain_id, lfdi=self.lfdi, version=version, blind_key=blind_key
        )
        signature = self._own.sign(signed)
        return Enlist(lfdi=self.lfdi, version=version, blind_key=blind_key, signature=signature)

    def read(self, *, slot_start_s: int, slot_s: int, net_wh: Iterable[int]) -> SignedMeterReading:
        """Store and sign a reading of consecutive slots; receipts can cover only energy read this way.

        Raises
        ------
        AlreadyRead : a slot has another reading
        """
        energy = tuple(net_wh)
        salt = secrets.token_hex(receipts.SECRET_BYTES)
        self._store.keep_reading(slot_start_s, slot_s, energy)
        digest = receipts.reading_digest(energy, salt)
        signed = receipts.reading_statement(
            self.chain_id, lfdi=self.lfdi, slot_start_s=slot_start_s, slot_s=slot_s, digest=digest
        )
        return SignedMeterReading(
            self.lfdi, slot_start_s, slot_s, energy, salt, digest, self._own.sign(signed)
        )

    def net_wh(self, slots: range) -> dict[int, int]:
        """Return the net energy of each given slot that the meter has read, keyed by the slot's start."""
        return self._store.net_wh(slots)

    def questions(self, epoch: Epoch, trees: int) -> Iterator[BlindQuestion]:
        """Create the epoch's missing key trees, and yield the unanswered requests for blind signatures.

        Once the signers are chosen, nobody else needs to answer.
        """
        self._make_trees(epoch, trees)
        asked = epoch.signers or range(len(epoch.witnesses))
        for tree in self._store.trees(epoch.number):
            with self._store.one_commit():
                self._blind(epoch, tree)
            for question in self._store.questions(tree):
                if question.signature is None and question.position in asked:
                    yield self._question(epoch, tree, question)

    def take_answer(self, question: BlindQuestion, blind_signature: bytes) -> None:
        """Unblind and store a witness's answer; raise `IdentityRejected` unless it is a valid signature."""
        for tree in self._store.trees(question.epoch):
            for asked in self._store.questions(tree):
                if asked.blinded == question.blinded:
                    message = self._vouched(tree)
                    signature = blinding.finalize(
                        modulus(asked.blind_key), message, blind_signature, asked.inverse
                    )
                    self._store.keep_signature(asked, signature)

    def take_answers(self, answers: Iterable[tuple[BlindQuestion, bytes]]) -> int:
        """Store the valid answers in one commit, and return how many there are; an empty one is not valid."""
        valid = 0
        with self._store.one_commit():
            for question, blind_signature in answers:
                with suppress(IdentityRejected):  # a witness that answers wrongly is one that does not answer
                    if blind_signature:
                        self.take_answer(question, blind_signature)
                        valid += 1
        return valid

    def signed_trees(self, epoch: Epoch) -> list[SignedTree]:
        """Return the unpublished trees that all signers of the epoch have signed, ordered by root."""
        signed = []
        for tree in self._store.unpublished(epoch.number):
            answers = {asked.position: asked.signature for asked in self._store.questions(tree)}
            signatures = [answer for each in epoch.signers if (answer := answers.get(each)) is not None]
            if epoch.signers and len(signatures) == len(epoch.signers):
                signed.append(SignedTree(root=tree.root.hex(), signatures=signatures))
        return sorted(signed, key=lambda tree: tree.root)

    def roots(self, epoch: int) -> list[str]:
        """Return the roots of the meter's trees of an epoch; keep them secret."""
        return [tree.root.hex() for tree in self._store.trees(epoch)]

    def mark_published(self, root: str) -> None:
        """Record that a key tree is on the ledger; its keys may sign only after that."""
        self._store.mark_published(bytes.fromhex(root))

    def receipt(
        self, *, epoch: int, subject: bytes, energy_wh: int, received: range, contract: str = EXISTENCE
    ) -> Spend:
        """Sign an anonymous receipt for energy with a one-time key; a repeat returns the same receipt.

        `subject` is a SHA-256, and only `contract` accepts the receipt.

        `received` is the time span, Unix seconds, in which the meter's own readings show the energy.

        Raises
        ------
        AlreadyReceipted, NotReceived, NoKeyLeft : see `MeterStore.use_key`
        """
        use = self._store.use_key(epoch, subject, energy_wh, contract, received=received)
        tree = Tree(_public_keys(use.tree))
        key = self._signer(use.tree.salt, use.place)
        signed = receipts.receipt_statement(
            self.chain_id, contract=contract, root=tree.root, subject=subject, energy_wh=energy_wh
        )
        return Spend(
            epoch=use.tree.epoch,  # a repeated request may come in a later epoch
            root=tree.root.hex(),
            index=use.place,
            path=list(tree.path(use.place)),
            public_key=key.spki,
            subject=subject.hex(),
            energy_wh=energy_wh,
            signature=key.sign(signed),
        )

    def receipt_up_to(
        self, *, epoch: int, subject: bytes, most_wh: int, received: range, contract: str
    ) -> Spend | None:
        """Sign a receipt for the metered energy, up to `most_wh`; None until all of `received` is read.

        A repeat returns the same receipt. Raises as `receipt` does.
        """
        shown_wh = self._store.receivable_wh(subject, received)
        if shown_wh is None:
            return None
        energy_wh = min(shown_wh, most_wh)
        return self.receipt(
            epoch=epoch, subject=subject, energy_wh=energy_wh, received=received, contract=contract
        )

    def left(self, epoch: int) -> int:
        """Return how many receipts the meter can still sign in an epoch."""
        return self._store.left(epoch)

    def left_by_epoch(self, most: int) -> dict[int, int]:
        """Return `left` for the last `most` epochs for which the meter has a tree."""
        return {epoch: self.left(epoch) for epoch in self._store.newest_epochs(most)}

    def heed(self, receipts: Iterable[Received]) -> int:
        """Discard an epoch's key trees if the ledger has a receipt that somebody else signed with them.

        The meter learns of receipts from the ledger's public events, since a query for its own would reveal
        them. Returns how many trees were discarded.
        """
        foreign = {
            receipt.epoch
            for receipt in receipts
            if self._store.owns(bytes.fromhex(receipt.root))
            and not self._store.signed(bytes.fromhex(receipt.subject), bytes.fromhex(receipt.root))
        }
        return sum(self._store.discard(epoch) for epoch in sorted(foreign))

    def _make_trees(self, epoch: Epoch, trees: int) -> None:
        for number in range(self._store.count_trees(epoch.number), trees):
            salt = secrets.token_bytes(TREE_SALT_BYTES)
            keys = [self._signer(salt, place).spki for place in range(1 << epoch.depth)]
            root = Tree(keys).root
            self._store.keep_tree(epoch.number, number, epoch.depth, salt, root, b"".join(keys))

    def _blind(self, epoch: Epoch, tree: KeptTree) -> None:
        kept = {question.position for question in self._store.questions(tree)}
        for position, drawn in enumerate(epoch.witnesses):
            if position in kept:
                continue
            blinded = blinding.blind(modulus(drawn.blind_key), self._vouched(tree))
            question = WitnessQuestion(
                tree.id, position, drawn.blind_key, blinded.message, blinded.inverse, None
            )
            self._store.keep_question(question)

    def _question(self, epoch: Epoch, tree: KeptTree, question: WitnessQuestion) -> BlindQuestion:
        witness = epoch.witnesses[question.position].lfdi
        unsigned = BlindQuestion(epoch.number, self.lfdi, witness, tree.number, question.blinded, b"")
        return unsigned._replace(signature=self._own.sign(unsigned.statement))

    def _vouched(self, tree: KeptTree) -> bytes:
        return receipts.tree_statement(self.chain_id, epoch=tree.epoch, depth=tree.depth, root=tree.root)

    def _signer(self, salt: bytes, place: int) -> Signer:
        return self._signer_type(derive_scalar(self._secret, salt, place))


def _public_keys(tree: KeptTree) -> list[bytes]:
    size = len(tree.public_keys) >> tree.depth
    return [tree.public_keys[at : at + size] for at in range(0, len(tree.public_keys), size)]


def _locked(folder: Path, *, wait: bool) -> IO[bytes]:
    """Return the lock of a folder, held until it is closed; raise `MeterUnusable` if another has it."""
    try:
        return lock_file(folder / LOCK_FILE, wait=wait)
    except BlockingIOError:
        raise MeterUnusable(f"{folder}: another process has this meter open") from None
