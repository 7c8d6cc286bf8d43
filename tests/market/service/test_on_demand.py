# ruff: noqa: F811 - fixtures of other files
"""A vZEV whose treasurer starts the program for one evening in a quarter."""

from contextlib import closing
from datetime import UTC, date, datetime

import pytest
from msgspec.structs import replace

from market.corrections.decisions.late_invoicing import decision_on, preview_of
from market.office.approvals.service import GuardedDocumentDesk
from market.office.changes.change_log import command_user
from market.office.invoice_runs.months import NOT_FINAL, NOT_SHARED, InvoiceRunContext
from market.office.invoice_runs.run import preview_run, write_run
from market.office.invoice_runs.tariff_entry import note_opened
from market.office.invoice_runs.waiting_days import waiting_days
from market.office.prices.editing import save_prices
from market.read_model.views import Views
from market.readings import inbox
from market.readings.inbox import import_inbox
from market.readings.provisional import ProvisionalDays, provisional_days
from market.service.health.checks import town_checks
from market.service.health.moment import CheckMoment
from market.service.health.work import check_days
from market.service.on_demand import ERASED, answer_request
from market.service.views import open_views
from market.storage.agenda import Duty, Event
from market.storage.on_demand import read_rounds
from market.storage.refusals import ChangeTooLate
from tests.market.meter_files.splits.samples import metering_data, sdat
from tests.market.office.official import UTILITY
from tests.market.service.on_demand_town import ANN, APRIL, BOB, JANUARY, evening, hand_in, town  # noqa: F401 - fixtures
from tests.market.service.town import bill_of, start_s, write_readings

PRICES = {"energy_cents": "30", "feed_in_cents": "8", "inside_cents": "20", "fee": "0", "vat_percent": "0"}


async def cents_of(market, day):
    return (await bill_of(market, "ann", day)).amount_nano / 10**7


def office_of(market):
    now_s = int(market.clock.seconds())
    return InvoiceRunContext(market.town, market.records, market.utility, market.member("bank"), now_s)


@pytest.mark.long
async def test_each_quarter_is_shared_at_its_prices_after_a_pause_that_is_no_fault(town):
    town.add_homes([ANN, BOB], now_s=start_s(APRIL))
    async with evening(town, date(2024, 4, 20)) as market:
        save_prices(town, market.records, PRICES | {"first": "2024-01-01"}, command_user())
        hand_in(market, JANUARY)
        hand_in(market, APRIL)  # its month is not over
        await answer_request(market)
        assert await cents_of(market, JANUARY) == 6 * 20 + 6 * 30
        assert await market.period(APRIL) is None
        hand_in(market, JANUARY, kwh="1")
        await answer_request(market)
        assert await cents_of(market, JANUARY) == 6 * 20 + 18 * 30

    today = date(2024, 7, 25)
    async with evening(town, today) as market:
        records, dearer = market.records, {"first": "2024-04-01", "energy_cents": "40", "inside_cents": "25"}
        save_prices(town, records, PRICES | dearer | {"vat_percent": "8.1"}, command_user())
        held = (await preview_run(office_of(market))).held
        assert f"2024-04-01: {NOT_SHARED}" in [one for each in held for one in each.reasons]

        town.change_home(records, "bob", until=date(2024, 4, 10), meter=None, today=today)  # 106 days ago
        hand_in(market, JANUARY, kwh="2")
        assert waiting_days(town, records, today) == [JANUARY, APRIL]
        await answer_request(market)
        assert await cents_of(market, APRIL) == 6 * 25 + 6 * 40
        assert waiting_days(town, records, today) == []
        assert await cents_of(market, JANUARY) == 6 * 20 + 42 * 30
        assert read_rounds(town.path).notes == []
        assert [town.tariff(before=each).vat_percent > 0 for each in (APRIL, today)] == [False, True]
    faults = {each.name for each in town_checks(town) if each.state != "ok"}
    assert faults - {"disk"} == {"views"}  # this test keeps no read model

    today = date(2025, 7, 20)  # 456 days after January was billed, and 360 after April
    async with evening(town, today) as market:
        with pytest.raises(ChangeTooLate):
            town.change_home(market.records, "bob", until=date(2024, 1, 1), meter=None, today=today)
        hand_in(market, JANUARY, kwh="3")
        hand_in(market, APRIL, kwh="1")
        await answer_request(market)
        assert [await cents_of(market, each) for each in (JANUARY, APRIL)] == [120 + 42 * 30, 150 + 18 * 40]
        assert [each[:39] for each in read_rounds(town.path).notes] == [
            "2024-01-02: readings came too late to c"
        ]

        market.records.erase("bob")
        write_readings(town.inbox / "ann.csv", APRIL, meters=["AT1"], kwh="2")
        import_inbox(town, market.records)
        await answer_request(market)
        assert await cents_of(market, APRIL) == 150 + 18 * 40
        assert read_rounds(town.path).notes == [f"2024-04-01: {ERASED}"]


