"""Profiles and the settings that name them: each mistake is named before anything is written."""

import re

import msgspec
import pytest

from market.agents.ports import DeviceError
from market.devices.home_assistant.api import EntityState
from market.devices.home_assistant.controls import Control
from market.devices.home_assistant.first_values import FirstValues
from market.devices.home_assistant.profile import SHIPPED, load_profile, shipped_profiles
from market.devices.home_assistant.wiring import wiring_of
from market.devices.settings import CarEntities, DevicesSettings, HeatPumpEntities, as_toml
from tests.market.devices.support import HOUSEHOLD, URL, Form
from wattloom.form import FieldError
from wattloom.toml_form import parse_form

GO_E = {
    "profile": "go-e",
    "power": "sensor.power",
    "plugged_in": "binary_sensor.plug",
    "entities": {"current": "number.amp", "force": "select.frc"},
    "first": {"current": 16, "force": "0"},
}


@pytest.mark.parametrize(
    ("name", "old", "new", "sentence"),
    [
        ("go-e", "  pause:", "  stop:", "lacks pause; add it"),
        (
            "go-e",
            "set: current",
            "set: amps",
            "amps is none of the entities that can be written: current, force",
        ),
        ("go-e", "$power", "$powr", r"\$powr means nothing here; write one of \$power"),
        ("go-e", "$power", "16", r"has no set point; use \$power"),
        ("go-e", "to: 1}", "to: '{{ 1 }}'}", "without braces"),
        ("go-e", "{set: force, to: 1}", "{action: a.b}", "lacks normal, which must undo"),
        ("go-e", "{set: force, to: 1}", "{to: 1}", "write either `set` with `to`, or `action`"),
        ("go-e", "key: amp", "unique_id: '('", "is no regular expression"),
        ("go-e", "reading_s", "reeding_s", "did you mean reading_s"),
        ("huawei", "lasts_s: 3600", "", "lacks lasts_s"),
        ("solax", "{set: control}", "{set: control, to: Disabled}", "a release restores the first value"),
        (
            "solax",
            "{action: button.press, entity: trigger}",
            "{set: trigger, to: x}",
            "a button cannot be set",
        ),
    ],
)
def test_a_mistake_in_a_profile_is_named_with_its_file(tmp_path, name, old, new, sentence):
    (tmp_path / "mine.yaml").write_text((SHIPPED / f"{name}.yaml").read_text().replace(old, new))
    with pytest.raises(DeviceError, match=rf"mine\.yaml.*{sentence}"):
        load_profile("mine.yaml", tmp_path)


@pytest.mark.parametrize(
    ("change", "sentence"),
    [
        ({"profile": "goe"}, "'goe' is unknown; write one of daikin, easee"),
        ({"profile": "mine.yaml"}, "mine.yaml"),
        ({"profile": "sungrow"}, "is for a battery"),
        ({"entities": {"current": "number.amp"}}, "lacks force; add it, with a select entity"),
        ({"entities": {"current": "number.amp", "force": "switch.a"}}, "force is switch.a; choose a select"),
        ({"first": {"amps": 16}}, "amps is unknown; write one of current, force"),
        ({"first": {"current": "nan"}}, "number.amp cannot be set to 'nan'; write a number"),
        ({"profile": "easee", "entities": {"current": "sensor.a"}, "first": {}}, "lacks device_id"),
    ],
)
def test_settings_that_do_not_fit_their_profile_are_named(tmp_path, change, sentence):
    with pytest.raises(DeviceError, match=sentence):
        wiring_of("car", msgspec.convert(GO_E | change, CarEntities), tmp_path)


def test_the_manual_lists_each_profile_with_its_budget_and_its_example_loads(tmp_path):
    page = (SHIPPED.parents[3] / "docs/reference/homes/device-profiles.md").read_text()
    for name, profile in shipped_profiles().items():
        assert re.search(rf"\| `{name}` \|.*\| {profile.writes_per_day or 'no limit'} \|", page), name
    (tmp_path / "mine.yaml").write_text(page.split("```yaml")[1].split("```")[0])
    assert load_profile("mine.yaml", tmp_path).restored == ["watts", "mode"]


def test_settings_with_a_profile_read_back_and_take_no_second_way():
    table = {"url": URL, "grid": "sensor.grid", "grid_positive": "import", "car": GO_E}
    settings = msgspec.convert({"link": "home-assistant", "home_assistant": table}, DevicesSettings)
    text = as_toml(settings)
    car = parse_form(text.encode(), Form).devices.home_assistant.car
    assert wiring_of("car", car, None).fixed == {"number.amp": 16, "select.frc": "0"}
    for new, sentence in (
        ('"go-e"\nswitch = "switch.a"', "does not go with a profile"),
        ('"../a.yaml"', "such as"),
    ):
        with pytest.raises(FieldError, match=sentence):
            parse_form(text.replace('"go-e"', new).encode(), Form)


@pytest.mark.parametrize(
    ("target_c", "indoor_c", "is_steered", "boosts"),
    [
        (22, 21, False, True),
        (22, 21.9, False, False),
        (22, 21.9, True, True),
        (22, 22, True, False),
        (20, 19, False, False),
    ],
)
def test_sg_ready_boosts_only_up_to_a_raised_target(target_c, indoor_c, is_steered, boosts):
    wiring = wiring_of(
        "heat_pump", HeatPumpEntities(profile="sg-ready", entities={"relay": "switch.a"}), None
    )
    states = {"switch.a": EntityState("switch.a", "off")}
    writes = Control(wiring, wiring.fixed, states, HOUSEHOLD, "°C", indoor_c, is_steered).writes(target_c)
    assert (writes is not None) == boosts


@pytest.mark.parametrize("content", [b"", b"\xff", b'{"battery": {"values": {"select.a": "{{ 1 }}"}}}'])
def test_a_damaged_file_of_first_values_is_named_and_kept(tmp_path, content):
    (tmp_path / "first-values.json").write_bytes(content)
    with pytest.raises(DeviceError, match=r"first-values\.json cannot be read; give your devices"):
        FirstValues(tmp_path)
