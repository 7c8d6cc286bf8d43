"""A market on a ledger of later rules: it goes on until it cannot read what it must bill by, and says so."""

import asyncio

import pytest

from market.billing.bills.billed import read_billed
from market.service.duties.bills import bill_day
from market.service.health.servers import RUNS, SERVICE
from market.service.health.software_version import RUNS_TOO_OLD, declare_release, with_too_old
from market.service.run import AGENDA
from market.storage.clock import ReplayClock
from network.client import Client, Refused, ReleaseTooOld, release
from network.gateway import programs
from tests.market.backup.towns import HOMES, connected, endpoint_at, live, town_on_a_network
from tests.market.service.duties.invoiced_month import DAYS
from tests.market.service.town import OPENS, start_s
from tests.network.later import widen_answers
from wattloom.health import State
from wattloom.messages import prefixed

BILLED_BY = ["metering:read_period", "metering:list_bills", "metering:read_sums"]


async def test_a_market_declares_its_release_goes_on_under_newer_rules_and_bills_by_no_part(
    tmp_path, monkeypatch
):
    clock = ReplayClock(start_s(OPENS) + 3_600)
    with town_on_a_network(tmp_path, clock, HOMES) as (town, engine):
        await clock.drive(engine)
        endpoint, day = endpoint_at(town, clock), DAYS[0]

        def client(member):
            return Client(
                endpoint.addresses,
                ca_certificate=endpoint.ca_certificate,
                identity=town.member(member),
                clock=endpoint.clock,
            )

        async def own_check():
            await asyncio.to_thread(declare_release, town, endpoint, "service", market.tasks)
            return next(each for each in market.tasks.checks() if each.key == "market.release")

        async with connected(town, clock) as market:
            await live(market, [day])
            assert (await own_check()).state is State.OK
            with client("auditor") as auditor:
                [declared] = auditor.describe_node().programs
                assert (declared.organisation, declared.name) == ("town", "service")
                assert declared.newest_rules == release.NEWEST_RULES
                with pytest.raises(Refused, match="FORBIDDEN"):
                    auditor.declare("service")
                monkeypatch.setattr(programs, "KEPT_S", 0)
                assert auditor.describe_node().programs == ()
            with client("utility") as utility, pytest.raises(Refused, match="service or portal"):
                utility.declare("anything")

            monkeypatch.setattr(release, "NEWEST_RULES", 1)
            newer = await own_check()
            assert newer.state == State.WARNING
            assert "goes on" in newer.sentence

            statements = market.records.statements(start_s(day), start_s(day) + 1)
            for function in BILLED_BY:
                with monkeypatch.context() as later:
                    widen_answers(later, function)
                    assert (await market.period(day)).slot_start_s == start_s(day)
                    with pytest.raises(ReleaseTooOld) as raised:
                        await read_billed(market.utility, statements)  # as invoices do
                    if function != "metering:read_sums":  # bills state their own
                        with pytest.raises(ReleaseTooOld):
                            await bill_day(market, start_s(day), [])
                    failing = await own_check()
                    assert (failing.state, failing.sentence) == (State.FAILING, str(raised.value))
                    assert "Install the newest release" in failing.remedy


def test_a_service_whose_duty_finds_it_too_old_does_not_just_run():
    error = ReleaseTooOld(["Trades.new"], data=b"")
    checks = [SERVICE.ok(RUNS), AGENDA.failing("bill is tried again: the disk is full")]
    assert with_too_old(checks) == checks
    found = {each.key: each for each in with_too_old([checks[0], AGENDA.failing(prefixed("bill", error))])}
    assert found["market.service"].message == RUNS_TOO_OLD
    assert (found["market.release"].state, found["market.release"].sentence) == (State.FAILING, str(error))
