from datetime import time
from pathlib import Path

import pytest
from typer.testing import CliRunner

from market.agents.pairing import HomeEquipment
from market.commands.home.device_picker import pick_devices
from market.devices.home_assistant.api import EntityState
from market.devices.home_assistant.candidates import Candidate
from market.devices.home_assistant.discovery import Survey
from market.devices.home_assistant.setup import all_questions, answers_of
from market.devices.settings import DevicesSettings, OtherBattery
from market.home_app.settings import HomeError, HomeSettings, read_settings, settings_text
from market.households.cooling import Comfort, Cooling
from market.households.devices import HeatPump, HomeCar
from market.households.household import HomeBattery

LINK = {"url": "http://127.0.0.1:1"}
KNOWN = HomeEquipment(battery=HomeBattery(capacity_kwh=5, power_kw=2.5, reserve_share=0.2), car=HomeCar())
POWERS = [Candidate(entity_id=f"sensor.{name}", name=name, state="7", unit="W") for name in ("grid", "akku")]
CANDIDATES = {
    "grid": POWERS,
    "sun": POWERS,
    "battery.power": POWERS,
    "battery.level": [Candidate(entity_id="sensor.soc", name="Level", state="50", unit="%")],
    "battery.mode": [Candidate(entity_id="select.mode", name="Mode", state="a", unit="")],
    "battery.set_point": [Candidate(entity_id="number.watts", name="Watts", state="0", unit="W")],
    "car.power": POWERS,
    "car.plugged_in": [Candidate(entity_id="binary_sensor.plug", name="Plug", state="on", unit="")],
    "car.set_point": [Candidate(entity_id="number.amps", name="Amps", state="16", unit="A")],
}
FOUND = Survey(
    {
        each.entity_id: EntityState(
            each.entity_id,
            each.state,
            {
                "friendly_name": each.name,
                "unit_of_measurement": each.unit,
                "options": ["a", 'b"'] * each.entity_id.startswith("select"),
            },
        )
        for fitting in CANDIDATES.values()
        for each in fitting
    },
    CANDIDATES,
)
GIVEN = {
    "grid": "sensor.grid",
    "grid_positive": "import",
    "battery.power": "sensor.akku",
    "battery.power_positive": "discharging",
    "battery.level": "sensor.soc",
    "battery.mode": "select.mode",
    "battery.normal": "a",
    "battery.charge": 'b"',
    "battery.discharge": 'b"',
    "battery.set_point": "number.watts",
    "battery.set_point_positive": "charging",
    "battery.capacity_kwh": "10",
}


def by_options(given):
    return pick_devices(FOUND, given, KNOWN, Path(__file__).parent, LINK, may_ask=False)


def test_options_change_what_the_portal_knew_and_only_picked_devices_are_planned():
    entities, model = by_options(GIVEN)
    assert model == HomeEquipment(battery=HomeBattery(capacity_kwh=10, power_kw=2.5, reserve_share=0.2))
    assert (entities.battery.power_positive, entities.sun, entities.car) == ("discharging", None, None)


def test_questions_give_the_same_as_options_and_what_is_written_reads_back(tmp_path):
    battery = ["y", "", "2", "2", "1", "1", "1", "2", "2", "1", "1", "5000", "10", ""]
    car = ["", "", "1", "1", "1", "", "3", "", "11", "", "6:30", ""]
    typed = "\n".join(["sensor.gird", "1", "9", "1", "3", *battery, *car, "n", ""])
    with CliRunner().isolation(input=typed) as (said, *_):
        entities, model = pick_devices(FOUND, {}, KNOWN, tmp_path, LINK, may_ask=True)
        assert b"did you mean sensor.grid?" in said.getvalue()
        assert b"It is now 0; if it is a limit, 0 stops the device" in said.getvalue()
    assert (entities.battery, model.battery) == tuple(
        each.battery for each in by_options(GIVEN | {"battery.first.set_point": "5000"})
    )
    assert (entities.car.phases, entities.car.normal) == (3, 16)
    assert model.car == HomeCar(power_kw=11, min_power_kw=4.14, leaves=time(6, 30))
    devices = DevicesSettings(link="home-assistant", home_assistant=entities)
    settings = HomeSettings(
        portal="https://example.org", battery=model.battery, car=model.car, devices=devices
    )
    (tmp_path / "home.toml").write_text(settings_text(settings))
    assert read_settings(tmp_path / "home.toml") == settings


