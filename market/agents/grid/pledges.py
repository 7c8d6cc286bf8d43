"""A home's part in the grid operator's events, and what that asks of its meter and its battery.

In a call the meter must stay below the baseline by the promise. Before it, the battery holds back what the
call may take. While reserve stands ready the battery sends nothing through the meter, since a call is
measured against the slot before it; only against a peak it sends what a call can spare.
"""

from collections.abc import Callable, Sequence
from enum import StrEnum
from typing import Final, NamedTuple

import msgspec
import numpy as np
import numpy.typing as npt
from msgspec.structs import replace

from chaincode.services import delivery
from chaincode.services.records import Call, GridEvent, Service
from market.agents.grid.envelopes import Envelopes
from market.agents.household import HomeBattery
from market.homes.checks import FloatArray
from market.local_time import Ints
from market.units import WH_PER_KWH

SPARE_SHARE, SPARE_W = 0.02, 25
"""Devices deliver so much more than is promised, because they and the meter count differently."""

MORE_USE: Final = 1.5
"""A promise is to be kept even if the home uses so much of what is expected."""

FILL_SHARE: Final = 0.5
"""A battery counts on this part of its power when it fills for an event."""


class Verdict(StrEnum):
    """Why an agent promises what it does."""

    NOT_WEIGHED = "not-weighed"
    ALL = "all"
    """It promises the whole opt-in."""
    DEVICES_LIMIT = "devices-limit"
    """Devices cannot safely deliver more, or only at the cost of comfort or of a limit."""
    COST_LIMIT = "cost-limit"
    """More would cost more in energy, rebate and wear than it earns."""
    NO_DEVICES = "no-devices"
    NO_BASELINE = "no-baseline"
    SKIPPED = "skipped"
    TOO_LATE = "too-late"
    """The promise became firm before the agent could change it."""


class Pledge(msgspec.Struct, frozen=True, kw_only=True):
    """A home's promise for an event, and how its agent has weighed it.

    Fields
    ------
    power_w, most_w : the promise as the ledger has it, and the most that the home may promise
    baseline_wh : in each slot of the event; empty while it is unknown, or if the home has none
    weighed_s, weighed_w : when it was weighed last, and the power that came of that
    earns_nano, costs_nano : what it earns if it is kept, and what that costs in energy, rebate and wear
    hold_wh, own_sun_wh : what the battery holds for it as the event begins, and the part that is exported
    """

    event: GridEvent
    power_w: int
    most_w: int
    baseline_wh: list[int] = []
    verdict: Verdict = Verdict.NOT_WEIGHED
    weighed_s: int = 0
    weighed_w: int = 0
    earns_nano: int = 0
    costs_nano: int = 0
    hold_wh: int = 0
    own_sun_wh: int = 0

    @property
    def is_reserve(self) -> bool:
        """Whether the home stands ready, and delivers only when it is called."""
        return self.event.terms.service is Service.RESERVE

    @property
    def slot_wh(self) -> float:
        """How far the meter is to stay below its reference in each slot of a call."""
        return (self.power_w * (1 + SPARE_SHARE) + SPARE_W) * self.event.slot_s / 3600

    @property
    def longest_s(self) -> int:
        """For how long the home delivers at most: reserve in one test and one call."""
        event = self.event
        whole_s = event.end_s - event.start_s
        return min(whole_s, self._call_s + event.slot_s) if self.is_reserve else whole_s

    def declined(self, verdict: Verdict) -> "Pledge":
        """Return it with the verdict that nothing is to be promised."""
        return replace(
            self, verdict=verdict, weighed_w=0, earns_nano=0, costs_nano=0, hold_wh=0, own_sun_wh=0
        )

    def skipped(self) -> "Pledge":
        """Return it as it is once the family has skipped the event."""
        return replace(self.declined(Verdict.SKIPPED), power_w=0)

    def ahead_s(self, at_s: int) -> int:
        """Return for how long the home may still have to deliver after a time."""
        event = self.event
        left_s = max(event.end_s - max(at_s, event.start_s), 0)
        if not self.is_reserve or not event.calls:
            return min(left_s, self.longest_s)
        made_s = sum(max(each.end_s - max(at_s, each.start_s), 0) for each in event.calls)
        return min(left_s, made_s + self._call_s * self.may_be_called)

    @property
    def may_be_called(self) -> bool:
        """Whether it is reserve whose one call has not come."""
        return self.is_reserve and all(each.is_test for each in self.event.calls)

    @property
    def _call_s(self) -> int:
        return self.event.terms.call_s // self.event.slot_s * self.event.slot_s


