"""Homes without a market under a spot tariff, steered by their agent and by EMHASS.

    python -m benchmarks.against_emhass HOMES.csv PRICES.csv --emhass-python emhass/bin/python

Both steer the same simulated battery, plan 24 hours ahead in each slot, and get the same prices and the same
forecasts, which are the agent's. Each season pairs a week of Australian homes with a week of German prices.
"""

import json
import subprocess
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from datetime import date, timedelta, tzinfo
from pathlib import Path
from typing import Annotated, Any, Final, Protocol

import numpy as np
import typer

from market.agents.agent import Agent
from market.agents.forecast.outlook import forecast_homes
from market.agents.ledger import StandaloneLedger
from market.agents.main_loop import AHEAD_S, close_slots, live_through, observe, plan_slot
from market.agents.ports import SetPoints
from market.agents.simulated import SimulatedDevices, Surroundings
from market.agents.store import MemoryStore
from market.home_app.alone.tariff import OwnTariff
from market.households.devices import DeviceState
from market.households.household import HomeBattery, Household
from market.local_time import Ints, SlotCalendar, time_zone
from market.simulation.sample_homes.measurements import read_homes
from market.tariffs.sources import PriceSource
from market.tariffs.tariff import Tariff
from market.units import NANO, WH_PER_KWH, to_wh
from wattloom import DAY_S

BATTERY: Final = HomeBattery(capacity_kwh=10, power_kw=5, reserve_share=0.1)
HOME: Final = Household(home="home", meter="home", battery=BATTERY, connection_kw=20)
CAPACITY_WH: Final = BATTERY.capacity_kwh * WH_PER_KWH
START: Final = DeviceState(stored_wh=round(BATTERY.reserve_share * CAPACITY_WH))

SURCHARGE_CENTS, FEED_IN_CENTS, VAT_PERCENT = 18, 8, 19

SEASONS: Final = {
    "winter": (date(2012, 7, 16), date(2025, 1, 13)),
    "spring": (date(2012, 10, 22), date(2025, 4, 21)),
    "summer": (date(2013, 1, 21), date(2025, 7, 21)),
    "autumn": (date(2013, 4, 22), date(2025, 10, 13)),
}
"""The Mondays on which the steered days and their prices begin. No clock changes in these weeks."""

ROOFS_KW, HISTORY_DAYS, SLOT_S, PRICE_ZONE = (3, 10), 7, 3_600, "Europe/Berlin"

BALANCED_W: Final = 10
"""A planned exchange with the grid below this power counts as none, W."""

INVERTER, AGENT = "the inverter's self-consumption mode", "Wattloom's agent"
AS_PLANNED, WITH_INVERTER = "EMHASS, battery power as planned", "EMHASS, self-consumption where it plans that"


class Planner(Protocol):
    """EMHASS in its own process; see `emhass_planner`."""

    def __call__(self, asked: dict[str, Any], /) -> Any:  # noqa: ANN401 - JSON
        """Send a line, and return the answer."""


@dataclass
class Result:
    """One way to steer: each home's cost, and the CPU time of each plan."""

    costs: list[float] = field(default_factory=list)
    plans_s: list[float] = field(default_factory=list)


@contextmanager
def running_emhass(python: Path, slot_s: int) -> Iterator[Planner]:
    """Start EMHASS with our battery, without deferrable loads, and solving to optimality on one thread."""
    power_w, connection_w = BATTERY.power_kw * WH_PER_KWH, HOME.connection_kw * WH_PER_KWH
    changes = {
        "optimization_time_step": slot_s // 60,
        "num_threads": 1,
        "lp_solver_mip_rel_gap": 0,
        "number_of_deferrable_loads": 0,
        "set_use_pv": True,
        "set_use_battery": True,
        "maximum_power_from_grid": connection_w,
        "maximum_power_to_grid": connection_w,
        "battery_nominal_energy_capacity": CAPACITY_WH,
        "battery_charge_power_max": power_w,
        "battery_discharge_power_max": power_w,
        "battery_charge_efficiency": BATTERY.efficiency,
        "battery_discharge_efficiency": BATTERY.efficiency,
        "battery_minimum_state_of_charge": BATTERY.reserve_share,
        "battery_maximum_state_of_charge": 1.0,
        "weight_battery_charge": BATTERY.wear_per_kwh,
        "weight_battery_discharge": BATTERY.wear_per_kwh,
        "battery_soc_final_reward_factor": 1e-6,  # at 0, it would pay a penalty for ending above the reserve
    }
    command = [str(python), "-P", str(Path(__file__).with_name("emhass_planner.py"))]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:

        def ask(asked: dict[str, Any]) -> Any:  # noqa: ANN401 - JSON
            assert process.stdout is not None
            print(json.dumps(asked), file=process.stdin, flush=True)
            return json.loads(process.stdout.readline())

        typer.echo(f"EMHASS {ask(changes)}")
        yield ask


