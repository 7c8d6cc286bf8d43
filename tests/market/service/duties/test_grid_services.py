"""A utility's service fixes baselines and proves events; the money reaches read model, invoice and bank."""

import asyncio
import re
from datetime import date, timedelta
from decimal import Decimal

import pytest
from msgspec.structs import replace

from chaincode.accounts.records import Account, Party
from chaincode.api.records import decode
from chaincode.services.messages import Announce, FixBaselines, OpenProgramme, SetPromise
from chaincode.services.records import Netting, Phase
from market.billing.bank.collection import Collection, record_received
from market.billing.bills.proof import check_proof
from market.grid.baselines import digest_of
from market.grid.operator import list_promises, read_board, read_event
from market.office.documents.bill_proofs import latest_invoice, prove_bills
from market.read_model.records import MovementKind
from market.read_model.views import Views
from market.service.duties.grid_services import audit_event, fix_baselines, serve_grid
from market.service.duties.registration import gather
from market.service.hosted_services import HostedServices
from market.service.run import run
from market.service.views import keeping_views, open_views
from market.simulation.replay.grid import HomeOptIn, ScriptedPromise, ScriptStep
from market.storage.agenda import DONE, INCOMPLETE, Duty, Event
from market.storage.clock import ReplayClock
from market.storage.ledger import running_ledger
from tests.chaincode.services.world import EVENING
from tests.market.billing.papers import table_rows
from tests.market.service.duties.grid_week import (
    CENT,
    DAYS,
    EVENT,
    EVENT_DAY,
    HOUR_S,
    KEPT,
    RESERVE_DAY,
    STEPS,
    WINDOW,
    announce,
    at,
    serve,
    small_town,
    write_day,
)
from tests.market.service.duties.invoiced_month import invoices_of
from tests.market.service.town import FIRST, morning_after, opened, result_of_morning_after, write_readings


async def balance_nano(market, name):
    party = Party(party_id=market.town.party(name))
    return (await market.member("bank").evaluate("accounts:statement", party, Account)).balance_nano


async def test_earnings_are_the_same_on_ledger_read_model_invoice_table_bank_file_and_proof(tmp_path):
    town = small_town(tmp_path / "town")
    async with opened(town) as market, keeping_views(market) as keeper:
        first, second = await serve(market)
        assert first.endswith("evening of 2024-06-05 18:00: 8.0 of 8.0 kWh delivered, 4.00 paid")
        assert second.endswith("reserve of 2024-06-06 16:00: 3.0 of 4.0 kWh delivered, 1.26 paid")
        assert await serve_grid(market) == []
        assert await balance_nano(market, "grid-operator") == (10_000 - 526) * CENT
        event = await read_event(market.utility, EVENT)
        stored = market.records.baselines(event.baselines.digest, home="ann")
        found = {home: each.baseline_wh(event, town.settings.zone, 24) for home, each in stored.items()}
        assert found == {"ann": [500] * 24}
        assert market.records.baselines_of_home("ann")[event.baselines.digest].workday.import_wh == 12_000
        assert await audit_event(market.utility, market.records, town.settings, event) == []

        note, (ann, bob) = await invoices_of(market, date(2024, 7, 5))
        assert note == "2024-06: 2 invoices, 0 of them corrections"
        # 4 kWh at 0.50; 2 kW for 4 hours at 0.02, and 2 kWh at 0.50; 1 kWh at 0.50, and a missing one at 0.40
        wanted = {
            "ann": [("Demand response", 4, -200), ("Reserve for the grid", 2, -116)],
            "bob": [
                ("Demand response", 4, -200),
                ("Reserve for the grid", 1, -50),
                ("Promised to the grid and not delivered", 0, 40),
            ],
        }
        for each in (ann, bob):
            lines = [line for line in each.invoice.income if line.part == "services"]
            assert [(line.name, line.quantity, line.cents) for line in lines] == wanted[each.home]
            assert each.reconciliation.services_nano == CENT * sum(cents for *_, cents in wanted[each.home])
            rows = table_rows(town.invoices / f"2024-06/{each.home}-{each.number}.csv.gz")
            cells = [row[name] for row in rows for name in ("paid_on_ledger", "services")]
            assert sum(map(Decimal, cells)) * 10**9 == each.reconciliation.ledger_nano
            assert each.reconciliation.ledger_nano == -await balance_nano(market, each.home)
        bank = town.path / "invoices" / "bank"
        [collected] = re.findall(r'InstdAmt Ccy="EUR">([\d.]+)', next(bank.glob("debits-*.xml")).read_text())
        assert Decimal(collected) * 100 == ann.invoice.total_cents
        await record_received(
            market.member("bank"), decode(next(bank.glob("owed-*")).read_bytes(), Collection)
        )
        assert [await balance_nano(market, home) for home in ("ann", "bob")] == [0, 0]

        await keeper.caught_up()
        database = open_views(town)
        moved = [
            each
            for each in Views(database).movements("town.bob", 0, 2**40)
            if each.kind is MovementKind.SERVICES
        ]
        database.close()
        assert [(each.subject, each.amount_nano) for each in moved] == [
            (f"evening/{EVENT.start_s}", 200 * CENT),
            (f"reserve/{WINDOW.start_s}", 10 * CENT),
        ]

        statements = market.records.statements(0, 2**40, home="bob")
    async with running_ledger(town, ReplayClock(0)) as endpoint:
        proof = await asyncio.to_thread(prove_bills, town, endpoint, statements)
    proof = replace(proof, invoice=latest_invoice(town, "bob", FIRST))
    verdict = check_proof(proof, proof.state.lineage.genesis_hash)
    assert (verdict.wrong, verdict.invoice_cents) == ([], bob.invoice.total_cents)


