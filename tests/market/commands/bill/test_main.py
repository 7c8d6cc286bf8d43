"""Homes and auditors check a ledger that has no market, as one that release 0.10.0 billed by hand."""

import asyncio
import json
import time
from datetime import UTC, datetime

import numpy as np
import pytest
from msgspec.structs import replace

from chaincode.accounts.records import Account, Amount, CreditLimit, Party
from chaincode.api import Int64Array
from chaincode.api.records import encode
from chaincode.metering.records import GainCap, Period, PeriodRef
from chaincode.registry.records import Home
from market.billing.bank.collection import read_accounts
from market.billing.bills.key import SharingKey, make_period
from market.billing.bills.settlement import make_statements, settle
from market.local_time import day_start_s
from market.studies.day.ledgers import AdjustableClock, BlockClock, SoloLedger
from market.tariffs.files import read_tariff
from network.ledger_options import LedgerOptions
from tests.market.billing.samples import write_tariff
from tests.market.commands.bill.support import run
from tests.network.waiting import wait_for

DAY_S = 86_400
OFFICERS = {"grid": "utility", "desk": "registrar", "bank": "settlement-agent", "audit": "auditor"}


async def prepare(endpoint, clock, identities, terms):
    """Give three homes an account with credit, open the day for metering, and let it pass."""
    async with (
        endpoint.client(identities["grid"]) as grid,
        endpoint.client(identities["desk"]) as desk,
        endpoint.client(identities["bank"]) as bank,
    ):
        for name in ("grid", "ann", "bob", "sun"):
            await desk.submit("accounts:open", Party(party_id=f"community.{name}"), Account)
        for name in ("ann", "bob", "sun"):
            party_id = f"community.{name}"
            await desk.submit("registry:register_home", Home(party_id=party_id, limit_wh=5_000), Home)
            credit = CreditLimit(party_id=party_id, limit_nano=10**11)
            await grid.submit("accounts:set_credit_limit", credit, Account)
        await bank.submit("accounts:mint", Amount(party_id="community.grid", amount_nano=10**11), Account)
        await grid.submit("metering:open_period", terms, Period)
        await BlockClock(clock, grid).wait_until(int(time.time()))


@pytest.fixture
def town(tmp_path, request):
    """A ledger on which yesterday was open for metering, and whose clock has caught up with ours."""
    today_s = int(time.time()) // DAY_S * DAY_S
    yesterday = datetime.fromtimestamp(today_s - DAY_S, UTC).date()
    clock = AdjustableClock(today_s - 2 * DAY_S)
    ledger = SoloLedger(tmp_path / "ledger", clock=clock)
    roles = OFFICERS | dict.fromkeys(("ann", "bob", "sun"), "home")
    identities = {
        name: ledger.authority.issue_client(name, role=role, not_before_s=ledger.not_before_s)
        for name, role in roles.items()
    }
    for name, identity in identities.items():
        identity.save(tmp_path / name)
    tariff = read_tariff(write_tariff(tmp_path))
    day = {"first": yesterday, "days": 1, "slot_s": 3_600}
    terms = replace(make_period(tariff, SharingKey(), **day, organisation="community"), wait_s=1)
    terms = replace(terms, **getattr(request, "param", {}))
    with ledger.running() as endpoint:
        (tmp_path / "ca.pem").write_bytes(endpoint.ca_certificate)
        asyncio.run(prepare(endpoint, clock, identities, terms))
        yield tmp_path, endpoint.addresses[0], yesterday


def command_on(folder, address):
    """Return what runs a command as one of the town's members."""

    def command(*arguments, by, exit_code=0):
        place = ("--ledger", address, "--ledger-ca", folder / "ca.pem", "--identity", folder / by)
        return run(*arguments, *place, exit_code=exit_code)

    return command


def statements_of(day, **hourly_wh):
    """Return the statements of homes that draw the same energy in each hour."""
    ref = PeriodRef(organisation="community", slot_start_s=day_start_s(day, UTC))
    metered_wh = np.array([[wh] * 24 for wh in hourly_wh.values()])
    return make_statements(ref, [f"community.{home}" for home in hourly_wh], metered_wh)


def run_as(folder, address, member, work):
    options = LedgerOptions(ledger=[address], ledger_ca=folder / "ca.pem", member=str(folder / member))
    return options.run(work)


def settle_by_hand(folder, address, statements):
    """Bill the statements, and store them as `wattloom bill settle` did; return the amounts, in cents."""

    def save(changed):
        for statement in changed:
            (folder / "told" / f"{statement.home}.json").write_bytes(encode(statement))

    (folder / "told").mkdir(exist_ok=True)
    save(statements)
    amounts_nano = run_as(folder, address, "grid", lambda client: settle(client, statements, keep=save))
    return [amount_nano / 10**7 for amount_nano in amounts_nano.values()]


