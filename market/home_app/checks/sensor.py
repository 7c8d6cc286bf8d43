"""Compare the billed energy with the home's own sensor, to find a swapped meter or a bad estimate."""

from collections import Counter
from collections.abc import Sequence
from datetime import date
from typing import Final, NamedTuple

from market.agents.pairing import MarketFacts, SettledDay
from market.home_app.store import HANDED_OVER, HomeStore
from market.households.readings import Reading, Source
from market.units import WH_PER_KWH
from wattloom.messages import Message, figure, joined

COMPARED_DAYS: Final = 7
"""Number of recent bills that are compared, so that the fault ends a week after its cause."""

LEAST_S: Final = 6 * 3_600
"""A day is compared only if the sensor has seen this much of it."""

ERROR_SHARE, ERROR_W = 0.1, 50
"""The error allowed for a sensor: a share of the energy, plus a constant power, as of a current clamp."""


class Energy(NamedTuple):
    """The energy that a home has drawn and fed in, Wh."""

    drawn_wh: int
    fed_in_wh: int

    @classmethod
    def of(cls, net_wh: Sequence[int], places: Sequence[int], slot_s: int) -> "Energy":
        """Add up some slots, netted by the hour, because the sensor's history may know only whole hours."""
        hours = Counter[int]()
        for place in places:
            hours[place * slot_s // 3_600] += net_wh[place]
        return cls(sum(max(wh, 0) for wh in hours.values()), sum(max(-wh, 0) for wh in hours.values()))

    def in_words(self) -> Message:
        """Return both energies as a part of a sentence."""
        drawn, fed_in = (figure(wh / WH_PER_KWH, ".1f") for wh in self)
        return Message("%(drawn)s kWh drawn and %(fed_in)s kWh fed in", drawn=drawn, fed_in=fed_in)


Disagreements = dict[date, tuple[Energy, Energy]]
"""The billed and the measured energy, by day."""


def compare(billed_wh: Sequence[int], own: Reading, slot_s: int) -> tuple[Energy, Energy] | None:
    """Return the billed and the measured energy of the slots that the sensor has seen, if they disagree."""
    gaps = set(own.missing)
    places = [place for place in range(min(len(own.net_wh), len(billed_wh))) if place not in gaps]
    seen_s = len(places) * slot_s
    if seen_s < LEAST_S:
        return None
    billed = Energy.of(billed_wh, places, slot_s)
    measured = Energy.of(own.net_wh, places, slot_s)
    for one_wh, other_wh in zip(billed, measured, strict=True):
        if abs(one_wh - other_wh) > ERROR_SHARE * max(one_wh, other_wh) + ERROR_W * seen_s / 3_600:
            return billed, measured
    return None


def disagreements(store: HomeStore, bills: Sequence[SettledDay], facts: MarketFacts) -> Disagreements:
    """Return the recent days on which the sensor contradicts the bill. The bills are in order."""
    handed_over_s = store.note(HANDED_OVER, int) or 0
    found = {}
    for bill in bills[-COMPARED_DAYS:]:
        # Readings that the utility has handed over are no second source.
        if bill.start_s <= handed_over_s or not store.known.takes_part(bill.day):
            continue
        days = store.readings(bill.start_s, bill.start_s + 1, source=Source.LIVE)
        own = days.get(bill.start_s, {}).get(store.known.home)
        if own is not None and (energies := compare(bill.metered_wh, own, facts.slot_s)):
            found[bill.day] = energies
    return found


def sensor_fault(found: Disagreements, meter: str) -> Message:
    """Return the one fault for all days on which the sensor contradicts the bill."""
    *earlier, day = found
    billed, measured = found[day]
    also = Message("They also differ on %(days)s. ", days=joined(earlier)) if earlier else ""
    return Message(
        "your meter and your own sensor disagree: in the hours of %(day)s that the sensor has seen, you are "
        "billed for %(billed)s, but it has measured %(measured)s. %(also)sIf the sensor covers the whole "
        "home, tell your utility these figures and the number on your meter, and ask whether the readings of "
        "%(meter)s are estimated or belong to another home",
        day=day,
        billed=billed.in_words(),
        measured=measured.in_words(),
        also=also,
        meter=meter,
    )