class Duty(NamedTuple):
    """What a home's promises ask of it in H slots, (H,) each.

    Attributes
    ----------
    most_wh : import less export; infinite outside calls
    held_wh, own_sun_wh : in the battery at the end of a slot, above its reserve, and the own sun in that
    is_ready : the battery must export nothing
    call_w, call_s : what a call after the first slot would take, and for how long; 0 unless it stands ready
    """

    most_wh: FloatArray
    held_wh: FloatArray
    own_sun_wh: FloatArray
    is_ready: npt.NDArray[np.bool_]
    call_w: float = 0.0
    call_s: int = 0

    def aims_wh(self, aims_wh: Ints, net_wh: FloatArray) -> Ints:
        """Return the exchange to plan with: a plan lets a battery export only towards such an aim."""
        kept_wh = np.where(self.is_ready, np.maximum(aims_wh, np.minimum(net_wh, 0.0)), aims_wh)
        return np.floor(np.minimum(kept_wh, self.most_wh)).astype(np.int64)

    def within(self, envelope: Envelopes) -> Envelopes:
        """Return a home's envelope with the bounds of its calls."""
        is_called = np.isfinite(self.most_wh)
        firm_wh = np.minimum(np.where(envelope.groups, envelope.upper_wh, np.inf), self.most_wh)
        upper_wh = np.where(is_called, firm_wh, envelope.upper_wh)
        return envelope._replace(upper_wh=upper_wh, groups=envelope.groups | is_called)


Metered = Callable[[int], int | None]
"""Gives a home's import less export in the slot that began at a time; None if its devices have not told."""


def duty_of(
    pledges: Sequence[Pledge],
    starts: range,
    battery: HomeBattery | None,
    net_wh: FloatArray,
    metered: Metered = lambda _start_s: None,
) -> Duty | None:
    """Return what promises ask in H slots; None if nothing. `net_wh` (H,) is expected use less sun."""
    binding = [
        each
        for each in pledges
        if each.power_w and each.baseline_wh and starts.start < each.event.end_s
        if each.event.start_s <= starts.stop
    ]
    if not binding:
        return None
    starts_s, slots = np.array(starts), len(starts)
    duty = Duty(np.full(slots, np.inf), np.zeros(slots), np.zeros(slots), np.zeros(slots, dtype=np.bool_))
    for pledge in binding:
        event = pledge.event
        for call in delivery.calls_of(pledge.event):
            for start_s, most_wh in _bounds_wh(pledge, call, starts, net_wh, metered).items():
                duty.most_wh[starts.index(start_s)] = most_wh
        if pledge.is_reserve:
            last_s = event.end_s if pledge.may_be_called else event.calls[-1].start_s
            duty.is_ready[(starts_s >= event.start_s - starts.step) & (starts_s < last_s)] = True
            if event.start_s - starts.step <= starts.start < last_s:
                call_w, call_s = (
                    pledge.slot_wh * 3600 / starts.step,
                    pledge.ahead_s(starts.start + starts.step),
                )
                duty = duty._replace(call_w=max(duty.call_w, call_w), call_s=duty.call_s + call_s)
        if battery is not None:
            held_wh, own_sun_wh = _held_wh(pledge, starts, battery, net_wh)
            duty.held_wh[:] += held_wh
            duty.own_sun_wh[:] += own_sun_wh
    return duty


def _bounds_wh(
    pledge: Pledge, call: Call, starts: range, net_wh: FloatArray, metered: Metered
) -> dict[int, float]:
    """Return the most that the meter may show in a call's slots to come; they make up for earlier ones."""
    event, slots = pledge.event, range(call.start_s, call.end_s, starts.step)
    first, before_s = (call.start_s - event.start_s) // starts.step, call.start_s - starts.step
    before_wh = int(min(net_wh[starts.index(before_s)], 0)) if before_s in starts else metered(before_s) or 0
    baseline_wh = pledge.baseline_wh[first : first + len(slots)]
    references_wh = dict(zip(slots, delivery.reference_wh(event, baseline_wh, before_wh), strict=True))
    over = [each for each in slots if each < starts.start]
    counted = {each: wh for each in over if (wh := metered(each)) is not None}
    behind_wh = sum(pledge.slot_wh - references_wh[each] + wh for each, wh in counted.items())
    owed_wh = max(pledge.slot_wh + behind_wh / max(len(slots) - len(over), 1), 0.0)
    return {each: wh - owed_wh for each, wh in references_wh.items() if each in starts}


def _held_wh(
    pledge: Pledge, starts: range, battery: HomeBattery, net_wh: FloatArray
) -> tuple[FloatArray, FloatArray]:
    """Return what a battery holds for a promise, and the own sun in that; less while it can still fill."""
    ends_s = np.array(starts) + starts.step
    shares = np.array([pledge.ahead_s(each) for each in ends_s.tolist()]) / pledge.longest_s
    fill_w = FILL_SHARE * battery.power_kw * WH_PER_KWH * battery.efficiency
    fill_wh = fill_w * np.maximum(pledge.event.start_s - ends_s, 0) / 3600
    spare_wh = np.clip(-net_wh, 0.0, fill_w * starts.step / 3600) * (ends_s <= pledge.event.start_s)
    to_come_wh = FILL_SHARE * (spare_wh.sum() - spare_wh.cumsum())
    own_sun_wh = np.maximum(pledge.own_sun_wh * shares - to_come_wh, 0.0)
    return np.maximum(pledge.hold_wh * shares - fill_wh, own_sun_wh), own_sun_wh
