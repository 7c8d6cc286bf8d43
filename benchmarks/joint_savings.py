"""What a joint community saves with batteries and forecasts: `python -m benchmarks.joint_savings HOMES.csv`.

The homes are split between two utilities, and live as in `savings`. The contract runs each joint session on
an in-memory ledger, and its arithmetic makes the bills. Costs include battery wear, and no VAT.
"""

import asyncio
import json
import tempfile
import time
from collections.abc import Sequence
from datetime import date, timedelta
from enum import StrEnum
from operator import itemgetter
from pathlib import Path
from statistics import median
from typing import Annotated, Final

import numpy as np
import typer
from msgspec.structs import replace

from benchmarks.savings import TownInMemory
from chaincode.metering.billing import NO_TRADE, Billing, HomeEnergy, sums_of
from chaincode.metering.joint_sharing import NetPosition, joint_sums, match, rest_wh
from chaincode.metering.records import Period, PeriodRef, Sums
from chaincode.transactive.grid_records import DayLimits, LimitsOfDay
from chaincode.transactive.joint_records import EnterJoint
from chaincode.transactive.messages import Receipt, SessionId, SessionView
from chaincode.transactive.records import Progress
from market.agents.forecast.community import added_by_day, past_days, usual_flow_of
from market.agents.ledger import StandaloneLedger
from market.agents.main_loop import begin_slot, close_slots, live_through, observe
from market.agents.saving import wear_nano
from market.agents.without_community import relive_alone
from market.homes.many_homes import ManyHomes
from market.households.readings import Source
from market.service.duties.masked_session import start_prices
from market.simulation.replay.town import EXAMPLE_TARIFF, Replayed, open_town
from market.storage.agenda import moment_s
from market.transactive.hosted_plan import begin_joint
from market.transactive.terms import masked_terms
from market.units import NANO
from tests.chaincode.joint_ledger import JointLedger, charter_of, officer

NAMES: Final = ("north", "east")


class Way(StrEnum):
    """How the homes live: each by itself, all at one utility, in two markets, or in a joint community."""

    ALONE = "alone"
    ONE = "one"
    SEPARATE = "separate"
    JOINT = "joint"


class Utility(TownInMemory):
    """One utility's homes, and what each has paid so far, in nano."""

    def __init__(self, name: str, replayed: Replayed, *, live_balance: bool) -> None:
        super().__init__(replayed, live_balance=live_balance)
        self.name = name
        self.cost_nano = dict.fromkeys((each.home for each in self.homes), 0)

    def plan_alone(self, day: date, at_s: int) -> None:
        """Plan a day among the utility's own homes."""
        self._plan_together(day, at_s)

    def relive_alone(self, day: date) -> None:
        """Simulate a day without neighbours, from which agents learn as they do in a running market."""
        relive_alone(self.homes, StandaloneLedger(self.ledger.calendar, self.ledger.tariff), self.store, day)

    def period(self, day: date, planned: Period | None = None) -> Period:
        """Return a day's period under the utility's tariff, with the session and the prices of `planned`."""
        own = self._period(day, np.zeros(0, dtype=np.int64))
        if planned is None:
            return own
        return replace(own, session_id=planned.session_id, plan_nano_per_wh=planned.plan_nano_per_wh)

    def meters(self, day: date) -> list[HomeEnergy]:
        """Return the homes' metered energy of a day, and add its battery wear to their costs."""
        slots = self.settings.slots_of(day)
        lived = self.store.readings(slots.start, slots.start + 1, source=Source.LIVE)[slots.start]
        for household in self.homes:
            self.cost_nano[household.home] += wear_nano(household, lived[household.home])
        return [HomeEnergy(home, each.net_wh, [NO_TRADE] * len(slots)) for home, each in lived.items()]

    def bill(self, period: Period, sums: Sums, meters: Sequence[HomeEnergy]) -> None:
        """Add a day's bills to the homes' costs."""
        billing = Billing(period, sums)
        for meter in meters:
            self.cost_nano[meter.party_id] += sum(billing.costs_nano(meter))


