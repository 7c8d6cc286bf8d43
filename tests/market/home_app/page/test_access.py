import json
import socket
import subprocess
import sys
from http.client import HTTPConnection

import msgspec
import pytest

from market.home_app.page.access import PageError, access_code
from market.home_app.page.server import serving_page
from market.home_app.page.settings import PageSettings
from tests.market.home_app.page.family import CODE, Family

CHARGE = {"wish": "now", "energy_kwh": "5"}


@pytest.fixture
def family():
    return Family().lived()


@pytest.mark.parametrize(
    ("host", "status"),
    [
        ("localhost:8380", 200),
        ("127.0.0.1:8380", 200),
        ("[::1]:8380", 200),
        ("192.0.2.7:8380", 200),
        ("Wattloom.Home.Arpa", 200),
        ("rebound.example:8380", 421),
        ("localhost.rebound.example", 421),
        ("127.0.0.1.rebound.example", 421),
    ],
)
def test_only_known_names_are_answered(family, host, status):
    headers = {"Host": host, "Authorization": f"Bearer {CODE}"}
    named = family.stranger(names=("wattloom.home.arpa",))
    assert named.get("/today.json", headers=headers).status_code == status


def test_an_unknown_name_gets_the_remedy_and_not_even_prices(family):
    assert "in the table [page]" in family.stranger().get("/today", headers={"Host": "pi.example"}).text
    assert family.stranger().get("/evcc/grid", headers={"Host": "pi.example"}).status_code == 421


@pytest.mark.parametrize(
    "headers",
    [
        {"Sec-Fetch-Site": "cross-site"},
        {"Sec-Fetch-Site": "same-site"},
        {"Origin": "http://localhost:8123"},
        {"Origin": "null"},
    ],
)
def test_another_site_cannot_charge_the_car(family, headers):
    assert family.browser().post("/today/car", data=CHARGE, headers=headers).status_code == 403
    assert family.household.car_wish is None


def test_nothing_is_shown_or_changed_without_the_code_even_on_this_computer(family):
    browser = family.stranger()
    for typed in ("", CODE[:-1], "Ü" * 16):
        assert browser.post("/sign-in", data={"code": typed}).status_code == 401
        assert browser.get("/sign-in", query_string={"code": typed}).status_code == 401
    assert browser.get("/today").location == "/sign-in"
    for headers in ({}, {"Authorization": "Bearer wrong"}, {"Authorization": "Basic YTpi"}):
        assert browser.get("/today.json", headers=headers).status_code == 401
        assert browser.post("/today/car", data=CHARGE, headers=headers).status_code == 401
    assert family.household.car_wish is None


def test_a_browser_stays_signed_in_until_it_signs_out_or_the_code_changes(family, tmp_path):
    browser, phone = family.stranger(folder=tmp_path), family.stranger(folder=tmp_path)
    browser.post("/sign-in", data={"code": " 7k2m-q9xd-4Itr-oabc "})
    assert phone.get(f"/sign-in?code={CODE}").location == "/today"
    assert browser.post("/today/car", data=CHARGE).status_code == 303
    cookie = browser.get_cookie("wattloom-home").value

    def status_of_a_copy(code):
        restarted = family.stranger(code, tmp_path)
        restarted.set_cookie("wattloom-home", cookie)
        return restarted.get("/today.json").status_code

    assert [status_of_a_copy(CODE), status_of_a_copy(CODE[::-1])] == [200, 401]
    browser.post("/sign-out")
    assert browser.get("/today.json").status_code == status_of_a_copy(CODE) == 401
    assert phone.get("/today.json").status_code == 200


def test_the_code_is_made_once_and_kept_private_and_a_weak_one_is_refused(tmp_path):
    file = tmp_path / "page-code"
    assert access_code(file) == access_code(file) != access_code(tmp_path / "other")
    assert file.stat().st_mode & 0o777 == 0o600
    file.write_text("1234")
    with pytest.raises(PageError, match="delete the file"):
        access_code(file)


@pytest.mark.parametrize(
    ("table", "headers", "status"),
    [
        ({}, {}, 200),
        ({"listen": "[::1]:80"}, {}, 200),
        ({}, {"X-Forwarded-For": "192.0.2.7"}, 401),
        ({"listen": "0.0.0.0:8380"}, {}, 401),
        ({"listen": "192.0.2.7:8380"}, {}, 401),
        ({"names": ("home.example",)}, {}, 401),
    ],
)
def test_evccs_prices_need_the_code_if_other_computers_can_reach_them(family, table, headers, status):
    assert family.stranger(**table).get("/evcc/grid", headers=headers).status_code == status


@pytest.mark.parametrize(
    "table",
    [{"listen": text} for text in ("8380", ":8380", "pi:8380", "::1:8380", "127.0.0.1", "127.0.0.1:65536")]
    + [{"names": [text]} for text in ("", "*", "http://pi", "pi:8380")],
)
def test_a_wrong_setting_is_named(table):
    with pytest.raises(msgspec.ValidationError, match=f"{next(iter(table))}: .* write"):
        msgspec.convert(table, PageSettings)


def test_the_server_asks_for_the_code_of_its_folder_and_ends_beside_a_silent_client(family, tmp_path):
    settings = PageSettings(listen="127.0.0.1:0")
    with socket.socket() as silent, serving_page(family.source, settings, tmp_path) as page:
        port = int(page.url.rpartition(":")[2])
        silent.connect(("127.0.0.1", port))
        client = HTTPConnection("127.0.0.1", port, timeout=60)
        client.request("GET", "/today.json")
        assert json.load(client.getresponse())["error"] == "Unauthorized"
        token = (tmp_path / "page-code").read_text().strip()
        assert page.link == f"{page.url}/sign-in?code={token.replace('-', '')}"
        client.request("GET", "/today.json", headers={"Authorization": f"Bearer {token}"})
        assert json.load(client.getresponse())["home"] == "ours"
        client.close()
        with pytest.raises(PageError, match=r"already in use.*change `listen`"):
            serving_page(family.source, PageSettings(listen=f"127.0.0.1:{port}"), tmp_path).__enter__()
    with socket.create_server(("127.0.0.1", port)):
        pass


@pytest.mark.long
def test_the_page_loads_nothing_of_the_utility():
    program = "import sys, market.home_app.page.server; print(*sys.modules)"
    loaded = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True)
    heavy = {
        "market.service",
        "market.read_model",
        "market.portal.context",
        "sqlalchemy",
        "webauthn",
        "matplotlib",
    }
    assert "market.portal.today.home_day" in loaded.stdout.split()
    assert not heavy & set(loaded.stdout.split())
