"""The headline figures of the five papers, each with our results and whether they meet it."""

from collections.abc import Callable, Mapping, Sequence
from typing import Any, Literal

import msgspec

from benchmarks.papers.measuring import Results
from loadtest.report.records import Run
from loadtest.report.tables import PAPER_BLOCK_BYTES, PAPER_CPU_PERCENT, PAPER_MEMORY_MB
from loadtest.report.validator_cpu import PAPER_MS, PAPER_PER_S
from market.studies.auction.simulation import RunResult
from market.studies.auction.study import paper_claims
from market.studies.papers.comparison import CLEARING, load_paper
from market.studies.papers.findings import Findings

Verdict = Literal["yes", "partly", "no", "not measured"]

PAPER_CORES = 4
"""Yang et al. (2021) give a validator's CPU time as a share of its whole processor."""


class Headline(msgspec.Struct, frozen=True, kw_only=True):
    """One figure of a paper.

    Attributes
    ----------
    better : the direction in which a result meets the paper's figure; there is no tolerance
    ours : our result by community or ledger; None if that run never reached the goal
    why_not : the reason to show if a result misses the figure
    """

    what: str
    published: float
    better: Literal["higher", "lower"]
    ours: dict[str, float | None]
    why_not: str

    @property
    def verdict(self) -> Verdict:
        """Whether all, some or none of our results are at least as good as the paper's."""
        met = [self._is_met_by(value) for value in self.ours.values()]
        if not met:
            return "not measured"
        if all(met):
            return "yes"
        return "partly" if any(met) else "no"

    def _is_met_by(self, value: float | None) -> bool:
        if value is None:
            return False
        return value >= self.published if self.better == "higher" else value <= self.published


HVAC = "Yang and Wang (2020)"
VALIDATORS = "Yang et al. (2021)"
DEVICES = "Yang and Wang (2021)"
AUCTION = "Wang et al. (2023), CE-SDT"
TRADES = "Dorri et al. (2018), SPB"


def headlines_by_paper(results: Results) -> dict[str, list[Headline]]:
    """Return the headline figures of each paper, including those that were not measured."""
    return {
        HVAC: _of_hvac(_by_community(results.sessions, "hvac-2020")),
        VALIDATORS: _of_validators(results.transfers, results.compacted_block_bytes),
        DEVICES: _of_devices(_by_community(results.sessions, "der-2021")),
        AUCTION: _of_auction(results.auction),
        TRADES: _of_trades(results.trades),
    }


def _by_community(sessions: Sequence[Findings], model: str) -> dict[str, Findings]:
    """Return a model's findings by a short label. A measured community's name ends with its first day."""
    return {
        "generated" if found.synthetic else f"from {found.name.split()[-1]}": found
        for found in sessions
        if found.model == model
    }


def _second_order_rounds(found: Findings, tolerance_kwh: float) -> int | None:
    """Return the round from which the primal residual stays within the tolerance.

    An early round can balance the trades at prices that are still wrong, and must not count.
    """
    planned = found.second_order.planned
    residuals_kwh = planned.imbalance_kwh if planned else []
    for index in range(len(residuals_kwh)):
        if max(residuals_kwh[index:]) <= tolerance_kwh:
            return index + 1
    return None


def _of_hvac(communities: Mapping[str, Findings]) -> list[Headline]:
    paper = load_paper("hvac-2020")
    assert paper.iterations is not None
    assert paper.saving_percent is not None
    user_gains = {
        name: [home.saving_percent for home in found.gains.settlement(CLEARING).homes]
        for name, found in communities.items()
    }
    unpublished = "The gain depends on unpublished homes and prices."
    return [
        Headline(
            what="iterations to a primal residual of 1e-6 kWh",
            published=paper.iterations,
            better="lower",
            ours={name: found.ours.reached["1e-6"] for name, found in communities.items()},
            why_not="The paper does not publish its homes, prices and weights.",
        ),
        Headline(
            what="rounds to 1e-6 kWh (ours by second-order coordination off the ledger, not by ADMM)",
            published=paper.iterations,
            better="lower",
            ours={name: _second_order_rounds(found, 1e-6) for name, found in communities.items()},
            why_not="The paper does not publish its homes, prices and weights.",
        ),
        Headline(
            what="gain of all users, %",
            published=paper.saving_percent,
            better="higher",
            ours={name: found.ours.saving_percent for name, found in communities.items()},
            why_not=unpublished,
        ),
        Headline(
            what="least gain of a user, %",
            published=min(paper.user_savings_percent),
            better="higher",
            ours={name: min(gains) for name, gains in user_gains.items()},
            why_not=unpublished,
        ),
        Headline(
            what="largest gain of a user, %",
            published=max(paper.user_savings_percent),
            better="higher",
            ours={name: max(gains) for name, gains in user_gains.items()},
            why_not=unpublished,
        ),
    ]


def _of_devices(communities: Mapping[str, Findings]) -> list[Headline]:
    iterations = load_paper("der-2021").iterations
    assert iterations is not None
    return [
        Headline(
            what="iterations to converge (ours to a primal residual of 0.1 kWh)",
            published=iterations,
            better="lower",
            ours={name: found.ours.reached["0.1"] for name, found in communities.items()},
            why_not="The paper states neither its tolerance nor its step size.",
        ),
        Headline(
            what="rounds to 0.1 kWh (ours by second-order coordination off the ledger, not by ADMM)",
            published=iterations,
            better="lower",
            ours={name: _second_order_rounds(found, 0.1) for name, found in communities.items()},
            why_not="The paper states neither its tolerance nor its step size.",
        ),
    ]


