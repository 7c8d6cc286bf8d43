"""What is reported late reaches a real ledger's bills; amounts are checked by `by_hand`."""

from datetime import date, datetime, timedelta
from fractions import Fraction

import pytest
from msgspec.structs import replace

from chaincode.accounts.records import Account, Party
from chaincode.auction.messages import PlaceOrder
from chaincode.auction.records import OrderTerms, Side
from chaincode.metering.records import HomePeriod, Quality, Trades
from chaincode.registry.records import Home, HomeId
from market.billing.bank.collection import read_accounts
from market.billing.bank.items import Receivables
from market.billing.bank.posting import count
from market.billing.bills.statement import audit
from market.households.household import Household
from market.office.homes.moves import MeterChange, Move, change_meter, move
from market.office.invoice_runs.months import InvoiceRunContext
from market.office.invoice_runs.run import write_run
from market.service.duties.registration import gather
from market.storage.clock import ReplayClock
from market.tariffs.invoice_lines import to_cents
from network.client import Refused
from tests.market.backup.towns import connected, town_on_a_network
from tests.market.earlier_rules import opening_days_under_any_rules
from tests.market.service.by_hand import Hour, invoice_cents
from tests.market.service.duties.invoiced_month import CUSTOMERS, invoices_of
from tests.market.service.town import (
    FIRST,
    OPENS,
    ZONE,
    bill_of,
    final_amount_nano,
    make_town,
    morning_after,
    opened,
    start_s,
)

DAYS = [FIRST + timedelta(days=number) for number in range(9)]
HOMES = [
    Household(home="ann", meter="AT1", since=FIRST),
    Household(home="bob", meter="AT2", since=FIRST),
    Household(home="sun", meter="AT3", since=FIRST),
]
NANO_PER_CENT = 10**7


def counted_wh(meter, day):
    """Return a meter's hours: the third has less to spare at noon than its neighbours draw."""
    if meter == "AT3":
        return [-700 if 9 <= hour < 18 else 100 for hour in range(24)]
    return [100 * int(meter[-1]) + 40 * day.day + 7 * (hour % 5) for hour in range(24)]


def hand_in(market, day, meters=("AT1", "AT2", "AT3")):
    rows = [
        f"{day}T{hour:02d}:00+01:00,{meter},{max(wh, 0)},{max(-wh, 0)}"
        for meter in meters
        for hour, wh in enumerate(counted_wh(meter, day))
    ]
    (market.town.inbox / f"{day}-{meters[0]}.csv").write_text(
        "\n".join(["slot_start,home_id,load_wh,pv_wh", *rows])
    )


async def live(market, days, meters=("AT1", "AT2", "AT3")):
    for day in days:
        hand_in(market, day, meters)
        note = await morning_after(market, day)
    return note


def report(market, home, **fields):
    move(
        market.town, market.records, Move(home=home, **fields), today=market.day(int(market.clock.seconds()))
    )


def hours_of(energy_wh):
    """Return a day on which homes have these hours."""
    return [
        Hour(
            Fraction(35 if 16 <= hour < 21 else 20), Fraction(6), 0, None, [Fraction(wh, 1_000) for wh in row]
        )
        for hour, row in enumerate(zip(*energy_wh, strict=True))
    ]


def by_hand_nano(energy_wh):
    hours = hours_of(energy_wh.values())
    return {
        home: float(sum(hour.cost(at) for hour in hours) * NANO_PER_CENT) for at, home in enumerate(energy_wh)
    }


async def check(market, day, **homes):
    """Check and audit the bills of a day; each home has a meter, its own hours, or None."""
    hours = {
        home: counted_wh(each, day) if isinstance(each, str) else each for home, each in homes.items() if each
    }
    expected = dict.fromkeys(homes, 0) | by_hand_nano(hours)
    billed = {home: await final_amount_nano(market, home, day) for home in homes}
    assert billed == pytest.approx(expected, abs=10_000)  # prices are whole nano a Wh
    assert all(billed[home] == 0 for home in homes.keys() - hours)
    statements = market.records.statements(start_s(day), start_s(day) + 1)
    assert {each.home for each in statements} == homes.keys()
    assert not any(each.wrong for each in await audit(market.member("auditor"), statements))


