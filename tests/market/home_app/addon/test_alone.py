"""The add-on's forms for a tariff, evcc and the reserve, and its messages, without a Home Assistant."""

import ast
import re
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from unittest.mock import Mock

import pytest

from market.agents.ports import DeviceError
from market.devices import remedies
from market.devices.home_assistant.api import STARTING
from market.devices.remedies import run_check
from market.home_app.addon import home as addon_home
from market.home_app.addon.home import AddonHome
from market.home_app.alone.tariff import TOKEN_FILE, OwnFacts, PricePeriod
from market.home_app.folder import HomeFolder
from market.home_app.page.set_up.app import create_addon_page
from market.home_app.reserve import reserve_share
from market.households.household import HomeBattery
from tests.market.devices.evcc_stand_in import running_evcc
from tests.market.home_app.addon.supervisor import OWN_ADDRESS, PREFIX
from tests.market.home_app.harness import ROOT
from wattloom.form import WrongField
from wattloom.ports import LOOPBACK

PRICES = {"cents_per_kwh": "32,5", "feed_in_cents_per_kwh": "8", "connection_kw": "14"}
FIXED = PRICES | {"kind": "fixed", "time_zone": "Europe/Vienna", "currency": "eur"}
NIGHT = {"periods.1.from": "22:00", "periods.1.until": "06:00", "periods.1.cents_per_kwh": "21"}
ENTSOE = FIXED | {"kind": "spot", "spot_source": "entsoe", "bidding_zone": "AT", "spot_vat_percent": "20"}


class BadGateway(BaseHTTPRequestHandler):
    """The Supervisor's api/proxy.py while Home Assistant does not answer it."""

    def do_GET(self):
        self.send_error(502)

    def log_message(self, *_):
        pass


@pytest.fixture
def starting_url():
    with HTTPServer((LOOPBACK, 0), BadGateway) as server:
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        yield f"http://{LOOPBACK}:{server.server_port}/core"
        server.shutdown()
        thread.join()


@pytest.fixture
def home(tmp_path, starting_url, monkeypatch):
    """Return a home whose agent never starts, so that it asks no price source."""
    monkeypatch.setattr(addon_home, "AgentThread", Mock(return_value=Mock(source=None)))
    made = AddonHome(HomeFolder.create(tmp_path / "home"), starting_url, "hunter2")
    made.is_administrator, made._install_release = lambda _user: True, Mock()
    return made


@pytest.fixture
def client(home):
    made = create_addon_page(home, OWN_ADDRESS).test_client()
    made.environ_base |= {"REMOTE_ADDR": OWN_ADDRESS, "HTTP_X_INGRESS_PATH": PREFIX}
    return made


def test_a_family_enters_a_tariff_by_time_of_day_links_evcc_and_changes_the_tariff(client, home):
    assert client.post("/set-up/tariff", data=FIXED | NIGHT | {"kind": "time-of-day"}).status_code == 303
    assert home.stage == "pick-devices"
    assert not home.folder.settings_file.exists()
    with running_evcc() as site:
        form = {"url": site.url.removeprefix("http://")}
        page = client.post("/set-up/evcc", data=form).text
        proposed = dict(re.findall(r'name="battery\.(\w+)" value="(.*?)"', page))
        assert proposed == {"capacity_kwh": "10", "power_kw": "", "reserve_percent": "10"}
        form |= {"save": "yes", "battery.capacity_kwh": "10", "battery.power_kw": "4,5"}
        assert client.post("/set-up/evcc", data=form | {"battery.reserve_percent": "120"}).status_code == 422
        client.post("/set-up/evcc", data=form | {"battery.reserve_percent": "15"})
    settings = home.folder.settings()
    assert settings.battery == HomeBattery(capacity_kwh=10, power_kw=4.5, reserve_share=0.15, modes_only=True)
    assert (settings.devices.link, settings.devices.evcc.url, settings.portal) == ("evcc", site.url, "")
    assert settings.tariff.periods == (PricePeriod(hours="22:00-06:00", cents_per_kwh=21),)
    assert AddonHome(home.folder, home.url, "hunter3").stage == home.stage == "done"
    assert 'name="periods.0.from" value="22:00"' in client.get("/set-up/tariff").text
    as_spot = client.get("/set-up/tariff?kind=spot").text  # whole prices must not become surcharges
    assert [f'value="{each}"' in as_spot for each in ("32.5", "21", "8")] == [False, False, True]

    client.post("/set-up/tariff", data=FIXED)
    changed = home.folder.settings()
    assert changed.tariff.periods == ()
    assert changed.devices == settings.devices
    assert home.stage == "done"
    assert addon_home.AgentThread.call_count == 2


