"""Run the experiments of the five papers, and collect their results."""

import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, NamedTuple

import msgspec

from benchmarks.compaction import measure_compaction
from loadtest.generator.arrivals import Arrivals
from loadtest.report.checks import check_targets
from loadtest.report.page import write_report
from loadtest.report.records import QUIET_CORES, Run
from loadtest.runs.matrix import make_report
from loadtest.runs.scenario import run_scenario, setup_of
from loadtest.runs.trades import TRADES, compare_trades
from market.meter_files.tables.table import NotMeasured
from market.studies.auction.commands import auction
from market.studies.auction.inputs import load_profiles
from market.studies.auction.simulation import RunResult
from market.studies.auction.study import Sweep
from market.studies.papers.commands import reproduce
from market.studies.papers.findings import Findings
from network.consortium.layout import SAFE_VALIDATORS
from network.engine_binary import EngineMissing, find_engine
from wattloom.errors import WattloomError
from wattloom.terminal import progress_of, tell, warn

SESSIONS_PAGE = Path("reproduction.html")
AUCTION_PAGE = Path("auction/auction-study.html")
VALIDATORS_PAGE = Path("validators.html")


class Size(NamedTuple):
    """The sizes of the auction study, and of the experiments that measure a ledger."""

    auction_days: int
    auction_users: str
    trades: int
    validators: tuple[int, ...]
    step_s: int


FULL = Size(auction_days=7, auction_users="20,50,100,200", trades=1_000, validators=(5, 10, 20), step_s=4)
QUICK = Size(auction_days=1, auction_users="20,50", trades=TRADES, validators=(5,), step_s=2)

AUCTION_SHARES = "10,30,50,70,90"
"""The other runs of `wattloom simulate auction` take far longer, and add no figure of the paper."""


class Results(msgspec.Struct, kw_only=True):
    """What the experiments have found so far.

    Attributes
    ----------
    auction : a run for each share of generating users
    trades : the rows of `compare_trades`, by ledger
    compacted_block_bytes : a validator's disk use for each block after compaction, by ledger
    notes : what was left out or replaced, and reasons to read a figure with care
    failures : the measurements that broke off, or in which requests failed
    """

    sessions: list[Findings] = []
    auction: list[RunResult] = []
    auction_users: str = ""
    trades: dict[str, list[dict[str, Any]]] = {}
    transfers: list[Run] = []
    compacted_block_bytes: dict[str, int] = {}
    notes: list[str] = []
    failures: list[str] = []


def run_experiments(data: Path | None, folder: Path, *, quick: bool) -> Results:
    """Run all experiments, one after another, because those on a ledger measure elapsed time."""
    results = Results()
    size = QUICK if quick else FULL
    if quick:
        results.notes.append(
            "This is a quick run: one day, 50 users in the auction, 100 trades and at most five validators."
        )
    has_engine = _has_engine(results)
    auction_data = _auction_data(data, results)

    tell("Part 1 of 4: the ADMM sessions of Yang and Wang (2020, 2021) and Yang et al. (2021)")
    reproduce(data=data, out_folder=folder, quick=quick)
    read_sessions(folder, results)

    tell("Part 2 of 4: the CE-SDT auction of Wang et al. (2023)")
    auction(
        data=auction_data,
        out_folder=folder / AUCTION_PAGE.parent,
        users=size.auction_users,
        shares=AUCTION_SHARES,
        days=size.auction_days,
        only=[Sweep.USERS, Sweep.SHARES],
    )
    read_auction(folder, results)

    tell("Part 3 of 4: the private trades of Dorri et al. (2018). From here on, keep the machine quiet.")
    _measure_trades(1, size, results)
    if has_engine:
        _measure_trades(SAFE_VALIDATORS, size, results)
        tell("Part 4 of 4: the validators of Yang et al. (2021)")
        _measure_transfers(folder, size, results)
    return results


def read_sessions(folder: Path, results: Results) -> None:
    """Add the findings that `wattloom reproduce` has written into the folder."""
    for paper in _numbers_of(folder / SESSIONS_PAGE)["papers"].values():
        results.sessions += msgspec.convert(paper["communities"], list[Findings])


def read_auction(folder: Path, results: Results) -> None:
    """Add the runs that `wattloom simulate auction` has written below the folder."""
    numbers = _numbers_of(folder / AUCTION_PAGE)
    results.auction = msgspec.convert(numbers["by_share"], list[RunResult])
    results.auction_users = numbers["profiles"]


def _numbers_of(page: Path) -> dict[str, Any]:
    return msgspec.json.decode(page.with_suffix(".json").read_bytes(), type=dict[str, Any])


def _has_engine(results: Results) -> bool:
    try:
        find_engine()
    except EngineMissing as error:
        _note(results, f"The measurements on networks of validators are left out, because {error}.")
        return False
    return True


def _auction_data(data: Path | None, results: Results) -> Path | None:
    """Return the folder of the auction study's homes; it needs another month than the ADMM sessions."""
    try:
        load_profiles(data, seed=1)
    except NotMeasured as error:
        _note(results, f"The auction study uses generated homes, because {error}.")
        return None
    return data


def _measure_trades(validators: int, size: Size, results: Results) -> None:
    ledger = "solo" if validators == 1 else f"{validators} validators"
    name = f"{size.trades:,} trades each way, {ledger}"
    with _recording_failure(name, results), progress_of(name):
        rows = compare_trades(size.trades, validators)
        results.trades[ledger] = rows
        other_cores = max(row["other_cores"] for row in rows)
        if other_cores > QUIET_CORES:
            _note(results, f"During the trades ({ledger}), other work took up to {other_cores} cores.")


def _measure_transfers(folder: Path, size: Size, results: Results) -> None:
    began_s = time.time()
    checks = []
    for validators in size.validators:
        setup = setup_of("transfers", validators)
        with _recording_failure(str(setup), results), progress_of(str(setup)) as report_step:
            run = run_scenario(setup, Arrivals(), seconds=size.step_s, per_s=None, tell=report_step)
            results.transfers.append(run)
            checks += check_targets(run)
            if run.doubts:
                _note(results, f"During the {setup}, {'; '.join(run.doubts)}.")
            report_step("disk use after compaction")
            disk_use = measure_compaction(validators)
            results.compacted_block_bytes[setup.ledger] = disk_use["compacted_bytes_per_block"]
    results.failures += [f"{check.name}: {check.detail}" for check in checks if not check.holds]
    if results.transfers:
        write_report(make_report(began_s, results.transfers, checks), folder / VALIDATORS_PAGE)


def _note(results: Results, sentence: str) -> None:
    warn(sentence)
    results.notes.append(sentence)


@contextmanager
def _recording_failure(name: str, results: Results) -> Iterator[None]:
    """Let the other measurements continue if one breaks off, so that the report keeps their results."""
    try:
        yield
    except (WattloomError, OSError) as error:
        warn(f"{name}: {error}")
        results.failures.append(f"{name}: the run broke off: {error}")
