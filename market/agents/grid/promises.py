"""A home's promises for the grid operator's events, and the constraints they put on meter and battery.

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
from market.homes.checks import FloatArray
from market.households.household import HomeBattery
from market.local_time import Ints
from market.units import WH_PER_KWH

SPARE_SHARE, SPARE_W = 0.02, 25
"""Margin delivered on top of a promise, because the devices and the meter measure differently."""

MORE_USE: Final = 1.5
"""Safety factor on the load forecast: a promise must hold even at this multiple of the expected load."""

FILL_SHARE: Final = 0.5
"""Share of its power at which a battery is assumed to charge for an event."""


class PromiseVerdict(StrEnum):
    """The reason for the power that an agent promises."""

    NOT_WEIGHED = "not-weighed"
    ALL = "all"
    """The agent promises the home's whole opt-in, or all that the event takes."""
    DEVICES_LIMIT = "devices-limit"
    """Devices cannot safely deliver more, or only at the cost of comfort or of a limit."""
    COST_LIMIT = "cost-limit"
    """More would cost more in energy, rebate and wear than it earns."""
    NO_DEVICES = "no-devices"
    NO_BASELINE = "no-baseline"
    SKIPPED = "skipped"
    TOO_LATE = "too-late"
    """The promise became firm (its gate closed) before the agent could change it."""


class AgentPromise(msgspec.Struct, frozen=True, kw_only=True):
    """A home's promise for an event, with its agent's evaluation. A stored `Plan` has these as `pledges`.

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
    verdict: PromiseVerdict = PromiseVerdict.NOT_WEIGHED
    weighed_s: int = 0
    weighed_w: int = 0
    earns_nano: int = 0
    costs_nano: int = 0
    hold_wh: int = 0
    own_sun_wh: int = 0

    @property
    def is_reserve(self) -> bool:
        """Whether the event is for reserve: the home stands by, and delivers only when it is called."""
        return self.event.terms.service is Service.RESERVE

    @property
    def slot_wh(self) -> float:
        """The reduction below the reference that each slot of a call needs, Wh, with a safety margin."""
        return (self.power_w * (1 + SPARE_SHARE) + SPARE_W) * self.event.slot_s / 3600

    @property
    def longest_s(self) -> int:
        """The longest time for which the home must deliver, s. For reserve that is one test and one call."""
        event = self.event
        whole_s = event.end_s - event.start_s
        return min(whole_s, self._call_s + event.slot_s) if self.is_reserve else whole_s

    def declined(self, verdict: PromiseVerdict) -> "AgentPromise":
        """Return a copy whose weighed power is zero, for the reason `verdict`."""
        return replace(
            self, verdict=verdict, weighed_w=0, earns_nano=0, costs_nano=0, hold_wh=0, own_sun_wh=0
        )

    def skipped(self) -> "AgentPromise":
        """Return a copy for an event that the family has skipped."""
        return replace(self.declined(PromiseVerdict.SKIPPED), power_w=0)

    def ahead_s(self, at_s: int) -> int:
        """Return the longest time, s, for which the home may still have to deliver after `at_s`."""
        event = self.event
        left_s = max(event.end_s - max(at_s, event.start_s), 0)
        if not self.is_reserve or not event.calls:
            return min(left_s, self.longest_s)
        made_s = sum(max(each.end_s - max(at_s, each.start_s), 0) for each in event.calls)
        return min(left_s, made_s + self._call_s * self.may_be_called)

    @property
    def may_be_called(self) -> bool:
        """Whether this is a reserve whose single call has not come yet."""
        return self.is_reserve and all(each.is_test for each in self.event.calls)

    @property
    def _call_s(self) -> int:
        return self.event.terms.call_s // self.event.slot_s * self.event.slot_s


class Obligation(NamedTuple):
    """The constraints that a home's promises put on H slots, (H,) each.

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
        """Return the planned exchange with neighbours, Wh, adjusted for calls and standby.

        A battery exports no more than this exchange asks for.
        """
        kept_wh = np.where(self.is_ready, np.maximum(aims_wh, np.minimum(net_wh, 0.0)), aims_wh)
        return np.floor(np.minimum(kept_wh, self.most_wh)).astype(np.int64)

    def within(self, envelope: Envelopes) -> Envelopes:
        """Return a home's envelope, with the upper bound tightened to `most_wh` in the slots of calls."""
        is_called = np.isfinite(self.most_wh)
        firm_wh = np.minimum(np.where(envelope.groups, envelope.upper_wh, np.inf), self.most_wh)
        upper_wh = np.where(is_called, firm_wh, envelope.upper_wh)
        return envelope._replace(upper_wh=upper_wh, groups=envelope.groups | is_called)

    def in_session(self, net_wh: FloatArray) -> Envelopes:
        """Return the bounds on the meter in a session, whose trades are not known yet.

        They do what `within` and `aims_wh` do in a home's own plan. `net_wh` (H,) is load less sun.
        """
        is_waiting = self.is_ready & np.isinf(self.most_wh)
        lower_wh = np.where(is_waiting, np.minimum(net_wh, 0.0), -np.inf)
        return self.within(Envelopes(lower_wh, np.full_like(lower_wh, np.inf), is_waiting.astype(np.int64)))


