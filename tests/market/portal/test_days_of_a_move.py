"""What a clerk reads between a move that is entered late and the next morning's bills, and afterwards."""

from datetime import date

import pytest

from market.billing.customers import Customer
from market.office.homes.moves import Move, move
from market.office.invoice_runs.months import InvoiceRunContext
from market.office.invoice_runs.run import preview_run
from market.portal.console.market_day import last_billed_day, market_day
from market.service.views import keeping_views
from tests.market.portal.price_forms import portal_of
from tests.market.service.duties.support import june, town_of
from tests.market.service.town import morning_after, opened, start_s, write_readings

pytestmark = pytest.mark.long


async def test_the_preview_asks_for_no_readings_and_the_former_tenant_is_not_counted_as_billed(tmp_path):
    town = town_of(tmp_path, june(29), june(30))
    today = date(2024, 7, 1)
    async with opened(town) as market:
        for day in (june(29), june(30)):
            write_readings(town.inbox / f"{day}.csv", day)
            await morning_after(market, day)
        move(town, market.records, Move(home="ann", last_day=june(29), next_home="eve"), today=today)
        market.records.put_households((), customers={"eve": Customer(name="Eve")})
        market.records.change_household("eve", until=june(30))
        now_s = int(market.clock.seconds())
        office = InvoiceRunContext(town, market.records, market.utility, market.member("bank"), now_s)
        held = {each.home: each.reasons for each in (await preview_run(office)).held}
        assert held["eve"] == ["2024-06-30: readings are not billed yet"]

        await morning_after(market, today)
        async with keeping_views(market) as keeper:
            await keeper.caught_up()
    with portal_of(town, start_s(date(2024, 7, 2))) as portal:
        [on_ledger] = portal.views.totals(start_s(june(30)), start_s(today))
        for day in (market_day(portal, june(30)), last_billed_day(portal, today)):
            assert (on_ledger.billed_homes, day.totals.billed_homes, day.energy.homes) == (3, 2, 2)
