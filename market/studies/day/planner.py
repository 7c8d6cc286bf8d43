"""Planning off the ledger, over gRPC, and the terms of the session that checks its result.

The ledger checks a plan before it uses it (docs/reference/contracts/transactive.md, "Admission of a plan made
off the ledger"), so a failure here only costs time.
"""

from dataclasses import dataclass
from typing import Protocol

from msgspec.structs import replace

from chaincode.api import Int64Array
from chaincode.transactive.terms import Terms
from market.coordination.client import CoordinatorEndpoint, take_part
from market.coordination.errors import CoordinationError, MaskingError
from market.coordination.messages import AgreedPrices, MethodSide
from market.coordination.questions import SecondOrderError
from market.coordination.server import CoordinationServer
from market.homes.checks import SolveFailed
from market.transactive.sessions import PLAIN_FIFTHS
from market.units import Array, to_nano, to_pico
from network.transactions import Signer
from wattloom.logs import log

PLANNING_FAILURES = (CoordinationError, MaskingError, SecondOrderError, SolveFailed)
"""Errors that end a home's planning off the ledger; it then trades in an ordinary session."""


class PlanningSide(MethodSide, Protocol):
    """A home's side of a method, which keeps the state of its last answer."""

    @property
    def anchor_kwh(self) -> Array:
        """The anchor (T,) of the last round of exchange ADMM, kWh; the session repeats that round."""
        ...


@dataclass(frozen=True, slots=True)
class Planner:
    """One home that plans off the ledger: its identity, its coordinator, and its side of the method."""

    coordinator: CoordinatorEndpoint
    identity: Signer
    party_id: str
    slots: int
    side: PlanningSide

    async def plan(self, session_id: str) -> Array | None:
        """Return the home's anchor (T,) at the agreed prices, or None if there are none."""
        try:
            agreed = await take_part(
                self.coordinator,
                self.identity,
                party_id=self.party_id,
                session_id=session_id,
                slots=self.slots,
                side=self.side,
            )
        except PLANNING_FAILURES as error:
            log.warning("no plan off the ledger", party_id=self.party_id, reason=str(error))
            return None
        log.info("planned off the ledger", party_id=self.party_id, rounds=agreed.rounds)
        return self.side.anchor_kwh


async def agree_off_ledger(server: CoordinationServer) -> AgreedPrices | None:
    """Return the prices that homes and coordinator agree on off the ledger, or None."""
    try:
        return await server.coordinate()
    except CoordinationError as error:
        log.warning("no prices off the ledger", reason=str(error))
        return None


def terms_after(agreed: AgreedPrices | None, plain: Terms, *, invited: int) -> Terms:
    """Return the terms to open the session with.

    If all invited homes agreed on prices, the session checks them in one round with the same rho. If some
    homes were missing, the session iterates from these prices under the plain terms' own rho.
    """
    if agreed is None:
        return plain
    start_prices = Int64Array(map(to_pico, agreed.prices_per_kwh.tolist()))
    started = replace(plain, start_price_pico_per_kwh=start_prices)
    if agreed.homes < invited:
        return started
    return replace(started, rho_nano=to_nano(agreed.rho), relaxation_fifths=PLAIN_FIFTHS)
