"""Baselines for a town's result: the same homes and days under other control or billing methods."""

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final, NamedTuple

import numpy as np

from chaincode.api import Int64Array
from chaincode.metering.records import HomeBill, Period, Quality, Trades
from market.agents.home_problem import build_home_problem
from market.agents.ledger import tariffs_of
from market.agents.simulated import SimulatedDevices, Surroundings
from market.billing.bills.array_bills import amounts_of, sum_up_homes
from market.billing.bills.billed import BilledPeriod
from market.billing.bills.statement import Statement
from market.homes.checks import SolveFailed
from market.homes.community_solver import solve_central
from market.homes.devices.loads_and_renewables import MustRun, Renewable
from market.homes.devices.storage import Battery, planned_wear
from market.homes.flows import FlowSolver
from market.homes.home import Home, Schedule
from market.households.devices import DeviceState, Outlook
from market.households.household import Household
from market.households.kinds import LOADS
from market.local_time import Ints
from market.tariffs.invoice_lines import SERVICES, Delivered, Invoice, make_invoice
from market.tariffs.tariff import Tariff
from market.units import NANO, WH_PER_KWH

ONE_PROBLEM_HOMES: Final = 200
"""Most homes planned as one problem; time and memory grow faster than the number of homes."""

GROUP_HOMES: Final = 40

PIQP_HOMES_BY_SQUARED_SLOTS: Final = 2**31 // 16
"""PIQP's size limit, as homes times slots squared, at 16 variables and rows per home and slot."""


class Cost(NamedTuple):
    """Homes' energy cost without VAT and fixed charges, and their battery wear, in the currency."""

    paid: float = 0.0
    wear: float = 0.0

    @property
    def total(self) -> float:
        """Energy cost plus battery wear, which agents minimise."""
        return self.paid + self.wear

    @classmethod
    def of(cls, parts: "Sequence[Cost]") -> "Cost":
        """Return the sum of costs."""
        return cls(sum(each.paid for each in parts), sum(each.wear for each in parts))


@dataclass(frozen=True, slots=True, eq=False)
class HomeScenario:
    """A home over some days: its uncontrolled load and generation, and its devices' initial state."""

    household: Household
    around: Surroundings
    start: DeviceState


def energy_cost(invoice: Invoice) -> float:
    """Return the sum of an invoice's lines without VAT, fixed charges and services, before any rounding."""
    lines = (*invoice.charges, *invoice.income)
    return sum(line.amount_nano for line in lines if line.part not in ("fixed", SERVICES)) / NANO


def at_tariff(tariff: Tariff, slots: range, net_wh: Ints) -> float:
    """Return the `energy_cost` of metered energy at the tariff alone, without sharing or trades."""
    return energy_cost(make_invoice(tariff, Delivered.alone(slots.start, slots.step, net_wh)))


def by_inverter(tariff: Tariff, home: HomeScenario) -> Cost:
    """Return a home's cost without agent or neighbours, with its battery in self-consumption mode."""
    slots, battery = home.around.starts, home.household.battery
    if not home.household.is_flexible:
        return Cost(at_tariff(tariff, slots, np.subtract(home.around.load_wh, home.around.sun_wh)))
    devices = SimulatedDevices(home.household, home.around, state=home.start, at_s=slots.start)
    net_wh, moved_kwh = [], 0.0
    for start_s in slots:
        moved_kwh += abs(devices.read(start_s + slots.step).battery_w or 0.0) * slots.step / 3600 / WH_PER_KWH
        net_wh.append(devices.counted_wh)
    return Cost(
        at_tariff(tariff, slots, np.array(net_wh)), moved_kwh * battery.wear_per_kwh if battery else 0.0
    )


def by_one_planner(tariff: Tariff, homes: Sequence[HomeScenario]) -> tuple[Cost, bool]:
    """Return the homes' total cost under one planner with perfect foresight, and whether it is minimal.

    It is the least possible if the second value is true. It may not be where the planner needs stand-ins for
    the true prices or wear; see `at_one_meter` and `planned_wear`. A large town is planned in groups,
    which costs a little more than the least.
    """
    found = [_plan_together(tariff, each) for each in planner_groups(tariff, homes)]
    return Cost.of([cost for cost, _ in found]), all(is_least for _, is_least in found)


def planner_groups(tariff: Tariff, homes: Sequence[HomeScenario]) -> Sequence[Sequence[HomeScenario]]:
    """Return all homes as one group if they fit into one problem; else split them into similar groups."""
    most_homes = PIQP_HOMES_BY_SQUARED_SLOTS // len(homes[0].around.starts) ** 2
    if len(homes) <= min(most_homes, ONE_PROBLEM_HOMES):
        return [homes]
    added_homes = 2  # see `_part_of`
    return like_groups(tariff, homes, max(min(most_homes - added_homes, GROUP_HOMES), 1))


def like_groups(
    tariff: Tariff, homes: Sequence[HomeScenario], size: int = GROUP_HOMES
) -> list[list[HomeScenario]]:
    """Split homes into similar groups of at most `size`: sort by devices and demand, then deal in turn.

    Where costs are linear, homes with nothing to steer are added up, and each group gets an equal part.
    """
    [prices] = tariffs_of(tariff, [homes[0].household], homes[0].around.starts)
    slots = len(homes[0].around.starts)
    buy = prices.energy_prices(slots)
    sell = prices.feed_in_prices(slots)
    is_linear = not prices.peak_price_per_kw and bool(np.all((sell >= 0) & (sell <= buy)))
    fixed = [each for each in homes if is_linear and not each.household.is_flexible]
    dealt = sorted((each for each in homes if not is_linear or each.household.is_flexible), key=_kind)
    count = max(math.ceil(len(dealt) / size), 1)
    part = _part_of(fixed, count) if fixed else []
    return [[*dealt[first::count], *part] for first in range(count)]


