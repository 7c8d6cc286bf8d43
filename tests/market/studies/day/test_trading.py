"""Sessions in each form, under each rule of billing and each schedule of rho, on a real ledger."""

import asyncio
import re
import time

import numpy as np
import pytest

from chaincode.api.records import PartyId
from chaincode.transactive.records import Phase
from chaincode.transactive.terms import Billing, Form, RhoSchedule
from identity.certificates import Authority
from market.homes.community_solver import solve_central
from market.homes.solver import HomeSolver
from market.studies.day.trading import OFFICERS, ORGANISATION, Members, trade
from market.transactive.terms import TermsDeclined, rounding_bound
from market.units import from_pico
from tests.market.transactive.marketplace import cost_with_trading, marketplace, small_community
from tests.market.transactive.samples import community_of, rigid_home


@pytest.fixture(scope="module")
def community():
    return small_community()


@pytest.fixture(scope="module")
def optimum(community):
    return solve_central(community.homes)


async def traded(path, community, **terms):
    """Hold a session as a market day does; return how it ended and its books."""
    async with marketplace(path / "ledger", community, **terms) as market:
        views = []
        found = await trade(market.solvers, market.members, market.endpoint, market.terms, views.append)
        assert views[-1] == found.view
        return found, await market.books()


@pytest.mark.parametrize("form", Form)
@pytest.mark.parametrize("billing", Billing)
async def test_each_form_reaches_the_central_optimum_and_its_price_under_each_rule_of_billing(
    tmp_path, community, optimum, form, billing
):
    found, books = await traded(tmp_path, community, form=form, billing=billing)
    assert found.view.progress.phase is Phase.SETTLED
    assert found.view.progress.converged
    books.check_conserved()
    before = sum(outcome.objective_before_rounding for outcome in found.outcomes)
    assert before == pytest.approx(optimum.objective, rel=1e-6)
    assert sum(map(cost_with_trading, found.outcomes)) == pytest.approx(optimum.objective, rel=1e-4)
    price = from_pico(found.view.mu_pico_per_kwh)
    assert price == pytest.approx(optimum.price_per_kwh, abs=1e-4)
    if billing is Billing.CLEARING:
        check_nobody_loses(community, found.outcomes, price)


def check_nobody_loses(community, outcomes, price):
    for home, outcome in zip(community.homes, outcomes, strict=True):
        alone = HomeSolver(home).stand_alone().objective
        assert cost_with_trading(outcome) <= alone + rounding_bound(home, price)


async def test_fixed_prices_are_what_everybody_pays(tmp_path, community):
    found, books = await traded(tmp_path, community, billing=Billing.FIXED, max_iterations=60)
    (fixed,) = found.view.session.terms.fixed_price_nano_per_wh
    for bill in books.bills:
        assert set(bill.prices_nano_per_wh) == {fixed}
        assert bill.amount_nano == sum(bill.trades_wh) * fixed


@pytest.mark.parametrize("form", Form)
@pytest.mark.parametrize("billing", Billing)
async def test_the_papers_schedule_ends_repaired_after_a_few_iterations(tmp_path, community, form, billing):
    found, books = await traded(
        tmp_path,
        community,
        form=form,
        billing=billing,
        rho_schedule=RhoSchedule.PAPER,
        max_iterations=8,
    )
    progress = found.view.progress
    assert (progress.phase, progress.converged, progress.iteration) == (Phase.SETTLED, False, 8)
    books.check_conserved()
    decided = np.array([residual.primal_nano_kwh for residual in found.residuals])
    assert decided[-1] > 1_000_000  # decisions were a Wh and more apart: there was something to repair
    assert found.residuals[-1].rho_nano == found.view.session.terms.rho_nano // 8


async def test_one_failing_home_ends_the_trading_with_its_own_error(tmp_path, community):
    async with marketplace(tmp_path / "ledger", community) as market:
        solvers = [*market.solvers[:-1], HomeSolver(small_community(slots=5).homes[-1])]
        with pytest.raises(TermsDeclined, match="plans 5 of 3600 s"):
            async with asyncio.timeout(30):
                await trade(solvers, market.members, market.endpoint, market.terms, lambda _: None)


AWKWARD = sorted(["a b", "a-b", "A-B", "Zoë Müller, 12 Elm St", "_", "家", "[bold]", "x" * 200])


@pytest.fixture(scope="module")
def members():
    community = community_of(*(rigid_home(name, np.ones(2)) for name in AWKWARD))
    start_s = int(time.time()) - 60
    authority = Authority.create("community CA", organisation=ORGANISATION, not_before_s=start_s)
    return Members.certify(community, authority, not_before_s=start_s)


def test_every_home_has_a_party_of_its_own_whatever_its_name(members):
    pattern = next(meta.pattern for meta in PartyId.__metadata__)
    assert len(set(members.parties)) == len(AWKWARD)
    assert all(re.search(pattern, party_id) for party_id in members.parties)


def test_parties_stand_in_the_order_of_the_community_which_is_the_ledgers(members):
    assert members.parties == sorted(members.parties)


def test_nothing_of_a_homes_name_stands_in_its_certificate(members):
    for name, identity in zip(AWKWARD, members.homes, strict=True):
        if len(name) > 2:
            assert name.encode() not in identity.certificate
            assert name.lower().encode() not in identity.certificate


def test_officers_have_their_roles(members):
    assert set(members.officers) == set(OFFICERS)