@pytest.mark.parametrize(
    ("change", "sentence"),
    [
        ({"grid": "sensor.gird"}, "--set grid: .* did you mean sensor.grid"),
        ({"grid_positive": None}, "add --set grid_positive=VALUE, with one of import, export"),
        ({"battery.level": None}, r"one of sensor.soc \(Level: 50 %\)"),
        ({"battery.normal": "c"}, "--set battery.normal: is 'c'; write one of a, b"),
        ({"battery.capacity_kwh": "10000"}, "--set battery.capacity_kwh: "),
        ({"battery.capacity_kwh": "0.000001"}, "--set battery.capacity_kwh: .* from 0.01 to 1000"),
        ({"battery.capcity": "1"}, "--set battery.capcity: is unknown"),
        ({"heat_pump.low_c": "20"}, "Thermostat: Home Assistant has no entity that fits"),
    ],
)
def test_without_a_terminal_nothing_is_guessed(change, sentence):
    with pytest.raises(HomeError, match=sentence):
        by_options({name: value for name, value in (GIVEN | change).items() if value})


def with_entities(*states):
    """Return the survey with further entities, as Home Assistant reports them."""
    weather = [
        Candidate(entity_id=each.entity_id, name="", state="", unit="")
        for each in states
        if "weather." in each.entity_id
    ]
    pump = [Candidate(entity_id="climate.room", name="Room", state="heat", unit="")]
    states = {each.entity_id: each for each in (*states, EntityState("climate.room", "heat"))}
    return Survey(FOUND.states | states, CANDIDATES | {"weather": weather, "heat_pump.thermostat": pump})


def solcast(name, day):
    periods = [{"period_start": f"2026-03-0{day}T00:00:00+01:00", "pv_estimate": 0}]
    return EntityState(f"sensor.solcast_{name}", "9", {"detailedForecast": periods})


FORECASTS = with_entities(
    solcast("today", 2),
    solcast("tomorrow", 3),
    solcast("day_3", 4),
    EntityState("sensor.plug", "1", {"watts": 60}),
    EntityState("weather.daily", "sunny", {"supported_features": 1}),
    EntityState("weather.hourly", "sunny", {"supported_features": 3}),
)


@pytest.mark.parametrize(
    ("typed", "chosen"),
    [
        ("\n\n", (("sensor.solcast_today", "sensor.solcast_tomorrow"), "weather.hourly")),
        ("none\nNone\n", ((), None)),
    ],
)
def test_forecasts_are_offered_and_none_can_be_typed(tmp_path, typed, chosen):
    given = GIVEN | {"sun": "sensor.akku", "car": "no", "heat_pump": "no", "battery.profile": "custom"}
    given |= {"battery.first.set_point": "5000", "battery.power_kw": "5"}
    with CliRunner().isolation(input=typed):
        entities, _ = pick_devices(FORECASTS, given, KNOWN, tmp_path, LINK, may_ask=True)
    assert (entities.sun_forecast, entities.weather) == chosen
    assert answers_of(entities).get("sun_forecast", "") == ",".join(chosen[0])


def test_forecast_solar_is_offered_if_the_energy_dashboard_uses_it(tmp_path):
    given = GIVEN | {"sun": "sensor.akku", "car": "no", "heat_pump": "no", "battery.profile": "custom"}
    given |= {"battery.first.set_point": "5000", "battery.power_kw": "5"}
    found = Survey(FOUND.states, CANDIDATES, has_forecast_solar=True)
    with CliRunner().isolation(input="\n"):
        entities, _ = pick_devices(found, given, KNOWN, tmp_path, LINK, may_ask=True)
    assert entities.sun_forecast == ("forecast-solar",)


@pytest.mark.parametrize("weather", ["", "weather.hourly"])
def test_a_heat_pump_without_an_outdoor_temperature_is_warned_of(tmp_path, capsys, weather):
    pump = {"thermostat": "climate.room", "normal": "20", "low_c": "20", "high_c": "22", "power_kw": "3"}
    given = GIVEN | {f"heat_pump.{name}": value for name, value in pump.items()}
    entities, _ = pick_devices(
        FORECASTS, given | ({"weather": weather} if weather else {}), KNOWN, tmp_path, LINK, may_ask=False
    )
    assert entities.weather == (weather or None)  # a script gets only what it names
    assert ("not steered without an outdoor temperature" in capsys.readouterr().out) == (not weather)