async def is_registered(market, home):
    try:
        await market.member("registrar").evaluate("registry:read_home", HomeId(party_id=f"town.{home}"), Home)
    except Refused:
        return False
    return True


@pytest.mark.long
async def test_bills_follow_a_late_move_and_its_corrections(tmp_path):
    async with opened(make_town(tmp_path / "town", HOMES)) as market:
        await live(market, DAYS[:4])
        report(market, "ann", last_day=DAYS[0], next_home="cleo", next_first_day=DAYS[2])
        assert "1 for nothing after a move" in await live(market, DAYS[4:5])
        assert not await is_registered(market, "ann")
        await check(market, DAYS[0], ann="AT1", bob="AT2", sun="AT3")
        await check(market, DAYS[1], ann=None, bob="AT2", sun="AT3")
        await check(market, DAYS[2], ann=None, cleo="AT1", bob="AT2", sun="AT3")
        await check(market, DAYS[4], cleo="AT1", bob="AT2", sun="AT3")
        assert (await bill_of(market, "ann", DAYS[2])).quality is Quality.STATED

        await live(market, DAYS[5:8])
        account = await market.member("auditor").evaluate(
            "accounts:statement", Party(party_id="town.ann"), Account
        )
        assert (
            account.credit_limit_nano - account.total_nano
            == (await bill_of(market, "ann", DAYS[0])).amount_nano
        )
        # Ann was there on a day that began after the ledger had closed her home, and a guest came and went.
        report(market, "ann", last_day=DAYS[6], next_home="cleo")
        report(market, "bob", last_day=DAYS[4], next_home="guest")
        report(market, "guest", last_day=DAYS[5])
        await live(market, DAYS[8:])
        await check(market, DAYS[5], ann="AT1", cleo=None, bob=None, guest="AT2", sun="AT3")
        await check(market, DAYS[6], ann="AT1", cleo=None, bob=None, sun="AT3")
        assert [await is_registered(market, home) for home in ("ann", "guest")] == [False, False]

        report(market, "ann", stays=True)
        await morning_after(market, DAYS[8])
        await check(market, DAYS[8], ann="AT1", cleo=None, sun="AT3")
        await market.agent("ann").submit("auction:place_order", order(Side.BUY, DAYS[8] + timedelta(days=2)))
        assert market.records.due_days().keys() <= {start_s(DAYS[8] + timedelta(days=1))}


@pytest.mark.long
async def test_a_move_that_is_reported_after_the_invoices_corrects_them(tmp_path):
    town = make_town(tmp_path / "town", [replace(each, until=DAYS[1]) for each in HOMES])
    (town.path / "customers.yaml").write_text(
        f"{CUSTOMERS}  sun: {{name: Sam Sun}}\n  cleo: {{name: Cleo Berg}}\n"
    )
    first, second = (hours_of([counted_wh(each.meter, day) for each in HOMES]) for day in DAYS[:2])
    async with opened(town) as market:
        await live(market, DAYS[:2])
        _, before = await invoices_of(market, date(2024, 7, 5))
        report(market, "ann", last_day=DAYS[0], next_home="cleo")
        report(market, "cleo", last_day=DAYS[1])
        await morning_after(market, date(2024, 7, 5))
        _, issued = await invoices_of(market, date(2024, 8, 5))
    assert {each.home: (each.invoice.total_cents, each.corrects) for each in issued[len(before) :]} == {
        "ann": (invoice_cents(first, 0, fixed_cents=0, vat_percent=20), before[0].number),
        "cleo": (invoice_cents(second, 0, fixed_cents=0, vat_percent=20), None),
    }


