"""A home that cannot be billed stops the billing, unless the caller has said what to do about it."""

import pytest
from msgspec.structs import replace

from chaincode.api import Int64Array
from chaincode.metering.records import GainCap
from market.billing.bills.key import BillingError
from market.billing.bills.settlement import settle
from network.client import Refused


async def test_an_amount_that_is_too_large_is_refused_unless_its_home_may_be_left_out(pair):
    ann, bob = pair.open_day()
    pair.end_days()
    statements = [ann, replace(bob, metered_wh=Int64Array([10**8] * 24))]
    with pytest.raises(Refused) as refusal:
        await settle(pair.grid, statements)
    assert refusal.value.code == "AMOUNT_TOO_LARGE"

    left_out = []
    assert await settle(pair.grid, statements, too_large=left_out.append) == {ann.party_id: 720_000_000}
    assert left_out == [bob.party_id]


async def test_nothing_is_billed_if_a_statement_that_the_cap_changes_cannot_be_stored(pair):
    ann, bob = pair.open_day(gain_cap=GainCap())
    pair.end_days()
    with pytest.raises(BillingError, match="changes 1 statements"):
        await settle(pair.grid, [replace(ann, gain_cap=GainCap()), bob])
