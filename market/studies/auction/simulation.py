"""One simulation: draw users, open the market, trade every day, and compare the costs."""

import time
from dataclasses import dataclass

import msgspec
import numpy as np

from market.studies.auction.community import (
    QUOTES,
    START_S,
    STORAGE_WH,
    EnergyTotals,
    Form,
    Population,
    Setup,
    draw_population,
    local_hours,
    random_stream,
)
from market.studies.auction.inputs import HOUR_S, HOURS, Floats, GridPrices, Ints, Profiles
from market.studies.auction.ledgers import (
    MONEY_NANO,
    InMemoryLedger,
    StudyLedger,
    balance_nano,
    open_market,
    user,
)
from market.studies.auction.trading import OrderBookTrading, RequestTrading
from market.studies.auction_day.strategies import make_strategy
from market.studies.reporting import ReportStep
from market.units import NANO
from wattloom import DAY_S


@dataclass(frozen=True, slots=True, eq=False)
class CostsWithoutTrade:
    """Costs of a run without trade, (N,), 1e-9 $.

    Attributes
    ----------
    original : the grid supplies the whole load; what the paper's percentages are of
    stored : roofs and storage serve their own home, what storage has no room for is fed in
    """

    original: Ints
    stored: Ints


def costs_without_trade(setup: Setup, people: Population, prices: GridPrices) -> CostsWithoutTrade:
    """Return what everybody pays without trade."""
    original, stored = (np.zeros(setup.users, dtype=np.int64) for _ in range(2))
    level_wh: Ints = np.zeros(setup.users, dtype=np.int64)
    for number, hour in enumerate(local_hours(START_S, setup.hours).tolist()):
        price = prices.at(START_S + number * HOUR_S)
        net_wh = people.net_wh[:, hour]
        original += people.load_wh[:, hour] * price
        store_wh = np.where(people.generating, STORAGE_WH, 0)
        after_wh = np.clip(level_wh - net_wh, 0, store_wh)
        stored += _grid_bill(net_wh + after_wh - level_wh, price, prices.feed_in)
        level_wh = after_wh
    return CostsWithoutTrade(original, stored)


def _grid_bill(net_wh: Ints, price: int, feed_in: int) -> Ints:
    return np.where(net_wh > 0, net_wh * price, net_wh * feed_in)


CENT_NANO = NANO // 100


class Costs(msgspec.Struct, frozen=True, kw_only=True):
    """The average daily cost of the users of one class, $; negative where they earn.

    `stored` is what the market must be compared with: the same users have the same roofs and storage there.

    Attributes
    ----------
    users : how many there are; without any, costs are zero
    original, stored : see `CostsWithoutTrade`
    market : with the auction
    pay_more : how many pay more in the market than `stored`, by a cent a day or more
    worst : by how much the one who loses most pays more, $ a day
    fed_in_income : in it, what the grid pays for generation that storage had no room for
    """

    users: int
    original: float
    stored: float
    market: float
    pay_more: int
    worst: float
    fed_in_income: float

    @property
    def percent(self) -> float | None:
        """The cost with the auction, in percent of buying the whole load from the grid."""
        return 100 * self.market / self.original if self.original else None

    @property
    def unpaid_percent(self) -> float | None:
        """`percent` without feed-in income: the paper treats generation beyond storage as wasted."""
        return 100 * (self.market + self.fed_in_income) / self.original if self.original else None

    @property
    def stored_percent(self) -> float | None:
        """The cost with solar and storage but no market, in percent of the grid-only cost."""
        return 100 * self.stored / self.original if self.original else None


class RunResult(msgspec.Struct, frozen=True, kw_only=True):
    """The result of one run.

    Attributes
    ----------
    need_wh, grid_wh : (24,), by local hour: needed from the system, and supplied by the grid, Wh a user
    traded_kwh, needed_kwh, fed_in_kwh, generated_kwh, used_kwh : of all users and days
    left_kwh : in storage at the end
    money_kept : whether the ledger's money is what it was
    requests, offers : how many there were (offers: orders, where there is a book)
    """

    setup: Setup
    need_wh: list[float]
    grid_wh: list[float]
    consumers: Costs
    generators: Costs
    everybody: Costs
    traded_kwh: float
    needed_kwh: float
    fed_in_kwh: float
    left_kwh: float
    generated_kwh: float
    used_kwh: float
    money_kept: bool
    requests: int
    offers: int
    seconds: float


