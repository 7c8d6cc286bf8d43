"""Small communities, and homes in process that a test can meddle with."""

from functools import cache

import numpy as np

from market.homes.community_solver import solve_central
from market.second_order.homes import Homes
from market.studies.papers.models import MODELS, random_community

SLOTS = 8


@cache
def community(model=MODELS[0], *, homes=4, slots=SLOTS, seed=1):
    return random_community(model, homes=homes, slots=slots, seed=seed).homes


@cache
def optimum(homes):
    return solve_central(homes)


def sides(**kind):
    return Homes(community(**kind))


def check_clearing_prices(outcome, homes):
    """Prices are those of the central optimum, which are unique in these communities."""
    best = optimum(homes)
    np.testing.assert_allclose(outcome.price_per_kwh, best.price_per_kwh, atol=2e-4)