@pytest.mark.long
async def test_an_idle_home_takes_neither_power_nor_pay_from_the_other_and_the_audit_agrees(tmp_path):
    town, terms = small_town(tmp_path / "town"), replace(EVENING, netting=Netting.PROGRAMME)
    steps = [
        (9, OpenProgramme(programme_id="evening", terms=terms)),
        (9, HomeOptIn("ann", "evening", 2_000)),
        (9, HomeOptIn("bob", "evening", 10_000)),
        (10, Announce(programme_id="evening", start_s=EVENT.start_s, duration_s=2 * HOUR_S, wanted_w=2_000)),
        (10, ScriptedPromise("ann", SetPromise(event=EVENT, power_w=2_000))),
    ]
    async with opened(town) as market:
        await announce(market, [ScriptStep(at(EVENT_DAY, hour), action) for hour, action in steps])
        write_day(town, EVENT_DAY, AT1=KEPT)
        day = town.inbox / f"{EVENT_DAY}.csv"
        day.write_text(day.read_text().replace("AT2,0.5,", "AT2,5,"))
        assert (await morning_after(market, EVENT_DAY)).endswith("4.0 of 4.0 kWh delivered, 2.00 paid")
        event = await read_event(market.utility, EVENT)
        assert await audit_event(market.utility, market.records, town.settings, event) == []


@pytest.mark.long
async def test_a_habit_goes_on_from_the_last_baselines(tmp_path):
    town = small_town(tmp_path / "town")
    async with opened(town) as market:
        await announce(market)

        async def newest():
            return market.records.baselines((await read_board(market.utility, "town")).baselines.digest)

        made = (await newest())["ann"]
        profile = replace(made.workday, habit_wh=[100] * 24)
        known = {"ann": replace(made, workday=profile, weekend=profile, habit_day_wh=12_000)}
        market.records.put_baselines(digest_of(known), known, made_s=at(EVENT_DAY, 10))
        await market.utility.submit("services:fix_baselines", FixBaselines(digest=digest_of(known)))
        await fix_baselines(market)
        habits = {home: each.workday.habit_wh for home, each in (await newest()).items()}
        assert habits == {"ann": [100] * 24, "bob": []}


@pytest.mark.long
async def test_a_proof_waits_for_measured_readings_and_an_audit_finds_a_later_correction(tmp_path):
    town = small_town(tmp_path / "town")
    async with opened(town) as market:
        await announce(market)
        write_readings(town.inbox / "estimated.csv", EVENT_DAY, status="L3")
        assert (await morning_after(market, EVENT_DAY)).endswith("18:00 waits for measured readings")
        write_day(town, EVENT_DAY, AT1=KEPT)
        assert "4.0 of 8.0 kWh delivered, 2.00 paid" in await morning_after(market, RESERVE_DAY)
        write_readings(town.inbox / "corrected.csv", EVENT_DAY)
        await morning_after(market, RESERVE_DAY + timedelta(days=1))
        event = await read_event(market.utility, EVENT)
        wrong = await audit_event(market.utility, market.records, town.settings, event)
        assert wrong[0] == "town.ann was paid for 4000 Wh, its reading makes 0"


@pytest.mark.long
async def test_an_event_whose_baselines_are_lost_is_not_proven_by_others(tmp_path):
    town = small_town(tmp_path / "town")
    async with opened(town) as market:
        await announce(market)
        market.records.forget_baselines(before_s=2**40, but=())
        for day in DAYS[:3]:  # or the same ones would be made again
            write_day(town, day, AT1={3: 0.1})
        write_day(town, EVENT_DAY, AT1=KEPT)
        result = await result_of_morning_after(market, EVENT_DAY)
        assert result.status == INCOMPLETE
        assert "its baselines are not in the records" in str(result.note)
        assert (await read_event(market.utility, EVENT)).phase is Phase.FIRM


