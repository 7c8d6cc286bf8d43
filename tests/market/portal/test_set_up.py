"""The set-up page of `market start`, and what it leaves in the folder."""

import re
import socket
from contextlib import closing
from decimal import Decimal
from itertools import product
from pathlib import Path

import pytest
from typer.testing import CliRunner

from identity.backups.recovery_code import RecoveryCode
from market.commands.market.main import app as commands
from market.commands.market.start import _first_page
from market.corrections.decisions.correcting_prices import billed_prices
from market.office.administration.community import save_community
from market.office.cells import BadCells, CellProblem
from market.office.changes.change_log import command_user
from market.office.customers.lookup import customers_in_file
from market.office.prices.editing import plan_prices, price_rows, save_prices, treasurers_form
from market.portal.set_up.app import SetUp
from market.portal.set_up.community import DETAILS, PRICES
from market.storage.folder import Town
from market.storage.new_market import DRAFT, finish_set_up
from market.users.user_accounts import Accounts, Role
from tests.market.portal.set_up_forms import FORMS, code_on


@pytest.fixture
def folder(tmp_path):
    (tmp_path / "eeg").mkdir()
    return tmp_path / "eeg"


@pytest.fixture
def set_up(folder):
    return SetUp(folder, ledger_address="127.0.0.1:7460")


def send(set_up, kind="at", headers=None, **cells):
    return set_up.app.test_client().post(
        f"{set_up.path}?kind={kind}", data=FORMS[kind] | cells, headers=headers, follow_redirects=True
    )


def command(*words):
    return CliRunner().invoke(commands, list(map(str, words)))


@pytest.mark.parametrize(
    ("kind", "wanted"),
    [
        ("at", (True, "Europe/Vienna", "EUR", None)),
        ("vzev", (False, "Europe/Zurich", "CHF", 10)),
        ("leg", (True, "Europe/Zurich", "CHF", None)),
    ],
)
def test_the_form_creates_the_market_with_its_details_prices_and_account(set_up, folder, kind, wanted):
    page = set_up.app.test_client().get(f"{set_up.path}?kind={kind}").text
    fields = set(re.findall(r'id="of-(\w+)"', page))
    assert fields - {"qr_iban", "vat_id"} == FORMS[kind].keys()
    assert "Your recovery code" in send(set_up, kind).text
    town = Town(folder)
    tariff, inside_cents = town.stated_tariff(), town.sharing_key().inside_cents_per_kwh
    assert (town.settings.is_official, town.settings.time_zone, tariff.currency, inside_cents) == wanted
    prices = tariff.charges[0].cents_per_kwh, tariff.feed_in[0].cents_per_kwh, tariff.fixed[0].per_month
    assert prices == (Decimal("12.5"), 9, 1)
    assert customers_in_file(town).utility.name == "Sonnenweg"
    with closing(Accounts.of(town)) as accounts:
        assert accounts.sign_in("kasse", "three plain words").role is Role.STAFF
    assert (folder.stat().st_mode & 0o777, list(folder.glob(".wattloom*"))) == (0o700, [])


def test_the_page_needs_its_link_and_closes_after_the_first_account(set_up, folder):
    browser = set_up.app.test_client()
    for path in ("/", "/set-up/", set_up.path[:-1], "/set-up/ü"):
        assert browser.get(f"{path}?kind=at").status_code == 404
    assert browser.post(f"{set_up.path}x?kind=at", data=FORMS["at"]).status_code == 404
    assert send(set_up, headers={"Sec-Fetch-Site": "cross-site"}).status_code == 403
    assert send(set_up, headers={"Host": "other.example"}).status_code == 400
    assert list(folder.iterdir()) == []
    send(set_up)
    assert "<form" not in send(set_up, account="second").text
    with closing(Accounts.of(Town(folder))) as accounts:
        assert [each.name for each in accounts.everybody()] == ["kasse"]


