"""The rule for signing commitments: each number once, in order, and never beyond the purse's balance.

The protocol is FastPay's (M. Baudet, G. Danezis, A. Sonnino 2020, arXiv 2003.11506). Two quorums share an
honest node, which signs one commitment of a number; so a number has one certificate at most. A node signs
number s only if it knows the certificates of all numbers before, so it counts all that a purse has promised.

Where ours differs, and why it still holds:

* **Balances stand on the ledger.** FastPay's nodes keep them, and debit an account when they learn a
  certificate. Ours read the purse's balance and paid numbers from one block, however old. After that block
  the balance falls only by payments of commitments that this view counts in full. So an old view refuses too
  much, never too little.
* **Commitments expire.** Once a block's time is past its expiry, the ledger never pays a commitment, and it
  counts no more. A node has no clock in this: it takes the time of the block whose state it counts with.
* **An expired commitment is signed as well**, though it holds nothing. A payer that stopped half way must be
  able to complete a number, or the purse could never use the next.
* **A purse that the ledger does not know** has what its organisation has signed for. That is the view of a
  block before the purse's first use, so it is an old view like any other.
* **The ledger settles**, where FastPay's nodes credit the payee. They need no messages among each other.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import AbstractContextManager
from typing import NamedTuple, Protocol

from msgspec.structs import replace

from chaincode.escrow.errors import NotAPurse, TermOver
from chaincode.escrow.records import Commitment, Held, PurseView, ReportConflict, SignedCommitment, Term
from chaincode.escrow.statements import commitment_id, hold_statement, verify_commitment, verify_votes
from chaincode.existence.errors import ProofRefused
from market.holds.errors import NotCovered, PurseFrozen


class BookEntry(NamedTuple):
    """A commitment in a node's book: one that it has signed, or knows to be certified."""

    number: int
    amount_nano: int
    expires_at_s: int
    commitment_id: str
    certified: bool


class CommitmentBook(Protocol):
    """The commitments that a node knows."""

    def entries(self, purse: str) -> dict[int, BookEntry]:
        """Return a purse's entries by number."""
        ...

    def find(self, purse: str, number: int) -> Held:
        """Return the stored commitment with this purse and number, with its votes if it is certified."""
        ...

    def add(self, held: Held, commitment_id: str) -> None:
        """Store a commitment whose number the purse has not used yet."""
        ...

    def certify(self, held: Held, commitment_id: str) -> None:
        """Replace the stored commitment of this number with the certified one, including its votes."""
        ...


class CommitmentBooks(Protocol):
    """The storage of a node's book."""

    def writing(self) -> AbstractContextManager[CommitmentBook]:
        """Open an exclusive write transaction, which is either committed durably or rolled back."""
        ...


class Lacking(Exception):
    """The node lacks the certificate of one of the purse's earlier commitments."""

    def __init__(self, number: int) -> None:
        super().__init__(f"the certificate of commitment {number} is not known here")
        self.number = number


class Conflict(Exception):
    """The purse has already signed a different commitment with this number; `first` is that one."""

    def __init__(self, first: Held) -> None:
        super().__init__("another commitment has this number")
        self.first = first


