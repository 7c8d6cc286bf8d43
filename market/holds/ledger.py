"""A hold node's reads and writes on the ledger, through its organisation's gateways."""

import time
from collections import OrderedDict
from collections.abc import Callable
from typing import Final, NamedTuple, TypeVar

from msgspec.structs import replace

from chaincode.api import NotFound
from chaincode.api.records import organisation_of
from chaincode.escrow.hold_nodes import TERM_S
from chaincode.escrow.records import (
    Commitment,
    HoldRoot,
    HoldRootAt,
    Opening,
    OrganisationRef,
    Purse,
    PurseRef,
    PurseView,
    Series,
    SeriesRef,
    Term,
    TermRef,
)
from chaincode.escrow.statements import verify_opening
from network.client import AsyncClient, Refused, whole

MAX_PURSES: Final = 10_000
"""Size of a node's cache of purses; an evicted one is read from the ledger again."""

Fact = TypeVar("Fact")


class LedgerTime(NamedTuple):
    """The clocks for contracts and for certificates. Both are the system clock, except in a simulation."""

    contracts_s: Callable[[], float] = lambda: time.time()
    certificates_s: Callable[[], float] = lambda: time.time()


REAL_TIME: Final = LedgerTime()


class LedgerViews:
    """A hold node's cache of the ledger: terms and series, which never change, and purses as last read.

    Attributes
    ----------
    former_members : the organisations that have a node in a running term, but have left since
    """

    def __init__(self, chain_id: str, client: AsyncClient, clock: LedgerTime = REAL_TIME) -> None:
        self.clock: Final = clock
        self.client: Final = client
        self.former_members: set[str] = set()
        self._chain_id = chain_id
        self._terms: dict[int, Term] = {}
        self._series: dict[SeriesRef, Series] = {}
        # The key includes the term, because an untrusted caller chooses the term.
        self._views: OrderedDict[tuple[str, int], PurseView] = OrderedDict()
        self._opened: OrderedDict[tuple[str, int], Opening] = OrderedDict()

    async def term(self, number: int) -> Term:
        """Return a term; raise `Refused` if there is none, or `NotAnswered`."""
        if number not in self._terms:
            self._terms[number] = await self.client.evaluate(
                "escrow:read_term", TermRef(number=number), whole(Term)
            )
        return self._terms[number]

    async def first_term(self, newest: Term, *, at_least: int) -> int:
        """Return the number of the oldest among some recent terms.

        A change of members opens a term early, so this goes back as far as `at_least` regular terms would.
        """
        since_s = newest.starts_at_s - (at_least - 2) * TERM_S // 2
        first = max(1, newest.number - at_least + 1)
        while first > 1 and (await self.term(first - 1)).ends_at_s > since_s:
            first -= 1
        return first

    async def purse(self, commitment: Commitment, opening: Opening | None) -> PurseView:
        """Return a possibly cached view of a commitment's purse, including the amount of its opening.

        A first number with an opening needs no block: the purse is new.

        Raises
        ------
        ProofRefused : its organisation has not signed the opening
        Refused, NotAnswered : the ledger knows no such series, or does not answer
        """
        purse, term = commitment.purse, commitment.term
        if opening is not None:
            await self.check_opening(purse, term, opening)
        view = self._views.get((purse, term))
        if view is None and opening is not None and commitment.number == 1:
            view = PurseView(purse=Purse(purse=purse, term=term), balance_nano=0, block_time_s=0)
        view = view or await self.ask(purse, term)
        if opening is None or view.purse.filled:
            return view
        return replace(view, balance_nano=view.balance_nano + opening.amount_nano)

    async def ask(self, purse: str, term: int) -> PurseView:
        """Read a purse's current state from the ledger, and cache it."""
        view = await self.client.evaluate(
            "escrow:read_purse", PurseRef(purse=purse, term=term), whole(PurseView)
        )
        _remember(self._views, (purse, term), view)
        return view

    def seen(self, purse: str) -> tuple[int | None, Opening | None]:
        """Return a purse's term and its verified opening, if they are in the cache."""
        known = ((term, opening) for (name, term), opening in self._opened.items() if name == purse)
        return next(known, (None, None))

    async def check_opening(self, purse: str, term: int, opening: Opening) -> None:
        """Verify that a purse was signed by its organisation. Raises the same errors as `purse`."""
        if self._opened.get((purse, term)) == opening:
            return
        named = SeriesRef(organisation=organisation_of(purse), term=term, amount_nano=opening.amount_nano)
        if named not in self._series:
            self._series[named] = await self.client.evaluate("escrow:read_series", named, whole(Series))
        verify_opening(self._chain_id, purse, opening, self._series[named])
        _remember(self._opened, (purse, term), opening)


def _remember(known: OrderedDict[tuple[str, int], Fact], purse: tuple[str, int], fact: Fact) -> None:
    known.pop(purse, None)
    known[purse] = fact
    if len(known) > MAX_PURSES:
        known.popitem(last=False)


async def read_root(client: AsyncClient, organisation: str) -> HoldRoot | None:
    """Return the latest Merkle root of commitments that an organisation's node has recorded, or None."""
    try:
        found = await client.evaluate(
            "escrow:read_hold_root", OrganisationRef(organisation=organisation), whole(HoldRootAt)
        )
    except Refused as refusal:
        if refusal.code == NotFound.code:
            return None
        raise
    return found.hold_root