def test_a_day_that_was_billed_by_hand_is_checked_proven_and_audited(town):
    folder, address, yesterday = town
    command = command_on(folder, address)
    told, tariff = folder / "told", ("--tariff", folder / "tariff.yaml")

    statements = statements_of(yesterday, ann=1_000, bob=3_000, sun=-2_000)
    assert settle_by_hand(folder, address, statements) == [600, 1_800, -864]
    assert "right" in command("check", told / "ann.json", by="ann")
    assert command("audit", told, by="audit").count("right") == 3
    how = command("prove", told / "ann.json", *tariff, "--to", folder / "proof.json", by="ann")
    checked = run("check", folder / "proof.json", "--genesis", how.split()[-1])
    assert "costs 6.00 EUR without VAT" in checked
    assert "but not its hash" in checked  # the fixture opens the day without it
    forged = json.loads((told / "ann.json").read_text()) | {"salt": "00" * 16}
    (folder / "ann.json").write_text(json.dumps(forged))
    assert "other readings" in command("check", folder / "ann.json", by="ann", exit_code=1)


def test_a_day_that_was_billed_by_the_grid_operators_split_is_audited_and_paid_once(town):
    folder, address, yesterday = town
    command = command_on(folder, address)
    statements = statements_of(yesterday, ann=1_000, bob=3_000, sun=-2_000)
    official = [
        replace(statement, official_nano_kwh=Int64Array([kwh * 10**9] * 24))
        for statement, kwh in zip(statements, (1, 1, -2), strict=True)
    ]
    assert settle_by_hand(folder, address, official) == [480, 1_920, -864]
    assert command("audit", folder / "told", by="audit").count("right") == 3

    due_nano = {"community.ann": 4_800_000_000, "community.bob": 19_200_000_000}

    def debts_nano():
        accounts = run_as(folder, address, "bank", lambda client: read_accounts(client, due_nano))
        return {home: -account.balance_nano for home, account in accounts.items()}

    wait_for(lambda: debts_nano() == due_nano, "the bills are paid by credit")
    (folder / "owed.json").write_text(json.dumps({"reference": "ab" * 16, "owed_nano": due_nano}))
    assert "2 of 2" in command("received", folder / "owed.json", by="bank")
    assert "0 of 2" in command("received", folder / "owed.json", by="bank")
    assert debts_nano() == dict.fromkeys(due_nano, 0)


@pytest.mark.long
@pytest.mark.parametrize("town", [{"gain_cap": GainCap()}], indirect=True)
def test_a_statement_names_the_cap_that_has_cut_its_refund_and_is_checked_by_it(town):
    folder, address, yesterday = town
    command, tariff = command_on(folder, address), ("--tariff", folder / "tariff.yaml")
    statements = [
        replace(
            statement,
            private_wh=Int64Array([wh] + [0] * 23),
            private_nano=Int64Array([wh * 50_000] + [0] * 23),
        )
        for statement, wh in zip(statements_of(yesterday, ann=0, bob=0), (9_000, -9_000), strict=True)
    ]
    told = folder / "told"
    assert settle_by_hand(folder, address, statements)[0] == 0
    assert ["gain_cap" in (told / f"{home}.json").read_text() for home in ("ann", "bob")] == [True, False]
    assert "right" in command("check", told / "ann.json", by="ann")
    command("prove", told / "ann.json", *tariff, "--to", folder / "proof.json", by="ann")
    checked = run("check", folder / "proof.json", "--genesis", folder / "ledger" / "genesis.json")
    assert "costs 0.00 EUR" in checked


@pytest.mark.long
def test_a_day_that_was_billed_by_both_registers_is_audited_and_proven(town):
    folder, address, yesterday = town
    command = command_on(folder, address)
    (folder / "both.yaml").write_text((folder / "tariff.yaml").read_text() + "bill_both_registers: true\n")
    netted = statements_of(yesterday, ann=1_000, bob=1_000, sun=0)
    statements = [
        statement.with_two_way([wh] * 24, is_billed=True)
        for statement, wh in zip(netted, (2_000, 0, 1_000), strict=True)
    ]
    settle_by_hand(folder, address, statements)

    assert command("audit", folder / "told", by="audit").count("right") == 3
    tariff = ("--tariff", folder / "both.yaml")
    command("prove", folder / "told" / "ann.json", *tariff, "--to", folder / "proof.json", by="ann")
    checked = run("check", folder / "proof.json", "--genesis", folder / "ledger" / "genesis.json")
    assert "costs 22.08 EUR with VAT" in checked