def steer_by_agent(
    ledger: StandaloneLedger, around: Surroundings, slots: range, result: Result
) -> list[dict[str, Any]]:
    """Let the agent watch the days before `slots`, and steer in `slots`; return the inputs of each plan."""
    devices = SimulatedDevices(HOME, around, state=START, at_s=around.starts.start)
    agent = Agent(HOME, ledger, MemoryStore([HOME]), devices, uses_batches=False)  # as at home
    slot_s = slots.step
    observe([agent], around.starts.start)
    for start_s in range(around.starts.start, slots.start, slot_s):
        observe([agent], start_s + slot_s)
        close_slots([agent], start_s + slot_s)
    agent.devices = devices = SimulatedDevices(HOME, around, state=START, at_s=slots.start)
    observe([agent], slots.start)
    inputs, net_wh = [], []
    for start_s in slots:
        began_s = time.process_time()
        plan_slot([agent], start_s)
        result.plans_s.append(time.process_time() - began_s)
        assert not agent.faults, agent.faults
        inputs.append(_inputs_of(agent, ledger.tariff, range(start_s, start_s + AHEAD_S, slot_s)))
        live_through([agent], start_s)
        close_slots([agent], start_s + slot_s)
        net_wh.append(devices.counted_wh)
    result.costs.append(cost(ledger.tariff, around, slots, net_wh, devices))
    return inputs


def steer_by_emhass(
    way: str,
    plan: Planner,
    around: Surroundings,
    slots: range,
    inputs: Sequence[dict[str, Any]],
    result: Result,
) -> tuple[list[int], SimulatedDevices]:
    """Steer in one of the other ways; return the meter's energy in each slot, and the devices."""
    devices = SimulatedDevices(HOME, around, state=START, at_s=slots.start)
    net_wh = []
    for start_s, given in zip(slots, inputs, strict=True):
        battery_w = None
        if way != INVERTER:
            level = max((devices.read(start_s).stored_wh or 0) / CAPACITY_WH, BATTERY.reserve_share)
            first = plan(given | {"level": min(level, 1.0), "reserve": BATTERY.reserve_share})
            result.plans_s.append(first["cpu_s"])
            battery_w = first["battery_w"]
            # The usual automation: force the battery only where the plan holds it back, or buys for it.
            if way == WITH_INVERTER and first["grid_w"] < BALANCED_W:
                battery_w = None
        devices.apply(SetPoints(until_s=start_s + slots.step, battery_w=battery_w))
        devices.read(start_s + slots.step)
        net_wh.append(devices.counted_wh)
    return net_wh, devices


def cost(
    tariff: Tariff, around: Surroundings, slots: range, net_wh: Sequence[int], devices: SimulatedDevices
) -> float:
    """Return the cost of energy and wear, less what is left in the battery at the lowest purchase price."""
    prices = tariff.prices(slots)
    meter_wh = np.array(net_wh)
    first = around.starts.index(slots.start)
    need_wh = (np.array(around.load_wh) - np.array(around.sun_wh))[first : first + len(slots)]
    left_wh = (devices.read(slots.stop).stored_wh or 0) - START.stored_wh
    nano = meter_wh @ np.where(meter_wh > 0, prices.utility, prices.feed_in)
    nano -= left_wh * BATTERY.efficiency * prices.utility.min()
    return float(nano / NANO + np.abs(meter_wh - need_wh).sum() * BATTERY.wear_per_kwh / WH_PER_KWH)


