"""A market that has lost its invoices, records, accounts or blocks says so, and does not begin them anew."""

import asyncio
import shutil
from contextlib import closing
from datetime import date

import pytest

from chaincode.accounts.records import Party
from market.backup.taking import back_up
from market.billing.bills.key import BillingError
from market.office.bank.bank_files import write_ready
from market.office.customers.second_person import is_needed
from market.office.invoice_runs.run import write_run
from market.read_model.views import Views
from market.service.health.checks import town_checks
from market.service.on_demand import answer_request
from market.service.schedule import events_of
from market.service.views import keeping_views, open_views
from market.storage.agenda import DONE, Duty
from market.storage.read_model_lag import lag_of
from market.users.user_accounts import Accounts
from network.solo.folder import LedgerFolderError
from tests.market.meter_files.splits.samples import community
from tests.market.office import official
from tests.market.office.invoice_runs.single_documents import JULY_5, command, run_on
from tests.market.office.invoice_runs.support import office_of
from tests.market.service.duties.support import bill, june, town_of
from tests.market.service.on_demand_town import ANN, APRIL, BOB, JANUARY, evening, hand_in
from tests.market.service.on_demand_town import town as on_demand  # noqa: F401 - a fixture
from tests.market.service.town import FIRST, make_town, opened, start_s
from tests.releases.shell import attempt


def failing(town):
    return {each.key: each.sentence for each in town_checks(town) if each.state == "failing"}


async def test_no_invoice_or_debit_is_written_twice_while_files_of_invoices_are_missing(tmp_path):
    async with opened(town_of(tmp_path)) as market:
        town, aside = market.town, tmp_path / "aside"
        for home in ("ann", "bob"):
            market.records.change_household(home, until=june(3))
        await bill(market, 2, 3)
        assert len((await run_on(market, JULY_5)).invoices) == 2
        assert (await command(market, "charge", "ann", "5", "--text", "Fee", "--write")).exit_code == 0

        for lost in (town.invoices / name for name in ("", "bank", "issued/3.json", "issued/1.json")):
            lost.rename(aside)
            with pytest.raises(BillingError, match="has lost"):
                await write_run(office_of(market))
            with pytest.raises(BillingError, match="has lost"):
                await write_ready(town, market.records, market.member("bank"), JULY_5)
            charged = await command(market, "charge", "bob", "5", "--text", "Fee", "--write")
            assert "has lost" in charged.stderr
            assert "market.invoice_files" in await asyncio.to_thread(failing, town)
            shutil.rmtree(lost, ignore_errors=True)  # it has only the lock
            aside.rename(lost)

        assert not (await write_run(office_of(market))).invoices
        assert "market.invoice_files" not in await asyncio.to_thread(failing, town)

    shutil.rmtree(town.invoices)
    assert "has lost files of the invoices 1 to 3" in "".join(back_up(town, tmp_path).problems)


@pytest.mark.parametrize("is_emptied", [False, True])
async def test_lost_records_are_not_taken_for_a_market_without_homes(tmp_path, is_emptied):
    town = make_town(tmp_path / "town")
    async with opened(town):
        pass
    file = town.path / "records.db"
    file.rename(tmp_path / "aside")
    if is_emptied:
        file.touch()

    refused = attempt("market homes", town.path)
    assert refused.exit_code == 2
    assert "is missing or empty" in refused.stderr
    assert "is missing or empty" in failing(town)["market.records"]
    assert "records.db" in "".join(back_up(town, tmp_path).problems)
    assert file.exists() == is_emptied

    (tmp_path / "aside").replace(file)
    assert "ann" in attempt("market homes", town.path).stdout


async def test_a_ledger_without_its_blocks_does_not_begin_again(tmp_path):
    town = make_town(tmp_path / "town")
    async with opened(town) as market:
        duty = next(each for each in events_of(town.settings, FIRST) if each.duty is Duty.BILL)
        market.records.note(duty, DONE)
    assert "ledger.blocks" not in failing(town)
    shutil.rmtree(town.ledger().data_path)

    assert "has lost its blocks" in attempt("market status", town.path).stdout
    with pytest.raises(LedgerFolderError, match="has lost its blocks"):
        async with opened(town):
            pass
    assert not town.ledger().data_path.exists()


@pytest.mark.long
async def test_older_blocks_that_are_put_back_do_not_pass_for_the_whole_ledger(tmp_path):
    async with opened(town := make_town(tmp_path / "town")):
        pass
    shutil.copytree(data := town.ledger().data_path, tmp_path / "older")
    async with opened(town) as market, keeping_views(market) as keeper:
        await market.member("bank").submit("accounts:open", Party(party_id=town.party("bank")))
        await keeper.caught_up()
    data.rename(tmp_path / "newest")
    (tmp_path / "older").rename(data)

    assert "has lost its blocks after" in failing(town)["ledger.blocks"]
    with pytest.raises(LedgerFolderError, match="has lost its blocks after"):
        async with opened(town):
            pass

    shutil.rmtree(data)
    (tmp_path / "newest").rename(data)
    async with opened(town):
        pass


@pytest.mark.long
@pytest.mark.parametrize("lost", ["read model", "blocks", "records"])
@pytest.mark.parametrize("is_official", [False, True])
async def test_a_market_without_a_journal_notices_its_losses_too(tmp_path, on_demand, is_official, lost):  # noqa: F811
    if is_official:
        town = official.make_community(tmp_path / "eeg")
        official.import_members(town)
        official.import_values(town, community(date(2025, 1, 1), 90, consumers=(100, 50, 50)))
        async with official.started(town, official.INSTALLED_S) as (office, _):
            assert (await write_run(office)).invoices
    else:
        (town := on_demand).add_homes([ANN, BOB], now_s=start_s(APRIL))
        async with evening(town, APRIL) as market:
            hand_in(market, JANUARY)
            await answer_request(market)

    if lost == "read model":
        with closing(town.records()) as records, closing(open_views(town)) as empty:
            assert str(lag_of(town, records, Views(empty))) == "the read model is missing or empty"
    elif lost == "blocks":
        shutil.rmtree(town.ledger().data_path)
        with pytest.raises(LedgerFolderError, match="has lost its blocks"):
            async with official.started(town, official.INSTALLED_S):
                pass
    else:
        (town.path / "records.db").unlink()
        assert "is missing or empty" in attempt("market homes", town.path).stderr


@pytest.mark.parametrize("is_of_earlier_release", [False, True])
async def test_lost_accounts_are_made_anew_only_on_purpose(tmp_path, is_of_earlier_release):
    town = make_town(tmp_path / "town")
    file, entry = town.path / "accounts.db", town.path / "inventory" / "accounts.db"
    if is_of_earlier_release:
        Accounts(town.accounts_url).close()
        async with opened(town):
            pass
    else:
        assert attempt("market users", town.path).exit_code == 0
    assert not back_up(town, tmp_path).problems
    file.rename(tmp_path / "aside")

    assert str(entry) in attempt("market users", town.path).stderr
    assert "is lost" in failing(town)["portal.accounts"]
    assert "accounts.db" in "".join(back_up(town, tmp_path).problems)
    assert is_needed(town)

    if is_of_earlier_release:
        (tmp_path / "aside").replace(file)
    else:
        entry.unlink()
    assert attempt("market users", town.path).exit_code == 0
    assert "portal.accounts" not in failing(town)
