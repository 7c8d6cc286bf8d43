"""A small community whose homes plan alone, for days by auction."""

from functools import cache

from market.homes.solver import HomeSolver
from tests.market.transactive.marketplace import small_community


@cache
def planned(homes=5, slots=16, seed=1):
    """Return a generated community and its homes' stand-alone plans; the day's first slots are at night."""
    community = small_community(homes=homes, slots=slots, seed=seed)
    return community, [HomeSolver(home).stand_alone() for home in community.homes]