def test_an_evcc_that_is_away_or_steers_no_battery_is_named_and_nothing_is_stored(client, home):
    client.post("/set-up/tariff", data=FIXED)
    with running_evcc() as site:
        site.is_controllable = False
        site.wait(30)
        assert "no battery that it can steer" in client.post("/set-up/evcc", data={"url": site.url}).text
    assert "does not answer at this address" in client.post("/set-up/evcc", data={"url": site.url}).text
    assert not home.folder.settings_file.exists()


@pytest.mark.parametrize(
    ("form", "label"),
    [
        (FIXED | {"time_zone": '"><b>Vienna'}, "Time zone"),
        (FIXED | {"feed_in_cents_per_kwh": ""}, "Paid for feed-in, in cents per kWh"),
        (FIXED | {"kind": "time-of-day"}, "Hours with another price"),
        (FIXED | NIGHT | {"kind": "time-of-day", "periods.1.until": ""}, "Hours with another price"),
        (ENTSOE, "Token of the source"),
        (ENTSOE | {"spot_source": "other", "spot_url": "./keys"}, "Source of the spot prices"),
    ],
)
def test_a_refused_tariff_names_the_field_and_keeps_what_was_typed(client, home, form, label):
    page = client.post("/set-up/tariff", data=form)
    assert page.status_code == 422
    assert f"Check the field “{label}”" in page.text
    assert home.stage == "pair"
    assert 'value="32,5"' in page.text
    assert "<b>Vienna" not in page.text


def test_the_token_is_kept_apart_and_never_shown(client, home):
    refused = client.post("/set-up/tariff", data=ENTSOE | {"token": "0a1b-2c3d", "bidding_zone": ""})
    client.post("/set-up/tariff", data=ENTSOE | {"token": "0a1b-2c3d"})
    client.post("/set-up/no-devices")
    assert client.post("/set-up/tariff", data=ENTSOE).status_code == 303
    file = home.folder.path / TOKEN_FILE
    assert (file.read_text(), file.stat().st_mode & 0o077) == ("0a1b-2c3d", 0)
    assert (
        "0a1b" not in refused.text + client.get("/set-up/tariff").text + home.folder.settings_file.read_text()
    )


@pytest.mark.parametrize("path", ["/set-up/tariff", "/set-up/evcc"])
def test_only_an_administrator_may_send_the_forms(client, home, path):
    home.is_administrator = lambda _user: False
    assert client.post(path, data=FIXED).status_code == 403
    assert home.stage == "pair"


def test_the_reserve_is_a_percentage():
    assert [reserve_share(each) for each in ("0", "12,5", "20 %")] == [0, 0.125, 0.2]
    for typed in ("", "0.2", "-5", "100", "nan"):
        with pytest.raises(WrongField, match="such as 20"):
            reserve_share(typed)


def test_a_home_assistant_that_starts_is_not_blamed_on_a_url(client, home):
    with home.api() as api, pytest.raises(DeviceError) as refusal:
        api.check()
    assert refusal.value.args == (STARTING,)
    client.post("/set-up/tariff", data=FIXED)
    del home.is_administrator  # which asks by a WebSocket
    for page in (client.get("/set-up").text, client.post("/set-up/cancel").text):
        assert "Home Assistant is starting. Try again" in page
        assert "URL" not in page