@pytest.mark.parametrize("days_left", [0, -2])
async def test_a_home_that_has_left_loses_its_promises_without_its_agent(tmp_path, days_left):
    async with opened(small_town(tmp_path / "town")) as market:
        await announce(market)
        market.records.change_household("bob", until=EVENT_DAY + timedelta(days=days_left))
        await gather(market, EVENT_DAY)
        promised_w = [(await read_event(market.utility, ref)).promised_w for ref in (EVENT, WINDOW)]
        assert promised_w == [2_000 if days_left else 4_000, 2_000]


async def test_a_late_move_takes_another_tenants_baseline_and_habit_from_a_home(tmp_path, monkeypatch):
    monkeypatch.setattr("market.grid.baselines.HABIT_DAYS", 3)
    monkeypatch.setattr("market.grid.baselines.FEWEST_DAYS", 2)
    async with opened(small_town(tmp_path / "town")) as market:
        await announce(market)
        homes = [market.records.household("ann"), market.records.change_household("bob", since=DAYS[1])]
        hosted = HostedServices(market.town, market.records, market.utility, market.agent)
        anns, bobs = await hosted.baselines(homes, await read_event(market.utility, EVENT))
        assert bool(anns) is True
        assert bobs is None
        await fix_baselines(market)
        made = market.records.baselines((await read_board(market.utility, "town")).baselines.digest)
        assert [bool(made[home].workday.habit_wh) for home in ("ann", "bob")] == [True, False]


@pytest.mark.long
@pytest.mark.parametrize("comes", [True, False])
async def test_a_proof_waits_four_days_for_the_readings_of_neighbours(tmp_path, comes):
    town = small_town(tmp_path / "town")
    steps = [each for each in STEPS if getattr(each.action, "home", "") != "bob"]
    async with opened(town) as market:
        await announce(market, steps)
        write_day(town, EVENT_DAY, AT1=KEPT)
        day = town.inbox / f"{EVENT_DAY}.csv"
        day.write_text(re.sub(".*,AT2,.*\n", "", day.read_text()))
        assert (await morning_after(market, EVENT_DAY)).endswith("18:00 waits for measured readings")
        if comes:
            write_day(town, EVENT_DAY, AT1=KEPT)
        note = await morning_after(market, EVENT_DAY + timedelta(days=1 if comes else 4))
        assert "4.0 of 4.0 kWh delivered, 2.00 paid" in note


async def stop(market, from_s, until_s):
    """Let the service be away between two times, and start it again."""
    await market.clock.wait_until(from_s)
    market.records.note(Event(from_s, Duty.SLOT, from_s - HOUR_S, from_s), DONE)
    await market.clock.wait_until(until_s)
    await run(market, until_s=from_s)


@pytest.mark.long
async def test_a_stop_of_the_service_does_not_use_up_the_wait_for_readings(tmp_path):
    town, back = small_town(tmp_path / "town"), EVENT_DAY + timedelta(days=6)
    async with opened(town) as market:
        await announce(market)
        await stop(market, at(EVENT_DAY, 21), at(back, 9))
        assert str((await serve_grid(market))[0].note).endswith("18:00 waits for measured readings")
        write_day(town, EVENT_DAY, AT1=KEPT, AT2=KEPT)
        assert "8.0 of 8.0 kWh delivered, 4.00 paid" in await morning_after(market, back)


@pytest.mark.long
async def test_nobody_pays_for_an_event_that_the_service_has_missed_or_lost(tmp_path):
    """After a restore the ledger lacks the call at 17:00, and so tests the last slot."""
    town = small_town(tmp_path / "town")
    first = replace(WINDOW, start_s=at(EVENT_DAY, 22))  # a penalty takes earlier earnings
    earlier = [
        Announce(programme_id="reserve", start_s=first.start_s, duration_s=HOUR_S),
        ScriptedPromise("ann", SetPromise(event=first, power_w=2_000)),
    ]
    async with opened(town) as market:
        await announce(market, [*STEPS[:-1], *(ScriptStep(at(EVENT_DAY, 10), it) for it in earlier)])
        write_day(town, EVENT_DAY, AT1={22: 1.5})
        await morning_after(market, EVENT_DAY)
        await stop(market, at(RESERVE_DAY, 9), at(RESERVE_DAY, 23))
        write_day(town, RESERVE_DAY, AT1={17: 1.5}, AT2={19: 1.5})
        await morning_after(market, RESERVE_DAY)
        assert [each.paid_nano for each in await list_promises(market.utility, WINDOW)] == [0, 116 * CENT]
        event = await read_event(market.utility, WINDOW)
        assert await audit_event(market.utility, market.records, town.settings, event) == [
            "town.ann was not charged, as after an outage of the service; its reading makes 0 Wh"
        ]
