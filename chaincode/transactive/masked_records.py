"""Records of masked sessions, in which the ledger sees only sums."""

from typing import Annotated

from msgspec import Meta, field

from chaincode.api import Int64Array, Record
from chaincode.api.records import Name, PartyId
from chaincode.transactive.grid_records import Congestion, Limited
from chaincode.transactive.messages import Count
from chaincode.transactive.records import Progress, Session
from chaincode.transactive.terms import MAX_HOMES, Terms, Waiting

MIN_AGENTS = 3
"""Minimum number of homes with their own agent in a sum, so that they hide each other.

Hosted homes do not count: the utility knows them.
"""

MAX_AGENTS = 300
"""Maximum number of agents in a masked session. Each derives a mask for every other one in every round."""

MAX_MASKED_HOMES = 20_000
"""Maximum number of homes in a masked session. One transaction can list `MAX_HOMES` of them."""

MAX_PAGES = MAX_MASKED_HOMES // MAX_HOMES - 1

MAX_DISCARDED = 3
"""Maximum number of discarded rounds in a session; one more makes it void."""

MAX_FLOW = 4
"""Sums of flows above this multiple of all connections are rejected. Solar panels may exceed a connection."""

EXTRA_NUMBERS = 3
"""How many values follow the per-slot rows of an answer: its movement, its purchases and its weight."""

NANO_KWH_PER_MWH = 1_000
"""Converts 1e-9 kWh to milliwatt-hours, the unit in which movement is squared so that sums fit in 64 bits."""

MAX_MOVED = 2**62 // MAX_MASKED_HOMES
"""The most that one home reports as its squared movement, mWh^2 (15 kWh), so that no honest sum overflows."""

_FIELD = 2**255 - 19
_LOW_ORDER = (
    0,
    1,
    _FIELD - 1,
    325606250916557431795983626356110631294008115727848805560023387167927233504,
    39382357235489614581723060781553021112529911719440698176882885853963445705823,
)


def is_of_low_order(public_key: bytes) -> bool:
    """Tell whether X25519 with this key gives zero (RFC 7748, 6.1); libsodium lists the same points."""
    return int.from_bytes(public_key, "little") % 2**255 % _FIELD in _LOW_ORDER


class InviteMasked(Record, frozen=True, kw_only=True):
    """One page of invited homes, for a session too large for one transaction. Pages count from 0.

    Fields
    ------
    page : the number of this page
    """

    session_id: Name
    page: Annotated[int, Meta(ge=0, lt=MAX_PAGES)]
    homes: Annotated[list[PartyId], Meta(min_length=1, max_length=MAX_HOMES)]


class Invitation(Record, frozen=True, kw_only=True):
    """The homes to invite to a session, and the total energy that their connections carry in an hour."""

    session_id: str
    homes: list[str]
    limit_wh: int


class HostedHomes(Record, frozen=True, kw_only=True):
    """Hosted homes of a session, each with a bit for every group that it is in; bit 0 is the first group."""

    groups: dict[str, int]


class OpenMasked(Record, frozen=True, kw_only=True):
    """A new masked session.

    Fields
    ------
    terms : the slots, ADMM parameters and deadlines
    homes : all that are invited, sorted, each once; with `pages` the last of them
    pages : so many pages of `invite_masked` come before `homes`
    agents : those of them that answer for themselves; the coordinator answers for the others together
    within_s : the first iteration that ends so long after opening is the last
    keeps_peak : on a day without limits, homes together draw no more in any slot than at their peak alone
    start_congestion_pico_per_kwh : the first congestion prices (T,) of groups, by name; else zero
    """

    session_id: Name
    homes: Annotated[list[PartyId], Meta(max_length=MAX_HOMES)]
    pages: Annotated[int, Meta(ge=0, le=MAX_PAGES)] = 0
    agents: Annotated[list[PartyId], Meta(max_length=MAX_AGENTS)]
    terms: Terms
    within_s: Waiting
    keeps_peak: bool = False
    start_congestion_pico_per_kwh: dict[Name, Int64Array] = field(default_factory=dict)