class Valley:
    """The utilities of one `Way`, which live through their days side by side."""

    def __init__(self, utilities: Sequence[Utility], way: Way) -> None:
        self.utilities = utilities
        self.way = way
        self.sessions = list[Progress]()
        self.replayed = utilities[0].replayed
        self.settings = utilities[0].settings
        if way is Way.JOINT:
            slots = self.settings.slots_of(self.replayed.first)
            homes = {each.name: [home.home for home in each.homes] for each in utilities}
            self.ledger = JointLedger(homes, charter_of(NAMES, start_s=slots.start, slot_s=slots.step))

    async def live(self) -> None:
        """Live through all days, and bill them."""
        for utility in self.utilities:
            observe(utility.agents, self.replayed.start_s)
        for number in range(-1, self.replayed.days):
            day = self.replayed.first + timedelta(days=number)
            await self._live(day)
            if number >= 0:
                self._bill(day)

    async def _live(self, day: date) -> None:
        slots = self.settings.slots_of(day)
        session_s = moment_s(day, self.settings.day.session, self.settings)
        for start_s in range(max(slots.start, self.replayed.start_s), slots.stop, slots.step):
            for utility in self.utilities:
                close_slots(utility.agents, start_s)
                await begin_slot(utility.agents, start_s)
            if start_s <= session_s < start_s + slots.step:
                await self._plan(day + timedelta(days=1), session_s)
            for utility in self.utilities:
                live_through(utility.agents, start_s, ticks=utility.ticks, signal_of=utility.signal_of)
        for utility in self.utilities:
            close_slots(utility.agents, slots.stop)

    async def _plan(self, day: date, at_s: int) -> None:
        if self.way is Way.JOINT:
            self.ledger.advance_to(at_s)
            [session_id, _] = await asyncio.gather(*(self._take_part(each, day) for each in self.utilities))
            asked = SessionId(session_id=session_id)
            view = self.ledger.evaluate(officer(NAMES[0]), "transactive:read_session", asked, SessionView)
            self.sessions.append(view.progress)
        elif self.way is not Way.ALONE:
            for utility in self.utilities:
                utility.plan_alone(day, at_s)

    async def _take_part(self, utility: Utility, day: date) -> str:
        """Enter a day's joint session and answer in it as the service does; return the session's ID."""
        ledger = self.ledger
        host = officer(utility.name)
        slots = self.settings.slots_of(day)
        problems = utility.problems(day, ledger.time_s)
        homes = ManyHomes(problems)
        parties = [f"{utility.name}.{each.home_id}" for each in problems]
        before = utility.ledger.planned.get(day - timedelta(days=1))
        start_price = start_prices(utility.period(day), before[1] if before else None)
        terms = masked_terms(problems[0].tariff, slots, homes=len(parties), start_price_per_kwh=start_price)
        start = await begin_joint(homes, parties, terms, keeps_peak=True)
        entry = EnterJoint(
            slot_start_s=slots.start,
            homes=parties,
            agents=[],
            start_price_pico_per_kwh=terms.start_price_pico_per_kwh,
            price_cap_nano_per_wh=terms.price_cap_nano_per_wh,
        )
        ledger.open_day(utility.name, slots)
        session_id = ledger.call(host, "transactive:enter_joint", entry, Receipt).session_id
        plan = await ledger.participant(host).run(session_id, homes, **start.plans_kwh)
        ref = PeriodRef(organisation=utility.name, slot_start_s=slots.start)
        period = utility.period(day, ledger.evaluate(host, "metering:read_period", ref, Period))
        asked = LimitsOfDay(
            organisation=utility.name, slot_start_s=slots.start, slot_s=terms.slot_s, slots=len(slots)
        )
        _, flows_wh = plan.by_home(each.home_id for each in problems)
        utility.ledger.planned[day] = plan.plans_wh, period
        utility.ledger.limited[day] = (
            ledger.evaluate(host, "transactive:read_limits", asked, DayLimits),
            flows_wh,
        )
        utility.ledger.usual[day] = usual_flow_of(
            added_by_day(self._past_sums(day)),
            self.settings.calendar,
            homes=sum(len(each.homes) for each in self.utilities),
        )
        return session_id

    def _past_sums(self, day: date) -> dict[tuple[date, str], Sums]:
        return {
            (past, each.name): each.ledger.sums[past]
            for past in past_days(day)
            for each in self.utilities
            if past in each.ledger.sums
        }

    def _bill(self, day: date) -> None:
        rests, days = {}, []
        for each in self.utilities:
            period = each.period(day) if self.way is Way.ALONE else each.ledger.planned[day][1]
            period = replace(period, sharing=None) if self.way is Way.ALONE else period
            meters = each.meters(day)
            if self.way is not Way.ALONE:
                each.relive_alone(day)
            each.ledger.sums[day] = sums = sums_of(period, meters)
            rests[each.name] = NetPosition(period, rest_wh(sums))
            days.append((each, period, sums, meters))
        flows = match(rests, energy_nano_per_wh=0) if self.way is Way.JOINT else []
        for each, period, sums, meters in days:
            each.bill(period, replace(sums, joint=joint_sums(flows, each.name, sums)), meters)

    def figures(self) -> dict[str, object]:
        """Return the costs in the currency, and how the joint sessions ended."""
        costs = {each.meter: own.cost_nano[each.home] / NANO for own in self.utilities for each in own.homes}
        found: dict[str, object] = {"way": self.way, "cost_with_wear": round(sum(costs.values()), 2)}
        found["by_home"] = {meter: round(costs[meter], 2) for meter in sorted(costs)}
        if iterations := [each.iteration for each in self.sessions]:
            found["iterations"] = {"median": median(iterations), "most": max(iterations)}
            found["not_converged"] = sum(not each.converged for each in self.sessions)
        return found | {"cpu_s": round(time.process_time())}