@pytest.mark.parametrize("is_put_off", [False, True])
def test_the_page_shows_the_recovery_code_and_asks_for_it_back(set_up, folder, is_put_off):
    code = code_on(send(set_up).text)
    browser, asking = set_up.app.test_client(), f"{set_up.path}?step=confirm"
    assert "AGE-SECRET" not in browser.get("/").text + browser.get(asking).text
    refused = browser.post(asking, data={"code": code[:-2]}, headers={"Accept-Language": "de"})
    assert refused.status_code == 422
    assert "Tippfehler" in refused.text
    assert not set_up.is_done
    done = browser.post(asking, data={"later": "1"} if is_put_off else {"code": code})
    assert "Your community is set up" in done.text
    assert RecoveryCode(folder / "keys").awaits_confirmation() == is_put_off
    assert "AGE-SECRET" not in browser.get(set_up.path).text


def test_all_mistakes_are_marked_at_once_and_nothing_is_stored(set_up, folder):
    wrong = {"iban": "AT48", "energy_cents": "twelve", "vat_treatment": "", "password": "the kasse word"}
    refused = send(set_up, headers={"Accept-Language": "de"}, name="<b>Weg</b>", **wrong)
    assert set(re.findall(r'id="of-(\w+)"[^>]* aria-invalid', refused.text)) == wrong.keys()
    assert refused.status_code == 422
    assert list(folder.iterdir()) == []
    assert "&lt;b&gt;Weg" in refused.text
    assert "the kasse word" not in refused.text
    assert "Ihr Passwort" in refused.text


def test_other_content_is_never_overwritten(set_up, folder):
    (folder / "tariff.yaml").write_text("mine")
    assert "holds other files, such as tariff.yaml" in send(set_up).text
    result = command("start", folder)
    assert result.exit_code == 2
    assert "name a new or empty folder" in result.output
    assert [(each.name, each.read_text()) for each in folder.iterdir()] == [("tariff.yaml", "mine")]


def test_a_set_up_that_was_killed_can_be_repeated_or_is_finished(set_up, folder, monkeypatch):
    (folder / DRAFT).mkdir()
    (folder / DRAFT / "market.toml").write_text("half")
    rename = Path.rename

    def fail_at_the_keys(path, target):
        if target == folder / "keys":
            raise OSError("interrupted")
        return rename(path, target)

    with monkeypatch.context() as patch:
        patch.setattr(Path, "rename", fail_at_the_keys)
        assert send(set_up).status_code == 422
    assert not (folder / "market.toml").exists()
    finish_set_up(folder)
    assert customers_in_file(Town(folder)).utility.name == "Sonnenweg"
    assert Town(folder).member("utility")


def test_a_market_from_init_gets_an_invitation_that_ends_with_the_command(folder):
    command("init", folder, "--country", "AT")
    with closing(Accounts.of(town := Town(folder))) as accounts:
        with _first_page(town) as path:
            assert accounts.invitation(path.removeprefix("/welcome/"), now_s=0).role is Role.STAFF
        assert accounts.open_links(now_s=0) == []


def test_a_utilitys_market_and_a_taken_port_are_refused_with_the_remedy(folder):
    with socket.create_server(("127.0.0.1", 0)) as taken:
        assert "choose another port" in command("start", folder, "--port", taken.getsockname()[1]).output
    command("init", folder)
    assert "run it with `wattloom market serve" in command("start", folder).output


MISTAKES = {
    "at": {
        "name": "",
        "contact": "k" * 201,
        "address": "",
        "iban": "AT48 3200 0000 1234 5846",
        "creditor_id": "AT61ZZZ01234567809",
        "vat_treatment": "ch-exempt",
        "energy_cents": "0,12",
        "feed_in_cents": "0,09",
        "fee": "one",
        "first": "2025-13-01",
        "account": "",
        "password": "1234567890",
    },
    "vzev": {
        "qr_iban": FORMS["vzev"]["iban"],
        "inside_cents": "0,10",
        "vat_percent": "81",
        "vat_id": "C" * 36,
    },
}


