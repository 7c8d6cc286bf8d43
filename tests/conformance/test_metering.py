# ruff: noqa: F811 - fixtures of other files
"""Runs late: a period that was opened with the session is over, and what meters show is billed alike."""

import time
from contextlib import contextmanager
from itertools import count

from msgspec.structs import replace

from chaincode.accounts.records import Amount, Party
from chaincode.api import Int64Array, Page
from chaincode.metering.archive_records import Archive, ArchivePeriod, PageOfRows, Row
from chaincode.metering.records import (
    BilledTogether,
    Commitments,
    CommitReadings,
    GainCap,
    HomeBill,
    HomeTrades,
    Missed,
    PageOfPeriod,
    PageOfPeriods,
    Period,
    PeriodRef,
    SetPrices,
    StateSums,
    Sums,
    SumsRef,
    Trades,
    Vouched,
    WithdrawReadings,
)
from chaincode.transactive.masked_records import (
    HostedHomes,
    InviteMasked,
    JoinMasked,
    MaskedRound,
    MaskedView,
    OpenMasked,
    SubmitMasked,
)
from chaincode.transactive.messages import PageOfRecords, Voided
from identity.existence.receipts import reading_digest
from tests.conformance import metering
from tests.conformance.billing_desk import SALT, billed, bills, desk, of, period, state  # noqa: F401 - fixtures
from tests.conformance.ledgers import ON_SOLO
from tests.conformance.metering import SHORTFALL, SURPLUS
from tests.conformance.trading import Trading

pytestmark = ON_SOLO

