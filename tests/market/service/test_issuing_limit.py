"""A market fits the limit of its own ledger to its homes' credit, but never changes a voted limit."""

from datetime import timedelta

from market.billing.bank.collection import Collection, read_accounts, record_received
from market.households.household import Household
from market.office.issuing_limit import fit_own_limit, read_issuer
from market.service.payments import count_payments
from market.storage.folder import SETTINGS, Town
from market.units import NANO
from tests.market.service.support import vote_for_limit
from tests.market.service.town import FIRST, OPENS, make_town, morning_after, opened, start_s, write_readings

TOWN = [f"home-{number}" for number in range(30_000)]


def with_credit(town, credit):
    file = town.path / SETTINGS
    file.write_text(file.read_text().replace("credit = 500 ", f"credit = {credit} "))
    return Town(town.path)


async def limit_after_fitting(market, homes):
    await fit_own_limit(market.town, market.utility, homes, now_s=int(market.clock.seconds()))
    return (await read_issuer(market.utility, "town")).limit_nano // NANO


async def test_the_limit_of_an_own_ledger_grows_with_the_homes(tmp_path):
    async with opened(make_town(tmp_path / "town")) as market:
        assert await limit_after_fitting(market, TOWN[:5_000]) == 10_000_000
        assert await limit_after_fitting(market, TOWN[:10_000]) == 20_000_000
        assert await limit_after_fitting(market, TOWN[:11_000]) == 20_000_000
        assert await limit_after_fitting(market, TOWN) == 60_000_000


async def test_a_voted_limit_stays(tmp_path):
    async with opened(make_town(tmp_path / "town")) as market:
        await vote_for_limit(market, 600_000 * NANO)
        assert await limit_after_fitting(market, TOWN) == 600_000


async def test_a_market_whose_credit_exceeds_the_first_limit_starts_and_grants_all_of_it(tmp_path):
    town = with_credit(make_town(tmp_path / "town"), 20_000)
    async with opened(town) as market:
        town.add_homes([Household(home="cid", meter="AT3")], now_s=start_s(OPENS))
        await morning_after(market, FIRST)
        assert (await read_issuer(market.utility, "town")).liable_nano == 1_003 * 20_000 * NANO


async def test_the_service_removes_revenue_once_it_is_paid(tmp_path):
    town = make_town(tmp_path / "town")
    (town.invoices / "bank").mkdir(parents=True)
    async with opened(town) as market:
        write_readings(town.inbox / "day.csv")
        await morning_after(market, FIRST)
        await market.clock.wait_until(start_s(FIRST + timedelta(days=5)))  # the bills' money has moved
        bank, parties = market.member("bank"), ["town.utility", "town.ann", "town.bob"]
        owed_nano = -(await read_accounts(bank, ["town.ann"]))["town.ann"].balance_nano
        await record_received(bank, Collection(reference="june", owed_nano={"town.ann": owed_nano}))
        await count_payments(market)
        utility, ann, bob = (each.balance_nano for each in (await read_accounts(bank, parties)).values())
        assert (utility, ann) == (-bob, 0)
        assert bob < 0
        assert (await read_issuer(bank, "town")).liable_nano == 1_002 * 500 * NANO
