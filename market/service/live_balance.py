"""The live balance of a running market: hosted agents, agents at home, and the meter at the transformer.

The portal is another process. It leaves the reports of agents at home in the records, and finds the signal
there; each is overwritten by the next, and deleted when it is stale.
"""

import threading
from collections.abc import Sequence
from concurrent.futures import Future, wait
from datetime import date
from functools import partial
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from chaincode.transactive.grid_records import ALL, DayLimits
from market.agents.agent import Agent
from market.agents.control.balance_history import BalanceHistory, DayFlow
from market.agents.control.live_balance import FRESH_S, BalanceAggregator, MeteredLimit, Signal
from market.agents.grid.envelopes import envelopes_of
from market.agents.main_loop import signal_in
from market.agents.ports import DeviceError, Devices
from market.households.household import Household
from market.local_time import SlotCalendar
from market.service.transformer_checks import TransformerChecks
from market.storage.records import Records
from market.storage.settings import MarketSettings
from wattloom.health import Part, State
from wattloom.supervision import Supervisor, Task

TRANSFORMER: Final = Household(home="grid.transformer", meter="transformer", connection_kw=1_000)
"""A pseudo-household without devices that represents the transformer's meter; no home can have its name."""

UNLIMITED_W: Final = 1e12
"""A large number that stands for no limit; infinity times a meter's weight of zero would give NaN."""

METER_WITHIN_S: Final = 30
"""Timeout for one reading of the meter, s. A link's own timeouts do not catch a server that answers one byte
at a time.
"""

METERING: Final = Task(
    Part.MARKET,
    "transformer",
    "Homes that follow the live balance: it lacks the homes that do not report.",
    "See that the meter under [transformer] in market.toml runs, can be reached, and shows the true power.",
    does="the transformer's meter is read",
    fails_as=State.WARNING,
)


def open_transformer(settings: MarketSettings, folder: Path) -> Devices | None:
    """Open the transformer's meter read-only, if the settings name one. May raise `DeviceError`."""
    if settings.transformer is None:
        return None
    from market.devices.opening import open_devices

    return open_devices(settings.transformer, TRANSFORMER, folder=folder, zone=settings.zone, dry_run=True)


