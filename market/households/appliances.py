"""A home's washing machine, dryer and dishwasher, and the runs that its family asks for.

An appliance is not one of the `KINDS`. It has no set point and no normal mode, so no release can reach it.
The only command that it ever gets is one start.
"""

from enum import StrEnum
from typing import Annotated, Final

import msgspec
import numpy as np
from msgspec import UNSET, Meta, UnsetType
from msgspec.structs import replace

from market.homes.checks import FloatArray
from wattloom import DAY_S
from wattloom.messages import Message, Text

MINUTES: Final = 10, 600
ENERGY_KWH: Final = 0.1, 10
"""The shortest and longest programme, and its least and most energy."""

HEATER_KW: Final = 2.2
"""The power of a usual appliance's heater. It may run at any time of a programme."""

OVER_MQTT: Final = "mqtt"

STARTING_ENTITY: Final = r"(button|input_button|switch|input_boolean|script)\.[a-z0-9_]{1,250}"
"""The IDs of the entities of Home Assistant that can start an appliance."""


class ApplianceKind(StrEnum):
    """A kind of appliance. A home has at most one of each."""

    WASHING_MACHINE = "washing_machine"
    DRYER = "dryer"
    DISHWASHER = "dishwasher"

    @property
    def label(self) -> Message:
        """Its name in a message."""
        return {
            ApplianceKind.WASHING_MACHINE: Message("washing machine"),
            ApplianceKind.DRYER: Message("dryer"),
            ApplianceKind.DISHWASHER: Message("dishwasher"),
        }[self]


