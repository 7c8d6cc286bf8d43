"""Lists of a large town pass the size of one result, and are read page by page."""

import pytest

from chaincode.api import Page
from chaincode.metering.records import HomeTrades, PageOfPeriod
from market.households.household import Household
from market.service.duties.registration import gather
from market.storage.folder import SETTINGS, Town
from network.client import Refused, list_all_async
from tests.market.service.town import FIRST, make_town, opened, start_s

HOMES = 520
"""In quarter hours, the trades of 500 homes are just above the limit."""


@pytest.mark.long
async def test_a_list_that_is_too_large_for_one_result_is_read_whole(tmp_path):
    homes = [Household(home=f"home{number:04}", meter=f"AT{number}") for number in range(HOMES)]
    settings = make_town(tmp_path / "town", homes).path / SETTINGS
    settings.write_text(settings.read_text().replace("slot_minutes = 60", "slot_minutes = 15"))
    async with opened(Town(settings.parent)) as market:
        await gather(market, FIRST)
        asked = PageOfPeriod(organisation="town", slot_start_s=start_s(FIRST), limit=1_000)
        with pytest.raises(Refused, match="RESULT_TOO_LARGE"):
            await market.utility.evaluate("metering:list_trades", asked, Page[HomeTrades])
        listed = list_all_async(market.utility, "metering:list_trades", asked, HomeTrades)
        assert [each.party_id async for each in listed] == [f"town.{each.home}" for each in homes]
        assert (await market.trades(FIRST)).shape == (HOMES, 96)
