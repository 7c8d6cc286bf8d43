"""A new tariff from the console and from its command, in a market that has billed two days."""

import asyncio
import html
import json
from concurrent.futures import ThreadPoolExecutor

import pytest
from typer.testing import CliRunner

from market.commands.market.main import app as commands
from market.portal.app import create_app
from market.storage.clock import ReplayClock
from market.storage.folder import SETTINGS, SIMULATED
from market.users.user_accounts import Role
from tests.market.office.official import UTILITY
from tests.market.portal import price_forms
from tests.market.portal.conftest import PASSWORD, copy_of, hidden_fields, with_ledger
from tests.market.portal.price_forms import cell_of, faults, prefilled, preview_correction, rows_of
from tests.market.service.duties.priced_days import at, fixed, serve, spot
from tests.market.service.duties.support import june, state
from tests.market.service.town import make_town, opened, write_readings

NEW = fixed(30, june(20)) + "fixed: [{name: <b>Meter, per_day: 0.5}]\n"


@pytest.fixture(scope="module")
def billed(tmp_path_factory):
    """It is 4 June after the session, so 11 June is open. Ann has drawn 48 kWh, and Bob 24."""
    town = make_town(tmp_path_factory.mktemp("made") / "town", chain_id=SIMULATED)
    state(town, fixed(20))

    async def work():
        async with opened(town) as market:
            for day in (june(2), june(3)):
                await serve(market, at(day.day + 1, 7))
                write_readings(town.inbox / f"ann-{day}.csv", day, meters=["AT1"], kwh="1")
                write_readings(town.inbox / f"bob-{day}.csv", day, meters=["AT2"])
            await serve(market, at(4, 12))

    with ThreadPoolExecutor(1) as thread:  # Playwright may have this thread's event loop
        thread.submit(asyncio.run, work()).result()
    return town


@pytest.fixture
def town(billed, tmp_path):
    return copy_of(billed, tmp_path)


@pytest.fixture
def staff(sign_in):
    return sign_in("", Role.STAFF)


def command(town, text, *more):
    (file := town.path.parent / "new.yaml").write_text(text)
    return CliRunner().invoke(commands, ["change-tariff", str(town.path), str(file), *more])


def confirm(browser, shown):
    fields = {name: html.unescape(value) for name, value in hidden_fields(shown).items()}
    return browser.post("/office/tariff", data=fields)


def stated(town):
    return (town.path / "tariff.yaml").read_text()


def test_a_preview_names_the_changes_their_day_and_what_recent_readings_would_have_cost(town):
    found = json.loads(command(town, NEW, "--json").stdout)
    assert found["first"] == "2024-06-20"
    assert found["is_applied"] is False
    assert stated(town) == fixed(20)
    assert [(each["what"], each["before"][:17], each["after"][:17]) for each in found["changes"]] == [
        ("name", "20 cents", "30 cents"),
        ("charges Energy", "cents_per_kwh: 20", "cents_per_kwh: 30"),
        ("fixed <b>Meter", "", "per_day: 0.5"),
    ]
    assert found["recent"] == {
        "first": "2024-06-02",
        "last": "2024-06-03",
        "homes": 2,
        "before_cents": 72 * 20 * 12 // 10,
        "after_cents": (72 * 30 + 4 * 50) * 12 // 10,
        "least_cents": (24 * 10 + 100) * 12 // 10,
        "most_cents": (48 * 10 + 100) * 12 // 10,
        "days_at_fallback": 0,
    }


def test_the_command_leaves_open_days_alone_and_warns_of_the_change_that_it_replaces(town):
    assert "28.32 EUR in place of 17.28" in command(town, NEW, "--write").stdout
    result = command(town, spot(june(5)), "--write")
    assert "holds from 2024-06-12; earlier days keep their tariff" in result.stdout
    assert "2 days have the fallback spot price" in result.stdout
    assert "will not hold then: 30 cents" in result.stderr
    assert stated(town) == spot(june(5))
    assert town.tariff().prices([at(11, 0)]).utility.tolist() == [200_000]