Metered = Callable[[int], int | None]
"""Returns a home's net import in the slot that began at a time, Wh; None if telemetry is missing."""


def obligation_of(
    promises: Sequence[AgentPromise],
    starts: range,
    battery: HomeBattery | None,
    net_wh: FloatArray,
    metered: Metered = lambda _start_s: None,
) -> Obligation | None:
    """Return the obligation from promises in H slots, or None. `net_wh` (H,) is the net load forecast."""
    binding = [
        each
        for each in promises
        if each.power_w and each.baseline_wh and starts.start < each.event.end_s
        if each.event.start_s <= starts.stop
    ]
    if not binding:
        return None
    starts_s = np.array(starts)
    slots = len(starts)
    obligation = Obligation(
        np.full(slots, np.inf), np.zeros(slots), np.zeros(slots), np.zeros(slots, dtype=np.bool_)
    )
    for promise in binding:
        event = promise.event
        for call in delivery.calls_of(promise.event):
            for start_s, most_wh in _bounds_wh(promise, call, starts, net_wh, metered).items():
                obligation.most_wh[starts.index(start_s)] = most_wh
        if promise.is_reserve:
            last_s = event.end_s if promise.may_be_called else event.calls[-1].start_s
            obligation.is_ready[(starts_s >= event.start_s - starts.step) & (starts_s < last_s)] = True
            if event.start_s - starts.step <= starts.start < last_s:
                call_w = promise.slot_wh * 3600 / starts.step
                call_s = promise.ahead_s(starts.start + starts.step)
                obligation = obligation._replace(
                    call_w=max(obligation.call_w, call_w), call_s=obligation.call_s + call_s
                )
        if battery is not None:
            held_wh, own_sun_wh = _held_wh(promise, starts, battery, net_wh)
            obligation.held_wh[:] += held_wh
            obligation.own_sun_wh[:] += own_sun_wh
    return obligation


def _bounds_wh(
    promise: AgentPromise, call: Call, starts: range, net_wh: FloatArray, metered: Metered
) -> dict[int, float]:
    """Return the highest net import in each remaining slot of a call, making up for earlier shortfalls."""
    event = promise.event
    slots = range(call.start_s, call.end_s, starts.step)
    first, before_s = (call.start_s - event.start_s) // starts.step, call.start_s - starts.step
    before_wh = int(min(net_wh[starts.index(before_s)], 0)) if before_s in starts else metered(before_s) or 0
    baseline_wh = promise.baseline_wh[first : first + len(slots)]
    references_wh = dict(zip(slots, delivery.reference_wh(event, baseline_wh, before_wh), strict=True))
    over = [each for each in slots if each < starts.start]
    counted = {each: wh for each in over if (wh := metered(each)) is not None}
    behind_wh = sum(promise.slot_wh - references_wh[each] + wh for each, wh in counted.items())
    owed_wh = max(promise.slot_wh + behind_wh / max(len(slots) - len(over), 1), 0.0)
    return {each: wh - owed_wh for each, wh in references_wh.items() if each in starts}


def _held_wh(
    promise: AgentPromise, starts: range, battery: HomeBattery, net_wh: FloatArray
) -> tuple[FloatArray, FloatArray]:
    """Return the energy that a battery must hold for a promise in each slot, and the solar part of it, Wh."""
    ends_s = np.array(starts) + starts.step
    shares = np.array([promise.ahead_s(each) for each in ends_s.tolist()]) / promise.longest_s
    fill_w = FILL_SHARE * battery.power_kw * WH_PER_KWH * battery.efficiency
    fill_wh = fill_w * np.maximum(promise.event.start_s - ends_s, 0) / 3600
    spare_wh = np.clip(-net_wh, 0.0, fill_w * starts.step / 3600) * (ends_s <= promise.event.start_s)
    to_come_wh = FILL_SHARE * (spare_wh.sum() - spare_wh.cumsum())
    own_sun_wh = np.maximum(promise.own_sun_wh * shares - to_come_wh, 0.0)
    return np.maximum(promise.hold_wh * shares - fill_wh, own_sun_wh), own_sun_wh