@pytest.mark.long
async def test_a_market_without_a_billed_day_needs_no_open_tomorrow(town):
    town.add_homes([ANN, BOB], now_s=start_s(APRIL))
    async with evening(town, APRIL) as market:
        market.records.note(Event(start_s(APRIL), Duty.BILL, start_s(JANUARY), start_s(APRIL)), "done")
        note_opened(town, JANUARY, 3)  # both are left from a time in which it had an agenda
        moment = CheckMoment(town, start_s(APRIL), False, None, market.records.last_entry())
        with closing(open_views(town)) as database:
            assert list(check_days(moment, market.records, Views(database), [ANN, BOB])) == []


@pytest.mark.long
async def test_a_quarters_first_day_pays_in_full_and_a_replacement_a_quarter_later_is_a_correction(town):
    days, file = [date(2024, 3, day) for day in (30, 31)], town.path / "customers.yaml"
    file.write_text(file.read_text().replace("{name: Bob}", "{name: Bob, iban: AT611904300234573201}"))
    homes = [replace(ANN, since=days[0], until=days[1]), replace(BOB, since=days[0])]
    town.add_homes(homes, now_s=start_s(APRIL))

    async def invoices(market):
        await answer_request(market)
        run = await write_run(office_of(market))
        assert read_rounds(town.path).notes == []
        return [(each.home, each.corrects, each.asked_cents, each.due_cents) for each in run.invoices]

    async with evening(town, APRIL) as market:
        save_prices(town, market.records, PRICES | {"first": "2024-03-01"}, command_user())
        for day in days:
            hand_in(market, day)
        assert await invoices(market) == [("ann", None, 600, 600), ("bob", None, -240, -240)]

    async with evening(town, date(2024, 7, 1)) as market:
        assert await invoices(market) == []
    async with evening(town, date(2024, 10, 25)) as market:
        hand_in(market, days[0], kwh="1")  # 12 kWh more from the grid
        assert await invoices(market) == [("ann", 1, 360, 360)]
        hand_in(market, days[1], kwh="0.125")  # Ann takes half of Bob's 6 kWh, and the rest earns 8 cents
        assert await invoices(market) == [("ann", 3, -240, -240), ("bob", 2, 36, 36)]
        assert await invoices(market) == []


@pytest.mark.long
async def test_each_change_of_a_closed_day_waits_for_the_treasurer_and_is_invoiced_once(town):
    town.add_homes([replace(each, since=APRIL, until=APRIL) for each in (ANN, BOB)], now_s=start_s(APRIL))

    async def invoices(market):
        await answer_request(market)
        return {each.home: each.asked_cents for each in (await write_run(office_of(market))).invoices}

    async with evening(town, date(2024, 7, 20)) as market:
        save_prices(town, market.records, PRICES | {"first": "2024-01-01"}, command_user())
        hand_in(market, APRIL)
        assert await invoices(market) == {"ann": 300, "bob": -120}
    async with evening(town, date(2025, 12, 1)) as market:
        await invoices(market)
    async with evening(town, today := date(2025, 12, 2)) as market:
        for kwh, cents in (("1", 12 * 30), ("2", 24 * 30), ("0.75", -30 * 30)):
            hand_in(market, APRIL, kwh=kwh)
            assert await invoices(market) == {}
            waiting = market.records.open_corrections()
            assert [(each.home, each.amounts.total_cents) for each in waiting] == [("ann", cents)]
            desk = GuardedDocumentDesk(town, market.records, today)
            desk.decide_late(decision_on(waiting, is_settled=False), preview_of(waiting).digest)
            assert await invoices(market) == {"ann": cents}