class LiveBalance:
    """Computes the community's power balance in each tick, as the signal that agents follow.

    Attributes
    ----------
    meter : the transformer's meter; without one, the balance is computed from homes' reports alone
    pauses : the times at which there is no signal, as ranges of Unix seconds
    """

    def __init__(
        self, records: Records, tasks: Supervisor | None = None, calendar: SlotCalendar | None = None
    ) -> None:
        self.meter: Devices | None = None
        self.pauses: Sequence[range] = ()
        self._records = records
        self._balance = BalanceAggregator()
        self._at_home: dict[str, Household] = {}
        self._groups: dict[str, int] = {}
        self._may_have_rows = True
        self._tasks = tasks or Supervisor()
        self._reading: Future[float] | None = None
        self._checks = TransformerChecks(records, calendar)
        self._history: BalanceHistory | None = None
        if calendar is not None:
            self._history = BalanceHistory(calendar, partial(_billed_flows, records, calendar))

    def use_meter(self, meter: Devices | None, folder: Path) -> None:
        """Use a meter at the transformer. It is ignored while a file in `folder` marks its sign as wrong."""
        self.meter = meter
        self._checks.remember_in(folder)

    def expect(self, homes: Sequence[Household]) -> None:
        """Set the market's homes; reports are accepted from those that run their own agent."""
        self._at_home = {each.home: each for each in homes if not each.is_hosted}
        self._checks.expect(homes)

    @property
    def needs_limits(self) -> bool:
        """Whether the grid's limits matter here. Hosted agents get their groups from the market anyway."""
        return bool(self._at_home) or self.meter is not None

    def set_limits(self, day: DayLimits, organisation: str, slots: range, place: int) -> None:
        """Set the grid limits for one slot of a day: each home's groups, and the limit on all homes."""
        names = list(self._at_home)
        groups = envelopes_of(day, [f"{organisation}.{each}" for each in names], {}, len(slots)).groups
        self._groups = dict(zip(names, groups[:, place].tolist(), strict=True))
        self._balance.limit = _limit_of_all(day, place, slots.step, trusts_plan=not names)

    def signal(self, agents: Sequence[Agent], at_s: int) -> Signal | None:
        """Compute the signal, and store it for agents at home; this is a `SignalOf`."""
        uses_records = bool(self._at_home) or self._may_have_rows
        if uses_records:
            reports = self._records.fresh_reports(at_s - FRESH_S)
            self._may_have_rows = bool(reports)
            for home, (reported_s, report) in reports.items():
                if known := self._at_home.get(home):
                    is_member = report.room is not None and report.room.groups == self._groups.get(home)
                    checked = report if is_member else replace(report, room=None)
                    self._balance.tell(home, checked, at_s=reported_s, connection_kw=known.connection_kw)
        if self._history is not None:
            self._balance.usual = self._history.at(at_s)
        is_paused = any(at_s in each for each in self.pauses)
        signal = None if is_paused else signal_in(self._balance, agents, at_s)
        if self.meter is not None:
            with self._tasks.attempt(METERING):
                grid_w = self._read(self.meter, at_s)
                self._checks.check(grid_w, at_s)
                # Without a signal no agent responds to the correction, which would then grow without limit.
                if signal is not None:
                    self._balance.meter(grid_w, at_s=at_s)
            signal = None if is_paused else self._balance.signal(at_s)
        if uses_records:
            self._records.put_signal(signal if self._may_have_rows else None)
        return signal

    def close(self) -> None:
        """Close the link to the meter, unless a reading is hanging, because closing would then block."""
        if self.meter is not None and not self._is_reading():
            self.meter.close()

    def _is_reading(self) -> bool:
        return self._reading is not None and not self._reading.done()

    def _read(self, meter: Devices, at_s: int) -> float:
        """Read the meter's power, W. A reading that hangs is abandoned, because all homes wait for it."""
        reading = Future[float]()

        def read() -> None:
            try:
                reading.set_result(meter.read(at_s).grid_w)
            except Exception as error:  # noqa: BLE001 - re-raised by `result`
                reading.set_exception(error)

        if not self._is_reading():
            self._reading = reading
            threading.Thread(target=read, name=METERING.name, daemon=True).start()
            if wait([reading], METER_WITHIN_S).done:
                return reading.result()
        raise DeviceError("a reading has not ended within %(seconds)s seconds", seconds=METER_WITHIN_S)


def _billed_flows(records: Records, calendar: SlotCalendar, days: Sequence[date]) -> list[DayFlow]:
    """Return the community's flows on those of some consecutive days that are billed."""
    known = records.community_days(calendar.slots_of(days[0]).start)
    last_s = calendar.slots_of(days[-1]).start
    return [day.flow for start_s, day in known.items() if start_s <= last_s and day.flow is not None]


def _limit_of_all(day: DayLimits, place: int, slot_s: int, *, trusts_plan: bool) -> MeteredLimit | None:
    """Return the limit on all homes together in a slot: the grid's limit, or else their planned peak.

    The planned peak is used only with `trusts_plan`, because a single agent at home can lower it by far more
    than its own connection, and no meter would show that.
    """
    for number, group in enumerate(day.groups):
        limits, plan = group.limits, group.plan
        if limits.group != ALL:
            continue
        both_wh = limits.export_wh[place], limits.import_wh[place]
        if both_wh != (None, None):
            export_w, import_w = (UNLIMITED_W if each is None else each * 3600 / slot_s for each in both_wh)
            return MeteredLimit(1 << number, -export_w, import_w)
        if trusts_plan and plan is not None and plan.peak_wh is not None and plan.size == limits.size:
            return MeteredLimit(0, -UNLIMITED_W, max(plan.peak_wh, plan.flow_wh[place]) * 3600 / slot_s)
    return None