@pytest.mark.long
async def test_a_tariff_that_is_entered_while_the_service_is_stopped_holds_from_the_day_shown(town):
    assert json.loads(command(town, fixed(30), "--write", "--json").stdout)["first"] == "2024-06-12"
    async with opened(town, ReplayClock(at(20, 9))):
        assert town.tariff().prices([at(11, 0), at(12, 0)]).utility.tolist() == [200_000, 300_000]


def test_staff_preview_a_tariff_and_enter_it(staff, town):
    assert staff.get("/office/tariff.json").json["text"] == fixed(20)
    shown = staff.post("/office/tariff", data={"text": NEW.replace("\n", "\r\n")})
    assert "30 cents holds from 2024-06-20" in shown.text
    assert "28.32" in shown.text
    assert "<b>Meter" not in shown.text
    assert stated(town) == fixed(20)
    assert "The tariff is entered" in confirm(staff, shown).text
    assert stated(town) == NEW
    page = staff.get("/office/tariff.json").json
    assert page["tariffs"] == [{"name": "20 cents", "first": "2024-06-02"}]
    assert page["waiting"] == {"name": "30 cents", "first": "2024-06-20"}
    german = staff.post("/office/tariff", data={"text": NEW}, headers={"Accept-Language": "de"})
    assert "30 cents gilt ab 20.06.2024" in german.text


def test_the_command_and_the_console_warn_of_a_tariff_that_ends_soon(staff, town):
    ending, lasting = (f"{NEW}valid_until: {day}\n" for day in ("2024-07-31", "2024-12-31"))
    assert "the tariff ends on 2024-07-31" in command(town, ending).stderr
    assert json.loads(command(town, lasting, "--json").stdout)["warnings"] == []
    german = staff.post("/office/tariff", data={"text": ending}, headers={"Accept-Language": "de"})
    assert "der Tarif endet am 31.07.2024, und spätere Tage können damit weder" in german.text
    assert "tragen Sie die aktuellen Preise" in german.text


def test_a_tariffs_mistake_is_german_and_names_the_file_as_the_market_does(staff):
    wrong = f"{NEW}valid_until: 2020-01-31\n"
    page = staff.post("/office/tariff", data={"text": wrong}, headers={"Accept-Language": "de"})
    assert page.status_code == 422
    assert "tariff.yaml, Zeile" in page.text
    assert "valid_until: 31.01.2020 liegt vor valid_from" in page.text
    assert "; schreiben Sie den letzten Tag, an dem es gilt" in page.text


def test_a_preview_that_another_change_has_outdated_enters_nothing(staff, town):
    shown = staff.post("/office/tariff", data={"text": NEW})
    command(town, fixed(25, june(15)), "--write")
    assert confirm(staff, shown).status_code == 409
    assert stated(town) == fixed(25, june(15))


@pytest.mark.parametrize(
    ("text", "told"),
    [
        (fixed("dear"), "tariff.yaml, line 9, charges[0].cents_per_kwh"),
        (NEW.replace("percent: 20", "percent: 10"), "vat_percent: is 20 so far"),
        (NEW.replace("EUR", "USD"), "currency: the accounts are in EUR"),
        (NEW + "valid_until: 2024-06-01", "valid_until"),
        (spot(june(20)), "spot.prices: cannot be changed in the console"),
    ],
    ids=["number", "VAT", "currency", "days", "source"],
)
def test_a_mistake_is_named_by_its_field_and_changes_nothing(staff, town, text, told):
    answer = staff.post("/office/tariff", data={"text": text, "digest": ""})
    assert answer.status_code == 422
    assert stated(town) == fixed(20)
    assert told in html.unescape(answer.text)


def test_only_staff_see_or_change_the_tariff(sign_in):
    auditor, home = sign_in("", Role.AUDITOR), sign_in("bob")
    for method in ("GET", "POST"):
        answers = [each.open("/office/tariff", method=method).status_code for each in (auditor, home)]
        assert answers == [403, 404]


