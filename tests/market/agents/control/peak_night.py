"""A made-up night in quarter hours under a peak charge, with a kettle and the guard, steered every 30 s."""

from datetime import date, timedelta
from itertools import pairwise

import numpy as np

from market.agents.agent import Agent
from market.agents.ledger import StandaloneLedger
from market.agents.main_loop import close_slots, plan_slot
from market.agents.simulated import SimulatedDevices, Surroundings
from market.agents.store import MemoryStore
from market.devices.guard import Guard
from market.devices.links import CAR, DeviceTraits
from market.home_app.alone.tariff import OwnFacts, OwnTariff, PricePeriod
from market.households.readings import Reading, Source

DAY = date(2026, 1, 13)
QUARTER_S, TICK_S = 900, 30
BASE_W, KETTLE_W, KETTLE_S = 360, 2_400, 180
CHEAP = (PricePeriod(hours="22:00-06:00", cents_per_kwh=20),)


class Charger(SimulatedDevices):
    """Devices that record the car's set points, and the meter's energy in each tick."""

    writes_per_day = None

    def traits(self):
        return {CAR: DeviceTraits(writes_per_day=self.writes_per_day)}


class Night:
    """From 21:00 until the car leaves at 07:00, in a home whose peak so far is `peak_kw`.

    The kettle is switched on at `kettles_s` after 21:00. `oven_s` is a range in which it runs throughout.
    """

    def __init__(self, home, *, peak_kw, kettles_s=(), oven_s=(), periods=CHEAP, writes_per_day=None):
        own = OwnTariff(
            time_zone="Europe/Brussels",
            cents_per_kwh=30,
            feed_in_cents_per_kwh=5,
            periods=periods,
            peak_per_kw_month=4.5,
            peak_least_kw=2.5,
        )
        facts = OwnFacts(own)
        self.store = MemoryStore([home])
        for ago in range(1, 4):
            load_wh = [BASE_W // 4] * 96
            net_wh = [round(250 * peak_kw), *load_wh[1:]]
            reading = Reading(net_wh=net_wh, load_wh=load_wh, sun_wh=[0] * 96)
            start_s = facts.calendar.slots_of(DAY - timedelta(days=ago)).start
            self.store.put_readings(start_s, {home.home: reading}, source=Source.LIVE)
        start_s = facts.calendar.slots_of(DAY).start + 21 * 3_600
        self.ticks_s = range(start_s, start_s + 10 * 3_600, TICK_S)
        since_s = np.arange(len(self.ticks_s)) * TICK_S
        is_on = np.isin(since_s, oven_s)
        for at_s in kettles_s:
            is_on |= (at_s <= since_s) & (since_s < at_s + KETTLE_S)
        load_wh = (BASE_W + KETTLE_W * is_on) * TICK_S // 3_600
        around = Surroundings(self.ticks_s, facts.calendar.zone, load_wh, 0 * load_wh)
        self.devices = Charger(home, around, at_s=start_s)
        self.devices.writes_per_day = writes_per_day
        guard = Guard(self.devices, home, zone=facts.calendar.zone)
        self.agent = Agent(home, StandaloneLedger(facts.calendar, facts.tariff), self.store, guard)
        self.agent.uses_batches = False
        self.meter_w, self.car_w, self.set_w = [], [], []

    def lived(self):
        agent = self.agent
        agent.observe(self.ticks_s.start)
        for at_s in self.ticks_s:
            if at_s % QUARTER_S == 0:
                close_slots([agent], at_s)
                plan_slot([agent], at_s, are_shown=False)
            agent.steer(at_s)
            self.set_w.append(self.devices._points.car_w)
            agent.observe(at_s + TICK_S)
            self.meter_w.append(agent.telemetry.grid_w)
            self.car_w.append(agent.telemetry.car_w or 0)
        return self

    @property
    def peak_w(self):
        """The highest mean of a quarter hour."""
        return np.reshape(self.meter_w, (-1, QUARTER_S // TICK_S)).mean(axis=1).max()

    @property
    def charged_kwh(self):
        return sum(self.car_w) * TICK_S / 3_600_000

    @property
    def writes(self):
        return sum(before != after for before, after in pairwise(self.set_w))

    @property
    def pauses_s(self):
        """The length of each pause between two runs of the charger."""
        running = np.flatnonzero(self.car_w)
        return [(gap - 1) * TICK_S for gap in np.diff(running).tolist() if gap > 1]
