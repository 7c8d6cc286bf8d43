"""Periods that open after delivery: by the official split, and usual ones."""

import time

from msgspec.structs import replace

from chaincode.accounts.records import Party
from chaincode.api import Int64Array, Page
from chaincode.metering.records import BilledTogether, PageOfPeriod, Period, PeriodRef, Summed
from chaincode.metering.split_records import (
    BillSplit,
    LateWindow,
    OfficialSplit,
    SplitAmount,
    SplitBill,
    SplitBillRef,
    StateSplit,
)
from tests.conformance import metering

DAY_S = 86_400


def east(town, days_ago):
    desk = town.member("utility", "utility", organisation="east")
    desk.submit("accounts:open", Party(party_id=desk.party_id))
    return desk, PeriodRef(organisation="east", slot_start_s=(int(time.time()) // DAY_S - days_ago) * DAY_S)


def test_a_bill_by_the_official_split_is_corrected_by_one_that_names_it(town):
    (desk, ref), [home] = east(town, 400), town.homes(1, organisation="east")
    start_s, row = ref.slot_start_s, Int64Array([2_000])
    sums = StateSplit(slot_start_s=start_s, slot_s=900, received_milli_wh=row, given_milli_wh=row)
    desk.submit("metering:state_split", sums, Summed)
    stated = SplitAmount(
        party_id=home.party_id, digest="a" * 64, received_milli_wh=2_000, given_milli_wh=0, amount_nano=9
    )
    bills = BillSplit(slot_start_s=start_s, bills=[stated])
    desk.submit("metering:bill_split", bills, BilledTogether)
    assert desk.refusal("metering:bill_split", bills).code == "BILL_SUPERSEDED"
    own = SplitBillRef(party_id=home.party_id, slot_start_s=start_s)
    first = desk.query("metering:read_split_bill", own, SplitBill)
    corrected = replace(stated, received_milli_wh=1_000, amount_nano=4, corrects=first.tx_id)
    desk.submit("metering:bill_split", replace(bills, bills=[corrected]), BilledTogether)
    page = PageOfPeriod(organisation="east", slot_start_s=start_s)
    [second] = desk.query("metering:list_split_bills", page, Page[SplitBill]).items
    assert (second.version, second.corrects, second.moved_nano) == (2, first.tx_id, -5)
    assert desk.query("metering:read_split", ref, OfficialSplit).billed_received_milli_wh == 1_000


def test_a_period_that_opens_late_has_its_time_from_then_on(town):
    desk, ref = east(town, 100)
    period = desk.submit(
        "metering:open_late_period", metering.request(slot_start_s=ref.slot_start_s), Period
    ).result
    assert desk.query("metering:read_window", ref, LateWindow).closes_s > period.closes_s + 99 * DAY_S
