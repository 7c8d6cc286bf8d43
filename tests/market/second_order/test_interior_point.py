"""What a home does alone."""

import numpy as np
import pytest

from market.homes.batch.batches import KktBatch
from market.homes.solver import HomeSolver
from market.second_order import interior_point
from market.second_order.interior_point import InteriorPoint
from market.studies.papers.models import MODELS
from tests.market.second_order.in_process import SLOTS, community

PRICE = np.linspace(0.05, 0.3, SLOTS)


def point(model):
    return InteriorPoint(KktBatch([HomeSolver(community(model)[0]).standard]))


@pytest.mark.parametrize("model", MODELS)
def test_a_centred_home_has_room_on_all_sides(model):
    home = point(model)
    interior_point.move_to_central_path(home, PRICE, 0.3, 1e-3)
    assert ((home.s * home.y > 0.15) & (home.s * home.y < 0.45)).all()
    home.linearise(PRICE, anchor=home.trade_kwh, rho=1e-3)
    assert home.residual().max() < interior_point.FEASIBLE


def test_a_home_that_finds_no_place_begins_where_it_can(monkeypatch):
    monkeypatch.setattr(interior_point, "MAX_CENTRING", 1)
    home = point(MODELS[0])
    interior_point.move_to_central_path(home, PRICE, 0.3, 1e-3)
    np.testing.assert_allclose(home.s * home.y, 0.3)
    assert (home.s >= 1.0).all()