@pytest.mark.long
async def test_days_that_a_home_gets_back_before_a_stop_are_invoiced_although_the_ledger_closes_them(
    tmp_path,
):
    town = make_town(tmp_path / "town", [replace(each, until=DAYS[1]) for each in HOMES])
    (town.path / "customers.yaml").write_text(f"{CUSTOMERS}  sun: {{name: Sam Sun}}\n")
    async with opened(town) as market:
        await live(market, DAYS[:2])
        report(market, "ann", last_day=DAYS[0])
        await morning_after(market, DAYS[1] + timedelta(days=56))
        report(market, "ann", last_day=DAYS[1])
        assert "came too late" in await morning_after(market, DAYS[1] + timedelta(days=62))
        _, issued = await invoices_of(market, date(2024, 9, 5))
    [days] = [each.days for each in issued if each.home == "ann"]
    assert [each.metered_wh for each in days] == [sum(counted_wh("AT1", day)) for day in DAYS[:2]]
    assert [each.by_tariff_nano is not None for each in days] == [False, True]


@pytest.mark.long
@pytest.mark.parametrize("is_invoiced", [False, True])
async def test_a_move_before_a_long_stop_reaches_invoices_and_accounts_before_an_erasure(
    tmp_path, is_invoiced
):
    town = make_town(tmp_path / "town", [replace(each, until=DAYS[1]) for each in HOMES])
    (town.path / "customers.yaml").write_text(f"{CUSTOMERS}  sun: {{name: Sam Sun}}\n")
    async with opened(town) as market:
        await live(market, DAYS[:2])
        if is_invoiced:
            await invoices_of(market, date(2024, 7, 5))
        for home in ("ann", "sun"):  # they have never lived there
            report(market, home, last_day=DAYS[0] - timedelta(days=1))
        report(market, "bob", last_day=DAYS[0])
        market.records.change_household("bob", wants_erasure=True)
        for day in (1, 2):
            await morning_after(market, date(2024, 10, day))
            assert market.records.household("bob") is not None
        _, issued = await invoices_of(market, date(2024, 10, 5))
        assert {each.home: len(each.days) for each in issued} == {"ann": 0, "bob": 1, "sun": 0}
        if not is_invoiced:  # else Ann's debit is still with the bank
            await count(Receivables(town.invoices), market.member("bank"))
            accounts = await read_accounts(market.member("bank"), ["town.ann", "town.sun"])
            assert [to_cents(each.balance_nano) for each in accounts.values()] == [0, 0]


@pytest.mark.long
async def test_a_first_run_half_a_year_late_evens_out_the_account_of_a_tenant_who_was_never_there(tmp_path):
    homes = [replace(each, until=DAYS[1]) for each in HOMES]
    town = make_town(tmp_path / "town", [replace(homes[0], since=date(2024, 6, 1)), *homes[1:]])
    (town.path / "customers.yaml").write_text(f"{CUSTOMERS}  sun: {{name: Sam Sun}}\n")
    async with opened(town) as market:
        await live(market, DAYS[:2])
        report(market, "ann", last_day=date(2024, 5, 31))
        await market.clock.wait_until(now_s := start_s(date(2024, 12, 2)))
        run = await write_run(
            InvoiceRunContext(town, market.records, market.utility, market.member("bank"), now_s)
        )
        assert [each.home for each in run.held] == ["ann"]
        assert run.uneven_accounts == []
        await morning_after(market, date(2024, 12, 2))
        _, issued = await invoices_of(market, date(2024, 12, 5))
        assert {each.home: len(each.days) for each in issued} == {"ann": 0, "bob": 2, "sun": 2}
        await count(Receivables(town.invoices), market.member("bank"))
        [account] = (await read_accounts(market.member("bank"), ["town.ann"])).values()
        assert to_cents(account.balance_nano) == 0


