"""Communities small enough to iterate in a blink, and what they cost alone and at best."""

from functools import cache

from chaincode.transactive.terms import Form
from market.homes.community_solver import CommunitySolver, solve_central
from market.transactive.terms import offered_terms
from tests.market.transactive.marketplace import small_community


@cache
def community(seed=1, homes=4, slots=8):
    return small_community(homes=homes, slots=slots, seed=seed)


@cache
def solver(seed=1, **size):
    return CommunitySolver.of(community(seed, **size).homes)


@cache
def optimum(seed=1, **size):
    return solve_central(community(seed, **size).homes)


def terms(seed=1, form=Form.EXCHANGE, **changes):
    return offered_terms(community(seed), slot_start_s=0, form=form, **changes)
