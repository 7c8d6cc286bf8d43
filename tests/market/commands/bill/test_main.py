"""A utility settles yesterday on a running ledger, and homes and auditors check it, all by commands."""

import asyncio
import json
import time
from datetime import UTC, datetime, timedelta

import pytest
from msgspec.structs import replace

from chaincode.accounts.records import Account, Amount, CreditLimit, Party
from chaincode.api.records import encode
from chaincode.metering.records import GainCap, Period
from chaincode.registry.records import Home
from market.billing.bills.key import SharingKey, make_period
from market.billing.invoicing.documents import read_issued
from market.holds.declarations import PrivateTrade
from market.studies.day.ledgers import AdjustableClock, BlockClock, SoloLedger
from market.tariffs.files import read_tariff
from tests.market.billing.samples import write_readings, write_tariff
from tests.market.commands.bill.support import run
from tests.network.waiting import wait_for

DAY_S = 86_400
OFFICERS = {"grid": "utility", "desk": "registrar", "bank": "settlement-agent", "audit": "auditor"}


def test_a_community_is_billed_by_one_command(tmp_path):
    readings = write_readings(tmp_path, "2026-06-01", {"ann": (1, 0), "bob": (0, 1)})
    tariff = write_tariff(tmp_path)
    table = run("make", readings, "--tariff", tariff, "--period", "2026-06-01")
    assert "ann" in table
    assert "24.000" in table
    facts = json.loads(run("make", readings, "--tariff", tariff, "--period", "2026-06-01", "--json"))
    assert facts["ann"]["total_cents"] == 24 * 20 * 12 // 10
    assert facts["ann"]["without_sharing_cents"] == 24 * 30 * 12 // 10
    assert facts["bob"]["total_cents"] == -24 * 18
    lines = run("make", readings, "--tariff", tariff, "--period", "2026-06-01", "--home", "ann")
    assert [line.split()[-1] for line in lines.splitlines() if "Local grid" in line or "To pay" in line] == [
        "0.48",
        "5.76",
    ]
    assert "bob" not in lines


@pytest.mark.parametrize(("day", "is_warned"), [("2026-06-01", False), ("2026-12-01", True)])
def test_billing_near_the_end_of_a_published_tariff_warns(tmp_path, day, is_warned):
    readings = write_readings(tmp_path, day, {"ann": (1, 0), "bob": (0, 1)})
    printed = run("make", readings, "--tariff", "de-leipzig-2026", "--period", day)
    assert ("the tariff ends on 2026-12-31" in printed) == is_warned


@pytest.mark.parametrize(
    ("key", "sentence"),
    [
        ("{rounds: [fixed], parts: {bob: 1, ann: 0.5}}", "key.yaml, line 1, parts.ann: is '0.5'; write"),
        ("rounds: [equal]", "'equal' is unknown; write one of fixed, use"),
        (None, "error: {folder}/key.yaml: cannot be read"),
    ],
)
def test_a_mistake_in_a_key_is_reported_with_its_place(tmp_path, key, sentence):
    readings = write_readings(tmp_path, "2026-06-01", {"ann": (1, 0), "bob": (0, 1)})
    if key is not None:
        (tmp_path / "key.yaml").write_text(key)
    options = ("--tariff", write_tariff(tmp_path), "--period", "2026-06-01", "--key", tmp_path / "key.yaml")
    assert sentence.format(folder=tmp_path) in run("make", readings, *options, exit_code=2)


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


