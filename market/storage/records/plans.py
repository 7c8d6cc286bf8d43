"""The records of hosted agents: their plans, their state in the day's session, and the live balance."""

from collections.abc import Collection, Mapping, Sequence
from typing import Final, NamedTuple

import msgspec
from sqlalchemy import bindparam, delete, insert, select

from market.agents.control.live_balance import BalanceReport, Signal
from market.agents.store import Plan
from market.households.appliances import ApplianceRun, swapped
from market.storage.records.part import RecordsPart
from market.storage.records.tables import (
    appliance_runs,
    day_plans,
    live_reports,
    live_signal,
    plans,
    put_rows,
    session_faults,
    session_memory,
)

DAY_PLANS_KEPT_S: Final = 4 * 86_400
"""Retention of day plans, s. Missed slots are caught up within a day, so no older plan is needed."""


class _DayPlan(msgspec.Struct, frozen=True):
    """A row of `day_plans` with the home's net flow; a row without a flow is a plain list."""

    plan_wh: list[int]
    flow_wh: list[int]


class SessionFault(NamedTuple):
    """A record that a home caused a session of firm trades to fail; `attempt` counts the day's sessions."""

    home: str
    day_start_s: int
    attempt: int


_encode = msgspec.json.encode
_DAY_PLAN: Final = msgspec.json.Decoder(list[int] | _DayPlan)
_IDLE: Final = _encode(Plan(from_s=-1, net_wh=[], stored_wh=[]))
"""The row of a home with nothing to plan. Such homes share the empty plan in the row of `_ALL_IDLE`."""
_ALL_IDLE: Final = ""
_HOME_PLAN: Final = select(plans).where(plans.c.home.in_([bindparam("home"), _ALL_IDLE]))
_IDLE_HOMES: Final = select(plans.c.home).where(plans.c.plan == _IDLE)
_RUNS: Final = msgspec.json.Decoder(tuple[ApplianceRun, ...])
_HOMES_RUNS: Final = select(appliance_runs).where(
    appliance_runs.c.home.in_(bindparam("homes", expanding=True))
)
_DAY_PLANS: Final = select(day_plans).where(day_plans.c.day_start_s == bindparam("day_start_s"))


