"""The control targets of a single home."""

from market.agents.control.targets import SlotTargets, targets_of
from market.agents.grid.envelopes import Envelopes
from market.agents.grid.promises import Obligation
from market.agents.plan.solved_plan import SolvedPlan
from market.homes.checks import FloatArray
from market.homes.home import SlotTariff
from market.households.household import Household
from market.local_time import Ints


def course_of(
    household: Household,
    planned: SolvedPlan,
    tariff: SlotTariff,
    starts: range,
    *,
    net_kwh: FloatArray,
    aims_wh: Ints,
    trades_wh: Ints,
    shared_per_kwh: float | None = None,
    may_resell: bool = False,
    envelope: Envelopes | None = None,
    obligation: Obligation | None = None,
) -> SlotTargets:
    """Return one home's targets; see `targets_of`, whose arrays have a row for each home."""
    lower_wh, upper_wh, groups = envelope or Envelopes.wide(1, len(starts)).of(0)
    return targets_of(
        [household],
        [planned],
        [tariff],
        starts,
        net_kwh=net_kwh[None],
        aims_wh=aims_wh[None],
        trades_wh=trades_wh[None],
        shared_per_kwh=shared_per_kwh,
        may_resell=may_resell,
        envelopes=Envelopes(lower_wh[None], upper_wh[None], groups[None]),
        obligations=[obligation],
    )[0]
