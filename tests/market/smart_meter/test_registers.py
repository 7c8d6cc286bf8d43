import pytest

from market.local_time import SlotCalendar, time_zone
from market.smart_meter.errors import MeterError
from market.smart_meter.registers import Registers, SlotCounter

CALENDAR, NOON_S = SlotCalendar(time_zone("UTC"), 900), 1_717_243_200


def count(counter, *told):
    """Return the slots that registers complete, by seconds after noon; each is (seconds, import, export)."""
    registers = (
        Registers(at_s=NOON_S + at_s, import_wh=drawn, export_wh=fed_in) for at_s, drawn, fed_in in told
    )
    return {at_s - NOON_S: wh for each in registers for at_s, wh in counter.count(each, CALENDAR)}


def test_boundaries_lie_on_the_line_between_two_readings_and_the_first_part_of_a_slot_is_left_out():
    told = (-100, 0, 0), (100, 20, 0), (800, 90, 0), (700, 0, 0), (1_100, 120, 0), (1_800, 120, 500)
    assert count(SlotCounter(), *told) == {0: 100 - 10, 900: 120 - 500 - 100}


@pytest.mark.parametrize(
    ("fault", "reason"), [((1_000, 50, 0), "gone back"), ((1_900, 300, 0), "17 minutes")]
)
def test_after_a_gap_or_a_register_that_goes_back_nothing_is_guessed(fault, reason):
    counter = SlotCounter()
    assert count(counter, (0, 0, 0), (900, 100, 0)) == {0: 100}
    with pytest.raises(MeterError, match=reason):
        count(counter, fault)
    later = [(at_s, 400 + at_s // 900, 0) for at_s in (1_800, 2_700, 3_600)]
    assert count(counter, *later) == ({1_800: 1, 2_700: 1} if fault[0] < 1_800 else {2_700: 1})
