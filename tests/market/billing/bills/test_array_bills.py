"""Arrays of homes get the same sums and bills as single homes, and those of release 0.8.0."""

import hashlib
import json
from dataclasses import fields
from itertools import product

import pytest

from chaincode.api.records import encode
from chaincode.auction.records import MAX_ORDER_WH, MAX_PRICE
from chaincode.metering.billing import NO_TRADE, Billing, HomeEnergy, leave_out, sums_of
from chaincode.metering.prices import prices_of
from market.billing.bills.array_bills import (
    VALUES_AT_ONCE,
    amounts_of,
    in_blocks,
    left_out_homes,
    stack_homes,
    sum_up_arrays,
)
from market.billing.bills.itemised import itemise_each, itemised_bills
from tests.market.billing.bills.random_days import KINDS, random_day

BY_METER = [kind for kind in KINDS if kind != "rules 1"]
SIZES = {"usual": {}, "largest": {"most_wh": MAX_ORDER_WH, "most_price": MAX_PRICE}}

RELEASED_DIGESTS = {
    "rules 1": "e9ec3972fad5caa1",
    "sharing": "b803f1d142b6f115",
    "fixed parts": "92c004be5130cbb3",
    "official": "b40012bd7ae77ab4",
    "joint": "fc1d57cbcb8085c1",
    "no key": "20ed415c2006c10b",
    "peer-to-peer": "6ea3ef65aa310361",
    "stand-ins": "ba1db473f9e51822",
}
"""The results of `digest_of` with the code of commit 9667574."""


DIGESTED_ROWS = """
    metered_wh agreed_wh=firm_delivered_wh private_wh=private_delivered_wh shared_wh tariff_nano rebate_nano
    agreed_nano=delivered_nano unkept_nano=charge_nano private_nano=returned_nano paid_nano cost_nano
    shortfall_nano_per_wh surplus_nano_per_wh inside_nano_per_wh fee_nano_per_wh declared_wh=private_agreed_wh
    purses_nano missed_wh=private_missed_wh unmatched_wh=private_missed_by_partners_wh has_private_price
    joint_wh joint_nano_per_wh traded_wh own_missed_wh replaced_wh=covered_wh covered_wh let_down_wh
    pool_charge_nano compensation_nano
"""
"""The rows in the order and under the names that the digests cover; `=` gives the name in `ItemisedBills`."""


def digested_rows(bills, sums):
    traded_wh = bills.agreed_wh - bills.private_agreed_wh
    own_missed_wh = bills.missed_wh - bills.private_missed_wh
    stood_in_wh = bills.stood_in_wh * bool(sums.stand_ins)
    derived = {
        "traded_wh": traded_wh,
        "own_missed_wh": own_missed_wh,
        "covered_wh": stood_in_wh,
        "let_down_wh": traded_wh - own_missed_wh + stood_in_wh - bills.firm_delivered_wh,
    }
    rows = {}
    for word in DIGESTED_ROWS.split():
        name, _, source = word.partition("=")
        row = derived[name] if name in derived else getattr(bills, source or name)
        rows[name] = row.tolist()
    return rows


def digest_of(kind):
    found = []
    for seed in range(12):
        period, homes, _, sums = random_day(kind, seed)
        found.append(encode(sums).decode())
        found += [digested_rows(itemised_bills(period, sums, home), sums) for home in homes]
    return hashlib.sha256(json.dumps(found).encode()).hexdigest()[:16]


@pytest.mark.parametrize("kind", RELEASED_DIGESTS)
def test_sums_and_itemised_bills_are_those_of_release_0_8_0(kind):
    assert digest_of(kind) == RELEASED_DIGESTS[kind]


@pytest.mark.parametrize("size", SIZES)
@pytest.mark.parametrize("kind", BY_METER)
def test_all_homes_at_once_get_the_sums_and_amounts_of_single_homes(kind, size):
    for seed in range(6):
        period, homes, others, sums = random_day(kind, seed, **SIZES[size])
        arrays = stack_homes(period, homes, prices_of(period))
        assert sum_up_arrays(period, arrays, others) == sums_of(period, homes, others)
        assert sums_of(period, homes[::-1], others) == sums_of(period, homes, others)

        billing = Billing(period, sums)
        found = amounts_of(period, sums, homes)
        assert found.amounts_nano == [sum(billing.costs_nano(home)) for home in homes]
        assert found.is_cut == [
            bool(home.gain_cap) and billing.is_cut_by(home.gain_cap, home) for home in homes
        ]


@pytest.mark.parametrize("size", SIZES)
@pytest.mark.parametrize("kind", BY_METER)
def test_a_homes_items_do_not_depend_on_the_homes_that_are_itemised_with_it(kind, size):
    for seed in range(3):
        period, homes, _, sums = random_day(kind, seed, **SIZES[size])
        # The rules skip whole steps for a home that has no trades, but only while it is alone.
        homes = [*homes, HomeEnergy("town.idle", homes[0].metered_wh, [NO_TRADE] * period.slots)]
        for home, together in zip(homes, itemise_each(period, sums, homes), strict=True):
            alone = itemised_bills(period, sums, home)
            for name in (field.name for field in fields(alone)):
                assert getattr(together, name).tolist() == getattr(alone, name).tolist(), name


def test_homes_that_the_sums_leave_out_are_found_as_by_the_contract():
    found_with_pools = set()
    for kind, seed in product(BY_METER, range(10)):
        period, homes, _, sums = random_day(kind, seed)
        larger = [home._replace(metered_wh=[wh * 50 for wh in home.metered_wh]) for home in homes]
        expected = [leave_out(sums, home, period) for home in larger]
        assert left_out_homes(period, sums, [*homes, *larger]) == [False] * len(homes) + expected
        if any(expected):
            found_with_pools.add(bool(sums.stand_ins))
    assert found_with_pools == {False, True}


@pytest.mark.parametrize("size", SIZES)
@pytest.mark.parametrize("kind", BY_METER)
def test_the_energy_and_the_money_of_a_slot_add_up(kind, size):
    period, homes, _, sums = random_day(kind, 1, **SIZES[size])
    for home in homes:
        bills = itemised_bills(period, sums, home)
        delivered_wh = bills.agreed_wh - bills.missed_wh - bills.missed_by_partners_wh + bills.stood_in_wh
        assert bills.delivered_wh.tolist() == delivered_wh.tolist()
        assert bills.cost_nano.tolist() == Billing(period, sums).costs_nano(home)


def test_a_block_has_at_least_one_home_however_many_slots_there_are():
    assert list(in_blocks(2, VALUES_AT_ONCE + 1)) == [slice(0, 1), slice(1, 2)]
