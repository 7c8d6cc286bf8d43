"""The study of Wang et al. (2023): what they report, which simulations are run, and what they found."""

from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager
from enum import StrEnum
from typing import Literal, TypeVar

import msgspec
from msgspec.structs import replace

from chaincode.auction.matching import Pricing
from market.studies.auction.community import Form, Setup
from market.studies.auction.inputs import GridPrices, Profiles
from market.studies.auction.ledgers import StudyLedger
from market.studies.auction.simulation import RunResult, simulate
from market.studies.auction_day.strategies import StrategyName
from market.studies.reporting import ReportStep, load_claims

Who = Literal["consumers", "generators", "everybody"]


class ReportedCost(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A cost that the paper reports for a share of generating users: percent of grid-only cost, or words."""

    share: float
    who: Who
    percent: float | None
    words: str | None = None


class Claims(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """The paper's study: what was simulated, what it reports, what its figures show, why ours differ."""

    citation: str
    setting: str
    reported: list[ReportedCost]
    figures: dict[str, str]
    differs: list[str]


def paper_claims() -> Claims:
    """Return what Wang et al. (2023) report."""
    return load_claims(__package__, Claims)


V = TypeVar("V")
OpenLedger = Callable[[], AbstractContextManager[StudyLedger]]

SHARES_COMPARED = (0.3, 0.5, 0.7)
"""The shares that the paper reports numbers of; every market design is run at them."""


class Sweep(StrEnum):
    """A parameter that the study sweeps."""

    USERS = "users"
    SHARES = "shares"
    DESIGNS = "designs"


MARKET_DESIGNS: Mapping[str, Mapping[str, object]] = {
    "requests, asks near the feed-in price": {"form": Form.REQUEST, "strategy": StrategyName.TARIFF},
    "requests, random asks": {"form": Form.REQUEST, "strategy": StrategyName.RANDOM},
    "requests, asks learnt": {"form": Form.REQUEST, "strategy": StrategyName.LEARNING},
    "requests, own needs kept back": {"form": Form.REQUEST, "keeps_own": True},
    "order book, pay-as-offer": {"form": Form.BOOK, "pricing": Pricing.PAY_AS_OFFER},
    "order book, mid-price": {"form": Form.BOOK, "pricing": Pricing.MID_PRICE},
    "order book, uniform price": {"form": Form.BOOK, "pricing": Pricing.UNIFORM},
    "order book, uniform price, orders learnt": {
        "form": Form.BOOK,
        "pricing": Pricing.UNIFORM,
        "strategy": StrategyName.LEARNING,
    },
}
"""Each market design's changes to the default setting, by name."""


class StudyPlan(msgspec.Struct, frozen=True, kw_only=True):
    """The runs of a study: a default setting, and its sweeps."""

    base: Setup
    users: list[int]
    shares: list[float]
    parts: list[Sweep]

    def setups(self) -> list[Setup]:
        """Return the setups of all runs, in order and without duplicates."""
        wanted = [self.base, *self.of_users(), *self.of_shares()]
        wanted += [setup for setups in self.of_designs().values() for setup in setups]
        return list(dict.fromkeys(wanted))

    def of_users(self) -> list[Setup]:
        """Return the runs of the sweep over users."""
        return [replace(self.base, users=number) for number in self._if(Sweep.USERS, self.users)]

    def of_shares(self) -> list[Setup]:
        """Return the runs of the sweep over the share that generates."""
        return [replace(self.base, share=share) for share in self._if(Sweep.SHARES, self.shares)]

    def of_designs(self) -> dict[str, list[Setup]]:
        """Return the runs of every market design."""
        return {
            name: [replace(self.base, share=share, **changes) for share in SHARES_COMPARED]
            for name, changes in MARKET_DESIGNS.items()
            if Sweep.DESIGNS in self.parts
        }

    def _if(self, part: Sweep, values: list[V]) -> list[V]:
        return values if part in self.parts else []


class MarketDesign(msgspec.Struct, frozen=True, kw_only=True):
    """One market design, at each of `SHARES_COMPARED`."""

    name: str
    outcomes: list[RunResult]


class Study(msgspec.Struct, frozen=True, kw_only=True):
    """All results of a study.

    Attributes
    ----------
    load_wh, pv_wh : the types of users by hour of the day, Wh
    grid_nano_per_wh : (2, 24), weekdays and weekends
    """

    ledger: str
    profiles: str
    load_wh: list[list[int]]
    pv_wh: list[list[int]]
    prices: str
    grid_nano_per_wh: list[list[int]]
    feed_in_nano_per_wh: int
    base: RunResult
    by_users: list[RunResult]
    by_share: list[RunResult]
    designs: list[MarketDesign]

    def at_share(self, share: float) -> RunResult | None:
        """Return the default setting at a share of generating users, if it was run."""
        known = [self.base, *self.by_share]
        return next((each for each in known if abs(each.setup.share - share) < 1e-9), None)


def run_study(
    plan: StudyPlan,
    profiles: Profiles,
    prices: GridPrices,
    *,
    ledger: str,
    open_ledger: OpenLedger,
    report_step: ReportStep,
) -> Study:
    """Simulate each distinct setup of a plan on a new ledger, and collect the results."""
    found: dict[Setup, RunResult] = {}
    setups = plan.setups()
    for number, setup in enumerate(setups, start=1):
        title = f"run {number} of {len(setups)}, {describe(setup)}"
        with open_ledger() as opened:
            found[setup] = simulate(
                setup, profiles, prices, ledger=opened, report_step=_report_about(title, report_step)
            )
    return Study(
        ledger=ledger,
        profiles=profiles.source,
        load_wh=profiles.load_wh.tolist(),
        pv_wh=profiles.pv_wh.tolist(),
        prices=prices.source,
        grid_nano_per_wh=prices.grid.tolist(),
        feed_in_nano_per_wh=prices.feed_in,
        base=found[plan.base],
        by_users=[found[setup] for setup in plan.of_users()],
        by_share=[found[setup] for setup in plan.of_shares()],
        designs=[
            MarketDesign(name=name, outcomes=[found[setup] for setup in setups])
            for name, setups in plan.of_designs().items()
        ],
    )


def describe(setup: Setup) -> str:
    """Return a label that distinguishes a run from the others."""
    form = "requests" if setup.form is Form.REQUEST else f"book, {setup.pricing}"
    own = ", own needs kept" if setup.keeps_own else ""
    return f"{setup.users} users, {100 * setup.share:.0f} % generate, {form}, {setup.strategy}{own}"


def _report_about(title: str, report_step: ReportStep) -> ReportStep:
    report_step(title)
    return lambda step: report_step(f"{title}: {step}")