class PlanRecords(RecordsPart):
    """The part of `Records` that holds hosted agents' plans, session state and the live balance.

    Attributes
    ----------
    sessions_kept : counts this object's writes of day plans; the service, their only writer, caches by it
    """

    sessions_kept = 0

    def plans(self, home: str | None = None) -> dict[str, Plan]:
        """Return the last plan of each home, or of one."""
        rows = self._database.rows(select(plans) if home is None else _HOME_PLAN, home=home)
        stored = {row.home: row.plan for row in rows}
        shared = stored.pop(_ALL_IDLE, _IDLE)
        return {
            name: msgspec.json.decode(shared if plan == _IDLE else plan, type=Plan)
            for name, plan in stored.items()
        }

    def put_plans(self, made: Mapping[str, Plan]) -> None:
        """Store homes' new plans."""
        self._put(plans, [{"home": home, "plan": _encode(plan)} for home, plan in made.items()])

    def idle_homes(self) -> set[str]:
        """Return the homes that share one empty plan."""
        return {row[0] for row in self._database.rows(_IDLE_HOMES)}

    def put_idle_plan(self, plan: Plan, *, joining: Collection[str]) -> None:
        """Store the empty plan of all `idle_homes`, and add homes to them until they get their own plan."""
        rows = [{"home": home, "plan": _IDLE} for home in joining]
        self._put(plans, [*rows, {"home": _ALL_IDLE, "plan": _encode(plan)}])

    def appliance_runs(self, homes: Collection[str]) -> dict[str, tuple[ApplianceRun, ...]]:
        """Return the last run of each appliance of some homes."""
        return {home: _RUNS.decode(runs) for home, runs in self._rows_of(homes, _HOMES_RUNS, {})}

    def swap_appliance_run(self, home: str, old: ApplianceRun | None, new: ApplianceRun | None) -> bool:
        """Replace, add or delete a run, unless another has taken the place of `old`."""
        with self._database.writing() as connection:
            row = connection.execute(_HOMES_RUNS, {"homes": [home]}).first()
            if (runs := swapped(_RUNS.decode(row.runs) if row else (), old, new)) is not None:
                put_rows(connection, appliance_runs, [{"home": home, "runs": _encode(runs)}])
        return runs is not None

    def session_faults(self) -> list[SessionFault]:
        """Return the records that releases up to 0.10.0 made of homes that let a firm session fail."""
        return list(map(SessionFault._make, self._database.rows(select(session_faults))))

    def forget_plan(self, home: str) -> None:
        """Erase the plan and the appliances' runs of a home whose agent has moved away."""
        with self._database.erasing() as connection:
            for table in (plans, appliance_runs):
                connection.execute(delete(table).where(table.c.home == home))

    def day_plans(self, day_start_s: int) -> dict[str, list[int]]:
        """Return the energy that hosted homes plan to get from neighbours in each slot of a day, Wh."""
        kept = self._day_plans(day_start_s).items()
        return {home: each if isinstance(each, list) else each.plan_wh for home, each in kept}

    def has_day_plans(self, day_start_s: int) -> bool:
        """Tell whether the hosted homes have planned a day together."""
        return bool(self._database.rows(_DAY_PLANS.limit(1), day_start_s=day_start_s))

    def day_flows(self, day_start_s: int) -> dict[str, list[int]]:
        """Return the net import that hosted homes plan in each slot of a day, Wh."""
        kept = self._day_plans(day_start_s).items()
        return {home: each.flow_wh for home, each in kept if not isinstance(each, list)}

    def _day_plans(self, day_start_s: int) -> dict[str, list[int] | _DayPlan]:
        rows = self._database.rows(_DAY_PLANS, day_start_s=day_start_s)
        return {row.home: _DAY_PLAN.decode(row.plan) for row in rows}

    def put_day_plans(
        self,
        day_start_s: int,
        made: Mapping[str, Sequence[int]],
        flows: Mapping[str, list[int]] | None = None,
    ) -> None:
        """Store the plans and flows of a day's session; delete that session's state and old plans."""
        kept = {**made, **{home: _DayPlan(list(made[home]), each) for home, each in (flows or {}).items()}}
        rows: list[dict[str, object]] = [
            {"home": home, "day_start_s": day_start_s, "plan": _encode(plan)} for home, plan in kept.items()
        ]
        with self._database.writing() as connection:
            put_rows(connection, day_plans, rows)
            connection.execute(
                delete(day_plans).where(day_plans.c.day_start_s < day_start_s - DAY_PLANS_KEPT_S)
            )
            connection.execute(delete(session_memory))
        self.sessions_kept += 1

    def session_memory(self) -> bytes | None:
        """Return the hosted homes' stored state in the running session: key, decisions and anchors."""
        return next((row.state for row in self._database.rows(select(session_memory))), None)

    def put_session_memory(self, state: bytes) -> None:
        """Store the hosted homes' session state; call this before their answers go to the ledger."""
        self._put(session_memory, [{"number": 1, "state": state}])

    def put_reports(self, told: Mapping[str, tuple[int, BalanceReport]]) -> None:
        """Store homes' live reports with their times, in one transaction."""
        rows = [{"home": home, "at_s": at_s, "report": _encode(each)} for home, (at_s, each) in told.items()]
        self._put(live_reports, rows)

    def fresh_reports(self, from_s: int) -> dict[str, tuple[int, BalanceReport]]:
        """Delete reports from before a time, and return the others with their times, by home."""
        with self._database.writing() as connection:
            connection.execute(delete(live_reports).where(live_reports.c.at_s < from_s))
            rows = connection.execute(select(live_reports))
            return {row.home: (row.at_s, msgspec.json.decode(row.report, type=BalanceReport)) for row in rows}

    def signal(self) -> Signal | None:
        """Return the newest live-balance signal; None if none is stored."""
        rows = self._database.rows(select(live_signal))
        return msgspec.json.decode(rows[0].signal, type=Signal) if rows else None

    def put_signal(self, signal: Signal | None) -> None:
        """Replace the stored live-balance signal; None deletes it."""
        with self._database.writing() as connection:
            connection.execute(delete(live_signal))
            if signal is not None:
                connection.execute(insert(live_signal), {"number": 0, "signal": _encode(signal)})