class JoinMasked(Record, frozen=True, kw_only=True):
    """Request to join a masked session, with an X25519 public key that is used only for this session."""

    session_id: Name
    public_key: Annotated[bytes, Meta(min_length=32, max_length=32)]


class SubmitMasked(Record, frozen=True, kw_only=True):
    """A participant's masked answer in a round: R rows of T slots plus 3 values, all modulo 2^64.

    Unmasked they are sums over its homes. The R rows (1e-9 kWh) hold the decision, then the flow in each of
    the session's groups, then in the first iteration under the peak rule the flow of the plan alone. The last
    three numbers are the squared distances between decision and anchor (mWh^2), what is bought (Wh), and 1.

    Fields
    ------
    numbers : the masked rows, followed by the three masked values
    """

    session_id: Name
    round: Count
    numbers: Int64Array


class Masking(Record, frozen=True, kw_only=True):
    """The participants of a masked session, with their public keys and their groups in the grid.

    Fields
    ------
    hosted : how many homes the coordinator answers for
    agents : the invited homes that answer for themselves
    public_keys : of those that have joined; from the first round on of the participants, who never change
    too_few_agents : fewer than three agents were invited, or have joined: they do not take part
    limit_wh : what the connections of all invited homes carry in a slot
    ends_s : the first iteration that ends from then on is the last
    too_few_alike : agents that have joined and do not take part: fewer than three are in the same groups
    groups : those with limits on the day; from the first round on with the homes whose flows are added up
    keeps_peak : the only group is `all`, and its limit is the peak of the homes' plans alone
    depth : the most groups that a home is in
    """

    hosted: int
    agents: list[str]
    public_keys: dict[str, bytes]
    too_few_agents: bool
    limit_wh: int
    ends_s: int
    too_few_alike: list[str] = field(default_factory=list)
    groups: list[Limited] = field(default_factory=list)
    keeps_peak: bool = False
    depth: int = 1

    def rows(self, iteration: int) -> int:
        """Return how many rows of T numbers an answer has."""
        return 1 + len(self.groups) + (self.keeps_peak and iteration <= 1)


class Tally(Record, frozen=True, kw_only=True):
    """The open round: its number, the sum of its answers modulo 2^64, and who has sent them.

    Rounds count from 1, discarded ones too; joining is round 0.
    """

    round: int
    total: Int64Array
    answered: list[str]


class MaskedView(Record, frozen=True, kw_only=True):
    """The present state of a masked session; every member reads the same.

    `progress.participants` counts homes, hosted ones each. `pooled_nano_kwh` is the relaxed sum of the last
    iteration's decisions, from which each home finds its anchor. `bought_wh` is what homes plan to get from
    each other, once the session is settled. `congestion` is null in a session without groups.
    """

    session: Session
    progress: Progress
    masking: Masking
    round: int
    answered: list[str]
    mu_pico_per_kwh: Int64Array
    pooled_nano_kwh: Int64Array
    bought_wh: int
    congestion: Congestion | None = None


class MaskedRound(Record, frozen=True, kw_only=True):
    """The part of a `MaskedView` that changes from round to round; `answered` lists only the caller."""

    progress: Progress
    round: int
    answered: list[str]
    mu_pico_per_kwh: Int64Array
    pooled_nano_kwh: Int64Array
    bought_wh: int
    congestion: Congestion | None = None


class RoundDiscarded(Record, frozen=True, kw_only=True):
    """Event: a round was discarded, because `missing` did not answer or, if that is empty, for a bad sum."""

    session_id: str
    round: int
    missing: list[str]


MOST_DISCARDED = MAX_DISCARDED  # installed plug-ins may import this name
MOST_FLOW = MAX_FLOW  # installed plug-ins may import this name
MOST_MOVED = MAX_MOVED  # installed plug-ins may import this name
