import numpy as np
import pytest

from market.agents.forecast.weather import outdoor_with, sun_with
from market.agents.main_loop import plan_slot
from market.agents.ports import DeviceError, Weather
from market.agents.simulated import SimulatedDevices
from tests.market.agents.support import ANN, at, ledger, started, store_of  # noqa: F401 - a fixture

STARTS, USUAL, CLEAR = range(0, 4 * 3_600, 3_600), np.full(4, 1.0), np.full(4, 2.0)


def sun(seen_s=-(10**6), **told):
    return sun_with(Weather(**told), USUAL, CLEAR, STARTS, seen_s=seen_s).tolist()


def test_a_solar_forecast_holds_where_it_reaches_then_clouds_and_then_the_usual_sun():
    found = sun(sun_w=((0, 400.0), (1_800, 800.0), (3_600, 0.0)), cloud_share=((5_400, 1.0),))
    assert found == pytest.approx([0.6, 0.5, 0.5, 1.0])


def test_what_the_home_has_just_seen_fades_into_the_forecast():
    assert sun(-3_600, sun_w=((0, 0.0), (20_000, 0.0)))[:3] == [0.5, 0.25, 0.125]


@pytest.mark.parametrize("sun_w", [1.8, 1.8e6])
def test_a_solar_forecast_in_a_wrong_unit_is_named(sun_w):
    with pytest.raises(DeviceError, match="W or kW"):
        sun(sun_w=((0, sun_w), (3_600, 0.0)))


def test_values_that_cannot_be_are_left_out():
    assert sun(sun_w=((0, np.nan), (3_600, np.inf))) == [1.0] * 4
    kelvin = Weather(outdoor_c=((1_800, 4.0), (12_600, 277.0)))
    assert outdoor_with(kelvin, np.full(4, 9.0), STARTS).tolist() == [4.0, 4.0, 9.0, 9.0]
    assert outdoor_with(Weather(), None, STARTS) is None


def test_an_agent_buys_at_the_low_price_when_its_forecast_has_no_sun_and_names_a_wrong_one(ledger):  # noqa: F811
    def planned(sun_w):
        class WithForecast(SimulatedDevices):
            def weather(self, _at_s):
                return Weather(sun_w=tuple((at(hour), sun_w) for hour in range(48)))

        agent = started(ledger, store_of(ANN), 3, SimulatedDevices if sun_w is None else WithForecast)
        agent.observe(at(3))
        plan_slot([agent], at(3))
        return sum(agent.plan.net_wh[:13]), [each.sentence for each in agent.faults]

    (usual_wh, _), (dark_wh, faults), (wrong_wh, [fault]) = map(planned, (None, 0.0, 2.0))
    assert dark_wh > usual_wh + 8_000
    assert faults == []
    assert wrong_wh == usual_wh
    assert "W or kW" in fault


def test_each_part_of_a_forecast_outlasts_its_source_for_six_hours(ledger):  # noqa: F811
    sun_w, cold, warm = (((at(12), value),) for value in (900.0, 2.0, 8.0))

    class WithOutages(SimulatedDevices):
        def weather(self, at_s):
            if at_s < at(4):
                return Weather(sun_w=sun_w, outdoor_c=cold)
            if at_s < at(6):
                return Weather(outdoor_c=warm, fault="no sun")
            raise DeviceError("nothing")

    agent = started(ledger, store_of(ANN), 3, WithOutages)
    seen = []
    for hour in (3, 5, 9, 10, 12):
        agent.observe(at(hour))
        seen.append(
            (agent.weather and (agent.weather.sun_w, agent.weather.outdoor_c), str(agent.weather_fault))
        )
    assert seen == [
        ((sun_w, cold), ""),
        ((sun_w, warm), "no sun"),
        ((sun_w, warm), "nothing"),
        (((), warm), "nothing"),
        (None, "nothing"),
    ]