def _kind(home: HomeScenario) -> tuple[list[bool], float, int]:
    has = home.household
    need_wh = int(np.sum(home.around.load_wh) - np.sum(home.around.sun_wh))
    return [each.is_in(has) for each in LOADS], has.battery.capacity_kwh if has.battery else 0.0, need_wh


def _part_of(fixed: Sequence[HomeScenario], parts: int) -> list[HomeScenario]:
    """Return 1/`parts` of inflexible homes' deficit and surplus, as two homes: only deficits pay fees."""
    net_wh = np.array([np.subtract(each.around.load_wh, each.around.sun_wh) for each in fixed])
    lack_wh, spare_wh = (np.maximum(sign * net_wh, 0).sum(axis=0) / parts for sign in (1, -1))
    connection_kw = sum(each.household.connection_kw for each in fixed) / parts
    return [
        HomeScenario(
            Household(home=name, meter=name, connection_kw=connection_kw),
            replace(fixed[0].around, load_wh=load_wh, sun_wh=sun_wh),
            DeviceState(),
        )
        for name, load_wh, sun_wh in (("lacking", lack_wh, 0 * lack_wh), ("sparing", 0 * spare_wh, spare_wh))
    ]


def _plan_together(tariff: Tariff, homes: Sequence[HomeScenario]) -> tuple[Cost, bool]:
    problems, is_least = [], True
    for each in homes:
        around = each.around
        [prices] = tariffs_of(tariff, [each.household], around.starts)
        outdoor_c = None if around.outdoor_c is None else np.array(around.outdoor_c)
        load_kwh, sun_kwh = np.array([around.load_wh, around.sun_wh]) / WH_PER_KWH
        outlook = Outlook(around.starts, around.zone, outdoor_c)
        problem = build_home_problem(
            each.household, prices, outlook, load_kwh=load_kwh, sun_kwh=sun_kwh, state=each.start, resale=True
        )
        problems.append(_with_battery_feed_in(problem))
        is_inverted = np.any(prices.feed_in_prices(problem.slots) > prices.energy_prices(problem.slots))
        is_least = is_least and not is_inverted and _has_true_wear(problem)
    costs = []
    for each, plan in zip(homes, _schedules(problems), strict=True):
        battery = each.household.battery
        wear = battery.wear_per_kwh * float(np.abs(plan.net_demand_kwh["battery"]).sum()) if battery else 0.0
        costs.append(Cost(plan.payment - plan.fixed_cost, wear))
    return Cost.of(costs), is_least


def _schedules(homes: Sequence[Home]) -> Sequence[Schedule]:
    """Return the cheapest joint plan: by the homes' compiled programs, or else by the slower cvxpy."""
    try:
        return FlowSolver(homes).schedules_together()
    except SolveFailed:
        return solve_central(homes).schedules


def _with_battery_feed_in(home: Home) -> Home:
    """Return a copy of the home whose battery may export, since a plan otherwise credits only PV export.

    Load and sun both grow by the battery's power, which leaves the balance as it is.
    """
    buy = home.tariff.energy_prices(home.slots)
    sell = home.tariff.feed_in_prices(home.slots)
    battery = next((each for each in home.devices if isinstance(each, Battery)), None)
    if battery is None or sell.max() <= min(buy.min(), sell.min()):
        return home
    most_kwh = battery.power_kw * home.setting.slot_h
    devices = list(home.devices)
    for at, each in enumerate(devices):
        if isinstance(each, MustRun):
            devices[at] = replace(each, load_kwh=each.load_kwh + most_kwh)
        elif isinstance(each, Renewable):
            devices[at] = replace(each, available_kwh=each.available_kwh + most_kwh)
    return replace(home, devices=tuple(devices))


def _has_true_wear(home: Home) -> bool:
    return all(
        planned_wear(home.setting, each.wear_per_kwh, each.efficiencies) == each.wear_per_kwh
        for each in home.devices
        if isinstance(each, Battery)
    )


def bill_in_memory(
    period: Period, metered_wh: Mapping[str, Ints], trades: Sequence[Trades] = ()
) -> list[BilledPeriod]:
    """Compute the ledger's bills in memory, from readings by party ID and any trades in the same order."""
    nothing = Int64Array([0] * period.slots)
    trades = trades or [Trades(energy_wh=nothing, paid_nano=nothing)] * len(metered_wh)
    statements = [
        Statement(
            party_id=party_id,
            slot_start_s=period.slot_start_s,
            salt="00" * 16,
            metered_wh=Int64Array(wh.tolist()),
        )
        for party_id, wh in metered_wh.items()
    ]
    energy = [statement.energy(own) for statement, own in zip(statements, trades, strict=True)]
    sums = sum_up_homes(period, energy)
    amounts_nano = amounts_of(period, sums, energy).amounts_nano
    bills = [
        HomeBill(
            party_id=each.party_id,
            utility=period.utility,
            slot_start_s=period.slot_start_s,
            end_s=period.end_s,
            version=1,
            sums=1,
            quality=Quality.STATED,
            digest=each.digest,
            official_digest=None,
            amount_nano=amount_nano,
        )
        for each, amount_nano in zip(statements, amounts_nano, strict=True)
    ]
    return [
        BilledPeriod(statement, period, sums, own, bill)
        for statement, own, bill in zip(statements, trades, bills, strict=True)
    ]
