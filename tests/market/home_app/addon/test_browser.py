"""A family's whole way through the add-on: a real browser, Home Assistant, portal and ledger."""

import json
import re
from contextlib import closing
from pathlib import Path

import msgspec
import pytest
from axe_playwright_python.sync_playwright import Axe
from msgspec.structs import replace

from market.agents.ports import DeviceError
from market.devices.home_assistant.release import release_package
from market.devices.settings import HomeAssistantSettings
from market.home_app.addon.release import install_release
from market.home_app.folder import HomeFolder
from market.home_app.status import status_of
from market.home_app.store import FAST_CLOCK, HomeStore
from market.households.household import Household
from market.households.readings import Source
from market.users.user_accounts import Accounts
from tests.market.devices.rig import eventually
from tests.market.devices.support import package_problems
from tests.market.home_app.addon.supervisor import ADDON_TOKEN
from tests.market.home_app.addon.system import Addon, running_supervisor
from tests.market.home_app.alone.price_source import CHEAP_PER_MWH, DEAR_PER_MWH, running_price_source
from tests.market.home_app.harness import fast_town, pairing_code
from tests.market.portal.browsers import DESKTOP, PHONE, running_chromium

pytestmark = pytest.mark.long

HOME, NAME = "home0001", "homeassistant.test"
CAR = {
    "need_kwh": "8,5",
    "power_kw": "9.6",
    "returns": "23:00",
    "leaves": "22:00",
    "leaves_at_weekends": "22:00",
}
LIMIT, COMMAND = "number.solaredge_storage_charge_limit", "select.solaredge_storage_command_mode"
ANSWERS = {
    "grid": "sensor.solaredge_m1_ac_power",
    "grid_positive": "export",
    "battery.capacity_kwh": "10",
    "battery.power_kw": "5",
    "battery.reserve_percent": "20",
    "car.phases": "3",
    **{f"car.{name}": value for name, value in CAR.items()},
}


@pytest.fixture(scope="module")
def supervisor(tmp_path_factory):
    with running_supervisor(tmp_path_factory.mktemp("system")) as running:
        yield running


def panel(chromium, supervisor, group, screen):
    """Open the add-on's frame, by plain HTTP under a name, where browsers send no Sec-Fetch-Site."""
    context = chromium.new_context(**screen)
    context.set_default_timeout(300_000)  # ms; for a machine that is ten times slower
    page = context.new_page()
    page.goto(f"http://{NAME}:{supervisor.port}/panel?user={supervisor.user(group)}")
    return page.frames[1]


def press(frame, text):
    with frame.expect_navigation():
        frame.get_by_role("button", name=text, exact=True).click()


def follow(frame, text):
    with frame.expect_navigation():
        frame.get_by_role("link", name=text).click()


def look(*frames):
    """Hold pages to the screen's width and the rules of accessibility."""
    for frame in frames:
        found = Axe().run(frame)
        assert found.violations_count == 0, found.generate_report()
        assert frame.evaluate("document.documentElement.scrollWidth") <= frame.page.viewport_size["width"]


def pair(frame, portal, code):
    frame.fill("[name=portal]", portal)
    frame.fill("[name=code]", code)
    press(frame, "Pair")


def enter_tariff(frame, url, surcharge, button="Save the tariff"):
    frame.select_option("[name=spot_source]", "other")
    if not frame.locator("[name=spot_url]").is_visible():
        frame.locator("summary").first.click()
    answers = {"spot_url": url, "spot_vat_percent": "19", "feed_in_cents_per_kwh": "7,9"}
    for name, value in (answers | {"cents_per_kwh": surcharge}).items():
        frame.fill(f"[name={name}]", value)
    press(frame, button)


def answer(frame):
    """Answer the questions as they come, until the last page of the form."""
    for _ in ANSWERS:
        for name, value in ANSWERS.items():
            if (field := frame.locator(f"[name='{name}']")).count():
                field.select_option(value) if field.locator("option").count() else field.fill(value)
        if frame.locator("[name=save]").count():
            return
        press(frame, "Next")
    raise AssertionError(frame.inner_text("main"))


