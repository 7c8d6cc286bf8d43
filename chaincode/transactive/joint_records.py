"""Records of joint sessions (rules 4), in which the homes of all utilities of a charter plan together."""

import re
from hashlib import sha256
from typing import Annotated, Final

from msgspec import Meta

from chaincode.api import Int64Array, Record
from chaincode.api.records import PartyId, TimeS
from chaincode.transactive.circle_records import MAX_CIRCLE_AGENTS
from chaincode.transactive.masked_records import MAX_PAGES
from chaincode.transactive.rounding import NANO
from chaincode.transactive.terms import MAX_HOMES

JOINT_PAGES: Final = "joint"
"""The `session_id` under which `invite_masked` stores pages of homes for `enter_joint`."""


def new_joint_id(seed: str) -> str:
    """Return the ID of a new joint session."""
    return f"joint-{sha256(seed.encode()).hexdigest()[:16]}"


def is_joint_id(session_id: str) -> bool:
    """Tell whether an ID has the form of a joint session's. A utility's service names its own otherwise."""
    return re.fullmatch("joint-[0-9a-f]{16}", session_id) is not None


class EnterJoint(Record, frozen=True, kw_only=True):
    """A utility's entry into its community's session for one period.

    Fields
    ------
    slot_start_s : the start of the utility's period
    homes : the utility's homes that plan, sorted, each once; with `pages` the last of them
    pages : so many pages of `invite_masked`, with the `session_id` "joint", come before `homes`
    agents : those of the homes that answer for themselves; the caller answers for the others together
    start_price_pico_per_kwh : one or T; the session starts from the mean of all utilities' start prices
    price_cap_nano_per_wh : the most that energy can be worth to these homes; the session takes the highest
    """

    slot_start_s: TimeS
    homes: Annotated[list[PartyId], Meta(max_length=MAX_HOMES)]
    pages: Annotated[int, Meta(ge=0, le=MAX_PAGES)] = 0
    agents: Annotated[list[PartyId], Meta(max_length=MAX_CIRCLE_AGENTS)]
    start_price_pico_per_kwh: Int64Array
    price_cap_nano_per_wh: Annotated[int, Meta(ge=1, le=NANO)]


class Entrant(Record, frozen=True, kw_only=True):
    """A utility that has entered a joint session.

    Fields
    ------
    hosted : how many homes its coordinator answers for; 0 if they are too few to hide each other
    agents : how many agents at home it has invited
    """

    organisation: str
    coordinator: str
    hosted: int
    agents: int


class JointSession(Record, frozen=True, kw_only=True):
    """The utilities of a joint session.

    Fields
    ------
    members : the organisations that may enter
    entrants : those that have entered, sorted by name
    closes_s : the last moment at which a utility may enter
    within_s : the first iteration that ends so long after the start of the first round is the last
    """

    session_id: str
    charter_id: str
    members: list[str]
    entrants: list[Entrant]
    closes_s: int
    within_s: int