def marked(page):
    return re.findall(r'id="of-(\w+)"[^>]*aria-invalid', page.text)


@pytest.mark.parametrize("kind", MISTAKES)
def test_a_mistake_in_any_field_is_marked_there_and_makes_no_market(set_up, folder, kind):
    assert {*MISTAKES["at"], *MISTAKES["vzev"]} == {*DETAILS, *PRICES, "account", "password"}
    for field, mistake in MISTAKES[kind].items():
        assert marked(send(set_up, kind, **{field: mistake})) == [field]
    assert list(folder.iterdir()) == []


@pytest.mark.parametrize(
    ("kind", "vat"), [("at", {"vat_treatment": "at-vat-20"}), ("vzev", {"vat_percent": "8.1"})]
)
def test_vat_needs_a_vat_id(set_up, folder, kind, vat):
    assert marked(send(set_up, kind, **vat)) == ["vat_id"]
    assert "Your recovery code" in send(set_up, kind, **vat, vat_id="ATU12345675").text


def test_every_field_of_the_set_up_can_be_corrected_before_the_first_bill(set_up, folder):
    slips = {
        "name": "Sonenweg",
        "contact": "x",
        "address": "Weg 1, 8000 Zürich",
        "iban": "CH93 0076 2011 6238 5295 7",
    }
    slips |= {"energy_cents": "125", "feed_in_cents": "90", "inside_cents": "100", "fee": "100"}
    send(set_up, "vzev", **slips, vat_percent="8.1", vat_id="CHE-116.281.710", first="2052-01-01")
    town = Town(folder)
    right = FORMS["vzev"] | {"vat_id": ""}
    with closing(town.records()) as records:
        details = {name: right[name] for name in DETAILS if name in right}
        with pytest.raises(CellProblem, match="must state your VAT ID"):
            save_community(town, records, details, command_user())
        save_prices(town, records, {name: right[name] for name in PRICES}, command_user())
        save_community(town, records, details, command_user())
        with pytest.raises(BadCells, match="first enter your VAT ID"):
            save_prices(town, records, right | {"vat_percent": "8.1"}, command_user())
    tariff = town.stated_tariff()
    [row] = price_rows(tariff)
    assert (str(row.first), row.energy_cents, row.feed_in_cents, row.fee) == (
        "2025-01-01",
        Decimal("12.5"),
        9,
        1,
    )
    assert (tariff.vat_percent, town.sharing_key().inside_cents_per_kwh) == (0, 10)
    utility = customers_in_file(town).utility
    assert (utility.name, utility.contact, utility.vat_id) == (right["name"], right["contact"], "")
    assert (utility.address, utility.iban) == (
        ("Seestrasse 12a", "8002 Zürich"),
        right["iban"].replace(" ", ""),
    )


@pytest.mark.parametrize("kind", ["at", "vzev"])
def test_each_price_of_the_form_refuses_nonsense_and_is_offered_for_correction(set_up, folder, kind):
    send(set_up, kind, fee="0")
    town = Town(folder)
    with closing(town.records()) as records:
        fields = treasurers_form(town, records).fields()
        cells = FORMS[kind] | {"vat_percent": "0"} | {each.cell: str(each.price) for each in fields}
        for field, nonsense in product(fields, ("-1", "1000000", "free")):
            with pytest.raises(BadCells) as refusal:
                plan_prices(town, records, cells | {field.cell: nonsense})
            assert [each.column for each in refusal.value.problems] == [field.cell]
        offered = {each.key for each in billed_prices(town, records)}
    # Without a grid price, no other price can follow it, so no bill rests on it.
    assert [each.cell for each in fields if each.key not in offered] == ["grid_cents"] * (kind == "at")