def test_a_published_tariff_is_not_overwritten(town):
    file = town.path / SETTINGS
    file.write_text(file.read_text().replace('"tariff.yaml"', '"at-upper-austria-2025"'))
    result = command(town, NEW, "--write")
    assert result.exit_code == 2
    assert stated(town) == fixed(20)
    assert "names a published tariff" in result.stderr


def test_a_german_page_names_a_mistake_in_german(staff):
    page = staff.post("/office/tariff", data={"text": fixed("<b>dear")}, headers={"Accept-Language": "de"})
    assert "<b>dear" not in page.text
    told = "tariff.yaml, Zeile 9, charges[0].cents_per_kwh: ist '<b>dear'; schreiben Sie eine Zahl wie 15.25"
    assert told in html.unescape(page.text)


def test_the_form_changes_a_price_from_its_day_and_keeps_the_other_lines(town, staff):
    more = "peak: [{name: Capacity, per_kw_month: 3.37, least_kw: 2.5}]\n"
    more += "fixed: [{name: Meter, per_month: 1, valid_until: 2024-06-30}, "
    more += "{name: Meter, per_month: 3, valid_from: 2024-07-01}]\n"
    state(town, fixed(20) + more)
    form = prefilled(page := staff.get("/office/tariff"))
    assert (form["first"], form[cell_of(page, "Capacity")]) == (str(june(12)), "3.37")
    assert faults(staff.post("/office/tariff", data=form | {"first": str(june(11))})) == ["first"]
    night = {"new1_of": "energy_cents", "new1_price": "12.3456", "new1_from": "22:00", "new1_until": "06:00"}
    shown = staff.post("/office/tariff", data=form | night | {"first": str(june(20)), "fee": "2"})
    entered = confirm(staff, shown)
    assert "The tariff is entered." in entered.text
    for answer in shown, entered:
        assert [row[-2:] for row in rows_of(answer, "changes")] == [
            ["\N{EN DASH}", "12.3456 ct/kWh"],
            ["1.00 EUR per month", "2.00 EUR per month"],
        ]
    tariff = town.stated_tariff()
    assert tariff.prices([at(19, 23), at(20, 12), at(20, 23)]).utility.tolist() == [200_000, 200_000, 123_456]
    assert str(tariff.peak[0].least_kw) == "2.5"
    fees = {(each.per_month, str(each.valid_from)) for each in tariff.fixed}
    assert fees == {(1, "None"), (2, "2024-06-20"), (3, "2024-07-01")}, "the planned change stays"


def test_the_preview_warns_of_a_feed_in_price_above_the_price_of_energy(staff):
    warning = "so neighbours share nothing then"
    assert warning not in staff.post("/office/tariff", data={"text": NEW}).text
    dear = NEW + "feed_in: [{cents_per_kwh: 31}]\n"
    assert warning in staff.post("/office/tariff", data={"text": dear}).text


def test_a_billed_price_is_corrected_beside_the_ledger(town, portal, staff):
    text, name = (town.path / "tariff.yaml").read_text(), town.stated_tariff().charges[0].name
    (town.path / "customers.yaml").write_text(
        f"{UTILITY}homes:\n  ann: {{name: Ann}}\n  bob: {{name: Bob}}\n"
    )
    with with_ledger(portal) as running:
        browser = create_app(running).test_client()
        browser.post("/sign-in", data={"name": "staff@", "password": PASSWORD})
        preview = preview_correction(browser, name, "25", str(june(3)))
        assert [row[3] for row in rows_of(preview, "effect")] == ["€1.44", "€0.72"]  # 5 cents and VAT
        assert price_forms.confirm(browser, preview).status_code == 303
    [correction] = staff.get("/office/prices/correction.json").json["corrections"]
    assert correction["valid_until"] == str(june(11))
    assert (town.path / "tariff.yaml").read_text() == text
