"""A late correction that release 0.9.0 has issued or settled keeps its rule until its readings change again.

Its market has two equal days, and the late readings are those of the first. By that release's rule, Ann was
credited 36 cents, and Sun's 18 cents were settled. Bob's credit of 24 cents is confirmed, and Tom's 12 wait.
"""

from contextlib import asynccontextmanager
from datetime import timedelta

import pytest

from market.billing.invoicing.documents import read_issued
from market.corrections.decisions.late_invoicing import mark_again
from market.storage.clock import ReplayClock
from market.storage.folder import Town
from tests.market.office.invoice_runs.late_clerk import Clerk
from tests.market.service.town import FIRST, opened, start_s
from tests.releases.making_changes import LATE_DAY
from tests.releases.shell import run, unpack
from wattloom.ports import free_address

pytestmark = pytest.mark.long


@asynccontextmanager
async def upgraded(folder):
    """Yield the clerk, and what a day has cost each home on its first invoice."""
    path = unpack("7e38522/stored.tar.xz", folder, "late") / "late/town"
    run("identity renew-tls", path / "ledger/tls", "--authority", path / "ledger/tls")
    settings = path / "market.toml"
    settings.write_text(settings.read_text().replace("127.0.0.1:7460", free_address()))
    town = Town(path)
    first_invoices = [each for each in read_issued(town.invoices) if each.corrects is None]
    async with opened(town, ReplayClock(start_s(LATE_DAY + timedelta(days=1)))) as market:
        yield Clerk(market), {each.home: each.asked_cents / 2 for each in first_invoices}


async def test_an_upgrade_changes_only_the_amounts_that_are_not_invoiced_yet(tmp_path):
    async with upgraded(tmp_path) as (clerk, day_cents):
        assert await clerk.invoice() == {}
        assert clerk.run.small == []
        amounts = await clerk.waiting()
        assert amounts == pytest.approx({"bob": -day_cents["bob"], "tom": -day_cents["tom"]}, abs=1)
        clerk.decide()
        assert await clerk.invoice() == amounts


async def test_a_change_of_another_homes_readings_leaves_the_rule_as_it_is(tmp_path):
    async with upgraded(tmp_path) as (clerk, _):
        clerk.hand_in(FIRST, tom=-500)
        mark_again(clerk.town, clerk.records, FIRST)  # as a market that bills on demand does
        assert (await clerk.waiting()).keys() == {"bob", "tom"}
        assert await clerk.invoice() == {}
        assert clerk.run.small == []


@pytest.mark.parametrize(
    ("noon_wh", "days_left"), [({"ann": 0, "sun": 0}, 1), ({"ann": 2_000, "sun": -4_000}, 2)]
)
async def test_new_readings_bring_todays_rule(tmp_path, noon_wh, days_left):
    async with upgraded(tmp_path) as (clerk, day_cents):
        clerk.hand_in(FIRST, **noon_wh)
        assert not clerk.records.late_corrections(FIRST.replace(day=1))["ann"].keeps_gain
        await clerk.waiting()
        clerk.decide("ann", "sun")
        asked = await clerk.invoice()
        for home, earlier_cents in (("ann", -36), ("sun", 18)):
            paid_cents = 2 * day_cents[home] + earlier_cents + asked[home]
            assert paid_cents == pytest.approx(days_left * day_cents[home], abs=0.5)