def main(
    data: Annotated[Path, typer.Argument(help="Meter file; its first 8 days are the agents' history.")],
    days: Annotated[int, typer.Option(min=1, help="Number of days to trade.")] = 22,
    homes: Annotated[int, typer.Option(min=6, help="Number of homes to take from the file.")] = 8,
    by_turns: Annotated[
        bool, typer.Option(help="Deal the homes out by turns, instead of in halves.")
    ] = False,
    second_tariff: Annotated[str, typer.Option(help="Tariff of the second utility.")] = str(EXAMPLE_TARIFF),
    live_balance: Annotated[
        bool, typer.Option(help="Follow the live balance, except on joint days.")
    ] = False,
    way: Annotated[list[Way] | None, typer.Option(help="Run only this way; repeat it for more.")] = None,
) -> None:
    """Print a line of JSON for each way to live the days."""
    halves = (
        (slice(0, None, 2), slice(1, None, 2)) if by_turns else (slice(homes // 2), slice(homes // 2, None))
    )
    for variant in way or Way:
        picks = [slice(None)] if variant is Way.ONE else halves
        with tempfile.TemporaryDirectory(prefix="wattloom-") as scratch:
            utilities = [
                Utility(
                    name,
                    open_town(
                        Path(scratch, name),
                        data,
                        days=days,
                        tariff=tariff,
                        most_homes=homes,
                        pick=itemgetter(picked),
                    ),
                    live_balance=live_balance and variant in (Way.ONE, Way.SEPARATE),
                )
                for name, tariff, picked in zip(
                    NAMES, (str(EXAMPLE_TARIFF), second_tariff), picks, strict=False
                )
            ]
            valley = Valley(utilities, variant)
            asyncio.run(valley.live())
            print(json.dumps(valley.figures()), flush=True)


if __name__ == "__main__":
    typer.run(main)
