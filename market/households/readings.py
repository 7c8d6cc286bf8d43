"""A home's energy in the slots of one day, and the sources that such a reading can come from."""

from collections.abc import Iterable, Mapping, Sequence
from enum import StrEnum
from operator import add, mul, sub

import msgspec
from msgspec import UNSET, UnsetType

from market.households.household import Household
from market.meter_files.curves.quality import Quality


class Source(StrEnum):
    """The origin of a reading: live telemetry, the billed meters, a simulation, an estimate or a bill."""

    LIVE = "live"
    METER = "meter"
    FEED_IN_METER = "feed-in-meter"
    ALONE = "alone"
    """The same home without a community, simulated."""
    ESTIMATE = "estimate"
    """The market's estimate for a silent meter."""
    FEED_IN_ESTIMATE = "feed-in-estimate"
    BILLED = "billed"
    """The energy of a day's bill that a peak charge prices. It is stored only under such a charge."""
    HELD = "held"
    """A meter's values that its home's connection cannot have carried, while they wait for a clerk."""
    REFUSED = "refused"
    """Held values that a clerk has refused. They are kept so that a repeated delivery is not held again."""
    SPREAD = "spread"
    """A meter's longer intervals, spread evenly over the market's slots, until a clerk accepts them."""


class Reading(msgspec.Struct, frozen=True, kw_only=True):
    """One home's energy in the slots of a day so far, whole Wh.

    Fields
    ------
    net_wh : import less export at the connection
    load_wh, sun_wh : consumption and possible solar generation, if the home's devices report them
    steered_wh : the part of `load_wh` that car and heat pump took; the list ends when the home no longer has
        either device
    heat_pump_wh : the heat pump's part of `steered_wh`
    stored_wh, car_wh, indoor_c : its `DeviceState` at the end of each slot
    is_cooling : whether the heat pump was in cooling mode; the list ends with the last slot in which it was
    outdoor_c : the weather, where a heat pump needs it
    quality : `Quality` of each slot; devices report it only for a day with missing slots
    two_way_wh : the smaller of a meter's import and export, which `net_wh` cancels; unset if always zero
    """

    net_wh: list[int]
    load_wh: list[int] = []
    sun_wh: list[int] = []
    stored_wh: list[int] = []
    steered_wh: list[int] = []
    car_wh: list[int] = []
    heat_pump_wh: list[int] = []
    indoor_c: list[float] = []
    outdoor_c: list[float] = []
    quality: list[int] = []
    is_cooling: list[bool] = []
    two_way_wh: list[int] | UnsetType = UNSET

    @classmethod
    def of_meter(cls, net_wh: Iterable[int], quality: Iterable[int], two_way_wh: Iterable[int]) -> "Reading":
        """Return a meter's reading. Without two-way energy, it equals one that has only net energy."""
        both_wh = list(two_way_wh)
        return cls(net_wh=list(net_wh), quality=list(quality), two_way_wh=both_wh if any(both_wh) else UNSET)

    @property
    def two_way_or_zero_wh(self) -> list[int]:
        """`two_way_wh`, with a zero for each slot if it is unset."""
        return self.two_way_wh or [0] * len(self.net_wh)

    @property
    def unsteered_wh(self) -> list[int]:
        """The load of each slot without car and heat pump, Wh; load forecasts are made from it."""
        return [*map(sub, self.load_wh, self.steered_wh), *self.load_wh[len(self.steered_wh) :]]

    @property
    def battery_wh(self) -> list[int]:
        """The energy charged into the battery in each slot, Wh. Negative values mean discharging."""
        return [*map(add, map(sub, self.net_wh, self.load_wh), self.sun_wh)]

    @property
    def missing(self) -> list[int]:
        """The indices of the slots without data; their values are only placeholders."""
        return [place for place, mark in enumerate(self.quality) if mark == Quality.MISSING]

    @property
    def is_estimated(self) -> bool:
        """Whether any slot is an estimate: by the market's rule, the grid operator or the home itself."""
        return Quality.ESTIMATED in self.quality

    def only(self, stays: Sequence[bool]) -> "Reading":
        """Return a meter's reading in which the slots where `stays` is false are marked as missing."""
        marks = self.quality or [Quality.ESTIMATED] * len(self.net_wh)
        net_wh, quality = (list(map(mul, row, stays)) for row in (self.net_wh, marks))
        return Reading.of_meter(net_wh, quality, map(mul, self.two_way_wh or (), stays))

    def improved_by(self, other: "Reading") -> "Reading":
        """Merge two readings slot by slot, taking `other` where its quality is equal or better.

        If their lengths differ, `other` is returned.
        """
        if len(other.net_wh) != len(self.net_wh):
            return other
        is_replaced = [theirs >= ours for ours, theirs in zip(self.quality, other.quality, strict=True)]

        def merge(ours: list[int], theirs: list[int]) -> list[int]:
            return [new if wins else old for wins, old, new in zip(is_replaced, ours, theirs, strict=True)]

        has_two_way = self.two_way_wh or other.two_way_wh
        two_way_wh = merge(self.two_way_or_zero_wh, other.two_way_or_zero_wh) if has_two_way else []
        return Reading.of_meter(
            merge(self.net_wh, other.net_wh), merge(self.quality, other.quality), two_way_wh
        )


def metered(
    household: Household, drawn: Mapping[str, Reading], fed_in: Mapping[str, Reading], slots: range
) -> Reading:
    """Return a home's net reading of a day: its main meter, plus its feed-in meter while it has one."""
    first = whole_day(drawn.get(household.home), len(slots))
    periods = [each for each in household.meters_between(slots.start, slots.stop) if each.feed_in]
    if not periods:
        return first
    second = whole_day(fed_in.get(household.home), len(slots))
    is_there = [any(each.start_s <= at_s < each.end_s for each in periods) for at_s in slots]
    quality = [mark if has else Quality.MEASURED for mark, has in zip(second.quality, is_there, strict=True)]
    net_wh = [wh * has for wh, has in zip(second.net_wh, is_there, strict=True)]
    return _sum(first, Reading(net_wh=net_wh, quality=quality))


def whole_day(reading: Reading | None, slots: int) -> Reading:
    """Return a reading with a quality for every slot.

    If `reading` is None or has another length, all slots are marked as missing.

    Telemetry, which states no quality, counts as an estimate.
    """
    if reading is None or len(reading.net_wh) != slots:
        return Reading(net_wh=[0] * slots, quality=[Quality.MISSING] * slots)
    quality = reading.quality or [Quality.ESTIMATED] * slots
    return Reading(net_wh=reading.net_wh, quality=quality, two_way_wh=reading.two_way_wh)


def _sum(drawn: Reading, fed_in: Reading) -> Reading:
    """Return the sum of a home's two meters, with the worse quality of the two."""
    slots = zip(drawn.net_wh, fed_in.net_wh, strict=True)
    cancelled_wh = [max(min(drawn_wh, -fed_in_wh), 0) for drawn_wh, fed_in_wh in slots]
    return Reading.of_meter(
        net_wh=[sum(both) for both in zip(drawn.net_wh, fed_in.net_wh, strict=True)],
        quality=[min(both) for both in zip(drawn.quality, fed_in.quality, strict=True)],
        two_way_wh=map(add, drawn.two_way_or_zero_wh, cancelled_wh),
    )
