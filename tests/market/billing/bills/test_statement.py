"""A home finds a wrong bill by its statement alone, an auditor wrong sums by all."""

from datetime import UTC, datetime

import numpy as np
import pytest
from msgspec.structs import replace

from chaincode.accounts.records import Account, Amount, Party
from chaincode.api import Int64Array
from chaincode.api.records import decode, encode
from chaincode.metering.records import (
    BilledTogether,
    BillHomes,
    CommitReadings,
    HomeAmount,
    Period,
    PeriodRef,
    RoundSums,
    StateSums,
    Summed,
    Sums,
    Vouched,
)
from chaincode.registry import keys as registry_keys
from chaincode.registry.records import Home, Installation, Meter
from chaincode.testing import caller
from market.billing.bills.key import SharingKey, make_period
from market.billing.bills.settlement import make_statements, settle
from market.billing.bills.signed_readings import SignedReading, commit
from market.billing.bills.statement import audit, check_bill
from market.studies.auction.in_memory import MemoryMarket
from market.tariffs.files import read_tariff
from tests.market.billing.samples import write_tariff
from tests.market.smart_meter import town as meters
from tests.market.smart_meter.town import FACTORY
from tests.market.smart_meter.town import START_S as MADE_S

DAY_S = 86_400
START_S = 1_780_272_000
"""Midnight (UTC) of 1 June 2026."""
HOMES = [f"community.h{number:02d}" for number in range(23)]
GRID = caller("community.grid", "utility")
AGENT = caller("community.meters", "meter-agent")
AUDITOR = caller("north.audit", "auditor")


class Village:
    """23 homes whose day of quarter hours is over; seven of them feed in at noon."""

    def __init__(self, folder, meter=None) -> None:
        self.market = MemoryMarket(time_s=START_S - DAY_S)
        self.grid, self.auditor = self.market.client(GRID), self.market.client(AUDITOR)
        terms = make_period(
            read_tariff(write_tariff(folder)),
            SharingKey(),
            first=datetime.fromtimestamp(START_S, UTC).date(),
            days=1,
            slot_s=900,
            organisation="community",
        )
        ledger = self.market.ledger
        bank, registrar = caller("community.bank", "settlement-agent"), caller("community.desk", "registrar")
        for party_id in (GRID.party_id, *HOMES):
            ledger.submit(registrar, "accounts:open", Party(party_id=party_id))
            ledger.call(bank, "accounts:mint", Amount(party_id=party_id, amount_nano=10**12), Account)
        for home in HOMES:
            ledger.submit(registrar, "registry:register_home", Home(party_id=home, limit_wh=10_000))
        if meter is not None:
            install_meter(ledger, HOMES[0], meter)
        ledger.call(GRID, "metering:open_period", terms, Period)
        ledger.advance_to(START_S + DAY_S)
        generator = np.random.default_rng(7)
        self.metered_wh = generator.integers(20, 600, size=(23, 96))
        self.metered_wh[:7, 40:60] -= 1_500
        ref = PeriodRef(organisation="community", slot_start_s=START_S)
        self.statements = make_statements(ref, HOMES, self.metered_wh)

    def home(self, number=0):
        return self.market.client(caller(HOMES[number], "home"))

    async def rebill(self, number, **changes):
        """Let the utility state something else of one home."""
        before = (await check_bill(self.auditor, self.statements[number])).bill
        stated = HomeAmount(
            party_id=before.party_id,
            digest=before.digest,
            private_digest=before.private_digest,
            amount_nano=before.amount_nano,
        )
        sums = changes.pop("sums", before.sums)
        request = BillHomes(slot_start_s=START_S, sums=sums, bills=[replace(stated, **changes)])
        await self.grid.submit("metering:bill_homes", request, BilledTogether)


@pytest.fixture
async def village(tmp_path):
    it = Village(tmp_path)
    it.amounts = await settle(it.grid, it.statements)
    return it


async def test_every_home_finds_its_bill_right_and_so_does_the_auditor(village):
    for number, statement in enumerate(village.statements):
        check = await check_bill(village.home(number), statement)
        assert (check.wrong, sum(check.costs_nano)) == ([], village.amounts[statement.party_id])
    assert [check.wrong for check in await audit(village.auditor, village.statements)] == [[]] * 23


async def test_homes_pay_what_the_utility_supplies_and_takes(village):
    """Shared energy costs the community 2 cents per kWh, and the utility's 30 less 8 for what it takes."""
    drawn, fed_in = (np.maximum(sign * village.metered_wh, 0).sum(axis=0) for sign in (1, -1))
    shared = np.minimum(drawn, fed_in)
    exact = int(((drawn - shared) * 300_000 - (fed_in - shared) * 80_000 + shared * 20_000).sum())
    assert 0 <= sum(village.amounts.values()) - exact < 23 * 96 * 2


async def test_a_home_proves_a_wrong_amount(village):
    await village.rebill(3, amount_nano=village.amounts[HOMES[3]] + 1)
    check = await check_bill(village.home(3), village.statements[3])
    assert check.wrong == [
        f"the bill is {village.amounts[HOMES[3]] + 1} nano, the readings make {village.amounts[HOMES[3]]}"
    ]
    assert (await check_bill(village.home(4), village.statements[4])).wrong == []


async def test_a_utility_cannot_bill_by_other_readings_than_it_tells(village):
    await village.rebill(3, digest="ab" * 32)
    check = await check_bill(village.home(3), village.statements[3])
    assert check.wrong == ["the bill is for other readings than the statement's"]


