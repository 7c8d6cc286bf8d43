"""A made-up evening in quarter hours, in a home with a battery and no market, steered through the guard."""

from datetime import date, timedelta
from itertools import groupby

import numpy as np

from market.agents.agent import Agent
from market.agents.ledger import StandaloneLedger
from market.agents.main_loop import close_slots, plan_slot
from market.agents.simulated import SimulatedDevices, Surroundings
from market.agents.store import MemoryStore
from market.devices.guard import Guard
from market.devices.links import DeviceTraits
from market.home_app.alone.tariff import OwnFacts, OwnTariff
from market.households.devices import DeviceState
from market.households.household import HomeBattery, Household
from market.households.readings import Reading, Source

DAY = date(2026, 1, 1)
QUARTER_S = 900
BASE_W, EVENING_W = 400, 4_000
BATTERY = HomeBattery(capacity_kwh=10, power_kw=5)


def usual_w(since_midnight_s):
    """Return the use of every day: 4 kW from 18:00 to 20:00."""
    hours = np.asarray(since_midnight_s) / 3_600 % 24
    return np.where((hours >= 18) & (hours < 20), EVENING_W, BASE_W)


class Evening:
    """The hours from `from_h` to `until_h` of a month's first day. `noise_w` is added to each tick's use.

    A battery without `has_timeout` is limited as one behind Home Assistant is.
    """

    def __init__(
        self,
        *,
        stored_wh,
        battery=BATTERY,
        from_h=18,
        until_h=21,
        tick_s=30,
        noise_w=0,
        has_timeout=True,
        **prices,
    ):
        own = OwnTariff(time_zone="Europe/Brussels", cents_per_kwh=30, feed_in_cents_per_kwh=5, **prices)
        facts = OwnFacts(own)
        home = Household(home="ann", meter="AT1", battery=battery)
        store = MemoryStore([home])
        load_wh = (usual_w(np.arange(96) * QUARTER_S) // 4).tolist()
        for ago in range(4):
            slots = 96 if ago else 4 * from_h
            reading = Reading(net_wh=[100] * slots, load_wh=load_wh[:slots], sun_wh=[0] * slots)
            start_s = facts.calendar.slots_of(DAY - timedelta(days=ago)).start
            store.put_readings(start_s, {home.home: reading}, source=Source.LIVE)
        midnight = facts.calendar.slots_of(DAY).start
        self.ticks_s = range(midnight + from_h * 3_600, midnight + until_h * 3_600, tick_s)
        use_w = usual_w(np.array(self.ticks_s) - midnight)
        use_w = use_w + np.random.default_rng(1).uniform(-noise_w, noise_w, len(use_w))
        around = Surroundings(self.ticks_s, facts.calendar.zone, use_w * tick_s / 3_600, 0 * use_w)
        state = DeviceState(stored_wh=stored_wh)
        self.devices = SimulatedDevices(home, around, state=state, at_s=self.ticks_s.start)
        self.devices.traits = lambda: {"battery": DeviceTraits(has_timeout=has_timeout)}
        self.guard = Guard(self.devices, home, zone=facts.calendar.zone)
        self.agent = Agent(home, StandaloneLedger(facts.calendar, facts.tariff), store, self.guard)
        self.agent.uses_batches = False
        self.meter_w, self.set_w = [], []

    def lived(self):
        agent = self.agent
        agent.observe(self.ticks_s.start)
        for at_s in self.ticks_s:
            if at_s % QUARTER_S == 0:
                close_slots([agent], at_s)
                plan_slot([agent], at_s)
            agent.steer(at_s)
            points = self.guard.status.set_points
            self.set_w.append(None if points is None else points.battery_w)
            agent.observe(at_s + self.ticks_s.step)
            self.meter_w.append(agent.telemetry.grid_w)
        return self

    @property
    def quarters_w(self):
        """The meter's mean in each quarter hour."""
        return np.reshape(self.meter_w, (-1, QUARTER_S // self.ticks_s.step)).mean(axis=1)

    @property
    def stays_s(self):
        """How long the battery has stayed in each mode, apart from the first and the last."""
        modes = [None if watts is None else watts < 0 for watts in self.set_w]
        return [len(list(ticks)) * self.ticks_s.step for _, ticks in groupby(modes)][1:-1]
