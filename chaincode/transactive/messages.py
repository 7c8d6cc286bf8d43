"""Arguments, results, events and timers of `transactive`."""

from typing import Annotated

from msgspec import UNSET, Meta, UnsetType, field

from chaincode.api import Int64Array, Record
from chaincode.api.keys import MAX_KEY_BYTES
from chaincode.api.records import AmountNano, Name, PartyId
from chaincode.api.versions import since
from chaincode.transactive.records import Bill, Phase, Progress, Residual, Session, TradeStatus
from chaincode.transactive.terms import MAX_HOMES, MIN_HOMES, Terms

Count = Annotated[int, Meta(ge=1, le=10**6)]
Bookmark = Annotated[str, Meta(max_length=MAX_KEY_BYTES)]


class OpenSession(Record, frozen=True, kw_only=True):
    """Request to open a session; `homes` lists the invited homes, sorted and without duplicates.

    Fields
    ------
    terms : the slots, ADMM parameters, deadlines and billing
    """

    session_id: Name
    homes: Annotated[list[PartyId], Meta(min_length=MIN_HOMES, max_length=MAX_HOMES)]
    terms: Terms


class SessionId(Record, frozen=True, kw_only=True):
    """Reference to a session."""

    session_id: Name


class Join(Record, frozen=True, kw_only=True):
    """Request to join a session; `start_nano_kwh` holds optional starting trades per slot (exchange form)."""

    session_id: Name
    start_nano_kwh: Int64Array = field(default_factory=lambda: Int64Array(()))


class SubmitDecision(Record, frozen=True, kw_only=True):
    """A home's trades for an iteration: one per slot or, in pairwise form, one per partner and slot.

    Partners are in index order.
    """

    session_id: Name
    iteration: Count
    trades_nano_kwh: Int64Array


class Confirm(Record, frozen=True, kw_only=True):
    """A home's answer to its trade under a proposal.

    A home that does not accept keeps its own last decision, or with `withdraw` trades nothing.
    `saving_nano` is what it declares to save by the trade at the clearing price (`bargaining`).

    Fields
    ------
    accept : whether the home takes the trade that is proposed for it
    withdraw : whether a home that does not accept trades nothing
    """

    session_id: Name
    proposal: Count
    accept: bool
    withdraw: bool = False
    saving_nano: AmountNano = 0


class PageOfRecords(Record, frozen=True, kw_only=True):
    """Request for a page of a session's records, starting after `bookmark`."""

    session_id: Name
    limit: int = 100
    bookmark: Bookmark = ""


class PageOfSessions(Record, frozen=True, kw_only=True):
    """Request for a page of sessions, starting after `bookmark`."""

    limit: int = 100
    bookmark: Bookmark = ""


class BillRef(Record, frozen=True, kw_only=True):
    """Reference to a home's bill."""

    session_id: Name
    party_id: PartyId


class SessionSummary(Record, frozen=True, kw_only=True):
    """A session in a list."""

    session: Session
    progress: Progress


class ParticipantView(Record, frozen=True, kw_only=True):
    """The part of a session that only its participant may read.

    `anchor_nano_kwh` is its p_hat for the open iteration (pairwise: its row), `multipliers_pico_per_kwh` its
    row of lambda (exchange: empty). `decided` tells whether the open iteration has its decision,
    `trades_nano_kwh` is that or the decision before, before the first its starting trades.
    `collateral_nano` was locked at joining. `proposed_wh` and `trade_status` follow with a proposal.
    """

    index: int
    limit_wh: int
    collateral_nano: int
    decided: bool
    trades_nano_kwh: Int64Array
    anchor_nano_kwh: Int64Array
    multipliers_pico_per_kwh: Int64Array
    proposed_wh: Int64Array | None = None
    trade_status: TradeStatus | None = None


class SessionView(Record, frozen=True, kw_only=True):
    """The present state of a session.

    `homes` are the invited, then the participants in index order, without hosted ones; `rho_nano`
    and `mu_pico_per_kwh` (one per slot; pairwise: pi less the mean multiplier) are those of the open
    iteration. `pooled_nano_kwh` is the sum of the relaxed decisions before it (pairwise: empty), from which
    each anchor follows.
    """

    session: Session
    progress: Progress
    homes: list[str]
    rho_nano: int
    mu_pico_per_kwh: Int64Array
    pooled_nano_kwh: Int64Array
    own: ParticipantView | None = None


class StepDeadline(Record, frozen=True, kw_only=True):
    """Timer argument for the deadline of a session's step. The timer does nothing if the step has ended."""

    session_id: str
    phase: Phase
    number: int


class Opened(Record, frozen=True, kw_only=True):
    """Event: a session awaits its homes; `slots` of `slot_s` are to be traded from `slot_start_s` on.

    A masked session names its agents in `homes`, counts its `hosted` homes, and names their `organisation`.
    """

    session_id: str
    homes: list[str]
    deadline_s: int
    slot_start_s: int
    slot_s: int
    slots: int
    hosted: Annotated[int | UnsetType, since(2)] = UNSET
    organisation: Annotated[str | UnsetType, since(2)] = UNSET


class Started(Record, frozen=True, kw_only=True):
    """Event: the first iteration is open; a masked session names its agents, and counts `hosted` homes."""

    session_id: str
    homes: list[str]
    deadline_s: int
    hosted: Annotated[int | UnsetType, since(2)] = UNSET


class RoundLate(Record, frozen=True, kw_only=True):
    """Event: an iteration ended without answers from these homes, so their last decisions were used."""

    session_id: str
    iteration: int
    late: list[str]


class DualsUpdated(Record, frozen=True, kw_only=True):
    """Event: an iteration has ended; `progress` is what comes next, `mu_pico_per_kwh` its new prices."""

    session_id: str
    iteration: int
    residual: Residual
    converged: bool
    progress: Progress
    mu_pico_per_kwh: Int64Array


class Proposed(Record, frozen=True, kw_only=True):
    """Event: trades in whole Wh were proposed, and the session waits for these homes to answer."""

    session_id: str
    proposal: int
    awaited: list[str]
    deadline_s: int


class Settled(Record, frozen=True, kw_only=True):
    """Event: trades are firm and paid; `traded_wh` is what changes hands over all slots."""

    session_id: str
    iterations: int
    converged: bool
    proposal: int
    prices_nano_per_wh: Int64Array
    traded_wh: int


class BillsDropped(Record, frozen=True, kw_only=True):
    """Event: a batch of a dropped session's bills, with their common prices; `left` more bills follow."""

    session_id: str
    prices_nano_per_wh: Int64Array
    bills: list[Bill]
    left: int


class Voided(Record, frozen=True, kw_only=True):
    """Event: the session has ended without trades; all collateral is free again."""

    session_id: str
    reason: str


class WithdrawalsPaid(Record, frozen=True, kw_only=True):
    """Event: withdrawn homes' deposits were paid to a utility, or to the other homes of a void session.

    A negative amount was received.
    """

    session_id: str
    paid_nano: dict[str, int]


class Receipt(Record, frozen=True, kw_only=True):
    """The session's progress after the call."""

    session_id: str
    progress: Progress
