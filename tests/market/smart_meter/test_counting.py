"""Whatever a reader publishes, a slot gets its true energy or none."""

import random

import msgspec
import pytest

from market.local_time import SlotCalendar, time_zone
from market.smart_meter.counting import FilteredCounter
from market.smart_meter.register_filter import ReaderFault, ReaderLimits, RegisterMessage

CALENDAR, MIDNIGHT_S, HOUR, DAY = SlotCalendar(time_zone("UTC"), 900), 1_717_200_000, 3_600, 86_400
FIVE_MINUTES = range(-1_030, 2 * DAY + HOUR, 300)
LAST_OF_DAY, NOON = DAY - 130, 12 * HOUR - 130
ZEROS = {"import_wh": 0, "export_wh": 0}


def house(times_s=FIVE_MINUTES, *, start_wh=731_007, idle=(0, 0)):
    """Return messages by their time. The home draws 720 W and feeds in 72 W, except while `idle`."""
    busy_s = {at: at - min(max(at - idle[0], 0), idle[1] - idle[0]) for at in times_s}
    return {at: {"import_wh": start_wh + s / 5, "export_wh": 903 + s / 50} for at, s in busy_s.items()}


def count(messages, *, stored=b"{}", **limits):
    """Return the slots of the two days, or None for a day that is not whole, and the reported faults."""
    slots, faults = {}, []
    for at, fields in messages.items():
        counter = msgspec.json.decode(stored, type=FilteredCounter)  # the meter may restart at any time
        message = RegisterMessage(at_s=MIDNIGHT_S + at, **fields)
        for found in counter.take(message, CALENDAR, ReaderLimits(**limits)):
            if isinstance(found, ReaderFault):
                faults.append(found.reason)
            else:
                assert slots.setdefault(found[0] - MIDNIGHT_S, found[1]) == found[1]
        stored = msgspec.json.encode(counter)
    days = [[slots.get(at) for at in range(start, start + DAY, 900)] for start in (0, DAY)]
    return [None if None in day else day for day in days], " ".join(faults)