def simulate(
    setup: Setup,
    profiles: Profiles,
    prices: GridPrices,
    *,
    ledger: StudyLedger | None = None,
    report_step: ReportStep = lambda _: None,
) -> RunResult:
    """Simulate one community's trading on `ledger`, which must be new; by default on one in memory.

    Raises
    ------
    CallRefused, TimerFailed : the contract and the study disagree, which is a bug
    """
    began_s = time.perf_counter()
    ledger = InMemoryLedger() if ledger is None else ledger
    people = draw_population(setup, profiles)
    totals = EnergyTotals(setup)
    open_market(ledger, setup, prices)
    quotes = random_stream(setup.seed, QUOTES)
    strategy = make_strategy(setup.strategy, homes=setup.users, generator=quotes)
    form = RequestTrading if setup.form is Form.REQUEST else OrderBookTrading
    for end_s in form(setup, people, strategy, ledger, totals).run():
        if (end_s - START_S) % DAY_S == 0:
            report_step(f"day {(end_s - START_S) // DAY_S} of {setup.days}")
    balances = [balance_nano(ledger, user(number)) for number in range(setup.users)]
    spent_nano = MONEY_NANO - np.array(balances, dtype=np.int64)
    fed_in_nano = totals.fed_in_wh * prices.feed_in
    paid_nano = spent_nano + totals.grid_owed_nano - fed_in_nano
    kept = int(spent_nano.sum()) == balance_nano(ledger, "grid")
    return _outcome(
        setup,
        people,
        totals,
        costs_without_trade(setup, people, prices),
        paid_nano,
        fed_in_nano,
        kept,
        began_s,
    )


def _outcome(
    setup: Setup,
    people: Population,
    totals: EnergyTotals,
    without: CostsWithoutTrade,
    paid_nano: Ints,
    fed_in_nano: Ints,
    kept: bool,
    began_s: float,
) -> RunResult:
    everybody = np.ones(setup.users, dtype=np.bool_)

    more_nano = (paid_nano - without.stored) // setup.days

    def costs(who: np.ndarray[tuple[int], np.dtype[np.bool_]]) -> Costs:
        return Costs(
            users=int(who.sum()),
            original=_mean(without.original[who], setup),
            stored=_mean(without.stored[who], setup),
            market=_mean(paid_nano[who], setup),
            pay_more=int((more_nano[who] >= CENT_NANO).sum()),
            worst=max(0.0, float(more_nano[who].max(initial=0)) / NANO),
            fed_in_income=_mean(fed_in_nano[who], setup),
        )

    return RunResult(
        setup=setup,
        need_wh=_by_hour(totals.need_wh),
        grid_wh=_by_hour(totals.grid_wh),
        consumers=costs(~people.generating),
        generators=costs(people.generating),
        everybody=costs(everybody),
        traded_kwh=float(totals.bought_wh.sum()) / 1000,
        needed_kwh=float(totals.need_wh.sum()) / 1000,
        fed_in_kwh=float(totals.fed_in_wh.sum()) / 1000,
        left_kwh=totals.left_wh / 1000,
        generated_kwh=float(people.pv_wh.sum()) * setup.days / 1000,
        used_kwh=float(people.load_wh.sum()) * setup.days / 1000,
        money_kept=kept,
        requests=totals.requests,
        offers=totals.offers,
        seconds=time.perf_counter() - began_s,
    )


def _mean(nano: Ints, setup: Setup) -> float:
    return float(nano.mean()) / setup.days / NANO if nano.size else 0.0


def _by_hour(energies_wh: Floats) -> list[float]:
    """Return the mean energy per user in each local hour of the day, (24,) Wh."""
    of_hours = energies_wh.mean(axis=0)
    local = local_hours(START_S, of_hours.size)
    return [float(of_hours[local == hour].mean()) for hour in range(HOURS)]
