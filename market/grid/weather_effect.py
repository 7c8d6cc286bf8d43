"""Estimate how much of the homes' extra draw during a call is explained by the weather.

Extra draw is the energy above a home's high draw. Cold and heat change the load of all homes, and clouds
reduce the solar power of homes that feed in. A single home cannot fake weather, and cannot hide more load in
it than the spread among the other homes allows. If only some homes heat with electricity, the cold is
detected from their draw during the rest of the day.
"""

import math
from collections.abc import Collection, Iterable, Mapping, Sequence
from fractions import Fraction
from statistics import median_low
from typing import Final, NamedTuple

from chaincode.services import delivery

FEWEST_WITNESSES: Final = 2
"""Minimum number of homes needed to detect weather. A single home could be a partner that takes over load."""

FENCE: Final = 3
"""Weather explains a rise of up to this many interquartile ranges above the upper quartile (Tukey's outer
fence).
"""

SMALLEST_W: Final = 100
"""Minimum import that is assumed as a home's load, W. A battery can reduce the real import to zero."""


class Rise(NamedTuple):
    """The energy that a home has drawn above its usual energy during a call.

    Attributes
    ----------
    excess_wh : how far it has drawn above its high draw
    load_wh : its usual import in the call's slots; its typical import where sun or battery cover the load
    size_wh : that load, and its usual feed-in at that time
    load_share : the rise as a share of `load_wh`, so far as clouds cannot have caused it
    feeds_in : whether its usual day has feed-in; clouds act on such homes, and hardly on the others
    """

    energy_wh: int
    excess_wh: Fraction
    load_wh: int
    size_wh: int
    load_share: Fraction
    feeds_in: bool


def rise_of(
    usual_wh: Sequence[int], high_wh: Sequence[int], metered_wh: Sequence[int], slots: slice, slot_s: int
) -> Rise:
    """Return a home's `Rise` during the `slots` of a call. The three sequences cover the whole day."""
    least_wh = delivery.energy_wh(SMALLEST_W, slot_s)
    typical_wh = max(median_low([each for each in usual_wh if each > 0] or [0]), least_wh)
    energy_wh = sum(metered_wh[slots]) - sum(usual_wh[slots])
    feeds_in = min(usual_wh) < 0
    hidden_below_wh = typical_wh if feeds_in else least_wh  # the sun or a battery covers some of the load
    load_wh = sum(each if each >= hidden_below_wh else typical_wh for each in usual_wh[slots])
    load_share = Fraction(energy_wh, load_wh)
    if feeds_in:  # for a home with solar power, only the dark hours distinguish cold from clouds
        both = zip(usual_wh, metered_wh, strict=True)
        dark = [Fraction(metered - usual, usual) for usual, metered in both if usual >= typical_wh]
        load_share = min(load_share, median_low(dark or [Fraction()]))
    return Rise(
        energy_wh=energy_wh,
        excess_wh=Fraction(sum(metered_wh[slots]) - sum(high_wh[slots])),
        load_wh=load_wh,
        size_wh=load_wh + sum(max(-each, 0) for each in usual_wh[slots]),
        load_share=load_share,
        feeds_in=feeds_in,
    )


def weather_wh(rises: Mapping[str, Rise]) -> dict[str, int]:
    """Return, for each home, how much extra draw during a call is attributed to the weather, Wh.

    First, the effect of cold is estimated from all homes together, so it also applies to a home that is the
    only one of its kind. Then homes with and without feed-in are examined separately for the rise that cold
    does not explain. Each home is allowed the median rise of its kind, scaled to its size. Weather affects
    homes unevenly, so a home that draws more than the median is excused up to the `FENCE`. An allowance that
    one home does not use is not passed on to another home.
    """
    cold = cold_fence = Fraction()
    if _is_weather(rises.values()):
        cold, cold_fence = _median_and_fence(max(each.load_share, Fraction()) for each in rises.values())
    raised_wh = {
        home: max(min(each.excess_wh, cold_fence * each.load_wh), Fraction()) for home, each in rises.items()
    }
    for feeds_in in (False, True):
        kind = {home: each for home, each in rises.items() if each.feeds_in == feeds_in}
        if not _is_weather(kind.values()):
            continue
        shared, fence = _median_and_fence(
            (each.energy_wh - cold * each.load_wh) / each.size_wh for each in kind.values()
        )
        for home, each in kind.items():
            shared_wh, fence_wh = (cold * each.load_wh + share * each.size_wh for share in (shared, fence))
            raised_wh[home] = max(raised_wh[home], shared_wh, min(each.excess_wh, fence_wh))
    return {home: math.ceil(wh) for home, wh in raised_wh.items()}


class Lasting(NamedTuple):
    """How much a home's draw outside the calls differs from its usual day, in Wh per slot.

    Attributes
    ----------
    rise_wh : the home draws at least this much more than usual in half of these slots
    fall_wh : the home draws at least this much less in a quarter of these slots, so load that it moves to
        another home for half a day counts in full
    """

    rise_wh: int
    fall_wh: int


def lasting_of(usual_wh: Sequence[int], metered_wh: Sequence[int], calls: Collection[slice]) -> Lasting:
    """Return the lasting change in a home's draw outside the `calls`. Both sequences cover the whole day."""
    changes_wh = sorted(
        metered - usual
        for slot, (usual, metered) in enumerate(zip(usual_wh, metered_wh, strict=True))
        if not any(each.start <= slot < each.stop for each in calls)
    ) or [0]
    return Lasting(max(median_low(changes_wh), 0), max(-changes_wh[(len(changes_wh) - 1) // 4], 0))


def lasting_wh(
    rises: Mapping[str, Rise], raised_wh: Mapping[str, int], lasting: Mapping[str, Lasting], slots: int
) -> dict[str, int]:
    """Return each home's allowance, in addition to `raised_wh`, for extra draw that lasts all day.

    Load that lasts all day was not shifted into the call. However, if the draw of any home has fallen all
    day, that load may have moved to the other homes, so it is subtracted from their allowances.
    """
    more_wh = {
        home: max(min(each.excess_wh, Fraction(lasting[home].rise_wh * slots)) - raised_wh[home], Fraction())
        for home, each in rises.items()
    }
    total_wh = sum(more_wh.values())
    left_wh = total_wh - slots * sum(each.fall_wh for each in lasting.values())
    return {home: math.ceil(Fraction(wh * left_wh) / total_wh) for home, wh in more_wh.items() if left_wh > 0}


def _is_weather(rises: Collection[Rise]) -> bool:
    return len(rises) >= FEWEST_WITNESSES and 2 * sum(each.excess_wh > 0 for each in rises) > len(rises)


def _median_and_fence(shares: Iterable[Fraction]) -> tuple[Fraction, Fraction]:
    ranked = sorted(shares)
    quarter = (len(ranked) - 1) // 4
    lower = ranked[quarter]
    upper = ranked[-1 - max(quarter, 1)]  # never the highest, which may be a partner
    return median_low(ranked), upper + FENCE * (upper - lower)