RIGHT = [(720 - 72) // 4] * 96


@pytest.mark.parametrize("period_s", [60, 300, 900, 900.4, 907, 955])
def test_messages_may_come_often_or_a_little_later_than_every_15_minutes(period_s):
    times_s = [period_s * step - 1 for step in range(-3, int((DAY + HOUR) / period_s))]
    assert count(house(times_s)) == ([RIGHT, None], "")


@pytest.mark.parametrize("start_wh", [731_007, 1_503], ids=["old counter", "young counter"])
@pytest.mark.parametrize("at", [-1_030, -730, -130, NOON, LAST_OF_DAY, LAST_OF_DAY + 300])
@pytest.mark.parametrize(
    "misread",
    [
        lambda _: ZEROS,
        lambda true: true | {"import_wh": true["import_wh"] * 1_000},
        lambda true: true | {"import_wh": true["import_wh"] + 2_000},
        lambda true: true | {"import_wh": true["import_wh"] - 90},
        lambda true: true | {"export_wh": 0},
        lambda true: {"import_wh": true["import_wh"]},
    ],
    ids=["zeros", "huge", "a little high", "a little low", "no export", "export missing"],
)
def test_a_single_wrong_message_changes_no_slot(start_wh, at, misread):
    messages = house(start_wh=start_wh)
    messages[at] = misread(messages[at])
    assert count(messages)[0] == [RIGHT, RIGHT]


@pytest.mark.parametrize(("zeros", "days"), [(2, [RIGHT, RIGHT]), (30, [None, RIGHT])])
def test_zeros_in_a_row_are_a_gap_and_no_reset(zeros, days):
    assert count(house() | dict.fromkeys(range(NOON, NOON + 300 * zeros, 300), ZEROS))[0] == days


@pytest.mark.parametrize("register", ["import_wh", "export_wh"])
@pytest.mark.parametrize(("start_wh", "minutes"), [(1_503, 20), (731_007, 26 * 60)], ids=["young", "old"])
def test_one_register_that_stays_at_zero_is_unknown_and_no_reset(register, start_wh, minutes):
    messages = house(start_wh=start_wh)
    for at in range(-130, -130 + 60 * minutes, 300):
        messages[at] |= {register: 0}
    days, faults = count(messages)
    assert days == [None, RIGHT if minutes < 60 else None]
    assert f"its {register} is 0" in faults


@pytest.mark.parametrize("at", [NOON, LAST_OF_DAY])
@pytest.mark.parametrize(
    ("jump_wh", "told"), [(None, "as after a reset"), (6_000, "jumped by 6066 Wh"), (10**7, "max_power_kw")]
)
def test_a_reset_or_a_jump_costs_its_own_day_and_not_the_next(at, jump_wh, told):
    messages = house()
    shift = {name: -value for name, value in messages[at].items()}
    if jump_wh:
        shift = {"import_wh": jump_wh, "export_wh": 0}
    for later in range(at, FIVE_MINUTES.stop, 300):
        messages[later] = {name: value + shift[name] for name, value in messages[later].items()}
    days, faults = count(messages)
    assert days == [None, RIGHT]
    assert told in faults


def test_a_large_connection_needs_its_limit():
    messages = {at: {"import_wh": 10**6 + 20 * at} for at in FIVE_MINUTES}  # 72 kW
    days, faults = count(messages)
    assert days == [None, None]
    assert "max_power_kw" in faults
    assert count(messages, max_power_kw=80) == ([[18_000] * 96] * 2, "")


def test_an_export_register_that_appears_is_not_taken_for_energy():
    messages = {at: each if at > NOON else {"import_wh": each["import_wh"]} for at, each in house().items()}
    assert count(messages)[0] == [None, RIGHT]


@pytest.mark.parametrize(
    ("at", "minutes", "days", "told"),
    [
        (NOON, 10, [RIGHT, RIGHT], ""),
        (NOON, 40, [None, RIGHT], "stood still for 40 minutes and then jumped"),
        (LAST_OF_DAY - HOUR, 120, [None, None], "stood still for 120 minutes"),
        (-130, 49 * 60, [None, None], "unchanged for 6 hours"),
    ],
)
def test_a_reader_that_repeats_itself_gives_no_slots_of_zero(at, minutes, days, told):
    messages = house()
    found, faults = count(messages | dict.fromkeys(range(at, at + 60 * minutes + 1, 300), messages[at]))
    assert found == days
    assert told in faults


@pytest.mark.parametrize(
    ("hours", "is_allowed", "is_signed"), [(5, False, True), (6, False, False), (9, True, True)]
)
def test_a_real_standstill_counts_below_six_hours_or_where_it_is_allowed(hours, is_allowed, is_signed):
    messages = house(range(-900, 2 * DAY + HOUR, 300), idle=(22 * HOUR, (22 + hours) * HOUR))
    true = RIGHT[:88] + [0] * 4 * hours + RIGHT[: 104 - 4 * hours]
    days, faults = count(messages, allow_standstill=is_allowed)
    assert days == ([true[:96], true[96:]] if is_signed else [None, None])
    assert ("allow_standstill" in faults) != is_signed


@pytest.mark.parametrize(("unit_wh", "steps_wh"), [(1, [1, 8, 30, 170, 1_800]), (100, [5, 10, 15])])
def test_a_changing_load_and_coarse_registers_are_counted_to_the_watt_hour(unit_wh, steps_wh):
    chance, total_wh, messages = random.Random(4), 50_000, {}
    for at in range(-900, 2 * DAY + 2 * HOUR, 300):
        total_wh += chance.choice(steps_wh)
        messages[at] = {"import_wh": total_wh // unit_wh * unit_wh}
    true = [messages[at + 900]["import_wh"] - messages[at]["import_wh"] for at in range(0, 2 * DAY, 900)]
    assert count(messages, allow_coarse_registers=True) == ([true[:96], true[96:]], "")


def changing(shown, *, mean_w=500, period_s=300, seed=1):
    """Return the messages of a home with a random load; `shown` gives what a reader makes of a register."""
    chance, total_wh, messages = random.Random(seed), 7_000_300.0, {}
    for at in range(-5 * HOUR, 2 * DAY + 5 * HOUR, period_s):
        total_wh += chance.uniform(0.2, 1.8) * mean_w * period_s / HOUR
        messages[at] = {"import_wh": shown(total_wh)}
    return messages


@pytest.mark.parametrize("mean_w", [300, 5_000])
@pytest.mark.parametrize("step_wh", [50, 100, 250, 1_000])
def test_coarse_registers_are_signed_only_if_a_setting_accepts_them(step_wh, mean_w):
    messages = changing(lambda wh: wh // step_wh * step_wh, mean_w=mean_w)
    days, faults = count(messages)
    assert days == [None, None]
    assert f"import register counts in steps of {step_wh} Wh" in faults
    assert None not in count(messages, allow_standstill=True)[0]
    assert None not in count(messages, allow_coarse_registers=True)[0]


@pytest.mark.parametrize("seed", range(5))
@pytest.mark.parametrize("step_wh", [0.1, 1, 10])
def test_fine_registers_are_not_taken_for_coarse_ones(step_wh, seed):
    days, faults = count(changing(lambda wh: wh // step_wh * step_wh, mean_w=200 + 600 * seed, seed=seed))
    assert None not in days
    assert faults == ""


def test_a_coarse_export_register_and_a_coarse_morning_cost_their_days():
    coarse, fine = changing(lambda wh: wh // 1_000 * 1_000, mean_w=900), changing(int, mean_w=900)
    days, faults = count({at: fine[at] | {"export_wh": coarse[at]["import_wh"]} for at in fine})
    assert days == [None, None]
    assert "export register counts in steps of 1000 Wh" in faults
    days, _ = count({at: coarse[at] if at < NOON else fine[at] for at in fine})  # the PIN is entered at noon
    assert [day is None for day in days] == [True, False]


@pytest.mark.parametrize(("decimals", "mean_w"), [(3, 400), (4, 30_000), (1, 2_000), (0, 2_000)])
def test_kilowatt_hours_are_not_signed_as_watt_hours(decimals, mean_w):
    messages = changing(lambda wh: round(wh / 1_000, decimals), mean_w=mean_w)
    days, faults = count(messages)
    assert days == [None, None]
    assert "unit seems to be kWh" in faults


def test_an_empty_flat_that_uses_almost_nothing_is_signed_if_it_may_stand_still():
    assert None not in count(changing(int, mean_w=3), allow_standstill=True)[0]


@pytest.mark.parametrize(
    ("last", "at_start_wh", "first_day"),
    [
        ('"import_wh":1477.0,"export_wh":900.4', "438", RIGHT),
        ('"import_wh":0.0,"export_wh":0.0', "null", None),
    ],
)
def test_counting_goes_on_from_the_state_of_release_0_3_0(last, at_start_wh, first_day):
    stored = f'{{"last":{{{last},"at_s":{MIDNIGHT_S - 130}.0}},"at_start_wh":{at_start_wh}}}'
    assert count(house(FIVE_MINUTES[4:], start_wh=1_503), stored=stored)[0] == [first_day, RIGHT]
