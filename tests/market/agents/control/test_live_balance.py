"""Many batteries and one signal, by the minute, over a network that delays and loses messages."""

import random
from functools import cache

import numpy as np
import pytest

from market.agents.control.live_balance import FRESH_S, BalanceAggregator, BalanceReport, Signal
from market.agents.control.set_points import report_of, set_points
from market.agents.ports import SetPoints, Telemetry
from tests.market.agents.control.support import HOMES, MINUTES, STEPS_AT, WILLING

FLOWS_W = (0.0, 120_000.0, -80_000.0)
"""The neighbours without batteries are balanced, then lack so much, and then have so much to spare."""


def chasing(telemetry):
    """The naive rule: report the meter as it is, and move by the signal from where the battery is."""
    return BalanceReport(draw_w=telemetry.grid_w, less_w=2_500, more_w=2_500)


@cache
def transformer_w(*, is_naive=False, has_meter=False, lie_w=0.0, most_delay_min=2, lost=0.2):
    """Return the community's flow in each minute; with a meter the neighbours report nothing."""
    chance, balance = random.Random(1), BalanceAggregator()
    battery_w, stored_wh, flows_w = np.zeros(HOMES), np.full(HOMES, 10_000.0), []
    signals, reports_due, signals_due = [None] * HOMES, {}, {}

    def send(due, minute, message):
        if chance.random() >= lost:
            due.setdefault(minute + chance.randint(0, most_delay_min), []).append(message)

    for minute in range(MINUTES):
        at_s, others_w = 60 * minute, FLOWS_W[sum(minute >= each for each in STEPS_AT)]
        loads_w = [300.0 + 200 * chance.random() for _ in range(HOMES)]
        seen = [
            Telemetry(at_s=at_s, grid_w=load_w + now_w, battery_w=now_w, stored_wh=level_wh)
            for load_w, now_w, level_wh in zip(loads_w, battery_w.tolist(), stored_wh.tolist(), strict=True)
        ]
        for home, each in enumerate(seen):
            send(reports_due, minute, (home, chasing(each) if is_naive else report_of(WILLING, each)))
        for home, report in reports_due.pop(minute, []):
            balance.tell(str(home), report, at_s=at_s, connection_kw=14)
        balance.tell("liar", BalanceReport(draw_w=lie_w), at_s=at_s, connection_kw=14)
        if not has_meter:
            balance.tell("others", BalanceReport(draw_w=others_w), at_s=at_s, connection_kw=1_000)
        elif len(flows_w) > most_delay_min:
            balance.meter(flows_w[-1 - most_delay_min], at_s=at_s)
        signal = balance.signal(at_s)
        for home in range(HOMES):
            send(signals_due, minute, (home, signal))
        for home, signal in signals_due.pop(minute, []):
            signals[home] = signal
        for home, (each, signal) in enumerate(zip(seen, signals, strict=True)):
            points = set_points(WILLING, each, signal, until_s=at_s + 180)
            if is_naive:
                points = SetPoints(
                    until_s=0, battery_w=each.battery_w + 2_500 * (signal.share if signal else 0)
                )
            asked_w = -loads_w[home] if points.battery_w is None else points.battery_w
            battery_w[home] = min(max(asked_w, -2_500), 2_500)
        stored_wh += battery_w / 60
        flows_w.append(others_w + sum(loads_w) + battery_w.sum())
    return np.array(flows_w)


def swing(flows_w):
    """Return how far the flow passes zero after a step, and what is left at its end; in steps."""
    _, first, second = np.split(flows_w, STEPS_AT)
    steps_w = FLOWS_W[1], FLOWS_W[1] - FLOWS_W[2]
    overshoot = max(-first.min() / steps_w[0], second.max() / steps_w[1])
    return overshoot, max(np.abs(first[-15:]).mean() / steps_w[0], np.abs(second[-15:]).mean() / steps_w[1])


@pytest.mark.parametrize("has_meter", [False, True])
def test_a_hundred_batteries_settle_without_swinging(has_meter):
    overshoot, left = swing(transformer_w(has_meter=has_meter))
    assert overshoot < 0.1
    assert left < 0.05


def test_batteries_that_chase_the_flow_swing_on_the_same_network():
    overshoot, left = swing(transformer_w(is_naive=True))
    assert overshoot > 0.5
    assert left > 0.3


def test_a_false_report_moves_no_more_than_its_connection_and_a_meter_cancels_it():
    by_reports, by_meter = (
        transformer_w(lie_w=1e6, has_meter=each, most_delay_min=0, lost=0.0)[STEPS_AT[1] - 1]
        for each in (False, True)
    )
    assert by_reports == pytest.approx(-14_000, abs=300)
    assert abs(by_meter) < 1_000


def told(*reports, at_s=0):
    balance = BalanceAggregator()
    for home, report in enumerate(reports):
        balance.tell(str(home), report, at_s=at_s, connection_kw=10)
    return balance


NEEDS, OFFERS = BalanceReport(draw_w=1_000), BalanceReport(draw_w=0, less_w=2_000, more_w=500)


def test_the_signal_asks_each_offer_for_the_same_share_and_never_for_more_than_all():
    assert told(NEEDS, OFFERS, OFFERS).signal(0) == Signal(at_s=0, share=-0.25)
    assert told(BalanceReport(draw_w=-3_000), OFFERS, OFFERS).signal(0).share == 1
    assert told(*[BalanceReport(draw_w=0)] * 3).signal(0).share == 0


def test_an_offer_counts_as_far_as_the_connection_carries_it():
    assert told(NEEDS, NEEDS, BalanceReport(draw_w=0, less_w=1e6)).signal(0).share == -0.2


def test_fewer_than_three_fresh_reports_make_no_signal():
    balance = told(NEEDS, OFFERS, OFFERS)
    assert balance.signal(FRESH_S) is not None
    assert balance.signal(FRESH_S + 1) is None
    balance = told(NEEDS, OFFERS, OFFERS)
    balance.forget("0")
    assert balance.signal(0) is None


def test_a_meter_that_falls_silent_no_longer_counts():
    balance = told(OFFERS, OFFERS, OFFERS, at_s=FRESH_S)
    for at_s in (0, 60):
        balance.meter(9_000, at_s=at_s)
    assert balance.signal(FRESH_S).share < -0.1
    assert [balance.signal(at_s).is_metered for at_s in (FRESH_S, 61 + FRESH_S)] == [True, False]
    assert balance.signal(61 + FRESH_S).share == 0