def test_no_message_about_devices_names_a_command_or_the_settings_file():
    naming, kept_from_addon = [], set()
    for file in (ROOT / "market/devices").rglob("*.py"):
        for node in ast.walk(ast.parse(file.read_bytes())):
            if isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant):  # a docstring
                kept_from_addon.add(node.value)
            elif (isinstance(node, ast.keyword) and node.arg == "otherwise") or (
                isinstance(node, ast.Call) and getattr(node.func, "id", "") == "or_pick_anew"
            ):
                kept_from_addon.update(ast.walk(node))
            elif isinstance(node, ast.Constant) and re.search(r"wattloom home|home\.toml", str(node.value)):
                naming.append(node)
    assert len(naming) > 2
    assert [each.value for each in naming if each not in kept_from_addon] == []


def test_advice_names_a_button_only_in_the_add_on(monkeypatch):
    monkeypatch.setattr(remedies, "_is_addon", False)
    assert str(run_check()) == "run `wattloom home check`"
    remedies.advise_buttons()
    assert str(run_check()) == "choose “I agree: start the check” under “Set-up”"


def test_a_refused_form_is_explained_in_german_by_its_labels(client):
    german = {"Accept-Language": "de"}
    page = client.post("/set-up/tariff", data=FIXED | {"cents_per_kwh": "0,32"}, headers=german).text
    assert "ist 0,32, also weniger als ein Cent; für 0,32 je kWh geben Sie 32 ein" in page
    client.post("/set-up/tariff", data=FIXED)
    assert "Home Assistant startet oder stoppt gerade" in client.get("/set-up", headers=german).text
    form = {"save": "yes", "battery.capacity_kwh": "10", "battery.power_kw": "4"}
    with running_evcc() as site:
        form |= {"url": site.url, "battery.reserve_percent": "120"}
        page = client.post("/set-up/evcc", data=form, headers=german).text
    assert "in Prozent: geben Sie 0 oder einen Prozentwert von 1 bis 90 ein, etwa 20" in page
    page = client.post("/set-up/evcc", data=form, headers=german).text
    assert f"evcc unter {site.url} ist nicht erreichbar" in page
    assert "Errno" not in page


def test_the_form_takes_dates_holidays_hourly_means_and_an_export_limit_and_shows_them_again(client, home):
    contract = {"holidays": "AT", "export_limit_kw": "5.4", "periods.0.valid_from": "2027-01-01"}
    contract["extra_holidays"] = "11-15, easter-2"
    form = ENTSOE | contract | {"spot_source": "awattar", "hourly": "on", "periods.0.cents_per_kwh": "21"}
    assert "write one of DE, DE-BB" in client.post("/set-up/tariff", data=form | {"holidays": "DE-X"}).text
    assert client.post("/set-up/tariff", data=form).status_code == 303
    home.folder.put_settings(home.draft)
    tariff = home.stored_tariff()
    assert (tariff.hourly, tariff.holidays, tariff.export_limit_kw) == (True, "AT", 5.4)
    assert home.folder.store(home.draft, OwnFacts(tariff)).known.export_limit_w == 5_400
    home.draft, home.is_alone, home._is_admitted = None, True, True
    shown = client.get("/set-up/tariff").text
    assert all(f'name="{name}" value="{value}"' in shown for name, value in contract.items())
    assert 'name="hourly" checked' in shown
    assert "15 Nov" in shown


def test_the_form_takes_a_peak_charge_and_shows_it_again(client, home):
    form = ENTSOE | {"spot_source": "awattar", "peak_least_kw": "2,5"}
    assert "Price per kW and month" in client.post("/set-up/tariff", data=form).text.split("<form")[0]
    assert client.post("/set-up/tariff", data=form | {"peak_per_kw_month": "4,45"}).status_code == 303
    home.folder.put_settings(home.draft)
    [peak] = home.stored_tariff().as_tariff().peak
    assert (float(peak.per_kw_month), float(peak.least_kw)) == (4.45, 2.5)
    home.draft, home.is_alone, home._is_admitted = None, True, True
    assert 'name="peak_per_kw_month" value="4.45"' in client.get("/set-up/tariff").text
    german = client.get("/set-up/tariff", headers={"Accept-Language": "de"}).text
    assert 'name="peak_per_kw_month" value="4,45"' in german
