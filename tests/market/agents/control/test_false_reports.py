"""Homes that lie to the live balance, beside honest batteries that follow it with the product's control."""

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from market.agents.control.live_balance import BalanceAggregator, BalanceReport, MeteredLimit, Room
from market.agents.control.set_points import report_of, set_points
from market.agents.control.targets import Levels, PowerBounds
from market.agents.ports import Telemetry
from tests.market.agents.control.support import WILLING

KEEP = Levels(0.0, 20_000.0)
UNWILLING = replace(
    WILLING, battery=replace(WILLING.battery, buying=KEEP, feeding_in=KEEP, taking=KEEP, giving=KEEP)
)
"""Neither charging nor discharging pays, so such a home offers nothing."""

WORST = BalanceReport(
    draw_w=14_000, room=Room(groups=1, lower_w=-14_000, upper_w=-14_000, lowest_w=14_000, highest_w=14_000)
)


def street(homes, load_w, *, upper_w=None, lower_w=-9_000, groups=1, targets=UNWILLING):
    bounds = None if upper_w is None else PowerBounds(lower_w=lower_w, upper_w=upper_w, groups=groups)
    return [(replace(targets, bounds=bounds), load_w)] * homes


def batteries_w(homes, lies, *, connection_kw=14, limit=None, metered_min=0, unreported_w=0):
    """Return each honest battery's power at the end; the liars really draw nothing."""
    balance, powers_w = BalanceAggregator(), [0.0] * len(homes)
    balance.limit = limit
    for at_s in range(0, 60 * metered_min + 1, 120):
        seen = [
            Telemetry(at_s=at_s, grid_w=load_w + now_w, battery_w=now_w, stored_wh=10_000.0)
            for (_, load_w), now_w in zip(homes, powers_w, strict=True)
        ]
        for number, ((targets, _), each) in enumerate(zip(homes, seen, strict=True)):
            balance.tell(str(number), report_of(targets, each), at_s=at_s, connection_kw=14)
        for number, lie in enumerate(lies):
            balance.tell(f"liar{number}", lie, at_s=at_s, connection_kw=connection_kw)
        if metered_min:
            balance.meter(sum(each.grid_w for each in seen) + unreported_w, at_s=at_s)
        signal = balance.signal(at_s)
        for number, ((targets, load_w), each) in enumerate(zip(homes, seen, strict=True)):
            asked_w = set_points(targets, each, signal, until_s=at_s + 120).battery_w
            powers_w[number] = min(max(-load_w, -2_500), 2_500) if asked_w is None else asked_w
    return powers_w


POWERS = st.sampled_from([-2e6, 0.0, 2e6]) | st.floats(-15_000, 15_000)
ROOMS = st.builds(
    Room, groups=st.integers(0, 2), lower_w=POWERS, upper_w=POWERS, lowest_w=POWERS, highest_w=POWERS
)
LIES = st.builds(
    BalanceReport, draw_w=POWERS, less_w=POWERS.map(abs), more_w=POWERS.map(abs), room=st.none() | ROOMS
)
STREETS = st.builds(
    street,
    st.integers(3, 6),
    st.integers(-4_000, 4_000),
    upper_w=st.none() | st.integers(0, 3_000),
    lower_w=st.integers(-3_000, 0),
    groups=st.integers(0, 2),
    targets=st.sampled_from([WILLING, UNWILLING]),
)


@settings(max_examples=60)
@given(st.lists(STREETS, min_size=1, max_size=3), st.lists(LIES, min_size=1, max_size=2), st.integers(1, 5))
@example([street(30, 2_000, upper_w=2_000)], [WORST], 14)
@example([street(9, 0, upper_w=0), street(9, 0, targets=WILLING)], [WORST], 14)
def test_liars_move_their_neighbours_batteries_by_no_more_than_their_connections(streets, lies, kw):
    homes = [home for each in streets for home in each]
    honest_w, lied_w = (sum(batteries_w(homes, each, connection_kw=kw)) for each in ([], lies))
    rounding_w = 21 * len(homes)  # a set point this near to the inverter's own choice is not sent
    assert abs(lied_w - honest_w) <= 1_000 * kw * len(lies) + rounding_w


@pytest.mark.parametrize(
    ("load_w", "lie"),
    [
        (2_000, WORST),
        (2_000, replace(WORST, draw_w=0)),
        (3_000, BalanceReport(draw_w=-14_000, room=replace(WORST.room, upper_w=14_000))),
        (3_000, BalanceReport(draw_w=0, room=replace(WORST.room, upper_w=0, lowest_w=-14_000))),
    ],
    ids=["draw and envelope", "envelope", "unused envelope", "range"],
)
def test_the_transformers_meter_cancels_a_steady_lie_about_a_limit_on_all_homes(load_w, lie):
    homes, limit = street(12, load_w, upper_w=2_000), MeteredLimit(1, -100_000, 24_000)
    needed_w = 24_000 - 12 * load_w
    assert abs(sum(batteries_w(homes, [lie], limit=limit)) - needed_w) > 3_000
    assert sum(batteries_w(homes, [lie], limit=limit, metered_min=80)) == pytest.approx(needed_w, abs=300)