class Holder:
    """Decides which commitments a hold node signs, and records them in its book.

    Parameters
    ----------
    sign : signs a statement with the node's key, always with the same signature
    report : is handed each proof that a purse has signed two commitments with one number
    """

    def __init__(
        self,
        chain_id: str,
        books: CommitmentBooks,
        sign: Callable[[bytes], bytes],
        report: Callable[[ReportConflict], None] = lambda _: None,
    ) -> None:
        self._chain_id = chain_id
        self._books = books
        self._sign = sign
        self._report = report

    def hold(self, wanted: Held, before: Sequence[Held], *, term: Term, view: PurseView) -> bytes:
        """Check a commitment, store it durably, and return the node's signature over it.

        Parameters
        ----------
        before : certificates of earlier numbers, which the node keeps
        view : the purse as of any block, with its opening's amount if that is still to be credited

        Raises
        ------
        ProofRefused, TooFewVotes : a signature does not hold
        TermOver : the commitment outlives the purse's term
        Lacking, Conflict, PurseFrozen, NotAPurse, NotCovered : the rule forbids it
        """
        # CHECK what needs no book
        commitment = wanted.commitment
        verify_commitment(
            self._chain_id, commitment, public_key=wanted.public_key, signature=wanted.signature
        )
        if commitment.expires_at_s > term.ends_at_s:
            raise TermOver(term=term.number, ends_at_s=term.ends_at_s, block_time_s=commitment.expires_at_s)
        for certificate in before:
            self._check_certificate(certificate, commitment.purse, term)
        name = commitment_id(self._chain_id, commitment)
        with self._books.writing() as book:
            # READ
            known = book.entries(commitment.purse)
            same = known.get(commitment.number)
            # CHECK
            if same is not None and same.commitment_id != name:
                first = book.find(commitment.purse, commitment.number)
                if not view.purse.frozen:
                    self._report(_evidence(first, wanted))
                raise Conflict(first)
            # WRITE
            known |= {each.commitment.number: self._learn(book, each, known) for each in before}
            if same is None:
                require_certified(known, commitment.number)
                require_cover(known.values(), commitment, view)
                book.add(replace(wanted, votes=[]), name)
        return self._sign(hold_statement(name))

    def learn(self, certificate: Held, term: Term) -> None:
        """Verify a commitment's quorum of votes, and store it. May raise `ProofRefused` or `TooFewVotes`."""
        purse = certificate.commitment.purse
        self._check_certificate(certificate, purse, term)
        with self._books.writing() as book:
            self._learn(book, certificate, book.entries(purse))

    def _learn(self, book: CommitmentBook, certificate: Held, known: Mapping[int, BookEntry]) -> BookEntry:
        """Keep a certificate that was verified, unless it is known."""
        commitment = certificate.commitment
        name = commitment_id(self._chain_id, certificate.commitment)
        before = known.get(commitment.number)
        if before is None:
            book.add(certificate, name)
        elif not before.certified:
            if before.commitment_id != name:
                self._report(_evidence(book.find(commitment.purse, commitment.number), certificate))
            book.certify(certificate, name)
        return BookEntry(commitment.number, commitment.amount_nano, commitment.expires_at_s, name, True)

    def _check_certificate(self, certificate: Held, purse: str, term: Term) -> None:
        if (certificate.commitment.purse, certificate.commitment.term) != (purse, term.number):
            raise ProofRefused(reason="OTHER_PURSE", sentence="a certificate belongs to another purse")
        verify_votes(self._chain_id, certificate, term)


def _evidence(first: Held, second: Held) -> ReportConflict:
    """Return the proof that a purse has signed two commitments with one number."""
    return ReportConflict(
        public_key=first.public_key,
        first=SignedCommitment(commitment=first.commitment, signature=first.signature),
        second=SignedCommitment(commitment=second.commitment, signature=second.signature),
        opening=first.opening or second.opening,
    )


def require_certified(known: Mapping[int, BookEntry], number: int) -> None:
    """Raise `Lacking` unless all of the purse's commitments before `number` are certified."""
    for earlier in range(1, number):
        if earlier not in known or not known[earlier].certified:
            raise Lacking(earlier)


def require_cover(known: Iterable[BookEntry], wanted: Commitment, view: PurseView) -> None:
    """Raise `PurseFrozen`, `NotAPurse` or `NotCovered` unless the purse's free balance covers `wanted`.

    A key that never had money gets no signature, not even for nothing: anybody can make such keys.
    """
    if view.purse.frozen:
        raise PurseFrozen
    if not (view.balance_nano or view.purse.filled or view.purse.used):
        raise NotAPurse(purse=wanted.purse)
    left_nano = free_nano(known, view)
    if _counts(wanted, view) and wanted.amount_nano > left_nano:
        raise NotCovered(amount_nano=wanted.amount_nano, free_nano=left_nano)


def free_nano(known: Iterable[BookEntry | Commitment], view: PurseView) -> int:
    """Return a purse's balance minus its unpaid, unexpired commitments, nano."""
    return view.balance_nano - sum(each.amount_nano for each in known if _counts(each, view))


def _counts(commitment: BookEntry | Commitment, view: PurseView) -> bool:
    return commitment.number not in view.purse.used and commitment.expires_at_s >= view.block_time_s
