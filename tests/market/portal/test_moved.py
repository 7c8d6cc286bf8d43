"""A market that has moved to another ledger shows its past as before, and notices mistakes in the move."""

import asyncio
import re
import shutil
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import replace

import pytest

from chaincode.accounts.records import Amount
from market.backup.taking import back_up
from market.portal.app import create_app
from market.read_model.views import Views
from market.service.contents import polled_faults
from market.service.hosting import SilentHouses
from market.service.market import Market
from market.service.views import keeping_views, open_views
from market.storage.clock import ReplayClock
from market.storage.ledger import running_ledger
from market.storage.read_model_lag import lag_of
from market.studies.day.ledgers import AdjustableClock
from market.users.user_accounts import Role
from network.solo.folder import LedgerFolderError
from tests.market.moving import successor_of, with_gateways
from tests.market.portal.conftest import copy_of, patient_portal
from tests.market.portal.support import signed_in


def run(coroutine):
    with ThreadPoolExecutor(1) as thread:  # Playwright may have this thread's event loop
        return thread.submit(asyncio.run, coroutine).result()


async def update_views(town, endpoint):
    with closing(town.records()) as records:
        market = Market(town, records, endpoint, ReplayClock(int(endpoint.clock())), SilentHouses())
        try:
            async with keeping_views(market) as keeper:
                await keeper.caught_up()
        finally:
            await market.close()


@pytest.fixture
def pilot(town, tmp_path):
    return copy_of(town, tmp_path)


@pytest.fixture
def successor(pilot, portal, tmp_path):
    with successor_of(
        pilot.ledger(), tmp_path / "successor", AdjustableClock(portal.now_s() + 60)
    ) as endpoint:
        yield endpoint


def money_pages(browser, day):
    """Return the figures of a family's pages, without the marks of the move."""
    paths = ["/money.json", f"/money/day/{day}.json", f"/money/month/{day:%Y-%m}.json"]
    answers = [browser.get(path) for path in paths]
    assert [answer.status_code for answer in answers] == [200] * len(paths)
    return [re.sub(r'"is_before_move": ?\w+', "", answer.text) for answer in answers]


@pytest.mark.parametrize("is_rebuilt", [False, True], ids=["continued", "rebuilt"])
def test_families_and_staff_see_the_earlier_days(portal, pilot, successor, is_rebuilt):
    day = portal.town.settings.calendar.day(portal.records.last_billed_day(before_s=2**40))
    before = money_pages(signed_in(create_app(portal), portal, Role.HOME, "home0001", "before"), day)
    moved = with_gateways(pilot, successor)
    if is_rebuilt:
        for file in moved.path.glob("views.db*"):
            file.unlink()
    run(update_views(moved, successor))

    with closing(open_views(moved)) as database, patient_portal():
        portal = replace(portal, town=moved, views=Views(database), ledger=lambda: successor)
        app = create_app(portal)
        family = signed_in(app, portal, Role.HOME, "home0001")
        assert lag_of(moved, portal.records, portal.views) is None
        assert money_pages(family, day) == before
        assert "(earlier ledger)" in family.get(f"/money/day/{day}").text
        assert family.get(f"/money/day/{day}.pdf").status_code == 200

        staff = signed_in(app, portal, Role.STAFF)
        session = staff.get("/console/session.json").json
        assert len(session["iterations"]) == session["session"]["iterations"] > 0
        page = staff.get("/console/session").text
        assert "(earlier ledger)" in page
        assert f'/{session["session"]["opened"]["height"]}"' not in page
        assert staff.get("/console").status_code == 200


def test_a_market_that_has_worked_on_its_old_ledger_after_the_move_does_not_start(portal, pilot, successor):
    async def pay_in_on_old_ledger():
        async with running_ledger(pilot, ReplayClock(int(portal.now_s()) + 60)) as endpoint:
            async with endpoint.client(pilot.member("bank")) as bank:
                paid = Amount(party_id=pilot.party("home0001"), amount_nano=5, reference="late")
                await bank.submit("accounts:mint", paid)
            await update_views(pilot, endpoint)

    run(pay_in_on_old_ledger())
    with pytest.raises(LedgerFolderError, match="make a new network"):
        run(update_views(with_gateways(pilot, successor), successor))


def test_a_check_fails_if_the_earlier_ledger_is_deleted(pilot, successor):
    moved = with_gateways(pilot, successor)
    run(update_views(moved, successor))
    assert polled_faults(moved) == {}
    shutil.rmtree(moved.ledger().path)
    [fault] = map(str, polled_faults(moved).values())
    assert re.search(r"ledger/moved-to-\w+\.json: is lost", fault)


def test_a_backup_before_the_first_start_does_not_take_the_old_ledger_for_the_network(
    pilot, successor, tmp_path
):
    made = back_up(with_gateways(pilot, successor), tmp_path / "backup.tar.gz")
    assert (made.facts.is_solo, made.facts.genesis_hash, made.facts.height) == (False, "", 0)


def test_a_backup_without_the_earlier_ledgers_blocks_counts_as_damaged(pilot, successor, tmp_path):
    moved = with_gateways(pilot, successor)
    (moved.keys / "portal.key").unlink(missing_ok=True)  # other tests keep their accounts elsewhere
    assert back_up(moved, tmp_path / "whole.tar.gz").problems == []
    moved.ledger().signed_path.unlink()  # as if only an earlier release had served it
    shutil.rmtree(moved.ledger().data_path)
    [problem] = back_up(moved, tmp_path / "damaged.tar.gz").problems
    assert "lacks the blocks from before the move" in problem
