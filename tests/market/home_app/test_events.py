"""`wattloom home run` lives through events that a grid operator makes by its commands."""

import json
from contextlib import closing

import pytest

from market.households.household import HomeBattery
from market.storage.agenda import Duty
from tests.market.home_app.harness import fast_town, read_page
from tests.market.home_app.simulated_link import COUNTED
from tests.market.home_app.support import entry_of, store_days_for_a_baseline

HOUR_S, HOME = 3_600, "home0001"
SPEED = 90
"""The agent starts at 13:00, so it has more than two real minutes to weigh its promises."""
HOLD_S = 16
"""The guard lets no set point empty a battery before it expires. The usual 30 seconds are 45 minutes here."""
PRICE, READY = 800_000, 100_000
"""Nano per Wh."""


@pytest.mark.long
@pytest.mark.usefixtures("engine_program")
def test_an_agent_in_its_own_process_promises_delivers_and_is_paid(tmp_path):
    with (
        fast_town(tmp_path, homes=3, days=2, speed=SPEED, has_validators=True, is_behind=True) as town,
        closing(town.town.records()) as records,
    ):
        agent = town.pair(HOME, battery=HomeBattery(capacity_kwh=13, power_kw=5))
        (agent.folder.path / COUNTED).mkdir()
        agent.program = (
            "-c",
            f"import market.home_app.process as it; it.SIMULATED_HOLD_S = {HOLD_S}; import wattloom.__main__",
        )
        day = town.replayed.first
        midnight_s = town.town.settings.slots_of(day).start

        def until_hour(hour):
            return agent.until_step(lambda step: step.at_s >= midnight_s + hour * HOUR_S)

        store_days_for_a_baseline(town, records, HOME)
        town.enrol_grid()
        town.grid("fund 100 --reference first")
        town.grid("open evening --service demand-response --price 0.80")
        # Firm before the evening's event: on this clock, weighing takes a good part of a slot.
        town.grid("open standby --service reserve --price 0.80 --ready-price 0.10 --gate-minutes 180")
        for programme in ("evening", "standby"):
            town.grid(f"opt-in {programme} --kw 1.5 --as {HOME}")
        town.skip_to(midnight_s - 9 * HOUR_S)
        town.grid(f"announce standby {day}T21:00 --minutes 180")
        town.grid(f"announce evening {day}T18:00 --minutes 120")

        town.skip_to(midnight_s + 13 * HOUR_S)
        agent.start()
        for hour in (15, 17):
            page_url = until_hour(hour).page_url
        assert "Draw less when asked" in read_page(agent.folder.path, page_url)
        for hour in (19, 21.25):
            until_hour(hour)
        town.grid("call standby --minutes 60")
        until_hour(23.1)  # the meter has counted the last slot of the call
        town.skip_to(midnight_s + 32 * HOUR_S)
        entry_of(town, records, Duty.BILL, day)

        for programme, start, ready_h in (("evening", "18:00", 0), ("standby", "21:00", 3)):
            report = json.loads(town.grid(f"event {programme} {day}T{start} --json"))
            (promise,) = report["promises"]
            asked_wh = promise["power_w"] * (1 if ready_h else 2)
            assert report["event"]["phase"] == "settled"
            assert promise["penalty_nano"] == 0
            assert promise["power_w"] >= 500
            assert report["event"]["delivered_wh"] == asked_wh
            assert 0 < promise["earned_nano"] <= PRICE * asked_wh + READY * promise["power_w"] * ready_h
        assert "2 of 2 settled events agree" in town.grid("audit")
        agent.stop()
        assert "Traceback" not in agent.said
