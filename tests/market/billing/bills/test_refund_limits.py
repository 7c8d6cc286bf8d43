"""Whatever homes have traded, the refunds after a move stay within what was paid and what comes back."""

import random

import numpy as np
import pytest
from msgspec.structs import replace

from chaincode.api import Int64Array
from chaincode.metering.billing import Billing, HomeEnergy, sums_of
from chaincode.metering.firm_trades import Trade
from chaincode.metering.records import GainCap
from market.billing.bills.move_refunds import MoveRefunds
from market.billing.bills.statement import Statement
from market.holds.declarations import PrivateTrade
from tests.market.billing.bills.random_days import SLOTS, random_day

EXCHANGE = 60_000
NAMES = [f"north.h{row}" for row in range(4)]
ABSENT = NAMES[:2]


def random_trades(dice):
    """Return the declared sides of trades that each fill one slot. A seller of None is another utility's."""
    trades = []
    for number in range(dice.randint(1, 8)):
        buyer = dice.choice(NAMES)
        seller = dice.choice([None, *(each for each in NAMES if each != buyer)])
        starts_at_s, energy_wh = dice.randrange(SLOTS) * 3_600, dice.randint(1, 2_000)
        bought = PrivateTrade(
            party_id=buyer,
            commitment_id=str(number),
            purse="",
            partner="north" if seller else "east",
            term=1,
            energy_wh=energy_wh,
            starts_at_s=starts_at_s,
            ends_at_s=starts_at_s + 3_600,
            price_nano_per_wh=dice.choice([10_000, 120_000, 5_000_000]),
        )
        trades += [bought, replace(bought, party_id=seller, energy_wh=-energy_wh)] if seller else [bought]
    return trades


def in_slots(trades, amount):
    return [sum(amount(each) for each in trades if each.starts_at_s == slot * 3_600) for slot in range(SLOTS)]


def paid_nano(trade):
    return trade.energy_wh * trade.price_nano_per_wh


def owed_nano(trade):
    return trade.energy_wh * min(trade.price_nano_per_wh, EXCHANGE)


def home_of(dice, name, trades, cap):
    own = [each for each in trades if each.party_id == name]
    return HomeEnergy(
        name,
        [0 if name in ABSENT else dice.randint(-3_000, 3_000) for _ in range(SLOTS)],
        [Trade(0, 0)] * SLOTS,
        private_wh=in_slots(own, lambda each: each.energy_wh),
        private_nano=in_slots(own, paid_nano),
        gain_cap=cap,
    )


def statement_of(home):
    return Statement(
        party_id=home.party_id,
        slot_start_s=0,
        metered_wh=Int64Array(home.metered_wh),
        private_wh=Int64Array(home.private_wh),
        private_nano=Int64Array(home.private_nano),
        salt="00" * 32,
    )


@pytest.mark.parametrize("cap", [GainCap(), None], ids=["cap", "no cap"])
@pytest.mark.parametrize("kind", ["sharing", "stand-ins"])
def test_the_utility_refunds_no_more_than_it_recovers_or_the_buyer_has_paid(kind, cap):
    for seed in range(150):
        dice, period = random.Random(seed), random_day(kind, seed)[0]
        trades = random_trades(dice)
        homes = [home_of(dice, name, trades, cap) for name in NAMES]
        billing = Billing(period, sums_of(period, homes))
        statements = MoveRefunds(ABSENT, trades, EXCHANGE).added_to(
            list(map(statement_of, homes)), homes, billing
        )
        refunds = np.array([list(each.refund_nano or [0] * SLOTS) for each in statements])
        assert refunds.min() >= 0
        assert not refunds[len(ABSENT) :].any()

        abroad = [each for each in trades if each.partner == "east"]
        returned = [[max(slot.returned_nano, 0) for slot in billing.slots(home)] for home in homes]
        recovered = np.sum([*returned, in_slots(abroad, owed_nano)], axis=0)
        assert (refunds.sum(axis=0) <= recovered).all(), seed
        for home, refund in zip(homes, refunds, strict=True):
            net_paid = np.maximum(home.private_nano, 0)
            assert (refund <= net_paid).all(), seed
            given_back = refund - np.minimum(billing.costs_nano(home), 0)
            assert (given_back <= net_paid)[refund > 0].all(), seed
            own = [each for each in trades if each.party_id == home.party_id]
            if cap and home.party_id in ABSENT and all(each.energy_wh > 0 for each in own):
                assert (refund >= in_slots([each for each in own if each in abroad], owed_nano)).all(), seed