async def test_a_utility_cannot_bill_by_other_private_trades_than_it_tells(village):
    """These sum to nothing, and so the amount stays the same."""
    traded = Int64Array([100, -100] + [0] * 94)
    check = await check_bill(village.home(10), replace(village.statements[10], private_wh=traded))
    assert check.wrong == ["the bill is for other private trades than the statement's"]


async def test_an_auditor_proves_wrong_sums_which_a_home_cannot_see(village):
    """The utility hides the surplus: nobody shares, and it sells the energy again."""
    nothing = Int64Array([0] * 96)
    round_ = RoundSums(weights=nothing, given_nano_kwh=nothing)
    lie = StateSums(slot_start_s=START_S, sums=Sums(surplus_wh=nothing, rounds=[round_]))
    stated = (await village.grid.submit("metering:state_sums", lie, Summed)).result
    statement = village.statements[10]
    amount_nano = int(village.metered_wh[10].sum()) * 300_000
    bill = HomeAmount(
        party_id=HOMES[10],
        digest=statement.digest,
        private_digest=statement.private_digest,
        amount_nano=amount_nano,
    )
    request = BillHomes(slot_start_s=START_S, sums=stated.version, bills=[bill])
    await village.grid.submit("metering:bill_homes", request, BilledTogether)
    assert (await check_bill(village.home(10), statement)).wrong == []
    found = await audit(village.auditor, village.statements)
    assert [check.party_id for check in found if check.wrong] == [HOMES[10]]
    assert found[10].wrong == ["the community's sums do not follow from its readings"]
    await village.rebill(0, sums=stated.version)  # a home that had some of the surplus
    check = await check_bill(village.home(0), village.statements[0])
    assert check.wrong == ["the community's sums leave out what this home had to spare"]


@pytest.mark.parametrize("field", ["metered_wh", "private_wh", "official_nano_kwh"])
async def test_a_statement_that_does_not_fit_the_period_is_found_wrong(village, field):
    village.statements[3] = replace(village.statements[3], **{field: Int64Array([1] * 95)})
    wrong = ["the statement has not one number for each of the period's 96 slots"]
    assert (await check_bill(village.home(3), village.statements[3])).wrong == wrong
    found = await audit(village.auditor, village.statements)
    assert [check.wrong for check in found if check.wrong] == [wrong]


async def test_what_the_grid_operator_says_settles_and_is_checked(village):
    official = np.zeros((23, 96), dtype=np.int64)
    official[0, 50], official[10, 50] = -100 * 10**6, 100 * 10**6
    rows = zip(village.statements, official.tolist(), strict=True)
    told = [replace(each, salt="ab" * 16, official_nano_kwh=Int64Array(row)) for each, row in rows]
    amounts = await settle(village.grid, told)
    alone = int(village.metered_wh[10].sum()) * 300_000
    assert alone - amounts[HOMES[10]] == 100 * (300_000 - 180_000 - 20_000)
    assert [check.wrong for check in await audit(village.auditor, told)] == [[]] * 23
    before = await check_bill(village.home(10), village.statements[10])
    assert "the bill is for other readings than the statement's" in before.wrong


async def test_a_home_without_a_bill_learns_so(tmp_path):
    village = Village(tmp_path)
    check = await check_bill(village.home(), village.statements[0])
    assert (check.bill, check.wrong) == (None, ["the ledger has no bill of this home and period"])


async def test_a_metering_agents_word_stands_behind_a_bill(village):
    statement = village.statements[0]
    vouched = Vouched(party_id=HOMES[0], digest=statement.digest)
    request = CommitReadings(slot_start_s=START_S, readings=[vouched])
    village.market.ledger.submit(AGENT, "metering:commit_readings", request)
    await settle(village.grid, village.statements)
    assert (await check_bill(village.home(), statement)).bill.quality == "measured"


def install_meter(ledger, home, made):
    """Let a genuine meter measure a home from now on."""
    meter = Meter(
        lfdi=made.lfdi,
        manufacturer="acme",
        serial="m",
        organisation="community",
        registration="0" * 64,
        manufactured_at_s=MADE_S,
        public_key=made.public_key.spki,
    )
    ledger.committed.apply({"registry": {registry_keys.meter(made.lfdi): encode(meter)}})
    registrar = caller("community.desk", "registrar")
    ledger.submit(registrar, "registry:install_meter", Installation(party_id=home, lfdi=made.lfdi))


async def test_a_bill_bears_the_reading_that_the_homes_meter_has_signed(tmp_path):
    village = Village(tmp_path, meter := FACTORY.issue_meter("m-1", manufactured_at_s=MADE_S))
    meter.save(tmp_path / "meter")
    meters.run("prepare", tmp_path / "meter", "--chain-id", "test")
    slots = [word for wh in village.metered_wh[0] for word in ("--net-wh", wh)]
    told = meters.run("reading", tmp_path / "meter", "--slot-start-s", START_S, "--slot-s", 900, *slots)
    signed = decode(told.encode(), SignedReading)
    vouched = Vouched(party_id=HOMES[0], digest=signed.digest, signature=bytes.fromhex(signed.signature))
    await commit(village.market.client(AGENT), START_S, [vouched])
    salts = {HOMES[0]: signed.salt}
    ref = village.statements[0].period
    for _ in range(2):  # again, as after a correction of others
        statements = make_statements(ref, HOMES, village.metered_wh, salts=salts)
        await settle(village.grid, statements)
    check = await check_bill(village.home(), statements[0])
    assert (check.bill.quality, check.wrong) == ("signed", [])