_far = count(int(time.time()) // 86_400 * 86_400 + 30 * 86_400, 86_400)
"""Long after everything else: when a period begins that is opened only to be refused."""


def test_a_home_is_billed_for_what_its_meter_shows_and_corrections_move_the_difference(town, period, desk):
    [home] = town.homes(1, limit_wh=10**6)
    before = town.account(home).free_nano
    bill = billed(desk, home, period, 900)
    assert (bill.amount_nano, bill.paid_nano, bill.quality) == (900 * SHORTFALL, 900 * SHORTFALL, "stated")
    agent = town.member("meters", "meter-agent")
    vouched = Vouched(party_id=home.party_id, digest=reading_digest([-200], SALT))
    hashes = CommitReadings(slot_start_s=period.slot_start_s, readings=[vouched])
    agent.submit("metering:commit_readings", hashes)
    bill = billed(desk, home, period, -200)
    assert (bill.amount_nano, bill.paid_nano, bill.version) == (-200 * SURPLUS, -200 * SURPLUS, 2)
    assert town.account(home).free_nano == before + 200 * SURPLUS
    worse = bills(period, home, 900, bill.sums)
    assert desk.refusal("metering:bill_homes", worse).code == "ALREADY_MEASURED"
    found = home.query("metering:read_commitments", of(home, period), Commitments)
    assert (found.measured, found.signed) == (bill.digest, None)
    assert home.refusal("metering:commit_readings", hashes).code == "FORBIDDEN"
    forged = CommitReadings(
        slot_start_s=period.slot_start_s, readings=[replace(vouched, signature=bytes(64))]
    )
    assert home.refusal("metering:commit_readings", forged).code == "NOT_FOUND"  # it has no meter
    withdrawn = WithdrawReadings(slot_start_s=period.slot_start_s, homes=[home.party_id])
    agent.submit("metering:withdraw_readings", withdrawn)
    town.member("signatures", "registrar").submit("metering:withdraw_signed", withdrawn)
    assert billed(desk, home, period, 900).quality == "stated"


def test_what_a_home_cannot_pay_stays_due(town, period, desk):
    [home] = town.homes(1, money_nano=100)
    bill = billed(desk, home, period, 1)
    assert (bill.paid_nano, bill.due_nano) == (100, SHORTFALL - 100)
    assert home.refusal("metering:pay", of(home, period)).code == "INSUFFICIENT_FUNDS"
    bank = town.member("cashier", "settlement-agent")
    bank.submit("accounts:mint", Amount(party_id=home.party_id, amount_nano=1_000))
    bill = home.submit("metering:pay", of(home, period), HomeBill).result
    assert bill.due_nano == 0
    assert home.refusal("metering:pay", of(home, period)).code == "NOTHING_DUE"


def test_bills_out_of_proportion_are_refused(town, period, desk):
    [home] = town.homes(1)
    version = state(desk, period)
    large = desk.refusal("metering:bill_homes", bills(period, home, 1, version, amount_nano=2**61))
    assert large.code == "AMOUNT_TOO_LARGE"
    assert desk.refusal("metering:bill_homes", bills(period, home, 1, version + 99)).code == "NOT_FOUND"


def test_bills_and_periods_are_read_page_by_page_by_those_concerned(town, period, desk):
    [home], auditor = town.homes(1), town.member("audit", "auditor")
    version = state(desk, period, surplus_wh=7)
    desk.submit("metering:bill_homes", bills(period, home, 5, version), BilledTogether)
    every = PageOfPeriod(organisation="north", slot_start_s=period.slot_start_s, limit=1_000)
    found = auditor.query("metering:list_bills", every, Page[HomeBill]).items
    assert auditor.query("metering:list_trades", every, Page[HomeTrades]).items
    assert auditor.query("metering:list_traded", every, Page[HomeTrades]).bookmark == ""
    assert home.party_id in {bill.party_id for bill in found}
    assert home.refusal("metering:list_bills", every, query=True).code == "FORBIDDEN"
    wanted = PeriodRef(organisation="north", slot_start_s=period.slot_start_s)
    assert home.query("metering:read_period", wanted, Period) == period
    assert all(bill.due_nano for bill in auditor.query("metering:list_unpaid", every, Page[HomeBill]).items)
    rows = PageOfRows(organisation="north", slot_start_s=period.slot_start_s)
    assert any(home.party_id in row.value for row in desk.query("metering:list_rows", rows, Page[Row]).items)
    early = ArchivePeriod(slot_start_s=period.slot_start_s, root="0" * 64)
    assert desk.refusal("metering:archive_period", early).code == "NOT_YET_FINAL"
    assert not home.query("metering:list_archives", PageOfPeriods(organisation="north"), Page[Archive]).items
    page = PageOfPeriods(organisation="north", limit=1)
    assert home.query("metering:list_periods", page, Page[Period]).items == [period]
    sums = SumsRef(organisation="north", slot_start_s=period.slot_start_s, version=version)
    assert home.query("metering:read_sums", sums, Sums).surplus_wh.values == (7,)
    assert home.query("metering:read_trades", of(home, period), Trades).energy_wh.values == (0,)
    ref = PeriodRef(organisation="north", slot_start_s=period.slot_start_s)
    assert desk.query("metering:read_missed", ref, Missed).sales_wh.values == (0,)


def test_prices_are_stated_in_time_without_overlap_and_within_the_market(town):
    desk = metering.utility(town)

    def refused(**changes):
        refusal = desk.refusal("metering:open_period", metering.request(**changes))
        return refusal.code, refusal.details

    start_s = next(_far)
    desk.submit("metering:open_period", metering.request(slot_start_s=start_s, slots=60), Period)
    end_s = start_s + 3_600
    assert refused(slot_start_s=end_s - 1) == ("PERIOD_OVERLAPS", {"latest_end_s": end_s})
    assert refused(slot_start_s=1)[0] == "PERIOD_HAS_BEGUN"
    assert refused(slot_start_s=start_s + 60 * 86_400)[0] == "TOO_FAR_AHEAD"
    high = Int64Array([10**9 + 1])
    assert refused(slot_start_s=end_s, shortfall_nano_per_wh=high)[0] == "PRICE_TOO_HIGH"
    assert refused(slot_start_s=end_s, surplus_nano_per_wh=Int64Array([SURPLUS] * 7))[0] == "INVALID_ARGUMENT"
    early = StateSums(slot_start_s=start_s, sums=Sums(surplus_wh=Int64Array([0] * 60), rounds=[]))
    assert desk.refusal("metering:state_sums", early).code == "NOT_YET_DELIVERED"
    desk.submit("metering:cancel_period", PeriodRef(organisation="north", slot_start_s=start_s))


def test_a_period_keeps_its_cap_on_gains_until_it_is_cancelled(town):
    desk = town.member("utility", "utility", organisation="east")
    desk.submit("accounts:open", Party(party_id=desk.party_id))
    start_s = (int(time.time()) // 86_400 + 15) * 86_400
    ref, cap = PeriodRef(organisation="east", slot_start_s=start_s), GainCap(margin_nano_per_wh=7)
    desk.submit("metering:open_period", metering.request(slot_start_s=ref.slot_start_s, gain_cap=cap), Period)
    assert desk.query("metering:read_gain_cap", ref, GainCap) == cap
    desk.submit("metering:cancel_period", ref)
    assert desk.refusal("metering:read_gain_cap", ref, query=True).code == "NOT_FOUND"


def test_a_period_gets_its_late_prices_once_and_has_one_session(town):
    """In the east, because the suite leaves the north with almost as many open sessions as it may have."""
    desk, homes = town.member("utility", "utility", organisation="east"), town.homes(2, organisation="east")
    desk.submit("accounts:open", Party(party_id=desk.party_id))
    start_s = next(_far) - 10 * 86_400
    opening = metering.request(slot_start_s=start_s, slot_s=3_600, provisional=True)
    desk.submit("metering:open_period", opening, Period)
    prices = {"shortfall_nano_per_wh": Int64Array([-5]), "surplus_nano_per_wh": Int64Array([-9])}
    late = SetPrices(slot_start_s=start_s, **prices)
    assert desk.submit("metering:set_prices", late, Period).result.shortfall_nano_per_wh.values == (-5,)
    assert desk.refusal("metering:set_prices", late).code == "PRICES_FINAL"
    first, second = (
        Trading(town, homes, name=name, organisation="east", slot_start_s=start_s, metered=True)
        for name in ("one", "two")
    )
    first.open()
    refusal = second.coordinator.refusal("transactive:open_session", second.request())
    assert (refusal.code, refusal.details) == ("SESSION_BOUND", {"session_id": first.session_id})
    desk.submit("metering:cancel_period", PeriodRef(organisation="east", slot_start_s=start_s))


@contextmanager
def masked_session(town, **terms):
    """Yield the masked session of two hosted homes, the height at which it opened, and its period."""
    desk, homes = town.member("utility", "utility", organisation="east"), town.homes(2, organisation="east")
    desk.submit("accounts:open", Party(party_id=desk.party_id))
    ref = PeriodRef(organisation="east", slot_start_s=next(_far) - 10 * 86_400)
    desk.submit(
        "metering:open_period", metering.request(slot_start_s=ref.slot_start_s, slots=1, slot_s=3_600)
    )
    trading = Trading(town, homes, organisation="east", slot_start_s=ref.slot_start_s, metered=True, **terms)
    first, *last = trading.request().homes
    page = InviteMasked(session_id=trading.session_id, page=0, homes=[first])
    trading.coordinator.submit("transactive:invite_masked", page)
    opening = OpenMasked(
        session_id=trading.session_id,
        homes=last,
        pages=1,
        agents=[],
        terms=trading.terms,
        within_s=3_600,
    )
    yield trading, trading.coordinator.submit("transactive:open_masked", opening).height, ref
    desk.submit("metering:cancel_period", ref)


def test_a_masked_session_hands_its_price_to_the_period(town):
    with masked_session(town, start_price_pico_per_kwh=Int64Array([7 * 10**10])) as (trading, _, ref):
        host, home, session_id = trading.coordinator, trading.homes[0], trading.session_id
        host.submit("transactive:join_masked", JoinMasked(session_id=session_id, public_key=bytes(32)))
        answer = SubmitMasked(session_id=session_id, round=1, numbers=Int64Array([0, 0, 900, 2]))
        host.submit("transactive:submit_masked", answer)
        assert home.query("transactive:read_masked", trading.meant, MaskedView).bought_wh == 900
        assert home.query("transactive:read_round", trading.meant, MaskedRound).bought_wh == 900
        asked = PageOfRecords(session_id=session_id)
        assert host.query("transactive:list_hosted", asked, Page[HostedHomes]).items == []
        assert home.query("metering:read_period", ref, Period).plan_nano_per_wh.values == (70_000,)


def test_a_masked_session_that_nobody_joins_is_void_at_its_deadline(town):
    with masked_session(town, join_s=1) as (trading, height, _):
        events = town.events(height, contract="transactive", name="void")
        void = next(event for event in events if event.read(Voided).session_id == trading.session_id)
        assert (void.tx_id, void.read(Voided).reason) == ("", "too-few-homes")
        town.exercised.functions.add("transactive:end_masked_round")