@pytest.mark.long
async def test_under_rules_1_a_late_move_is_billed_and_a_closed_home_holds_up_no_other(tmp_path):
    clock = ReplayClock(start_s(OPENS) + 3_600)
    with (
        opening_days_under_any_rules(),
        town_on_a_network(tmp_path, clock, HOMES, rules_version=1) as (town, engine),
    ):
        await clock.drive(engine)
        async with connected(town, clock) as market:
            await live(market, DAYS[:2])
            report(market, "ann", last_day=DAYS[0])
            await live(market, DAYS[2:3])
            assert (await bill_of(market, "ann", DAYS[1])).amount_nano == 0
            report(market, "ann", stays=True)
            note = await live(market, DAYS[3:5])
            assert note.startswith("2 homes billed")
            assert "the ledger has closed ann for good" in note
            assert (await bill_of(market, "ann", DAYS[1])).amount_nano > 0


def order(side, day):
    terms = OrderTerms(side=side, energy_wh=500, price_nano_per_wh=150_000)
    return PlaceOrder(market_id="town", slot_start_s=start_s(day) + 3 * 3_600, terms=terms)


@pytest.mark.long
async def test_a_tenant_who_has_left_keeps_nothing_of_what_its_agent_has_sold(tmp_path):
    async with opened(make_town(tmp_path / "town", HOMES)) as market:
        await live(market, DAYS[:2])
        await market.agent("ann").submit("auction:place_order", order(Side.SELL, DAYS[3]))
        await market.agent("bob").submit("auction:place_order", order(Side.BUY, DAYS[3]))
        report(market, "ann", last_day=DAYS[0])
        await gather(market, DAYS[2])  # the ledger closes her home, and still matches its order
        await market.clock.wait_until(start_s(DAYS[3]) + 3 * 3_600 - 299)
        await live(market, DAYS[2:4])
        ref = HomePeriod(party_id="town.ann", slot_start_s=start_s(DAYS[3]))
        trades = await market.utility.evaluate("metering:read_trades", ref, Trades)
        assert sum(trades.paid_nano) == -500 * 150_000
        # She pays back 15 cents a kWh, and the 5 more that Bob has to pay his utility.
        assert (await bill_of(market, "ann", DAYS[3])).amount_nano == 500 * 200_000


@pytest.mark.long
async def test_a_changed_meter_that_stays_silent_is_estimated_and_corrected(tmp_path):
    days = [date(2024, 6, 3) + timedelta(days=number) for number in range(5)]
    homes = [Household(home=each.home, meter=each.meter, since=days[0]) for each in HOMES]
    async with opened(make_town(tmp_path / "town", homes)) as market:
        await live(market, days[:2])
        change = MeterChange(home="ann", meter="AT8", at=datetime(2024, 6, 4, 11, tzinfo=ZONE))
        change_meter(market.town, market.records, change, today=days[2])
        assert "by estimates" not in await live(market, days[2:4], ("AT2", "AT3"))
        assert f"{days[1]}: 3 homes billed, 2 by their meters, 1 by estimates" in await live(
            market, days[4:], ("AT2", "AT3")
        )
        morning = counted_wh("AT1", days[1])[:11]
        await check(market, days[1], ann=morning + counted_wh("AT1", days[0])[11:], bob="AT2", sun="AT3")
        [ann] = market.records.statements(start_s(days[1]), start_s(days[1]) + 1, home="ann")
        assert ann.estimated is True
        assert (await bill_of(market, "ann", days[1])).quality == Quality.STATED

        hand_in(market, days[1], ["AT8"])
        await morning_after(market, days[4])
        await check(market, days[1], ann=morning + counted_wh("AT8", days[1])[11:], bob="AT2", sun="AT3")
        [ann] = market.records.statements(start_s(days[1]), start_s(days[1]) + 1, home="ann")
        assert bool(ann.estimated) is False
        assert (await bill_of(market, "ann", days[1])).quality == Quality.MEASURED
