"""An agent at home empties its purses while its key still works, and offers only days that can be paid."""

from datetime import UTC, date
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest

from market.agents.private.desk import PRIVATE, PrivateTradeStore, PurseSums
from market.agents.private.facts import TradingFacts
from market.home_app.private_trading import OwnTrading
from market.households.household import Household
from market.local_time import SlotCalendar
from network.client import Refused
from wattloom import DAY_S


@pytest.mark.parametrize(("last", "takes_out"), [(None, False), (11, False), (10, True), (9, True)])
async def test_an_agent_empties_its_purses_from_its_homes_last_day_on(tmp_path, monkeypatch, last, takes_out):
    monkeypatch.setattr("market.home_app.private_trading.PrivateTrader", Mock(return_value=AsyncMock()))
    monkeypatch.setattr("market.home_app.private_trading.AgentIdentity", Mock())
    monkeypatch.setattr(OwnTrading, "_read_sharing", AsyncMock())
    monkeypatch.setattr(OwnTrading, "_read_exposures", AsyncMock())
    link = Mock(client=AsyncMock(), folder=SimpleNamespace(path=tmp_path, key=None))
    link.store.note.return_value = Mock(TradingFacts)
    link.store.known = Household(home="ann", meter="AT1", until=last and date(2026, 6, last))
    link.clock.problem.return_value, link.clock.now_s.return_value = "", 10**9
    link.facts.party_id, link.facts.calendar.day.return_value = "town.ann", date(2026, 6, 10)
    desk, trading = PrivateTradeStore(tmp_path / PRIVATE), OwnTrading(link)
    desk.note_purses(PurseSums(total_nano=1))
    (desk.path / "keys").mkdir(exist_ok=True)
    await trading.step()
    assert desk.takes_out() == takes_out
    desk.take_out(is_wanted=False)
    await trading.step()
    assert not desk.takes_out(), "money that is held waits for the next hour"


@pytest.mark.parametrize(("open_days", "first_hour"), [((1,), 24), ((0, 1), 9), ((), 9)])
async def test_no_delivery_is_offered_on_a_day_that_the_ledger_lacks(
    tmp_path, monkeypatch, open_days, first_hour
):
    monkeypatch.setattr("market.home_app.private_trading.read_compared_sums", AsyncMock())
    monkeypatch.setattr("market.home_app.private_trading.SharingBasis", Mock())
    today_s = 20_000 * DAY_S

    async def read_period(_function, asked, _kind):
        if (asked.slot_start_s - today_s) // DAY_S not in open_days:
            raise Refused("NOT_FOUND", {}, "there is no such period")
        return Mock()

    link = Mock(client=Mock(evaluate=read_period), folder=SimpleNamespace(path=tmp_path))
    link.settings = SimpleNamespace(meter_folder="", portal="")
    link.store.note.return_value = None
    link.store.known = Household(home="ann", meter="AT1")
    link.clock.problem.return_value, link.clock.now_s.return_value = "", today_s + 8 * 3_600
    link.facts.organisation, link.facts.calendar = "town", SlotCalendar(UTC, 3_600)
    trading = OwnTrading(link)
    await trading.step()
    assert trading.site().starts()[0] == today_s + first_hour * 3_600
