"""The service notes the times at which its hosted agents could not serve the grid."""

import asyncio
from types import SimpleNamespace

import pytest

from chaincode.services.messages import Delivery, Prove
from chaincode.services.records import EventRef, Promise
from market.backup.taking import back_up
from market.service.duties.grid_services import _without_losses, serve_grid
from market.service.outages import look_for_outage
from market.storage.outages import Outage, note_outage, read_outages
from network.client import NotAnswered
from tests.chaincode.services.world import EVENING
from tests.market.backup.towns import restored
from tests.market.service.town import FIRST, make_town, opened, start_s

HOUR_S = 3_600


@pytest.mark.long
async def test_a_sleeping_machine_and_a_silent_ledger_are_outages_without_a_restart(tmp_path, monkeypatch):
    town, hours = make_town(tmp_path / "town"), range(start_s(FIRST), start_s(FIRST) + 24 * HOUR_S, HOUR_S)

    async def silent():
        raise NotAnswered

    async def look_at(*places):
        for place in places:
            await market.clock.wait_until(hours[place])
            await look_for_outage(market)

    async with opened(town) as market:
        await look_at(0, 1, 2)
        await market.clock.wait_until(hours[5])
        await serve_grid(market)  # after a sleep, the morning's duty may come before the next look
        assert read_outages(town) == [Outage(hours[2], hours[5])]
        await look_at(5, 6)
        with monkeypatch.context() as patch:
            patch.setattr(market.utility, "describe", silent)
            await look_at(7, 8, 9)
        await look_at(10, 11)
    assert read_outages(town) == [Outage(hours[2], hours[5]), Outage(hours[6], hours[10])]


async def test_a_backup_keeps_the_outages(tmp_path):
    town, outage = make_town(tmp_path / "town"), Outage(start_s(FIRST), start_s(FIRST) + 3 * HOUR_S)
    async with opened(town):
        note_outage(town, *outage)
    again, _ = await asyncio.to_thread(lambda: restored(back_up(town, tmp_path).file, tmp_path / "new"))
    assert read_outages(again) == [outage]


def test_an_outage_spares_a_home_whose_pay_is_cut_below_its_penalty():
    """Ann earns 1.00 for half of her promise and owes 0.80; netting leaves her half of the pay."""
    event = SimpleNamespace(terms=EVENING, start_s=0, end_s=2 * HOUR_S)
    ref = EventRef(organisation="town", programme_id="evening", start_s=0)
    promise = Promise(party_id="town.ann", event=ref, power_w=2_000, most_w=2_000)

    def stated_wh(relief_wh):
        delivered = Delivery(party_id="town.ann", delivered_wh=[2_000])
        proof = Prove(event=ref, deliveries=[delivered], relief_wh=relief_wh)
        return _without_losses(proof, event, [promise]).deliveries[0].delivered_wh

    assert (stated_wh(2_000), stated_wh(1_000)) == ([2_000], [])
