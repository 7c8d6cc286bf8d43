"""A plug-in can spend only its caller's money, and the deposits that it holds."""

import pytest
from msgspec.structs import replace

from chaincode.accounts import payments
from chaincode.accounts.deposits import DepositDue, expire_deposit
from chaincode.accounts.errors import InsufficientFunds
from chaincode.api import AlreadyExists, Caller, Forbidden, InvalidArgument
from chaincode.api.context import Mandate
from chaincode.api.execution import LEDGER
from chaincode.api.keys import number
from chaincode.api.state import Overlay
from tests.chaincode.accounts.conftest import ALICE
from wattloom import DAY_S


@pytest.fixture
def ctx(bank):
    """Alice's call of the plug-in `rental`, which holds a deposit of 300 of her 1,000 nano."""
    ctx = bank._context(ALICE, Overlay(bank.committed)).within("rental")
    payments.hold(ctx, "bike", amount_nano=300, until_s=bank.time_s)
    return ctx


@pytest.mark.parametrize("after_s", [-1, 400 * DAY_S + 1])
def test_a_deposit_must_end_within_400_days(ctx, after_s):
    with pytest.raises(InvalidArgument, match="within the next 400 days"):
        payments.hold(ctx, "car", amount_nano=1, until_s=ctx.block_time_s + after_s)


def test_a_second_deposit_cannot_replace_the_first(ctx):
    with pytest.raises(AlreadyExists):
        payments.hold(ctx, "bike", amount_nano=1, until_s=ctx.block_time_s)
    assert payments.held_nano(ctx, "bike") == 300


def test_a_deposit_cannot_pay_out_the_money_of_another_deposit(ctx):
    payments.hold(ctx, "car", amount_nano=500, until_s=ctx.block_time_s)
    with pytest.raises(InsufficientFunds) as refusal:
        payments.pay_held(ctx, "bike", payee="north.bob", amount_nano=301)
    assert refusal.value.details["free_nano"] == 300


@pytest.mark.parametrize("amount_nano", [0, -1, True, 2**63])
def test_an_amount_must_be_a_positive_integer(ctx, amount_nano):
    with pytest.raises(InvalidArgument, match="whole number"):
        payments.pay_held(ctx, "bike", payee="north.bob", amount_nano=amount_nano)


def test_a_timer_has_no_money_to_pay_with(ctx):
    with pytest.raises(Forbidden, match="only from a deposit"):
        payments.pay(replace(ctx, caller=Caller.LEDGER), payee="north.bob", amount_nano=1)


def test_an_agent_cannot_give_its_homes_money_to_a_plugin(ctx):
    agent = replace(ALICE, mandate=Mandate(limit_wh=1_000, highest_nano_per_wh=9, lowest_nano_per_wh=1))
    with pytest.raises(Forbidden, match="the home's own key"):
        payments.hold(replace(ctx, caller=agent), "car", amount_nano=1, until_s=ctx.block_time_s)


def test_payments_need_rules_5(ctx):
    earlier = replace(ctx, block=replace(ctx.block, rules_version=4))
    with pytest.raises(InvalidArgument, match="need rules 5"):
        payments.pay(earlier, payee="north.bob", amount_nano=1)


def test_a_plugin_cannot_hold_a_deposit_under_the_name_of_accounts(ctx):
    with pytest.raises(InvalidArgument, match="own context"):
        payments.hold(ctx.within("accounts"), "car", amount_nano=1, until_s=ctx.block_time_s)


@pytest.mark.parametrize(("waited_s", "pause_s"), [(0, 60), (3 * DAY_S, DAY_S), (14 * DAY_S - 5, 5)])
def test_a_refund_waits_for_the_plugins_timer_in_growing_pauses_for_at_most_14_days(ctx, waited_s, pause_s):
    until_s = ctx.block_time_s
    ctx.overlay.put(LEDGER, f"timer/rental/{number(until_s)}/0", b"{}")
    later = replace(ctx, block=replace(ctx.block, time_s=until_s + waited_s)).within("accounts")
    expire_deposit(
        later, DepositDue(contract="rental", deposit_id="bike", until_s=until_s, waits_since_s=until_s)
    )
    assert later.scheduled[-1].at_s == later.block_time_s + pause_s
    assert payments.held_nano(ctx, "bike") == 300
