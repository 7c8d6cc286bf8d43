# ruff: noqa: F811 - fixtures of other files
"""The process at home follows what the portal knows of consent and last day, over HTTP."""

import asyncio
import dataclasses
from datetime import timedelta
from unittest.mock import patch

import pytest
from msgspec.structs import replace

from market.agents.control.live_balance import BalanceReport, Signal
from market.agents.forecast.area_sun import AreaSun
from market.agents.ports import Telemetry
from market.agents.private.receipts import MeterReceipts
from market.home_app.balance_link import BalanceStatus
from market.home_app.folder import HomeFolder
from market.home_app.link import MarketLink
from market.home_app.page.app import unguarded_page
from market.home_app.page.status import AgentStatus
from market.home_app.private_trading import OwnTrading
from market.home_app.run import HomeProcess
from market.households.consent import ON_JOINING, WITH_BALANCE, Purpose
from market.local_time import local_time
from market.portal.home.consent import save_balance_answer
from market.storage.area_sun import save_area_sun
from market.storage.settings import SolarForecastSettings
from tests.market.commands.home.support import HOME, made, town, url  # noqa: F401
from tests.market.home_app.harness import pairing_code, wattloom_home
from tests.market.portal.conftest import portal  # noqa: F401


@pytest.mark.long
def test_an_agent_at_home_reports_and_stops_once_the_consent_is_withdrawn(portal, url, tmp_path):
    path, records = tmp_path / "home", portal.records
    records.change_household(HOME, consents=WITH_BALANCE)
    code = pairing_code(url, portal.accounts, HOME)
    assert wattloom_home("init", path, "--portal", url, "--code", code).exit_code == 0
    folder = HomeFolder(path)
    signal = Signal(at_s=int(portal.now_s()), share=-0.5)
    records.put_signal(signal)

    async def report_twice():
        link = MarketLink(folder, folder.settings())
        link.clock.is_replayed = False
        process = HomeProcess(link, dry_run=False)
        try:
            for grid_w, expected in ((700, signal), (900, None)):
                process._agent.telemetry = Telemetry(at_s=link.clock.now_s(), grid_w=grid_w)
                await process._follow_balance()
                assert process._balance.signal_of([], 0) == expected
                balance = process._balance.status(process._agent, signal.at_s)
                assert (balance is BalanceStatus.LESS) == (expected is not None)
                records.change_household(HOME, consents=ON_JOINING)
            assert not link.store.household(HOME).allows(Purpose.BALANCE)
        finally:
            await link.close()

    asyncio.run(report_twice())
    assert records.fresh_reports(0) == {HOME: (signal.at_s, BalanceReport(draw_w=700))}


@pytest.mark.long
def test_an_agent_at_home_gets_the_areas_forecast_and_asks_until_its_family_has_answered(
    portal, url, tmp_path
):
    path = tmp_path / "home"
    code = pairing_code(url, portal.accounts, HOME)
    assert wattloom_home("init", path, "--portal", url, "--code", code).exit_code == 0
    folder = HomeFolder(path)
    area = AreaSun(start_s=0, w_per_m2=(None, 120.5), expires_s=3_600)
    place = SolarForecastSettings(url="http://127.0.0.1/v1/forecast", latitude=48, longitude=16)

    async def ask_before_and_after():
        link = MarketLink(folder, folder.settings())
        process = HomeProcess(link, dry_run=False)
        source = dataclasses.replace(process._source(), status=lambda: AgentStatus(has_link=True))
        page = unguarded_page(dataclasses.replace(source, sharing=lambda _: {}))
        page.jinja_env.globals["portal_url"] = url
        try:
            before = page.test_client().get("/today").text
            portal.town.settings = replace(portal.town.settings, solar_forecast=place)
            save_area_sun(portal.town, area)
            save_balance_answer(portal, portal.records.household(HOME), is_given=False)
            await process._ask_portal()
            assert process._agent.area_sun == area
            return before, page.test_client().get("/today").text
        finally:
            await link.close()

    before, after = asyncio.run(ask_before_and_after())
    assert (f'href="{url}/home/devices#balance"' in before, "Open-Meteo" in before) == (True, False)
    assert ("#balance" in after, "Open-Meteo" in after) == (False, True)
    assert folder.facts().area_sun == area
    with folder.settings_file.open("a") as settings:
        settings.write('\n[devices]\nlink = "mqtt"\nmqtt = { host = "localhost" }\n')
    told = wattloom_home("init", path).output
    assert ("check it:" in told, "live balance" in told) == (True, False)


@pytest.mark.long
def test_an_agent_at_home_asks_for_no_receipt_of_the_next_tenants_energy(portal, url, tmp_path):
    path, settings = tmp_path / "home", portal.town.settings
    code = pairing_code(url, portal.accounts, HOME)
    assert wattloom_home("init", path, "--portal", url, "--code", code).exit_code == 0
    folder, last = HomeFolder(path), local_time(int(portal.now_s()), settings.zone).date() + timedelta(days=1)
    portal.records.change_household(HOME, until=last)
    end_s = settings.slots_of(last).stop

    async def receipts():
        link = MarketLink(folder, folder.settings())
        try:
            await link.ask_portal()
            deliveries = (range(end_s - 3_600, until_s) for until_s in (end_s, end_s + 3_600))
            return [await OwnTrading(link).receipt("00" * 32, 900, each) for each in deliveries]
        finally:
            await link.close()

    with patch.object(MeterReceipts, "sign", return_value="signed"):
        assert asyncio.run(receipts()) == ["signed", None]
