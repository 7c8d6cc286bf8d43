"""Compare our results with a paper's: its reported numbers, each home's gain, and the table's lines."""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from operator import attrgetter

import msgspec
import numpy as np

from market.homes.home import Community, Schedule
from market.studies import rationality
from market.studies.papers.findings import Findings, SessionResult
from market.studies.papers.models import Configuration, load_model
from market.studies.papers.sessions import HeldSession
from market.studies.rationality import Settlement
from market.studies.reporting import ComparedLine, load_claims
from market.transactive.terms import rounding_bound
from market.units import Array


class PaperText(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A paper's experiment in words.

    Attributes
    ----------
    setting : what was simulated
    threshold : of the primal residual, kWh, that its iterations are counted to; None: the paper states none
    figures : by key, what each shows
    differs : why our numbers are others
    """

    setting: str
    threshold: str | None = None
    figures: dict[str, str]
    differs: list[str]


@dataclass(frozen=True, slots=True)
class ResearchPaper:
    """One paper: how it is configured, and what it says."""

    configuration: Configuration
    words: PaperText

    @property
    def iterations(self) -> int | None:
        """How many iterations it reports."""
        return self.configuration.as_printed.reported.iterations

    @property
    def saving_percent(self) -> float | None:
        """The reported saving of all users from trading, percent."""
        share = self.configuration.as_printed.reported.cost_reduction
        return None if share is None else 100 * share

    @property
    def user_savings_percent(self) -> list[float]:
        """The reported saving of each user from trading, percent."""
        return [100 * share for share in self.configuration.as_printed.reported.home_cost_reductions]


def load_paper(model: str) -> ResearchPaper:
    """Return one paper; raise `ConfigurationError` for a name that is none of `MODELS`."""
    return ResearchPaper(load_model(model), load_claims(__package__, dict[str, PaperText])[model])


PRINTED, FIXED, CLEARING, BARGAINING, PLANNED = (
    "as printed",
    "fixed price",
    "clearing price",
    "bargaining",
    "second order",
)
"""Names of the compared settlements: the paper's, ours with three billing rules, and second order."""


def compare_settlements(
    community: Community,
    alone: Sequence[Schedule],
    printed: HeldSession,
    ours: HeldSession,
    planned: HeldSession,
    *,
    price_per_kwh: float,
) -> rationality.GainReport:
    """Return each home's cost and gain under five settlements; `price_per_kwh` is the paper's fixed price.

    A home loses where it pays more than alone by more than rounding to whole watt-hours can cost it.
    """
    trade_kwh = np.array([plan.trade_kwh for plan in ours.plans])
    alone_costs = _costs(alone)
    our_costs = _costs(ours.plans)
    return rationality.report_gains(
        [home.home_id for home in community.homes],
        alone_costs,
        {
            PRINTED: Settlement(_costs(printed.plans), printed.bills),
            FIXED: rationality.settle_fixed(our_costs, trade_kwh, price_per_kwh),
            CLEARING: Settlement(our_costs, ours.bills),
            BARGAINING: rationality.settle_bargaining(our_costs, alone_costs),
            PLANNED: Settlement(_costs(planned.plans), planned.bills),
        },
        tolerance=[rounding_bound(home, ours.prices_per_kwh) for home in community.homes],
    )


def _costs(plans: Sequence[Schedule]) -> Array:
    return np.array([plan.objective for plan in plans])


def compare_with_paper(paper: ResearchPaper, found: Findings) -> list[ComparedLine]:
    """Return the comparison table's lines: the paper's numbers, its algorithm's here, and our methods'."""
    return [
        *_iterations(paper, found),
        *_at_the_papers_count(paper, found),
        *_savings(paper, found),
        *_time(found),
    ]


def _iterations(paper: ResearchPaper, found: Findings) -> Iterator[ComparedLine]:
    if paper.iterations is not None and paper.words.threshold is None:
        yield _line("iterations, to a threshold that the paper does not state", paper=paper.iterations)
    for threshold in found.printed.reached:
        yield _line(
            f"iterations to a primal residual of {threshold} kWh",
            paper=paper.iterations if threshold == paper.words.threshold else None,
            printed=found.printed.reached[threshold],
            ours=found.ours.reached[threshold],
        )
    planned = found.second_order.planned
    yield _line("rounds off the ledger", second_order=planned.rounds if planned else None)
    yield _line(
        "iterations on the ledger, to both residuals within 1e-6",
        ours=_count(found.ours),
        second_order=_count(found.second_order),
    )


def _at_the_papers_count(paper: ResearchPaper, found: Findings) -> Iterator[ComparedLine]:
    if paper.iterations is None:
        return
    yield _line(
        f"primal residual after {paper.iterations} iterations",
        "kWh",
        paper=None if paper.words.threshold is None else float(paper.words.threshold),
        printed=_at(found.printed, paper.iterations),
        ours=_at(found.ours, paper.iterations),
    )
    what = f"of what can be gained, missed if repaired after {paper.iterations}"
    yield _of_runs(found, what, "%", attrgetter("missed_at_count_percent"))


def _savings(paper: ResearchPaper, found: Findings) -> Iterator[ComparedLine]:
    yield _of_runs(found, "gain of all", "%", attrgetter("saving_percent"), paper=paper.saving_percent)
    yield _of_runs(found, "of what can be gained, missed", "%", attrgetter("surplus_lost_percent"))
    printed, clearing, planned = map(found.gains.settlement, (PRINTED, CLEARING, PLANNED))
    reported = paper.user_savings_percent
    unit, field = ("%", "saving_percent") if reported else ("$", "saving")
    for word, pick in (("least", min), ("largest", max)):
        yield _line(
            f"{word} gain of a user",
            unit,
            paper=pick(reported, default=None),
            printed=pick(getattr(gain, field) for gain in printed.homes),
            ours=pick(getattr(gain, field) for gain in clearing.homes),
            second_order=pick(getattr(gain, field) for gain in planned.homes),
        )
    yield _line(
        "users worse off than alone",
        paper=sum(saving < 0 for saving in reported) if reported else None,
        printed=printed.losers,
        ours=clearing.losers,
        second_order=planned.losers,
    )


def _time(found: Findings) -> Iterator[ComparedLine]:
    yield _of_runs(found, "wall time of an iteration on the ledger", "s", attrgetter("iteration_s"))
    yield _of_runs(found, "wall time of the session", "s", attrgetter("seconds"))
    yield _of_runs(found, "transactions of the ledger", "", attrgetter("transactions"))
    planned = found.second_order.planned
    yield _line("homes off the ledger to the end", second_order=planned.homes if planned else None)
    yield _line("exchanges off the ledger", second_order=planned.exchanges if planned else None)
    yield _line("wall time off the ledger", "s", second_order=planned.seconds if planned else None)


def _of_runs(
    found: Findings,
    what: str,
    unit: str,
    read: Callable[[SessionResult], float | None],
    *,
    paper: float | None = None,
) -> ComparedLine:
    printed, ours, second_order = map(read, (found.printed, found.ours, found.second_order))
    return _line(what, unit, paper=paper, printed=printed, ours=ours, second_order=second_order)


def _line(
    what: str,
    unit: str = "",
    *,
    paper: float | None = None,
    printed: float | None = None,
    ours: float | None = None,
    second_order: float | None = None,
) -> ComparedLine:
    runs = {"as printed": printed, "as we do it": ours, "second order": second_order}
    return ComparedLine(what=what, unit=unit, paper=paper, ours=runs)


def _count(run: SessionResult) -> int | None:
    return run.iterations if run.converged else None


def _at(run: SessionResult, iteration: int) -> float | None:
    return run.primal_kwh[iteration - 1] if iteration <= run.iterations else None