def test_a_day_is_settled_checked_and_audited_on_a_ledger(town):
    folder, address, yesterday = town
    command = command_on(folder, address)

    readings = write_readings(folder, yesterday, {"ann": (1, 0), "bob": (3, 0), "sun": (0, 2)})
    told, tariff = folder / "told", ("--tariff", folder / "tariff.yaml")
    settled = command("settle", readings, *tariff, "--period", yesterday, "--to", told, by="grid")
    assert [line.split()[1] for line in settled.splitlines() if "community." in line] == [
        "6.00",
        "18.00",
        "-8.64",
    ]
    assert "right" in command("check", told / "ann.json", by="ann")
    assert command("audit", told, by="audit").count("right") == 3
    how = command("prove", told / "ann.json", *tariff, "--to", folder / "proof.json", by="ann")
    checked = run("check", folder / "proof.json", "--genesis", how.split()[-1])
    assert "costs 6.00 EUR without VAT" in checked
    assert "but not its hash" in checked  # the fixture opens the day without it
    forged = json.loads((told / "ann.json").read_text()) | {"salt": "00" * 16}
    (folder / "ann.json").write_text(json.dumps(forged))
    assert "other readings" in command("check", folder / "ann.json", by="ann", exit_code=1)
    split = write_readings(folder, yesterday, {"ann": (1, 0), "bob": (1, 0), "sun": (0, 2)}, name="split.csv")
    told = folder / "official"
    command("settle", readings, *tariff, "--period", yesterday, "--to", told, "--official", split, by="grid")
    assert command("audit", told, by="audit").count("right") == 3

    def collect():
        return command("collect", told, "--json", by="bank")

    due_nano = {"community.ann": 4_800_000_000, "community.bob": 19_200_000_000}
    owed = wait_for(
        lambda: json.loads(found := collect())["owed_nano"] == due_nano and found,
        "the corrected bills are paid by credit",
    )
    (folder / "owed.json").write_text(owed)
    assert "2 of 2" in command("received", folder / "owed.json", by="bank")
    assert "0 of 2" in command("received", folder / "owed.json", by="bank")
    assert json.loads(collect())["owed_nano"] == {}
    later = yesterday + timedelta(days=3)
    assert "96 slots" in command("open", *tariff, "--period", later, by="grid")


@pytest.mark.long
@pytest.mark.parametrize("town", [{"gain_cap": GainCap()}], indirect=True)
def test_a_statement_names_the_cap_that_has_cut_its_refund_and_is_checked_by_it(town):
    folder, address, yesterday = town
    command, tariff = command_on(folder, address), ("--tariff", folder / "tariff.yaml")
    start_s = int(datetime(*yesterday.timetuple()[:3], tzinfo=UTC).timestamp())
    deal = {"commitment_id": "ab" * 32, "purse": "purse", "partner": "community", "term": 1}
    deal |= {"starts_at_s": start_s, "ends_at_s": start_s + 3_600, "price_nano_per_wh": 50_000}
    sides = {"community.ann": 9_000, "community.bob": -9_000}
    trades = [PrivateTrade(party_id=home, energy_wh=wh, **deal) for home, wh in sides.items()]
    (folder / "trades.json").write_bytes(encode(trades))
    readings, told = write_readings(folder, yesterday, {"ann": (0, 0), "bob": (0, 0)}), folder / "told"
    options = ("--period", yesterday, "--to", told, "--private", folder / "trades.json")
    assert ["community.ann", "0.00"] in map(
        str.split, command("settle", readings, *tariff, *options, by="grid").splitlines()
    )
    assert ["gain_cap" in (told / f"{home}.json").read_text() for home in ("ann", "bob")] == [True, False]
    assert "right" in command("check", told / "ann.json", by="ann")
    command("prove", told / "ann.json", *tariff, "--to", folder / "proof.json", by="ann")
    assert "costs 0.00 EUR" in run(
        "check", folder / "proof.json", "--genesis", folder / "ledger" / "genesis.json"
    )
    assert "96 slots" in command(
        "open", *tariff, "--period", yesterday + timedelta(days=3), "--cap-gains", by="grid"
    )


@pytest.mark.long
def test_a_private_purchase_stays_on_the_bill_if_its_seller_gets_none(town):
    folder, address, yesterday = town
    start_s = int(datetime(*yesterday.timetuple()[:3], tzinfo=UTC).timestamp())
    deal = {"commitment_id": "ab" * 32, "purse": "purse", "partner": "community", "term": 1}
    deal |= {"starts_at_s": start_s, "ends_at_s": start_s + DAY_S, "price_nano_per_wh": 0}
    sides = {"community.ann": 24_000, "community.gone": -24_000}
    trades = [PrivateTrade(party_id=home, energy_wh=wh, **deal) for home, wh in sides.items()]
    (folder / "trades.json").write_bytes(encode(trades))
    readings = write_readings(folder, yesterday, {"ann": (1, 0), "bob": (1, 0)})
    options = ("--period", yesterday, "--to", folder / "told", "--private", folder / "trades.json")
    shown = command_on(folder, address)(
        "settle", readings, "--tariff", folder / "tariff.yaml", *options, by="grid"
    )
    assert ["community.ann", "7.20"] in map(str.split, shown.splitlines())
    assert "community.gone gets no bill" in shown


