"""A small community of the richest model, measured with the ledger in the loop."""

import numpy as np
import pytest

from market.homes.community_solver import solve_central
from market.homes.devices.loads_and_renewables import Renewable
from market.studies.papers.comparison import BARGAINING, CLEARING, FIXED, PLANNED, PRINTED
from market.studies.papers.experiment import run_experiment, sensitivities, with_peak_price, with_renewables
from market.studies.papers.models import load_model, random_community
from market.studies.papers.sessions import IterationLimits

LIMITS = IterationLimits(printed=6, ours=25)


@pytest.fixture(scope="module")
def measured():
    """A small community and what was found on it, with every step that was reported."""
    community = random_community("der-2021", homes=3, slots=24, seed=1)
    steps = []
    found = run_experiment(load_model("der-2021"), community, limits=LIMITS, report_step=steps.append)
    return community, found, steps


def test_energy_that_is_sold_is_bought_in_every_slot(measured):
    _, found, _ = measured
    trade = np.array(found.series.trade)
    assert trade.shape == (3, 24)
    assert np.abs(trade).sum() > 0.1
    assert np.abs(trade.sum(axis=0)).max() < 1e-5
    assert sum(user.bought_kwh for user in found.users) == pytest.approx(
        sum(user.sold_kwh for user in found.users)
    )


def test_what_homes_pay_adds_up_to_the_communitys_cost_under_every_billing(measured):
    _, found, _ = measured
    for way in found.gains.settlements:
        run = {PRINTED: found.printed, PLANNED: found.second_order}.get(way.name, found.ours)
        assert way.alone == pytest.approx(found.alone)
        assert way.imbalance == pytest.approx(0.0, abs=1e-6)
        assert way.total == pytest.approx(run.cost, abs=1e-6)


def test_at_the_fixed_price_a_home_pays_for_its_net_trade(measured):
    _, found, _ = measured
    for gain, user in zip(found.gains.settlement(FIXED).homes, found.users, strict=True):
        net_kwh = user.bought_kwh - user.sold_kwh
        assert gain.bill == pytest.approx(found.fixed_price_per_kwh * net_kwh, abs=1e-6)


def test_trading_costs_between_the_central_optimum_and_everybody_alone(measured):
    community, found, _ = measured
    assert found.central == pytest.approx(solve_central(community.homes).objective)
    for run in (found.printed, found.ours):
        assert found.central - 1e-6 <= run.cost < found.alone
        assert run.surplus_lost_percent == pytest.approx(
            100 * (run.cost - found.central) / (found.alone - found.central)
        )


def test_nobody_loses_at_the_clearing_price_or_by_bargaining(measured):
    _, found, _ = measured
    for way in (CLEARING, BARGAINING, PLANNED):
        assert found.gains.settlement(way).losers == 0


def test_the_printed_way_and_ours_are_what_the_configuration_says(measured):
    _, found, _ = measured
    assert (found.printed.form, found.printed.rho, found.printed.relaxation) == ("pairwise", "1", 1.0)
    assert (found.ours.form, found.ours.rho, found.ours.relaxation) == ("exchange", "0.1", 1.6)
    assert found.printed.criterion == "primal residual"
    assert found.ours.criterion == "primal and dual residual"


def test_every_iteration_on_the_ledger_is_counted(measured):
    _, found, _ = measured
    for run, limit in ((found.printed, LIMITS.printed), (found.ours, LIMITS.ours)):
        assert run.iterations == len(run.primal_kwh) == len(run.dual_per_kwh) <= limit
        assert run.transactions > 3 * run.iterations
        assert 0 < run.iteration_s * run.iterations <= run.seconds


def test_a_threshold_is_reached_where_the_residual_first_is_within_it(measured):
    _, found, _ = measured
    for run in (found.printed, found.ours):
        for threshold, iteration in run.reached.items():
            before = run.primal_kwh[: (iteration or run.iterations + 1) - 1]
            assert all(residual > float(threshold) for residual in before)
            if iteration is not None:
                assert run.primal_kwh[iteration - 1] <= float(threshold)


def test_what_is_missed_after_the_papers_count_is_found_for_both(measured):
    _, found, _ = measured
    for run in (found.printed, found.ours):
        assert run.missed_at_count_percent >= -1e-6
    assert found.criterion.surplus_lost_percent > found.ours.missed_at_count_percent


def test_a_session_that_was_planned_off_the_ledger_is_admitted_by_one_iteration(measured):
    _, found, _ = measured
    planned, run = found.second_order.planned, found.second_order
    assert (run.iterations, run.converged) == (1, True)
    assert run.cost == pytest.approx(found.central, rel=1e-4)
    assert planned.homes == 3
    assert planned.rounds == len(planned.imbalance_kwh)
    assert planned.rounds <= planned.exchanges
    assert planned.imbalance_kwh[-1] < 1e-3 < planned.imbalance_kwh[0]


def test_the_seller_sells_most_and_the_buyer_buys_most(measured):
    _, found, _ = measured
    net = [user.bought_kwh - user.sold_kwh for user in found.users]
    assert (found.seller, found.buyer) == (net.index(min(net)), net.index(max(net)))


def test_every_kind_of_device_and_service_shows_in_the_series(measured):
    _, found, _ = measured
    for name in ("grid_alone", "grid", "renewable", "hvac", "shiftable", "reduced"):
        rows = np.array(getattr(found.series, name))
        assert rows.shape == (3, 24)
        assert rows.min() > -1e-5
        assert rows.sum() > 0.1


def test_each_step_is_reported(measured):
    *_, told = measured
    assert told[0].startswith("every home plans alone")
    assert any("as printed: iterating, iteration 3" in step for step in told)
    assert any("as we do it: settled" in step for step in told)


@pytest.fixture(scope="module")
def homes():
    return random_community("hvac-2020", homes=3, slots=24, seed=1).homes


def yields(home):
    return sum(device.available_kwh.sum() for device in home.devices if isinstance(device, Renewable))


def test_one_value_is_changed_and_all_others_stay(homes):
    for home in homes:
        dearer, sunnier = with_peak_price(home, 3.0), with_renewables(home, 2.0)
        assert dearer.tariff.peak_price_per_kw == 3.0 * home.tariff.peak_price_per_kw
        assert (dearer.devices, dearer.tariff.grid_limit_kw) == (home.devices, home.tariff.grid_limit_kw)
        assert yields(sunnier) == pytest.approx(2.0 * yields(home))
        assert (sunnier.tariff, len(sunnier.devices)) == (home.tariff, len(home.devices))


def test_savings_move_with_what_the_papers_do_not_publish(homes):
    found = list(sensitivities(homes))
    assert [(each.what, each.factor) for each in found] == [
        ("peak price", 3.0),
        ("peak price", 10.0),
        ("renewable supply", 0.5),
        ("renewable supply", 2.0),
    ]
    assert all(0 < each.saving_percent < 100 for each in found)
    assert np.ptp([each.saving_percent for each in found]) > 1