def test_a_family_steers_without_a_market_then_pairs_and_a_kill_leaves_every_first_value(
    supervisor, tmp_path
):
    with (
        running_chromium(f"--host-resolver-rules=MAP {NAME} 127.0.0.1") as chromium,
        fast_town(tmp_path / "town", homes=2, days=5, speed=30, per_hour=4, is_behind=True) as town,
        closing(town.town.records()) as records,
        closing(Accounts(town.town.accounts_url)) as accounts,
        running_price_source() as source,
    ):
        folder = HomeFolder.create(tmp_path / "home")
        store = HomeStore(folder.path / "home.db", Household(home="home", meter="home"))
        store.put_note(FAST_CLOCK, town.clock)  # or a slot would take a quarter of an hour
        addon = Addon(folder.path, supervisor)
        town._stack.callback(addon.kill)
        addon.start()

        def settings():
            return supervisor.states("select.", "number.")

        def ours():
            return sorted(supervisor.states("timer.", "script.", "automation."))

        first = settings()
        family = panel(chromium, supervisor, "system-admin", DESKTOP)
        child = panel(chromium, supervisor, "system-users", PHONE | {"locale": "de"})

        def look_at_both():
            child.goto(family.url)
            look(family, child)

        # The tariff
        assert "While fewer than three homes have their own agent" in family.inner_text("main")
        look_at_both()
        follow(family, "Enter my tariff")
        follow(family, "By time of day")
        look_at_both()
        follow(family, "Spot prices")
        look_at_both()
        assert family.input_value("[name=time_zone]") == "Europe/Berlin"
        enter_tariff(child, source.url, "18", "Tarif speichern")
        assert "nur ein Administrator" in child.inner_text("[role=alert]")
        enter_tariff(family, source.url, "0,18")
        assert "Added to the spot price" in family.inner_text("[role=alert]")
        enter_tariff(family, source.url, "18")

        # Devices
        look_at_both()
        follow(family, "Use evcc")
        look_at_both()
        follow(family, "Back to the set-up")
        answer(family)
        assert family.locator("option:checked", has_text="found in Home Assistant").count() == 2
        look(family)
        assert ours() == []
        press(family, "Save, and start my agent")
        assert family.locator("[role=alert]").all_inner_texts() == []
        alone = folder.settings()
        assert len(ours()) == 6
        assert alone.car.need_kwh == 8.5
        assert alone.battery.reserve_share == 0.2

        # The check; nothing is steered before it
        family.get_by_text("Not passed yet: Battery, Electric car.").wait_for()
        look_at_both()
        assert settings() == first
        press(family, "I agree: start the check")
        family.get_by_role("link", name="Download the report").wait_for()
        assert "Every device has passed" in (said := family.inner_text("#check")), said
        look_at_both()
        with family.page.expect_download() as download:
            family.get_by_role("link", name="Download the report").click()
        assert json.loads(Path(download.value.path()).read_text())["has_passed"]

        # A whole slot in which the agent has kept the car from taking its 9.7 kW
        calendar = folder.facts_for(alone).calendar
        addon.until(lambda: settings() != first, "a set point")
        start_s = calendar.start_of(status_of(folder).last_step.at_s) + calendar.slot_s
        midnight_s, slot = calendar.place(start_s)

        def steered_slot():
            day = store.readings(midnight_s, midnight_s + 1, source=Source.LIVE).get(midnight_s)
            return day and day["home"].net_wh[slot:] and day["home"]

        day = addon.until(steered_slot, "the slot's reading")
        assert 0 < day.load_wh[slot] < (600 + 9_660) / 4 / 2
        follow(family, "Go to Today")
        said = family.inner_text("main")
        assert "Devices at" in said
        assert "Your estimated saving" in said
        assert not re.search("neighbour|rebate|bill|invoice|wattloom home", said), said
        prices = family.evaluate("fetch('today.json').then(got => got.json())")["curve"]["price_nano_per_wh"]
        assert set(prices) == {180_000 + 1_190 * each for each in (CHEAP_PER_MWH, DEAR_PER_MWH)}
        look_at_both()
        eventually(lambda: supervisor.api.state("sensor.wattloom_plan").attributes.get("price_per_kwh"))
        press(family, "Hold the battery")
        assert "The battery keeps its energy until" in family.inner_text("#buttons")
        press(family, "Back to the plan")
        assert records.household(HOME).own_agent == ""
        assert not (folder.path / "market.json").exists()
        assert len(source.asked) == len(set(source.asked)) > 0

        # Pairing keeps the devices, their check and the readings.
        follow(family, "Set-up")
        follow(family, "Join a market")
        look_at_both()
        pair(family, town.url, "7K2M-Q9XD-41TR")
        assert "does not take this code" in family.inner_text("[role=alert]")
        assert folder.settings() == alone
        assert status_of(folder).problems == []
        pair(family, town.url, pairing_code(town.url, accounts, HOME))
        family.get_by_text("Your agent runs.").wait_for()
        assert records.household(HOME).own_agent == folder.key.public_key.spki.hex()
        assert folder.settings() == replace(alone, portal=town.url)
        midnight_s, place = folder.facts().calendar.place(start_s)
        kept = store.readings(midnight_s, midnight_s + 1, source=Source.LIVE)[midnight_s]["home"]
        assert kept.load_wh[place] == day.load_wh[slot]
        assert place not in kept.missing
        follow(family, "Go to Today")
        said = family.inner_text("main")
        assert "With your neighbours" in said
        assert "Not passed yet" not in said
        look_at_both()

        addon.until(lambda: settings() != first, "a set point")
        addon.kill()
        assert settings() != first
        eventually(lambda: settings() == first, "the release without an agent")

        # After a restart it steers without a new check. A check's set points last as long as any may.
        devices = replace(folder.settings().devices, timeout_s=20)
        folder.put_settings(replace(folder.settings(), tick_s=10, devices=devices))
        addon.start()
        addon.until(lambda: settings() != first, "a set point after the restart")
        family.goto(family.url.replace("/today", "/set-up"))
        press(family, "I agree: start the check")  # whatever the plan is, this changes the battery's limit
        addon.until(lambda: settings()[LIMIT] != first[LIMIT] and settings()[COMMAND] != first[COMMAND])
        addon.kill()
        assert settings() != first
        eventually(lambda: settings() == first, "the battery's release without an agent")

        # Picking anew releases the devices, and moving back leaves nothing behind.
        addon.start()
        addon.until(lambda: settings() != first, "a set point after the restart")
        family.goto(family.url)
        press(family, "Pick devices anew")
        assert settings() == first
        assert family.inner_text("h1") == "Step 2 of 3: your devices"
        for name in ("grid_positive", "car.phases", "battery.reserve_percent"):
            assert family.input_value(f"[name='{name}']") == ANSWERS[name]
        press(family, "Cancel the set-up")
        addon.until(lambda: settings() != first, "a set point after the set-up")
        family.get_by_text("Move back to your utility").click()
        press(family, "Move back now")
        assert "Step 1 of 3" in family.inner_text("h1")
        assert settings() == first
        assert records.household(HOME).car.need_kwh == 8.5
        eventually(lambda: ours() == [], "the removal of the automations")
        pair(family, town.url, pairing_code(town.url, accounts, HOME))
        assert family.inner_text("h1") == "Step 2 of 3: your devices"
        assert records.household(HOME).own_agent == ""
        press(family, "Go on without devices")
        family.get_by_text("Your agent runs.").wait_for()
        assert folder.settings().devices is None
        assert records.household(HOME).car is None
        addon.stop()
        assert supervisor.api.state("sensor.wattloom_state").state == "stopped"
        assert "Traceback" not in addon.said
        assert "wattloom home" not in addon.said
        assert "I agree: start the check" in addon.said
        assert ADDON_TOKEN not in addon.said


