"""The live balance of a running market: hosted agents, agents at home, and the meter at the transformer.

The portal is another process. It leaves the reports of agents at home in the records, and finds the signal
there; each is overwritten by the next, and deleted when it is stale.
"""

from collections.abc import Sequence
from pathlib import Path
from typing import Final

from market.agents.agent import Agent
from market.agents.batch import signal_in
from market.agents.control.balance import FRESH_S, BalanceAggregator, Signal
from market.agents.household import Household
from market.agents.ports import Devices
from market.town.records import Records
from market.town.settings import MarketSettings
from wattloom.health import Part, State
from wattloom.supervision import Supervisor, Task

TRANSFORMER: Final = Household(home="grid.transformer", meter="transformer", connection_kw=1_000)
"""The meter is read as a home without devices, under a name that no home can have."""

METERING: Final = Task(
    Part.MARKET,
    "transformer",
    "Homes that follow the live balance: it lacks the homes that do not report.",
    "See that the meter under [transformer] in market.toml runs and can be reached.",
    does="the transformer's meter is read",
    fails_as=State.WARNING,
)


def open_transformer(settings: MarketSettings, folder: Path) -> Devices | None:
    """Open the transformer's meter read-only, if the settings name one; raise `DeviceError`."""
    if settings.transformer is None:
        return None
    from market.devices.opening import open_devices

    return open_devices(settings.transformer, TRANSFORMER, folder=folder, zone=settings.zone, dry_run=True)


class LiveBalance:
    """Computes the community's power balance in each tick, as the signal that agents follow.

    Attributes
    ----------
    meter : the transformer's meter; without one, the balance is computed from homes' reports alone
    """

    def __init__(self, records: Records, tasks: Supervisor | None = None) -> None:
        self.meter: Devices | None = None
        self._records, self._balance = records, BalanceAggregator()
        self._at_home: dict[str, Household] = {}
        self._may_have_rows, self._tasks = True, tasks or Supervisor()

    def expect(self, homes: Sequence[Household]) -> None:
        """Set the homes whose reports are accepted: those of `homes` that run their own agent."""
        self._at_home = {each.home: each for each in homes if not each.is_hosted}

    def signal(self, agents: Sequence[Agent], at_s: int) -> Signal | None:
        """Compute the signal, and store it for agents at home; this is a `SignalOf`."""
        uses_records = bool(self._at_home) or self._may_have_rows
        if uses_records:
            reports = self._records.fresh_reports(at_s - FRESH_S)
            self._may_have_rows = bool(reports)
            for home, (reported_s, report) in reports.items():
                if known := self._at_home.get(home):
                    self._balance.tell(home, report, at_s=reported_s, connection_kw=known.connection_kw)
        signal = signal_in(self._balance, agents, at_s)
        if self.meter is not None:
            with self._tasks.attempt(METERING):
                self._balance.meter(self.meter.read(at_s).grid_w, at_s=at_s)
            signal = self._balance.signal(at_s)
        if uses_records:
            self._records.put_signal(signal if self._may_have_rows else None)
        return signal

    def close(self) -> None:
        """Close the link to the meter."""
        if self.meter is not None:
            self.meter.close()