@pytest.mark.long
async def test_a_members_own_file_is_refused_and_changes_no_invoice(town):
    town.add_homes([replace(each, since=APRIL, until=APRIL) for each in (ANN, BOB)], now_s=start_s(APRIL))
    (town.path / "customers.yaml").write_text(
        f"{UTILITY}homes:\n  ann: {{name: Ann}}\n  bob: {{name: Bob, iban: DE89370400440532013000}}\n"
    )
    async with evening(town, date(2024, 7, 20)) as market:
        save_prices(town, market.records, PRICES | {"first": "2024-01-01"}, command_user())
        write_readings(town.inbox / "ann.csv", APRIL, meters=["AT1"], kwh="1")
        (folder := town.inbox / "homes" / "bob").mkdir(parents=True)
        own = write_readings(folder / "own.csv", APRIL, meters=["AT2"], kwh="0,10")
        own.write_text(own.read_text().replace("load_kwh", "load_kwh,pv_kwh"))
        import_inbox(town, market.records)
        await answer_request(market)
        run = await write_run(office_of(market))
    assert [(each.home, each.asked_cents) for each in run.invoices] == [("ann", 24 * 30)]
    assert [each.home for each in run.held] == ["bob"]
    [note] = (town.inbox / "refused").rglob("*.txt")
    assert "only the grid operator's files count" in note.read_text()


@pytest.mark.parametrize("waits", [True, False], ids=["new market", "market without the setting"])
async def test_temporary_zeros_are_shown_and_hold_the_invoice_back_in_a_new_market(town, waits):
    def send(market, meter, kwh, made, **more):
        series = metering_data(meter, datetime.fromtimestamp(start_s(JANUARY), UTC), [kwh] * 96, **more)
        text = sdat(series, created=f"2024-01-{made}T05:00:00Z")
        return inbox.hand_in(town, market.records, "e66.xml", text.encode()).warnings

    if not waits:
        town.settings = replace(town.settings, readings=type(town.settings.readings)(estimate=False))
    town.add_homes([replace(each, since=JANUARY, until=JANUARY) for each in (ANN, BOB)], now_s=start_s(APRIL))
    async with evening(town, today := date(2024, 4, 20)) as market:
        save_prices(town, market.records, PRICES | {"first": "2024-01-01"}, command_user())
        [warning] = send(market, "AT1", 0, 10, conditions=dict.fromkeys(range(96), 21))
        assert "has provisional values of AT1 on 2024-01-02" in str(warning)
        assert send(market, "AT2", 0.25, 10) == []
        assert provisional_days(town, market.records, today) == [ProvisionalDays(home="ann", days=[JANUARY])]
        await answer_request(market)
        run = await preview_run(office_of(market))
        assert [(each.home, each.reasons) for each in run.held] == [
            ("ann", [f"2024-01-02: {NOT_FINAL}"])
        ] * waits
        assert [each.home for each in run.invoices] == (["bob"] if waits else ["ann", "bob"])
        assert any(each.startswith("ann, 2024-01-02: provisional") for each in run.warnings) != waits

        send(market, "AT1", 0.5, 11)
        await answer_request(market)
        run = await preview_run(office_of(market))
        assert run.held == []
        assert provisional_days(town, market.records, today) == []
        assert [each.asked_cents for each in run.invoices] == [48 * 30, 24 * 30]
