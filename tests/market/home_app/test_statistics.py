"""Which bills the process at home hands to Home Assistant's statistics."""

from datetime import date
from types import SimpleNamespace

from market.agents.pairing import SettledDay
from market.devices.statistics import whole_hours
from market.home_app.run import HomeProcess
from wattloom import DAY_S

MIDNIGHT_S = 1_717_252_200
"""The start of 2 June 2024 in Adelaide: 14:30 in UTC."""


async def test_the_hour_across_midnight_is_recorded_in_a_half_hour_zone():
    hours, bills, ones = {}, [], [1] * 48
    facts = SimpleNamespace(slot_s=1_800, tariff=SimpleNamespace(currency="AUD"))
    devices = SimpleNamespace(record=lambda slots, slot_s, **_: hours.update(whole_hours(slots, slot_s)))
    process = SimpleNamespace(_link=SimpleNamespace(bills=bills, facts=facts), _devices=devices, _recorded=[])
    for number in range(3):
        day = {"day": date(2024, 6, 2 + number), "start_s": MIDNIGHT_S + number * DAY_S, "mark": "first"}
        bills.append(SettledDay(**day, tariff_nano=0, metered_wh=ones, total_nano=ones, rebate_nano=ones))
        await HomeProcess._record_bills(process)
    assert sorted(hours) == list(range(MIDNIGHT_S + 1_800, MIDNIGHT_S + 3 * DAY_S - 1_800, 3_600))
