"""A market's next run skips an unchanged month, unless its note is lost or comes from other circumstances."""

from datetime import date
from unittest.mock import patch

import pytest

from market.billing.invoicing import issuer
from market.billing.invoicing.numbering import Gap, write_gap
from market.office.invoice_runs.passed_checks import PASSED_CHECKS
from market.office.invoice_runs.run import preview_run, write_run
from tests.market.office.invoice_runs.support import office_of
from tests.market.service.duties.support import bill, june, open_on, town_of
from tests.market.service.town import opened, start_s

pytestmark = pytest.mark.long


async def priced_in_june(market, run=write_run):
    with patch.object(issuer, "bill_home", wraps=issuer.bill_home) as pricing:
        await run(office_of(market))
    return {call.args[1] for call in pricing.call_args_list if call.args[0].first == june(1)}


async def test_a_month_is_priced_again_after_a_lost_note_a_restore_and_a_new_release(tmp_path):
    town = town_of(tmp_path, june(30))
    both = {"ann", "bob"}
    async with opened(town) as market:
        await open_on(market, 29)
        await bill(market, 30)
        await market.clock.wait_until(start_s(date(2024, 7, 2)))
        assert await priced_in_june(market) == both
        assert await priced_in_june(market, preview_run) == set()
        assert await priced_in_june(market) == set()

        (town.path / PASSED_CHECKS).write_text("[")
        assert await priced_in_june(market) == both
        (town.path / PASSED_CHECKS).unlink()
        assert await priced_in_june(market) == both

        write_gap(town.invoices, Gap(last_number=2))
        assert await priced_in_june(market) == both
        assert await priced_in_june(market) == set()

        with patch("market.office.invoice_runs.passed_checks.release", return_value="Wattloom 9.0.0"):
            assert await priced_in_june(market) == both
