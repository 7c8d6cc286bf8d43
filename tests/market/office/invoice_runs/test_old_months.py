"""No billed day goes without an invoice or a warning, however old it is."""

from datetime import date

import pytest

from market.office.invoice_runs.months import InvoiceRunContext
from market.office.invoice_runs.run import preview_run, write_run
from tests.market.office.invoice_runs.support import gross, office_of, put_readings, with_setting
from tests.market.service.duties.support import bill, june, town_of
from tests.market.service.town import opened, start_s

pytestmark = pytest.mark.long

JUNE, OCTOBER_5 = date(2024, 6, 1), date(2024, 10, 5)


async def test_a_first_run_invoices_a_month_that_is_too_old_for_corrections(tmp_path):
    async with opened(town_of(tmp_path, june(2), june(3))) as market:
        await bill(market, 2, 3)
        await market.clock.wait_until(start_s(OCTOBER_5))
        run = await write_run(office_of(market))
        assert [(each.home, each.month, each.asked_cents) for each in run.invoices] == [
            ("ann", JUNE, gross(2)),
            ("bob", JUNE, gross(2)),
        ]
        again = await write_run(office_of(market))
    assert (again.invoices, again.warnings, again.held) == ([], [], [])


async def test_a_month_that_earlier_runs_passed_over_gets_a_warning_until_the_clerk_decides(tmp_path):
    async with opened(town_of(tmp_path, june(2), date(2024, 7, 2))) as market:
        await bill(market, 2)
        put_readings(market, june(3), date(2024, 7, 2))
        await market.clock.wait_until(start_s(OCTOBER_5))

        def office(before, after):
            town, it = with_setting(market.town, before, after), office_of(market)
            return InvoiceRunContext(town, it.records, it.utility, it.bank, it.now_s)

        by_hand = await write_run(office("invoices_on = 5", "first_invoiced_month = 2024-07-01"))
        assert [each.month.month for each in by_hand.invoices] == [7, 7]
        assert not any("have no invoice" in each for each in by_hand.warnings)
        undecided = await preview_run(office("first_invoiced_month = 2024-07-01", "invoices_on = 5"))
        assert not undecided.invoices
        assert "2024-06: billed days of 2 homes, such as ann, have no invoice" in undecided.warnings[0]
        wanted = await preview_run(office("invoices_on = 5", "first_invoiced_month = 2024-06-01"))
    assert [(each.month, each.asked_cents) for each in wanted.invoices] == [(JUNE, gross(29))] * 2