def _of_validators(runs: Sequence[Run], compacted_block_bytes: Mapping[str, int]) -> list[Headline]:
    def by_ledger(read: Callable[[Run], float]) -> dict[str, float | None]:
        return {run.setup.ledger: read(run) for run in runs}

    shared_cores = "Our validators share one machine; the paper's had one each."
    return [
        Headline(
            what="transactions a second at full load",
            published=PAPER_PER_S,
            better="higher",
            ours=by_ledger(lambda run: run.full.per_s),
            why_not=shared_cores,
        ),
        Headline(
            what="confirmation for a single user, median in ms",
            published=PAPER_MS,
            better="lower",
            ours=by_ledger(lambda run: run.lone.counts.actions.p50_ms),
            why_not=shared_cores,
        ),
        Headline(
            what="CPU of a validator, % of one core (ours is idle)",
            published=PAPER_CORES * PAPER_CPU_PERCENT,
            better="lower",
            ours=by_ledger(lambda run: 100 * run.idle.cores()),
            why_not="Nearly all of it is CometBFT's; slower gossip saves little.",
        ),
        Headline(
            what="memory of a validator, MB",
            published=PAPER_MEMORY_MB,
            better="lower",
            ours=by_ledger(lambda run: run.idle.memory_mb()),
            why_not="A validator is a Python process beside CometBFT.",
        ),
        Headline(
            what="disk use for each block, bytes (ours holds one transfer)",
            published=PAPER_BLOCK_BYTES,
            better="lower",
            ours={
                run.setup.ledger: run.lone.usage.disk_bytes / max(run.lone.usage.blocks, 1)
                for run in runs
                if run.lone.usage.disk_bytes > 0  # the stores shrink if the engine compacts them meanwhile
            },
            why_not="CometBFT also stores each block's votes and results, and we keep indexes.",
        ),
        Headline(
            what="disk use for each block, bytes (ours after compacting the stores)",
            published=PAPER_BLOCK_BYTES,
            better="lower",
            ours=dict(compacted_block_bytes),
            why_not="Each block stores the validators' signatures.",
        ),
    ]


USERS = {"consumers": "consumers", "generators": "generating users", "everybody": "all users"}


def _of_auction(runs: Sequence[RunResult]) -> list[Headline]:
    """Return the costs in percent of what the grid would charge. The paper's income counts as a cost of 0."""
    run_by_percent = {round(100 * run.setup.share): run for run in runs}
    headlines = []
    for cost in paper_claims().reported:
        share_percent = round(100 * cost.share)
        run = run_by_percent.get(share_percent)
        what = f"cost of {USERS[cost.who]} if {share_percent} % generate, % of the grid's charge"
        headline = Headline(
            what=f'{what} (the paper says "{cost.words}")' if cost.words else what,
            published=cost.percent or 0.0,
            better="lower",
            ours={"": getattr(run, cost.who).percent} if run else {},
            why_not="The cost depends on homes, quotes and a tariff that we had to assume.",
        )
        headlines.append(headline)
    return headlines


def _of_trades(rows_by_ledger: Mapping[str, Sequence[Mapping[str, Any]]]) -> list[Headline]:
    """Return SPB's figures, most in percent of the baseline's, because the paper's ledger is far slower."""

    def by_ledger(read: Callable[[Mapping[str, Any]], float], *, prepared: bool) -> dict[str, float | None]:
        percents: dict[str, float | None] = {}
        for ledger, rows in rows_by_ledger.items():
            last_rows = {row["way"]: row for row in rows}  # each way's last row covers all its trades
            private = read(last_rows["SPB"])
            if prepared:
                private += read(last_rows["SPB, purses and receipts"])
            percents[ledger] = 100 * private / read(last_rows["baseline"])
        return percents

    return [
        Headline(
            what="delay until the seller is paid, % of the escrow's",
            published=100 - 35,
            better="lower",
            ours=by_ledger(lambda row: row["paid_ms"], prepared=False),
            why_not="Our blocks take milliseconds, so holds and signatures offset the two saved blocks.",
        ),
        Headline(
            what="time for many trades, % of the escrow's",
            published=100 * 16.6 / 32,
            better="lower",
            ours=by_ledger(lambda row: 1 / row["per_minute"], prepared=False),
            why_not="CPU time limits our rate, not the blocks, and a private trade needs more of it.",
        ),
        Headline(
            what="fees, or transactions of a trade, % of the escrow's",
            published=100 * 20 / 60,
            better="lower",
            ours=by_ledger(lambda row: row["txs"], prepared=True),
            why_not="A trade takes one transaction, but we also count those for purses and receipts.",
        ),
        Headline(
            what="bytes in blocks, % of the escrow's",
            published=100 * 520 / 860,
            better="lower",
            ours=by_ledger(lambda row: row["chain_bytes"], prepared=True),
            why_not="A private trade carries six signatures and a Merkle path.",
        ),
        Headline(
            what="bytes in blocks for a private trade (ours with its purses and receipts)",
            published=520_000 / 100,
            better="lower",
            ours={ledger: _private_trade_bytes(rows) for ledger, rows in rows_by_ledger.items()},
            why_not="A private trade carries six signatures and a Merkle path.",
        ),
    ]


def _private_trade_bytes(rows: Sequence[Mapping[str, Any]]) -> float:
    bytes_by_way: dict[str, float] = {row["way"]: row["chain_bytes"] for row in rows}
    return bytes_by_way["SPB"] + bytes_by_way["SPB, purses and receipts"]
