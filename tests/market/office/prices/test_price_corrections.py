"""A utility's corrected prices, from their entry to the invoices."""

from market.billing.invoicing.documents import read_issued
from market.corrections.amounts.differences import changes_of
from market.corrections.decisions.correcting_prices import billed_prices, plan_correction, save_correction
from market.office.changes.change_log import command_user
from market.office.invoice_runs.months import InvoiceRunContext
from market.office.invoice_runs.run import write_run
from tests.market.service.duties.priced_days import at, fixed
from tests.market.service.duties.support import june, town_of
from tests.market.service.town import bill_of, morning_after, opened


def hand_in(town, day):
    """Ann gets 24 kWh from Bob and 12 from the utility, and Bob gives another 12 to the utility."""
    meters = [("AT1,2,0", "AT2,0,1")] * 12 + [("AT1,1,0", "AT2,0,2")] * 12
    rows = [f"{day}T{hour:02d}:00+01:00,{each}" for hour, both in enumerate(meters) for each in both]
    (town.inbox / f"{day}.csv").write_text("\n".join(["slot_start,home_id,import_kwh,export_kwh", *rows]))


def correct(market, part, cents, day):
    [price] = (each for each in billed_prices(market.town, market.records) if each.key.part == part)
    cells = {"price": price.choice, "value": str(cents), "first": str(day), "last": str(day)}
    entry = market.town, market.records, cells, june(35)
    assert save_correction(*entry, digest=plan_correction(*entry).digest, by=command_user())


async def write_invoices(market, now_s):
    await market.clock.wait_until(now_s)
    await write_run(
        InvoiceRunContext(market.town, market.records, market.utility, market.member("bank"), now_s)
    )


async def test_the_sharing_price_gives_way_only_for_the_home_that_it_would_leave_worse_off(tmp_path):
    """The utility has billed 20 cents and paid 6. By the manual's formula for the community price, the
    neighbours have shared 12 kWh at 15.625 cents each morning, and 12 kWh at 10.375 each afternoon.
    """
    town = town_of(tmp_path, june(2), june(4), fixed(20) + "feed_in: [{cents_per_kwh: 6}]\n")
    async with opened(town) as market:
        for day in (2, 3, 4):
            hand_in(town, june(day))
            await morning_after(market, june(day))
        await write_invoices(market, at(35, 9))
        correct(market, "charges", 18, june(2))
        correct(market, "charges", 12.3125, june(3))
        correct(market, "feed_in", 12.3125, june(4))
        await write_invoices(market, at(36, 9))
        on_ledger = await bill_of(market, "ann", june(3))

    shared = 12 * 15.625 + 12 * 10.375
    ann_billed, bob_billed = 3 * (shared + 12 * 20), -3 * (shared + 12 * 6)
    ann_right = (shared + 12 * 18) + (12 * 12.3125 + 12 * 10.375 + 12 * 12.3125) + (shared + 12 * 20)
    bob_right = -2 * (shared + 12 * 6) - (12 * 15.625 + 12 * 12.3125 + 12 * 12.3125)
    assert on_ledger.amount_nano == (shared + 12 * 20) * 10**7
    issued = read_issued(town.invoices)
    changes = changes_of(issued)
    assert [(each.home, sum(one.total_cents for one in changes[each.number])) for each in issued] == [
        ("ann", round(1.2 * ann_billed)),
        ("bob", bob_billed),
        ("ann", round(1.2 * ann_right) - round(1.2 * ann_billed)),
        ("bob", bob_right - bob_billed),
    ]
    _, _, ann, bob = issued
    assert ann.rebate_nano == (36 * (18 + 12.3125 + 20) - ann_right) * 10**7
    assert bob.rebate_nano == (-bob_right - 36 * (6 + 6 + 12.3125)) * 10**7
    assert ann.reconciliation.corrected_nano == (ann_right - ann_billed) * 10**7
    assert bob.reconciliation.corrected_nano == (bob_right - bob_billed) * 10**7