def test_with_a_meter_the_pool_keeps_a_limit_on_all_homes_also_for_those_that_do_not_report():
    homes, limit = street(4, -2_000, upper_w=9_000, lower_w=-2_000), MeteredLimit(1, -10_000, 45_000)
    charged_w = batteries_w(homes, [], limit=limit, metered_min=60, unreported_w=-5_000)
    assert sum(charged_w) == pytest.approx(3_000, abs=100)


def test_a_meter_at_the_transformer_takes_no_relief_from_a_feeder():
    homes, limit = street(4, 3_000, upper_w=2_000, groups=3), MeteredLimit(1, -100_000, 100_000)
    given_w = batteries_w(homes, [], limit=limit, metered_min=60, unreported_w=-20_000)
    assert sum(given_w) == pytest.approx(-4_000, abs=100)


def most_moved_w(homes, lies, *, limit=None, every_s=15):
    """Return how far a liar of 14 kW moves all batteries at most; `lies` has minutes and a report or None."""
    steps = [lie for minutes, lie in lies for _ in range(60 * minutes // every_s)]
    sums_w = []
    for told in ([None] * len(steps), steps):
        balance, powers_w = BalanceAggregator(), [0.0] * len(homes)
        balance.limit = limit
        sums_w.append([])
        for step, lie in enumerate(told):
            at_s, seen = step * every_s, []
            for number, ((targets, load_w), now_w) in enumerate(zip(homes, powers_w, strict=True)):
                seen.append(Telemetry(at_s=at_s, grid_w=load_w + now_w, battery_w=now_w, stored_wh=10_000.0))
                balance.tell(str(number), report_of(targets, seen[-1]), at_s=at_s, connection_kw=14)
            if lie is None:
                balance.forget("liar")
            else:
                balance.tell("liar", lie, at_s=at_s, connection_kw=14)
            balance.meter(sum(each.grid_w for each in seen), at_s=at_s)
            signal = balance.signal(at_s)
            for number, ((targets, load_w), each) in enumerate(zip(homes, seen, strict=True)):
                asked_w = set_points(targets, each, signal, until_s=at_s + 120).battery_w
                powers_w[number] = min(max(-load_w, -2_500), 2_500) if asked_w is None else asked_w
            sums_w[-1].append(sum(powers_w))
    return max(abs(lied_w - honest_w) for honest_w, lied_w in zip(*sums_w, strict=True))


DRAWS, FEEDS = BalanceReport(draw_w=14_000), BalanceReport(draw_w=-14_000)
FREE, POOLED = street(14, 0, targets=WILLING), street(14, 2_000, upper_w=2_000)
ON_ALL = MeteredLimit(1, -100_000, 28_000)


@pytest.mark.parametrize("every_s", [15, 30])
@pytest.mark.parametrize(
    ("homes", "lies", "limit"),
    [
        (FREE, [(20, FEEDS), (10, DRAWS), (2, FEEDS), (2, DRAWS)], None),
        (FREE, [(20, DRAWS), (1, None), (5, FEEDS)], None),
        (POOLED, [(20, replace(WORST, draw_w=-14_000)), (5, WORST)], ON_ALL),
        (POOLED, [(5, FEEDS), (5, WORST)], ON_ALL),
        (POOLED + FREE, [(20, FEEDS), (5, WORST)], None),
    ],
    ids=["flips", "pauses", "under a limit", "with a new meter", "on a feeder"],
)
def test_with_a_meter_a_changing_lie_moves_no_more_than_its_connection(homes, lies, limit, every_s):
    assert most_moved_w(homes, lies, limit=limit, every_s=every_s) <= 14_000 + 21 * len(homes)


def test_with_a_meter_an_honest_swing_beyond_the_connection_is_answered_in_full_within_minutes():
    balance, offers, shares = (
        BalanceAggregator(),
        BalanceReport(draw_w=0, less_w=10_000, more_w=10_000),
        [0.0],
    )
    for at_s in range(0, 1_500, 15):
        draw_w = -8_000 if at_s < 1_200 else 11_000
        for home, report in enumerate([BalanceReport(draw_w=draw_w), offers, offers]):
            balance.tell(str(home), report, at_s=at_s, connection_kw=14)
        balance.meter(draw_w + 20_000 * shares[-1], at_s=at_s)
        shares.append(balance.signal(at_s).share)
    assert shares[-1] == pytest.approx(-0.55, abs=0.1)
