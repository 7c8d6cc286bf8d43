"""A utility that leaves the consortium opens no day after its last one, and still bills and invoices."""

from contextlib import closing
from datetime import date, timedelta

import pytest

from chaincode.registry.records import LastDay
from identity.certificates import Authority
from market.households.household import Household
from market.read_model.views import Views
from market.service.duties.opening import open_days
from market.service.health.moment import CheckMoment
from market.service.health.work import check_days
from market.service.views import keeping_views, open_views
from market.storage.clock import ReplayClock
from network.consortium.checklist import EPOCH
from tests.market.backup.towns import connected, deliver, live, town_on_a_network
from tests.market.service.duties.invoiced_month import invoices_of
from tests.market.service.town import FIRST, OPENS, bill_of, morning_after, start_s
from wattloom.health import State

pytestmark = pytest.mark.long

DAY = timedelta(days=1)
LAST_DAY = date(2024, 6, 10)
HOMES = [Household(home=home, meter=meter, since=FIRST) for home, meter in (("ann", "AT1"), ("bob", "AT2"))]


def faults_of_days(market):
    moment = CheckMoment(market.town, int(market.clock.seconds()), False, None, market.records.last_entry())
    with closing(open_views(market.town)) as database:
        checks = check_days(moment, market.records, Views(database), HOMES)
        return [each.sentence for each in checks if each.state is not State.OK]


async def test_the_market_ends_with_its_last_day_and_opens_again_if_the_utility_stays(tmp_path):
    clock = ReplayClock(start_s(OPENS) + 3_600)
    with town_on_a_network(tmp_path, clock, HOMES) as (town, engine):
        await clock.drive(engine)
        async with connected(town, clock) as market:
            authority = Authority.load(tmp_path / "ca")
            admin = market.utility.acting_as(
                authority.issue_client("admin", role="consortium-admin", not_before_s=start_s(OPENS))
            )
            await admin.submit("governance:name_last_day", LastDay(day=(LAST_DAY - EPOCH).days))
            async with keeping_views(market) as keeper:
                await live(market, [FIRST + number * DAY for number in range(11)])
                await keeper.caught_up()
            assert await market.period(LAST_DAY + DAY) is None
            assert faults_of_days(market) == []

            deliver(town, LAST_DAY, ann_kwh="1")
            await morning_after(market, LAST_DAY + 3 * DAY)
            assert (await bill_of(market, "ann", LAST_DAY)).version == 2
            for day in range(13, 31):
                deliver(town, date(2024, 6, day))
            await morning_after(market, date(2024, 7, 3))
            _, issued = await invoices_of(market, date(2024, 7, 5))
            assert len(issued) == 2
            assert await market.period(LAST_DAY + DAY) is None

            await admin.submit("governance:name_last_day", LastDay(day=None))
            assert await open_days(market) == []
            assert await market.period(date(2024, 7, 6)) is not None