class Appliance(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """An appliance with the duration and energy of its usual programme.

    Fields
    ------
    started_by : an entity of Home Assistant, or `OVER_MQTT`; empty if the family starts it
    """

    kind: ApplianceKind
    minutes: Annotated[int, Meta(ge=MINUTES[0], le=MINUTES[1])] = 120
    energy_kwh: Annotated[float, Meta(ge=ENERGY_KWH[0], le=ENERGY_KWH[1])] = 1.0
    started_by: str = ""

    @property
    def duration_s(self) -> int:
        """The length of the programme, s."""
        return 60 * self.minutes

    def load_kwh(self, start_s: int, starts: range) -> FloatArray:
        """Return its energy in each slot, (T,), if it starts at `start_s` and draws an even power."""
        begins_s = np.array(starts, dtype=np.float64)
        ends_s = np.minimum(begins_s + starts.step, start_s + self.duration_s)
        running_s: FloatArray = np.maximum(ends_s - np.maximum(begins_s, start_s), 0.0)
        return running_s * self.energy_kwh / self.duration_s

    def peak_kwh(self, start_s: int, starts: range) -> FloatArray:
        """Return its highest power in each slot, (T,), as the energy of a whole slot at that power."""
        peak_kw = max(HEATER_KW, self.energy_kwh * 3600 / self.duration_s)
        return np.where(self.load_kwh(start_s, starts) > 0, peak_kw * starts.step / 3600, 0.0)


class RunStage(StrEnum):
    """How far a run has come. Only a run that is waiting can be started, and no stage leads back to it."""

    WAITING = "waiting"
    STARTING = "starting"
    """The agent stores this stage before it sends the start."""
    STARTED = "started"
    UNKNOWN = "unknown"
    """The agent crashed or got no answer while it sent the start, or was restored from a backup."""
    ALREADY_ON = "already-on"
    """Somebody else has started the appliance, or its switch was on, so the agent sent nothing."""
    MISSED = "missed"
    """This stage is not stored, so that it also shows while no agent runs; see `ApplianceRun.as_of`."""


class ApplianceRun(msgspec.Struct, frozen=True, kw_only=True):
    """One press of "ready by". Times are Unix seconds.

    Fields
    ------
    appliance : its settings at the time of the press
    start_s : the planned, suggested or actual start; None until the agent has planned it
    problem : why it cannot be started, or why its start may have failed
    message : `problem` with its values apart, for pages
    expected_nano_per_wh : the prices that the family saw, with VAT, for each slot from that of the press on.
        A suggested start follows them. Empty if the agent starts the appliance, because it then plans again
        in each slot
    """

    appliance: Appliance
    pressed_s: int
    ready_by_s: int
    start_s: int | None = None
    stage: RunStage = RunStage.WAITING
    problem: str = ""
    expected_nano_per_wh: tuple[int, ...] = ()
    message: Message | UnsetType = UNSET

    @property
    def reason(self) -> Text:
        """The problem, in the form that a page can translate."""
        return self.problem if self.message is UNSET else self.message

    def with_problem(self, problem: Text) -> "ApplianceRun":
        """Return the run with another problem, or with none."""
        return replace(self, problem=str(problem), message=problem if isinstance(problem, Message) else UNSET)

    @property
    def latest_start_s(self) -> int:
        """The last start with which the appliance is ready in time."""
        return self.ready_by_s - self.appliance.duration_s

    @property
    def expected_start_s(self) -> int:
        """The start that forecasts assume."""
        return self.latest_start_s if self.start_s is None else self.start_s

    @property
    def end_s(self) -> int:
        """The expected end of the programme."""
        return self.expected_start_s + self.appliance.duration_s

    def awaits_start(self, at_s: int) -> bool:
        """Tell whether the agent has yet to start it. After its time it is left alone: it may be unloaded."""
        return self.stage is RunStage.WAITING and bool(self.appliance.started_by) and at_s < self.ready_by_s

    def is_recent(self, at_s: int) -> bool:
        """Tell whether it was due less than a day ago. Agent and page ignore older runs."""
        return at_s < self.ready_by_s + DAY_S

    def as_of(self, at_s: int) -> "ApplianceRun":
        """Return the run, marked as missed if its time has passed without the agent's start."""
        is_late = self.awaits_start(self.pressed_s) and not self.awaits_start(at_s)
        return replace(self, stage=RunStage.MISSED) if is_late else self

    def after_restore(self) -> "ApplianceRun":
        """Return the run as it counts in a restored backup: a start that was waiting may have been sent."""
        if not self.awaits_start(self.pressed_s):
            return self
        run = self.with_problem(Message("the agent was restored from a backup"))
        return replace(run, stage=RunStage.UNKNOWN, start_s=self.expected_start_s)

    def is_running(self, at_s: int) -> bool:
        """Tell whether the agent has started it, or is doing so, and the programme has not ended."""
        return self.stage in (RunStage.STARTING, RunStage.STARTED) and at_s < self.end_s

    @property
    def fault(self) -> Text:
        """A sentence if the run needs the family's attention; otherwise empty."""
        name = self.appliance.kind.label
        cause = Message(" (%(reason)s)", reason=self.reason) if self.problem else ""
        if self.stage is RunStage.UNKNOWN:
            return Message(
                "It is unknown whether the %(name)s has started%(cause)s. The start is not repeated; "
                "check it.",
                name=name,
                cause=cause,
            )
        if self.stage is RunStage.ALREADY_ON:
            return Message(
                "The %(name)s was not started, because it was started or switched on already; check it.",
                name=name,
            )
        if self.stage is RunStage.MISSED:
            return Message(
                "The %(name)s was not started in time%(cause)s; start it yourself.", name=name, cause=cause
            )
        if self.problem:
            return Message("The %(name)s cannot be started yet%(cause)s.", name=name, cause=cause)
        return ""

    def load_kwh(self, starts: range) -> FloatArray:
        """Return the energy that it is expected to draw in each slot, (T,)."""
        if self.stage in (RunStage.ALREADY_ON, RunStage.MISSED):
            return np.zeros(len(starts))
        return self.appliance.load_kwh(self.expected_start_s, starts)

    def peak_kwh(self, starts: range) -> FloatArray:
        """Return `Appliance.peak_kwh` for its expected start. One that somebody else started heats too."""
        if self.stage is RunStage.MISSED:
            return np.zeros(len(starts))
        return self.appliance.peak_kwh(self.expected_start_s, starts)


def swapped(
    runs: tuple[ApplianceRun, ...], old: ApplianceRun | None, new: ApplianceRun | None
) -> tuple[ApplianceRun, ...] | None:
    """Return a home's runs with `new` in the place of `old`; None if the appliance's run is no longer `old`.

    Page and agent change runs at the same time. With this comparison, neither undoes the other's change.
    """
    kinds = {each.appliance.kind for each in (old, new) if each is not None}
    if next((each for each in runs if each.appliance.kind in kinds), None) != old:
        return None
    kept = [each for each in runs if each != old] + ([] if new is None else [new])
    return tuple(sorted(kept, key=lambda each: each.appliance.kind))