def _inputs_of(agent: Agent, tariff: Tariff, starts: range) -> dict[str, Any]:
    ahead = forecast_homes([agent], starts)
    prices = tariff.prices(starts)
    w_per_kwh = WH_PER_KWH * 3_600 / starts.step
    return {
        "start_s": starts.start,
        "load_w": (ahead.load_kwh[0] * w_per_kwh).tolist(),
        "sun_w": (ahead.sun_kwh[0] * w_per_kwh).tolist(),
        "buy": (prices.utility * WH_PER_KWH / NANO).tolist(),
        "sell": (prices.feed_in * WH_PER_KWH / NANO).tolist(),
    }


@dataclass(frozen=True)
class MovedPrices:
    """The `SpotPrices` of days that lie `later` than the measured ones, at the same times of day."""

    source: PriceSource
    later: timedelta

    def of_day(self, day: date, /) -> Ints:
        """Return the prices that stand for a measured day."""
        return self.source.of_day(day + self.later)

    expected = of_day


def _tariff(prices: Path, zone: tzinfo, later: timedelta) -> Tariff:
    tariff = OwnTariff(
        time_zone=str(zone).removeprefix("UTC") or "UTC",
        cents_per_kwh=SURCHARGE_CENTS,
        feed_in_cents_per_kwh=FEED_IN_CENTS,
        spot_source=str(prices.resolve()),
        spot_vat_percent=VAT_PERCENT,
    ).as_tariff()
    assert tariff.spot is not None
    source = PriceSource(tariff.spot, Path(), zone=time_zone(PRICE_ZONE), currency=tariff.currency)
    return tariff.with_spot(MovedPrices(source, later))


def main(
    homes: Annotated[Path, typer.Argument(help="Meter file with use, generation and the panels' rating.")],
    prices: Annotated[Path, typer.Argument(help="Spot prices of the weeks in SEASONS, and the days after.")],
    emhass_python: Annotated[Path, typer.Option(help="Python of an environment that has EMHASS.")],
    most_homes: Annotated[int, typer.Option(min=1, help="Number of homes, from the start of the file.")] = 4,
    days: Annotated[int, typer.Option(min=1, help="Number of days that are steered in each season.")] = 7,
    as_planned: Annotated[bool, typer.Option(help="Also apply EMHASS's battery power as planned.")] = False,
) -> None:
    """Print a line of JSON for each season and roof: the homes' costs under each way to steer."""
    others = [INVERTER, WITH_INVERTER, *([AS_PLANNED] if as_planned else [])]
    with running_emhass(emhass_python, SLOT_S) as plan:
        for season, (first, priced) in SEASONS.items():
            measured = read_homes(homes, day=first - timedelta(days=HISTORY_DAYS), days=HISTORY_DAYS + days)
            if measured.slot_s != SLOT_S:
                raise typer.BadParameter("give a meter file with hourly values")
            starts = range(measured.slot_start_s, measured.slot_start_s + measured.slots * SLOT_S, SLOT_S)
            slots = starts[HISTORY_DAYS * DAY_S // SLOT_S :]
            tariff = _tariff(prices, measured.zone, priced - first)
            for roof_kw in ROOFS_KW:
                results = {way: Result() for way in (AGENT, *others)}
                for home in measured.homes[:most_homes]:
                    if not home.pv_kw:
                        raise typer.BadParameter(
                            f"the meter file has no rating of the panels of {home.home_id}"
                        )
                    sun_wh = to_wh(home.pv_kwh * roof_kw / home.pv_kw)
                    around = Surroundings(starts, measured.zone, to_wh(home.load_kwh), sun_wh)
                    ledger = StandaloneLedger(SlotCalendar(measured.zone, SLOT_S), tariff)
                    inputs = steer_by_agent(ledger, around, slots, results[AGENT])
                    for way in others:
                        net_wh, devices = steer_by_emhass(way, plan, around, slots, inputs, results[way])
                        results[way].costs.append(cost(tariff, around, slots, net_wh, devices))
                figures = {way: _figures(each) for way, each in results.items()}
                print(json.dumps({"season": season, "roof_kw": roof_kw} | figures), flush=True)


def _figures(result: Result) -> dict[str, object]:
    costs: dict[str, object] = {
        "cost": round(sum(result.costs), 2),
        "by_home": np.round(result.costs, 2).tolist(),
    }
    return costs | ({"plan_ms": round(1_000 * float(np.mean(result.plans_s)), 1)} if result.plans_s else {})


if __name__ == "__main__":
    typer.run(main)
