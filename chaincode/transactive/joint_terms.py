"""The times and the ADMM terms of a joint session, which follow from the charter alone.

`pace` is the speed of an accelerated test ledger's clock, and 1 elsewhere. It stretches all timeouts.
"""

from math import isqrt
from typing import Final, NamedTuple, cast

from msgspec.structs import replace

from chaincode.metering.connection import HOUR_S
from chaincode.metering.joint_records import JointPlanning
from chaincode.transactive.rounding import NANO, NANO_KWH_PER_WH
from chaincode.transactive.terms import SessionSlotS, Terms

RELAXATION_FIFTHS: Final = 7

TOLERANCE_W: Final = 1
"""A session has converged once its imbalance and its plans' changes are below this power per home."""

LONGEST_STEP_S, LONGEST_SESSION_S = HOUR_S, 6 * HOUR_S
"""Upper limits of stretched timeouts, so that all steps fit between noon and midnight."""


class EntryWindow(NamedTuple):
    """When utilities enter a session. The ledger accepts early entries, because its clock may lag."""

    earliest_s: int
    opens_s: int
    closes_s: int


def entry_window(planning: JointPlanning, slot_start_s: int, *, pace: int) -> EntryWindow:
    """Return the time for entries into the session that plans the period from `slot_start_s` on."""
    opens_s = slot_start_s - planning.lead_s
    enter_s = min(planning.enter_s * pace, LONGEST_STEP_S)
    return EntryWindow(opens_s - enter_s, opens_s, opens_s + enter_s)


def stretched_within_s(planning: JointPlanning, *, pace: int) -> int:
    """Return the time limit of all iterations together."""
    return min(planning.within_s * pace, LONGEST_SESSION_S)


def first_terms(planning: JointPlanning, slots: range, *, pace: int) -> Terms:
    """Return a session's terms before any utility has entered: without prices and tolerances."""
    return Terms(
        slot_start_s=slots.start,
        slot_s=cast("SessionSlotS", slots.step),
        slots=len(slots),
        rho_nano=planning.rho_nano * HOUR_S // slots.step,
        relaxation_fifths=RELAXATION_FIFTHS,
        primal_tolerance_nano_kwh=0,
        dual_tolerance_nano_per_kwh=0,
        max_iterations=planning.max_iterations,
        join_s=min(planning.join_s * pace, LONGEST_STEP_S),
        round_s=min(planning.round_s * pace, LONGEST_STEP_S),
        confirm_s=1,
        price_cap_nano_per_wh=1,
        repair_limit_wh=0,
        metered=True,
    )


def with_tolerances(terms: Terms, *, homes: int) -> Terms:
    """Return the terms with the tolerances for so many homes, as root mean squares over homes and slots."""
    squared = (TOLERANCE_W * NANO_KWH_PER_WH * terms.slot_s // HOUR_S) ** 2 * terms.slots
    return replace(
        terms,
        primal_tolerance_nano_kwh=isqrt(squared) * homes,
        dual_tolerance_nano_per_kwh=terms.rho_nano * isqrt(squared * homes) // NANO,
    )
