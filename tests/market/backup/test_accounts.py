"""After a restore, accounts on the ledger differ from the invoices; no run has money move twice for that."""

from datetime import date

import pytest

from chaincode.accounts.records import Amount
from market.backup.lost_invoices import resume
from market.backup.taking import back_up
from market.office.invoice_runs.run import preview_run, write_run
from market.service.duties.late_days import open_late
from market.storage.folder import Town
from tests.market.backup.towns import balance_nano, deliver, june_town, live, restored
from tests.market.office.invoice_runs.support import office_of, put_readings
from tests.market.service.duties.invoiced_month import invoices_of
from tests.market.service.town import morning_after, opened, start_s
from tests.releases.shell import run

pytestmark = pytest.mark.long

JULY, AUGUST = date(2024, 7, 5), date(2024, 8, 5)


async def warnings_of(market):
    return [each for each in (await preview_run(office_of(market))).warnings if "account" in each]


async def even_out(market, home, amount_nano, reference):
    paid = Amount(party_id=f"town.{home}", amount_nano=amount_nano, reference=f"deposit-{reference}")
    await market.member("bank").submit("accounts:mint", paid)


@pytest.mark.parametrize(("last_invoice", "setting"), [(2, ""), (0, "first_invoiced_month = 2024-07-01")])
async def test_money_of_invoices_that_the_market_lacks_is_neither_asked_nor_paid_again(
    lost, tmp_path, last_invoice, setting
):
    town, _ = restored(lost.before, tmp_path / "town", last_invoice=last_invoice)
    file = town.path / "market.toml"
    file.write_text(file.read_text().replace("invoices_on = 5", f"{setting}\ninvoices_on = 5"))
    async with opened(Town(town.path)) as market:
        await invoices_of(market, JULY)
        anns, bobs = await warnings_of(market)
        assert "account lacks" in anns
        assert "ask for a transfer" not in anns
        assert "account has" in bobs
        assert "pay it back" not in bobs

        reference = f"by-hand-{last_invoice}"
        assert f"--reference {reference}" in anns
        await even_out(market, "ann", 10**9 - await balance_nano(market, "ann"), reference)
        assert "has 1.00 that no invoice pays out; pay it back" in (await warnings_of(market))[1]


async def test_earnings_that_wait_behind_a_lost_invoices_debt_are_named(lost, tmp_path):
    town, _ = restored(lost.before, tmp_path / "town", last_invoice=2)
    day = date(2024, 7, 31)
    async with opened(town) as market:
        market.records.change_household("ann", since=day, until=None)
        await morning_after(market, date(2024, 7, 28))
        debt_nano = -await balance_nano(market, "ann")
        deliver(town, day)
        file = town.inbox / f"{day}.csv"
        file.write_text(file.read_text().replace("AT1,0.5,0", "AT1,0,1"))
        await morning_after(market, day)
        _, [invoice] = await invoices_of(market, AUGUST)
        assert invoice.invoice.total_cents < 0
        assert invoice.payment.due_cents == 0
        assert "of its earnings stay in its account" in " ".join(await warnings_of(market))

        await even_out(market, "ann", debt_nano, "by-hand-2")
        assert "ann" not in " ".join(await warnings_of(market))


async def test_a_payout_that_only_the_copy_shows_is_not_to_be_paid_again(lost, tmp_path):
    town, _ = restored(lost.before, tmp_path / "town")
    resume(town, 2, copy=lost.sent)
    async with opened(town) as market:
        await market.clock.wait_until(start_s(JULY))
        assert await warnings_of(market) == []


async def test_accounts_get_the_money_of_invoiced_days_that_the_restored_ledger_never_opened(tmp_path):
    old, days = june_town(tmp_path / "old"), [date(2024, 6, day) for day in (20, 21)]
    async with opened(old) as market:
        for home in ("ann", "bob"):
            market.records.change_household(home, since=days[0], until=days[-1])
    backup = back_up(old, tmp_path / "early.tar.gz")
    async with opened(old) as market:
        await morning_after(market, date(2024, 6, 15))
        await live(market, days)
        _, [anns, _] = await invoices_of(market, JULY)

    town, _ = restored(backup.file, tmp_path / "town")
    resume(town, 2, copy=old.invoices)
    async with opened(town) as market:
        await market.clock.wait_until(start_s(JULY))
        for _ in range(2):
            report = await write_run(office_of(market))
            balances = [await balance_nano(market, home) for home in ("ann", "bob")]
            assert balances == [-anns.payment.ledger_nano, 0]  # Ann's debit is still to come
            assert not [each for each in report.notes if "accounts lack" in each]
        put_readings(market, *days)
        assert await open_late(market, days[0]) is None  # its bills would take the money again


def test_a_restore_of_an_own_ledger_says_that_deposits_which_were_paid_back_are_there_again(lost, tmp_path):
    assert "without sending the money" in run(
        "market restore --take-over --key", lost.key, lost.after, tmp_path / "town"
    )