def test_a_new_heat_pump_prefers_the_normal_target_and_a_known_one_keeps_its_choice(tmp_path):
    pump = {"thermostat": "climate.room", "normal": "21.5", "low_c": "20", "high_c": "22", "power_kw": "2"}

    def picked(known, **more):
        given = GIVEN | {f"heat_pump.{name}": value for name, value in (pump | more).items()}
        model = HomeEquipment(battery=KNOWN.battery, car=KNOWN.car, heat_pump=known)
        return pick_devices(FORECASTS, given, model, tmp_path, LINK, may_ask=False)[1].heat_pump

    steady = HeatPump(preferred_c=21, comfort=Comfort.STEADY)
    assert picked(None).kept_c == 21.5
    assert picked(None, normal="70").kept_c == 21.1
    assert picked(HeatPump()) == HeatPump()
    assert picked(HeatPump(), comfort="balanced").kept_c == 21.5
    assert picked(steady) == steady
    assert picked(steady, comfort="saving") == HeatPump()
    with pytest.raises(HomeError, match=r"preferred_c.* write a number from 20 to 22"):
        picked(None, preferred_c="23")
    assert picked(None, normal="20,5").kept_c == 20.5


def test_a_wrong_preferred_temperature_is_asked_for_again_and_a_difference_from_normal_is_named(tmp_path):
    pump = {"thermostat": "climate.room", "normal": "20", "low_c": "20", "high_c": "22", "power_kw": "2"}
    given = GIVEN | {f"heat_pump.{name}": value for name, value in pump.items()}
    entities, known = pick_devices(FORECASTS, given, KNOWN, tmp_path, LINK, may_ask=False)
    answers = answers_of(entities) | given | {"heat_pump.comfort": "balanced", "heat_pump.preferred_c": "25"}
    asked = all_questions(FORECASTS, answers | {"heat_pump.preferred_c": "21"}, known, tmp_path)
    answers = {question.name: question.default for question in asked} | answers
    with CliRunner().isolation(input="21,5\n") as (said, *_):
        _, model = pick_devices(FORECASTS, answers, known, tmp_path, LINK, may_ask=True)
        assert b"write a number from 20 to 22" in said.getvalue()
        assert "heats to 21.5 °C, although the normal target is 20 °C" in said.getvalue().decode()
    assert model.heat_pump.kept_c == 21.5


def test_cooling_stays_off_until_its_usual_target_is_named_and_is_written_to_the_settings(tmp_path):
    pump = {"thermostat": "climate.room", "normal": "20", "low_c": "20", "high_c": "22", "power_kw": "3"}

    def picked(known=KNOWN, **more):
        given = GIVEN | {f"heat_pump.{name}": value for name, value in (pump | more).items()}
        return pick_devices(FORECASTS, given, known, tmp_path, LINK, may_ask=False)

    entities, model = picked(normal_cooling="24", **{"cooling.high_c": "27", "cooling.comfort": "saving"})
    assert model.heat_pump.cooling == Cooling(high_c=27, comfort="saving")
    assert not picked(model)[1].heat_pump.cooling
    with pytest.raises(HomeError, match=r"preferred_c.* is outside the comfort band"):
        picked(normal_cooling="24", **{"cooling.preferred_c": "28"})
    devices = DevicesSettings(link="home-assistant", home_assistant=entities)
    settings = HomeSettings(portal="https://example.org", heat_pump=model.heat_pump, devices=devices)
    file, text = tmp_path / "home.toml", settings_text(settings)
    file.write_text(text)
    assert read_settings(file) == settings
    file.write_text(text.replace("normal_cooling", "# normal_cooling"))
    with pytest.raises(HomeError, match="add normal_cooling"):
        read_settings(file)


def test_a_further_battery_is_named_by_options_and_kept_when_devices_are_picked_anew(tmp_path):
    other = {"other_battery_1.power": "sensor.grid", "other_battery_1.power_positive": "charging"}
    entities, model = by_options(GIVEN | other)
    assert entities.other_batteries == (OtherBattery(power="sensor.grid", power_positive="charging"),)
    assert other.items() <= answers_of(entities).items()
    asked = [each.name for each in all_questions(FOUND, GIVEN | other, KNOWN, tmp_path)]
    assert "other_battery_2.power" in asked
    devices = DevicesSettings(link="home-assistant", home_assistant=entities)
    settings = HomeSettings(portal="https://example.org", battery=model.battery, devices=devices)
    (tmp_path / "home.toml").write_text(settings_text(settings))
    assert read_settings(tmp_path / "home.toml") == settings
    with pytest.raises(HomeError, match="names a battery twice"):
        by_options(GIVEN | other | {"other_battery_1.power": "sensor.akku"})
