"""What runs out slowly is announced early enough for somebody who looks once a quarter."""

import asyncio
from contextlib import closing
from datetime import date, timedelta

import pytest

from chaincode.accounts.records import Amount
from market.billing.bank.pain import Collected
from market.billing.customers import Customer, Mandate
from market.read_model.views import Views
from market.service.health import expiry, files
from market.service.health.moment import CheckMoment
from market.service.payments import count_payments
from market.service.views import keeping_views, open_views
from market.units import NANO
from market.users.user_accounts import Accounts, Role
from network.client import Client
from tests.market.billing.bank.office import UTILITY
from tests.market.service.support import authorise, vote_for_limit
from tests.market.service.town import OPENS, make_town, opened, start_s
from tests.market.storage.support import endpoint_of
from wattloom import DAY_S


@pytest.fixture
def town(tmp_path):
    """A market whose certificates end in June 2034."""
    return make_town(tmp_path / "town")


def moment_on(town, day):
    return CheckMoment(town, start_s(day), False, None, None)


def warnings_on(town, day, views=None):
    with closing(town.records()) as records:
        found = expiry.check_expiry(moment_on(town, day), records, views, records.households())
        return {each.name: each.sentence for each in found}


def test_the_certificates_of_officers_and_homes_are_announced_a_quarter_ahead(town):
    for day, is_near in ((date(2034, 1, 1), False), (date(2034, 3, 1), True)):
        [keys] = [each for each in files.check_files(moment_on(town, day)) if each.name == "certificates"]
        assert keys.state == ("warning" if is_near else "ok")
        assert warnings_on(town, day).get("member_certificates", "").endswith("ann, bob") == is_near


async def test_an_agents_mandate_is_announced_a_quarter_ahead(town):
    async with opened(town) as market, keeping_views(market) as keeper:
        await authorise(market.member("ann"), town.agent("ann").key, until=date(2030, 6, 1))
        await keeper.caught_up()
        with closing(open_views(town)) as database:
            assert warnings_on(town, date(2030, 1, 1), Views(database)) == {}
            found = warnings_on(town, date(2030, 3, 1), Views(database))
    assert found == {"agent_mandates": "mandates end from 2030-06-01 on: ann"}


def test_a_sepa_mandate_is_announced_only_if_no_debit_has_used_it(town, monkeypatch):
    (town.path / "customers.yaml").write_text(UTILITY)
    (town.invoices / "bank").mkdir(parents=True)
    customers = {
        home: Customer(
            name=home,
            iban="AT611904300234573201",
            mandate=Mandate(reference=f"m-{home}", signed_on=date(2024, 6, 1)),
        )
        for home in ("ann", "bob")
    }
    with closing(town.records()) as records:
        records.put_households((), customers=customers)
    monkeypatch.setattr(expiry, "last_collections", lambda _: {"M-ANN": Collected(date(2026, 1, 5), "")})
    assert warnings_on(town, date(2027, 1, 1)) == {}
    assert warnings_on(town, date(2027, 3, 1)) == {
        "sepa_mandates": "unused mandates lapse before 2027-06-29: bob"
    }


def test_an_api_token_is_announced_a_month_ahead(town):
    with closing(Accounts(town.accounts_url)) as accounts:
        accounts.accept(accounts.invite(Role.STAFF, "", now_s=0), "clerk", "three plain words", now_s=0)
        accounts.tokens.issue("clerk", "ERP", [], until_s=start_s(OPENS) + 40 * DAY_S)
    assert warnings_on(town, OPENS) == {}
    assert warnings_on(town, OPENS + timedelta(days=20))["api_tokens"].endswith(": ERP")


async def test_a_home_that_has_used_most_of_its_credit_is_named(town):
    async with opened(town) as market:
        for home, owed in (("ann", 380), ("bob", 370)):
            debt = Amount(party_id=town.party(home), amount_nano=owed * NANO, reference="debt")
            await market.member("bank").submit("accounts:take_back", debt)
        await count_payments(market)
    assert warnings_on(town, OPENS) == {"credit": "more than three quarters of the credit are used: ann"}


async def test_the_issuing_limit_warns_before_it_is_reached(town):
    """The market is liable for the credit of two homes and of the utility, which is 501,000."""

    def check():
        endpoint = endpoint_of(market)
        with Client(
            endpoint.addresses,
            ca_certificate=endpoint.ca_certificate,
            identity=town.member("auditor"),
            clock=endpoint.clock,
        ) as client:
            return expiry.check_issuing_limit(town, client)

    async with opened(town) as market:
        for limit, state in ((670_000, "ok"), (660_000, "warning"), (501_400, "failing")):
            await vote_for_limit(market, limit * NANO)
            assert (await asyncio.to_thread(check)).state == state
