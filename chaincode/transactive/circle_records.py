"""Records of masked sessions in circles (rules 3): small groups of agents whose masks cancel out."""

from enum import StrEnum
from typing import Annotated

from msgspec import Meta, field

from chaincode.api import Int64Array, Record
from chaincode.api.records import PartyId
from chaincode.transactive.masked_records import MIN_AGENTS, MaskedView, OpenMasked
from chaincode.transactive.terms import MAX_HOMES

CIRCLE_SIZE = 4
"""The size of a new circle. A larger one hides a home better, but more often contains a failing agent."""

MAX_CIRCLE_AGENTS = MAX_HOMES
"""Maximum number of agents in a session in circles, since one transaction must list them all."""


class OpenCircles(OpenMasked, frozen=True, kw_only=True):
    """A new masked session in circles; the fields are those of `OpenMasked`, with room for more agents."""

    agents: Annotated[list[PartyId], Meta(min_length=MIN_AGENTS, max_length=MAX_CIRCLE_AGENTS)]


class Fate(StrEnum):
    """An invited participant's status in a session. Only `silent` is certainly the participant's fault."""

    ABSENT = "absent"
    COUNTED = "counted"
    TOO_FEW = "too-few"
    WAITING = "waiting"
    KEPT_OUT = "kept-out"
    SILENT = "silent"
    BESIDE_SILENT = "beside-silent"
    IMPOSSIBLE_SUM = "impossible-sum"


class CircleSeat(Record, frozen=True, kw_only=True):
    """A participant in a session in circles: an invited agent, or the coordinator for the hosted homes.

    Fields
    ------
    limit_wh : what its connection carries in a slot
    groups : the places in `Masking.groups` of its groups; once it has a circle, of those that all share
    circle : its circle's number, once it has one; a coordinator is alone in its circle
    round : in which its circle has fallen out; else 0
    kept_out_until_s : if this session has refused it, or made it a repeated offender; else 0
    """

    party_id: str
    fate: Fate
    limit_wh: int
    groups: list[int]
    public_key: bytes = b""
    circle: int | None = None
    round: int = 0
    kept_out_until_s: int = 0


class Circle(Record, frozen=True, kw_only=True):
    """Participants whose masks cancel in their sum; they count together or not at all.

    Fields
    ------
    homes, limit_wh : how many homes they answer for, and what those can trade in a slot
    groups : as in `CircleSeat`, and the same for all
    alone_nano_kwh : under the peak rule, the summed flow of their plans alone, from the first iteration on
    delays_s : for how long each of its agents has held up the session
    """

    number: int
    public_keys: dict[str, bytes]
    homes: int
    limit_wh: int
    groups: list[int]
    alone_nano_kwh: Int64Array = field(default_factory=lambda: Int64Array(()))
    delays_s: dict[str, int] = field(default_factory=dict)
    is_out: bool = False


class Circling(Record, frozen=True, kw_only=True):
    """Marks a masked session as one in circles.

    Fields
    ------
    extensions : how many deadlines it has put off although no answers were coming in
    answered_s : when the last answer came
    """

    extensions: int = 0
    answered_s: int = 0


class CircleView(Record, frozen=True, kw_only=True):
    """The caller's view of a session in circles. Its size does not depend on the number of homes.

    Fields
    ------
    view : names nobody but the caller's circle; null if the session is not in circles
    seat : null if the caller is not invited
    """

    view: MaskedView | None = None
    seat: CircleSeat | None = None


class FellOut(Record, frozen=True, kw_only=True):
    """Event: these agents' circles have been dropped from a session in the current round."""

    session_id: str
    seats: list[CircleSeat]


class Conduct(Record, frozen=True, kw_only=True):
    """What the ledger remembers of an agent from one session to the next.

    Fields
    ------
    circle : the agents of its last circle, sorted
    seen_s : when it was last in a circle
    faults_s : when it has missed a deadline, or its circle's sum was impossible
    """

    circle: list[str] = field(default_factory=list)
    seen_s: int = 0
    faults_s: list[int] = field(default_factory=list)
    kept_out_until_s: int = 0