CUSTOMERS = """
utility: {{name: Grid, address: [Main Street 1], iban: AT483200000012345864, creditor_id: AT61ZZZ01234567890}}
homes:
  ann:
    {{name: Ann, iban: AT611904300234573201, mandate: {{reference: M1, signed_on: 2026-01-05}}, {days}}}
  bob: {{name: Bob, {days}}}
  sun: {{name: Sun, iban: DE89370400440532013000, {days}}}
"""


def test_a_month_is_invoiced_and_corrected_by_one_command(town):
    """The homes were with the utility for yesterday alone."""
    folder, address, yesterday = town
    command = command_on(folder, address)
    (folder / "customers.yaml").write_text(CUSTOMERS.format(days=f"since: {yesterday}, until: {yesterday}"))
    tariff, bills = ("--tariff", folder / "tariff.yaml"), folder / "bills"

    def settle(name, **loads):
        rows = {home: (load, 0) for home, load in loads.items()} | {"sun": (0, 2)}
        readings = write_readings(folder, yesterday, rows)
        command("settle", readings, *tariff, "--period", yesterday, "--to", folder / "told" / name, by="grid")

    def invoice(exit_code=0):
        options = ("--month", f"{yesterday:%Y-%m}", "--customers", folder / "customers.yaml", "--to", bills)
        bank = ("--bank", folder / "bank")
        return command("invoices", folder / "told", *tariff, *options, *bank, by="grid", exit_code=exit_code)

    settle("first", ann=1)
    told = invoice(exit_code=1)
    assert f"bob: {yesterday}: the ledger has no bill" in told
    settle("second", ann=1, bob=3)
    rows = [line.split()[:4] for line in invoice().splitlines()]
    assert [row for row in rows if row and row[0].isdigit()] == [
        ["3", "ann", "1", "7.20"],
        ["4", "bob", "21.60", "21.60"],
        ["5", "sun", "2", "-8.64"],
    ]
    assert (bills / f"{yesterday:%Y-%m}" / "bob-4.pdf").exists()
    assert "for the bank" not in invoice()


@pytest.mark.long
def test_both_registers_are_settled_invoiced_and_proven_and_collecting_warns(town):
    folder, address, yesterday = town
    command = command_on(folder, address)
    (folder / "customers.yaml").write_text(CUSTOMERS.format(days=f"since: {yesterday}, until: {yesterday}"))
    (folder / "both.yaml").write_text((folder / "tariff.yaml").read_text() + "bill_both_registers: true\n")
    tariff = ("--tariff", folder / "both.yaml")
    readings = write_readings(folder, yesterday, {"ann": (3, 2), "bob": (1, 0), "sun": (1, 1)})
    readings.write_text(readings.read_text().replace("load_kwh,pv_kwh", "import_kwh,export_kwh"))
    statements = folder / "statements"

    settled = command("settle", readings, *tariff, "--period", yesterday, "--to", statements, by="grid")
    collected = command("collect", statements, by="bank")
    assert command("audit", statements, by="audit").count("right") == 3
    options = ("--month", f"{yesterday:%Y-%m}", "--customers", folder / "customers.yaml")
    options += ("--to", folder / "bills", "--bank", folder / "bank")
    command("invoices", statements, *tariff, *options, by="grid")
    cents = {issued.home: issued.invoice.total_cents for issued in read_issued(folder / "bills")}
    assert cents == {"ann": 24 * (3 * 36 - 2 * 8), "bob": 24 * 36, "sun": 24 * (36 - 8)}
    command("prove", statements / "ann.json", *tariff, "--to", folder / "proof.json", by="ann")
    checked = run("check", folder / "proof.json", "--genesis", folder / "ledger" / "genesis.json")
    assert "costs 22.08 EUR with VAT" in checked
    assert "leave out 72.000 kWh" in settled
    assert "leave out 72.000 kWh" in collected