def test_the_release_is_written_once_renewed_and_removed_and_a_missing_include_is_named(supervisor):
    api, folder = supervisor.api, supervisor.core.folder

    def package(current):
        entities = {"current": "number.goe_amp", "force": "select.goe_frc"}
        car = {"profile": "go-e", "power": "sensor.goe_nrg_11", "plugged_in": "binary_sensor.goe_car_0"}
        car |= {"phases": 3, "entities": entities, "first": {"current": current, "force": 0}}
        table = {"url": supervisor.url, "grid": ANSWERS["grid"], "grid_positive": "export", "car": car}
        settings = msgspec.convert(table, HomeAssistantSettings)
        return settings, release_package(settings)

    configuration = (folder / "configuration.yaml").read_text()
    (folder / "configuration.yaml").write_text(configuration.replace("!include automations.yaml", "[]"))
    with pytest.raises(DeviceError, match=r"needs the line `automation ui: !include automations\.yaml`"):
        install_release(api, package(14)[1])
    (folder / "configuration.yaml").write_text(configuration.replace("automation:", "automation ui:"))
    for settings, text in (package(14), package(12)):
        assert package_problems(api, settings, folder) != []
        assert install_release(api, text)
        assert package_problems(api, settings, folder) == []
    written = [(folder / each).stat().st_mtime_ns for each in ("automations.yaml", "scripts.yaml")]
    assert install_release(api, text)
    assert written == [(folder / each).stat().st_mtime_ns for each in ("automations.yaml", "scripts.yaml")]

    api.call("timer.start", {"entity_id": "timer.wattloom_car", "duration": 3_600})
    assert not install_release(api, "")  # the car is still steered
    assert package_problems(api, settings, folder) == []
    api.call("timer.cancel", {"entity_id": "timer.wattloom_car"})
    assert install_release(api, "")
    eventually(lambda: not supervisor.states("timer.", "script.", "automation."), "the removal")
