"""A day whose homes find their trades by ADMM on the ledger, or before by second-order coordination."""

import json
import os
import subprocess
import sys
import time
from itertools import pairwise

import numpy as np
import pytest

from chaincode.transactive.records import Phase
from market.homes.community_solver import solve_central
from market.simulation.sample_homes.folder import read_community
from market.studies.day.report import as_json
from market.studies.day.run import CoordinationName, run_day, tomorrow_s
from network.solo.folder import LedgerFolder, LedgerFolderError
from network.solo.verify import verify_ledger
from tests.market.meter_files.samples import SHARED, needs_shared_data
from tests.market.transactive.marketplace import small_community
from tests.support import searches


def silent(_):
    pass


@pytest.mark.parametrize(("before_midnight_s", "days_later"), [(12 * 3600, 0), (90, 1)])
def test_a_day_that_is_traded_just_before_midnight_is_delivered_a_day_later(
    monkeypatch, before_midnight_s, days_later
):
    midnight_s = 20_000 * 86_400
    monkeypatch.setattr(time, "time", lambda: midnight_s - before_midnight_s)
    assert tomorrow_s() == midnight_s + days_later * 86_400


def test_every_check_of_a_day_holds(kept):
    day, *_ = kept
    assert {check.name: check.holds for check in day.checks} == {
        "optimal before rounding": True,
        "optimal after rounding": True,
        "bills balance": True,
        "energy balances": True,
        "nobody loses": True,
        "ledger verified": True,
    }


def test_a_day_reaches_the_central_optimum_of_its_community(kept):
    day, *_ = kept
    optimum = solve_central(small_community(homes=4, slots=8).homes)
    assert day.before_rounding == pytest.approx(optimum.objective, rel=1e-6)
    assert day.paid_trading == pytest.approx(day.paid_at_optimum, rel=1e-3)
    assert day.paid_trading < day.paid_alone - 0.05


def test_bills_and_trades_balance_to_the_last_unit(kept):
    day, *_ = kept
    assert sum(home.bill_nano for home in day.homes) == 0
    assert not np.sum([home.trade_wh for home in day.homes], axis=0).any()
    assert sum(map(abs, day.homes[0].trade_wh)) > 100


def test_nobody_loses_beyond_the_rounding_bound(kept):
    day, *_ = kept
    assert all(home.gain >= -home.rounding_bound for home in day.homes)


def test_a_bill_is_the_trade_at_the_price_that_is_shown(kept):
    day, *_ = kept
    for home in day.homes:
        shown_nano = float(np.dot(home.trade_wh, day.price * 1e6))
        half_nano_per_wh = np.abs(home.trade_wh).sum() / 2
        assert home.bill_nano == pytest.approx(shown_nano, abs=half_nano_per_wh)


def test_every_step_is_reported_and_every_iteration_shown_in_order(kept):
    day, _, steps, views = kept
    assert [step.split()[0] for step in steps] == ["the", "every", "the", "homes", "homes", "the"]
    assert views[-1].progress.phase is Phase.SETTLED
    assert views[-1].progress.iteration == day.iterations
    assert all(one.progress.iteration <= other.progress.iteration for one, other in pairwise(views))


def test_the_kept_ledger_is_the_one_that_was_counted(kept):
    day, folder, *_ = kept
    verified = verify_ledger(LedgerFolder(folder), genesis_hash=bytes.fromhex(day.ledger.genesis_hash))
    assert (verified.height, verified.transactions) == (day.ledger.blocks, day.ledger.transactions)
    assert verified.app_hash.hex() == day.ledger.state_root


@pytest.mark.parametrize("seed", ["1", "77"])
def test_another_process_with_another_hash_seed_finds_the_same_state_root(kept, seed):
    day, folder, *_ = kept
    arguments = ["ledger", "verify", str(folder), "--json", "--genesis-hash", day.ledger.genesis_hash]
    told = subprocess.run(
        [sys.executable, "-c", "from wattloom.cli import main; main()", *arguments],
        env=os.environ | {"PYTHONHASHSEED": seed},
        capture_output=True,
        check=True,
        text=True,
    )
    assert day.ledger.state_root in told.stdout
    json.loads(told.stdout)


def test_the_json_has_the_figures_of_the_day(kept):
    day, *_ = kept
    told = json.loads(json.dumps(as_json(day)))
    assert told["homes"] == 4
    assert told["iterations"] == day.iterations > 10
    assert told["cost_with_trading"] < told["cost_alone"]
    assert told["central_optimum"] == pytest.approx(told["cost_with_trading"], rel=1e-3)
    assert set(told["bills"]) == {home.home for home in day.homes}
    assert sum(told["bills"].values()) == pytest.approx(0.0, abs=1e-9)
    assert sum(map(int, told["bills_nano"].values())) == 0
    assert told["blocks"] == day.ledger.blocks > 10
    assert told["transactions"] > 4 * day.iterations
    assert told["seconds"] > 0


def test_a_day_on_a_folder_in_use_is_refused_before_anything_is_written(tmp_path):
    (tmp_path / "mine.txt").write_text("keep me")
    with pytest.raises(LedgerFolderError, match="is not empty"):
        run_day(small_community(), tmp_path, tell=silent, progress=silent)
    assert [path.name for path in tmp_path.iterdir()] == ["mine.txt"]


@pytest.mark.long
@pytest.mark.parametrize("seed", searches.seeds(8, first=1))
def test_every_check_holds_on_many_communities(tmp_path, seed):
    community = small_community(homes=10, slots=24, seed=seed)
    day = run_day(community, tmp_path / "ledger", tell=silent, progress=silent)
    assert not day.failed
    assert sum(home.gain for home in day.homes) >= 0.999 * day.possible_gain


@needs_shared_data
def test_every_check_holds_on_real_homes(tmp_path):
    assert not run_day(read_community(SHARED), tmp_path / "ledger", tell=silent, progress=silent).failed


SLOTS = 8


def quiet(_):
    pass


@pytest.fixture(scope="module")
def days(kept, tmp_path_factory):
    """The same day under each kind of coordination."""
    planned = run_day(
        small_community(homes=4, slots=SLOTS),
        tmp_path_factory.mktemp("day") / "ledger",
        coordination=CoordinationName.SECOND_ORDER,
        tell=quiet,
        progress=quiet,
    )
    return {CoordinationName.ADMM: kept[0], CoordinationName.SECOND_ORDER: planned}


def test_every_check_holds_whichever_way_trades_are_found(days):
    for day in days.values():
        assert not day.failed


def test_the_ledger_admits_what_second_order_coordination_found(days):
    day = days[CoordinationName.SECOND_ORDER]
    assert day.iterations == 1
    assert day.planning.homes == 4
    assert day.planning.exchanges >= day.planning.rounds > 3


def test_both_ways_come_to_the_same_day_with_fewer_transactions(days):
    one, other = days.values()
    assert other.price == pytest.approx(one.price, abs=1e-4)
    assert other.paid_trading == pytest.approx(one.paid_trading, rel=1e-4)
    assert other.ledger.transactions < one.ledger.transactions / 3


def test_without_second_order_coordination_nothing_happens_before_the_session(days):
    assert days[CoordinationName.ADMM].planning is None
