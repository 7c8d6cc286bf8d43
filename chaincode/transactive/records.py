"""Records of a session. Trades are net purchases: positive buys, negative sells."""

from enum import StrEnum

from msgspec import field

from chaincode.api import Int64Array, Record
from chaincode.transactive.terms import Terms


class Phase(StrEnum):
    """The phase of a session; it changes with the last awaited action, or by timer."""

    JOINING = "joining"
    ITERATING = "iterating"
    CONFIRMING = "confirming"
    SETTLED = "settled"
    VOID = "void"


class Session(Record, frozen=True, kw_only=True):
    """A session as it was opened; `numbers` counts the values that all homes submit in one iteration.

    `coordinator` is empty in a joint session of several utilities.
    """

    session_id: str
    coordinator: str
    terms: Terms
    numbers: int

    @property
    def is_joint(self) -> bool:
        """Whether the utilities of a joint community hold this session together."""
        return not self.coordinator


class Dropped(Record, frozen=True, kw_only=True):
    """Marks a settled session as dropped from the state, with the height of the block that dropped it."""

    height: int


class OpenSessions(Record, frozen=True, kw_only=True):
    """How many sessions count against an organisation's limits, and their total values per iteration."""

    sessions: int = 0
    numbers: int = 0


class Progress(Record, frozen=True, kw_only=True):
    """The progress of a session.

    `iteration` is the open iteration, from the confirming phase on the last one; `proposal` counts from 1;
    `awaited` actions end the phase's step, `present` have come; `reason` says why a session is void.
    """

    phase: Phase
    awaited: int
    present: int = 0
    participants: int = 0
    iteration: int = 0
    converged: bool = False
    proposal: int = 0
    deadline_s: int = 0
    reason: str = ""


class Roster(Record, frozen=True, kw_only=True):
    """A session's invited homes or, once iterations start, its participants. Their order gives the index."""

    homes: list[str]


class Seat(Record, frozen=True, kw_only=True):
    """A participant: its collateral, and its last decision.

    `trades` is the decision of `iteration`, nano_kwh: T numbers, pairwise (N-1) T; of iteration 0 the trades
    that the home starts from, in exchange form its anchor too. `anchor` is the p_hat
    under which it was made, T numbers (pairwise: empty, see `Pairs`); the next one follows from both and
    `Prices`, so that an update writes no seat but the late ones. `decided` is the last iteration in which the
    home itself has decided.
    """

    party_id: str
    limit_wh: int
    collateral_nano: int
    index: int = 0
    iteration: int = 0
    decided: int = 0
    trades: Int64Array = Int64Array(())
    anchor: Int64Array = Int64Array(())


class Prices(Record, frozen=True, kw_only=True):
    """The dual price per slot, and the sum of the homes' last relaxed decisions (empty in pairwise form).

    The last iteration does not move the price, so that all homes have decided at the price that they pay.
    `costs_nano` is what each home's last decision costs at the prices that it was made at.
    """

    mu_pico_per_kwh: Int64Array
    pooled_nano_kwh: Int64Array
    costs_nano: Int64Array = field(default_factory=lambda: Int64Array(()))


class Pairs(Record, frozen=True, kw_only=True):
    """State of the pairwise form: p_hat and multiplier per pair i < j and slot; layout in `admm`."""

    p_hat_nano_kwh: Int64Array
    multipliers_pico_per_kwh: Int64Array


class Residual(Record, frozen=True, kw_only=True):
    """The logged residuals of one ADMM iteration; the squares are exact, in the units of `admm.Residuals`.

    `late` names the homes that counted with their last decision.
    """

    iteration: int
    rho_nano: int
    primal_nano_kwh: int
    primal_squared: str
    dual_nano_per_kwh: int
    dual_squared: str
    late: list[str]
    block_time_s: int


class TradeStatus(StrEnum):
    """The status of a participant's trade under the open proposal."""

    AWAITED = "awaited"
    CONFIRMED = "confirmed"
    REFUSED = "refused"
    WITHDRAWN = "withdrawn"
    FIXED = "fixed"


class Trade(Record, frozen=True, kw_only=True):
    """A participant's trade in whole Wh: the first proposal, the current one, and the last it confirmed.

    `saving_nano` was declared with the last confirmation. `held` tells whether the home's last decision
    stands if it does not answer.
    """

    party_id: str
    status: TradeStatus
    first_wh: Int64Array
    trades_wh: Int64Array
    confirmed_wh: Int64Array = field(default_factory=lambda: Int64Array(()))  # a schema writes no array
    saving_nano: int = 0
    held: bool = True


class Bill(Record, frozen=True, kw_only=True):
    """A home's bill for a session; a negative amount is paid to the home.

    `amount_nano` is the exact sum of trades times prices, plus its declared saving, less its share of all,
    plus `withdrawal_nano`: what it pays for having withdrawn, or (negative) is paid because others have.
    """

    session_id: str
    party_id: str
    slot_start_s: int
    slot_s: int
    trades_wh: Int64Array
    prices_nano_per_wh: Int64Array
    amount_nano: int
    saving_nano: int = 0
    share_nano: int = 0
    withdrawal_nano: int = 0
