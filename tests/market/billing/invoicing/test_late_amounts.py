"""An invoice run bills a late correction only with the amount that a clerk has confirmed.

The home h0 has fed in 4 kWh, and has sold them at 13 ct. Feed-in earns 7 ct, so its gain is 24 ct.
"""

from datetime import date

import pytest
from msgspec.structs import replace

from market.billing.invoicing.issuer import Issuer
from market.billing.invoicing.months import Month, days_of
from market.corrections.amounts.late_amounts import (
    NOT_INVOICED,
    SETTLED,
    LateAmounts,
    LateCorrection,
    LateMonth,
    LateState,
    RestoredDecision,
    review,
)
from tests.market.billing.hamlet import CUSTOMERS
from tests.market.billing.invoicing.late_days import DAY, PEER_TO_PEER, TARIFF, noon_bills, reading

MARCH = DAY.replace(day=1)
WAITING = LateCorrection(home="h0", month=MARCH, days=(DAY,), changes=1)
WHOLE, BY_TARIFF = LateAmounts(income_cents=52), LateAmounts(income_cents=28)
"""What a reading of zero adds under today's rule, and under that of release 0.9.0."""


def confirmed(amounts, **changes):
    return replace(WAITING, state=LateState.CONFIRMED, needs_clerk=True, amounts=amounts, **changes)


class Books:
    """The invoices of h0 and of its buyer h1; `reviewed` is the correction as the last run has left it."""

    def __init__(self, *, is_invoiced=True):
        self.bills = noon_bills((-4_000, -4_000), (4_000, 4_000), **PEER_TO_PEER)
        self.by_tariff = {}
        self.customer = CUSTOMERS.homes["sun"]
        self.issued = []
        self.carry_below_cents = 100
        if is_invoiced:
            self.run()

    def run(self, correction=None, noon_wh=0, *, problem="", is_routine=True, through=date.max, held=None):
        """Return what the new documents of h0 ask for."""
        customers = replace(CUSTOMERS, homes=dict.fromkeys(("h0", "h1"), self.customer))
        issuer = Issuer(
            customers,
            issued=self.issued,
            accounts={},
            today=date(2026, 6, 5),
            carry_below_cents=self.carry_below_cents,
            through=through,
        )
        late = (
            {"h0": LateMonth(correction, {DAY: reading(noon_wh)}, problem, is_routine)} if correction else {}
        )
        left_out = set(days_of(MARCH)) - {DAY}
        month = Month(
            MARCH, TARIFF, self.bills, self.by_tariff, left_out=left_out, organisation="t", late=late
        )
        issuer.add(month, held=held)
        issuer.finish(last_chance=date.min)
        self.reviewed = issuer.reviewed.get(("h0", MARCH))
        new = [each.issued for each in issuer.new]
        self.issued += new
        return [each.asked_cents for each in new if each.home == "h0"]


def test_a_waiting_correction_gets_its_amount_and_no_document():
    books = Books()
    assert books.run(WAITING) == []
    assert books.reviewed == replace(WAITING, amounts=WHOLE)


def test_a_known_amount_still_waits_for_the_clerk():
    assert Books().run(replace(WAITING, amounts=WHOLE)) == []


def test_a_confirmed_amount_is_invoiced_once_and_no_other_home_is_corrected():
    books = Books()
    assert books.run(confirmed(WHOLE)) == [52]
    assert books.reviewed.state is LateState.DONE
    assert books.issued[-1].late_days == (DAY,)
    assert books.run(books.reviewed) == []
    assert books.run(confirmed(WHOLE)) == []  # as after a crash before the records were written
    assert books.reviewed.state is LateState.DONE
    assert [each.home for each in books.issued] == ["h0", "h1", "h0"]


@pytest.mark.parametrize("amounts", [LateAmounts(income_cents=51), LateAmounts(net_cents=52)])
def test_an_amount_that_has_changed_since_its_confirmation_is_not_invoiced(amounts):
    books = Books()
    assert books.run(confirmed(amounts)) == []
    assert books.reviewed.state is LateState.WAITING
    assert books.reviewed.amounts == WHOLE


def test_a_reversal_gives_the_gain_back():
    books = Books()
    books.run(confirmed(WHOLE))
    assert books.run(replace(WAITING, needs_clerk=True), -4_000) == []
    assert books.run(confirmed(books.reviewed.amounts), -4_000) == [-52]
    assert books.issued[-1].invoice == books.issued[0].invoice


def test_a_further_change_that_waits_does_not_take_the_last_correction_back():
    books = Books()
    books.carry_below_cents = 0
    books.run(confirmed(WHOLE))
    assert books.run(replace(WAITING, needs_clerk=True), -1_000) == []


def test_readings_that_change_no_amount_need_no_clerk():
    books = Books()
    assert books.run(replace(WAITING, needs_clerk=True), -4_000) == []
    assert books.reviewed.state is LateState.DONE


def test_a_settled_amount_is_left_out_of_every_later_correction():
    books = Books()
    settled = replace(WAITING, state=LateState.DONE, needs_clerk=True, settled=WHOLE)
    assert books.run(settled) == []
    assert books.run(confirmed(LateAmounts(income_cents=-13), settled=WHOLE), -1_000) == [-13]
    invoice = books.issued[-1].invoice
    assert [line.cents for line in invoice.income if line.name == SETTLED] == [-52]
    assert invoice.charges == ()


@pytest.mark.parametrize("obstacle", [{"problem": "no readings"}, {"held": {"h0": ["no readings"]}}])
def test_an_obstacle_holds_a_correction_back_and_keeps_its_confirmation(obstacle):
    books = Books()
    assert books.run(confirmed(WHOLE), **obstacle) == []
    assert books.reviewed == confirmed(WHOLE, problem="no readings")
    books.run(replace(WAITING, amounts=WHOLE), **obstacle)
    assert books.reviewed == replace(WAITING, problem="no readings")


def test_a_correction_without_anything_to_bill_is_done():
    books = Books(is_invoiced=False)
    books.bills = []
    books.customer = replace(books.customer, until=MARCH)
    assert books.run(WAITING) == []
    assert books.reviewed.state is LateState.DONE


@pytest.mark.parametrize(
    ("correction", "is_routine", "state"),
    [
        (WAITING, True, LateState.DONE),
        (WAITING, False, LateState.WAITING),
        (replace(WAITING, needs_clerk=True), True, LateState.WAITING),
    ],
)
def test_readings_that_the_ledger_has_billed_after_all_need_no_clerk(correction, is_routine, state):
    books = Books()
    books.bills = noon_bills((-1_000, -1_000), (1_000, 1_000), **PEER_TO_PEER)
    books.run(correction, -1_000, is_routine=is_routine)
    assert books.reviewed.state is state


def test_a_correction_of_readings_on_the_ledger_does_not_say_that_it_lacks_a_proof():
    books = Books()
    books.carry_below_cents = 0
    books.bills = noon_bills((-1_000, -1_000), (1_000, 1_000), **PEER_TO_PEER)
    assert books.run(WAITING, -1_000) == [39]
    assert not books.issued[2].late_days


@pytest.mark.parametrize(("day", "state"), [(DAY, LateState.WAITING), (MARCH, LateState.DONE)])
def test_a_clerk_decides_if_the_changed_day_was_invoiced_by_the_tariff(day, state):
    books = Books(is_invoiced=False)
    books.by_tariff = {"h0": {DAY: reading(-4_000)}}
    books.run()
    books.by_tariff = {}
    books.run(replace(WAITING, days=(day,)), -4_000)
    assert books.reviewed.state is state


def test_new_readings_of_a_day_that_the_tariff_has_billed_wait_for_a_clerk():
    books = Books(is_invoiced=False)
    books.bills = []
    books.by_tariff = {"h0": {DAY: reading(-4_000)}}
    books.run()
    books.by_tariff = {"h0": {DAY: reading(0)}}
    assert books.run(WAITING) == []
    assert books.reviewed.amounts == BY_TARIFF


def test_a_first_invoice_leaves_out_unconfirmed_readings():
    books = Books(is_invoiced=False)
    assert books.run(WAITING) == [-52]
    assert books.reviewed == replace(WAITING, amounts=WHOLE)


def test_a_first_invoice_includes_confirmed_readings():
    assert Books(is_invoiced=False).run(confirmed(LateAmounts(income_cents=39)), -1_000) == [-13]


def test_a_month_that_no_run_invoices_can_only_be_settled():
    books = Books(is_invoiced=False)
    assert books.run(confirmed(WHOLE), is_routine=False) == []
    assert books.reviewed.shown_problem == NOT_INVOICED
    assert not books.reviewed.can_be_confirmed
    assert books.reviewed.can_be_settled


def test_a_month_whose_invoice_is_not_due_yet_can_be_confirmed():
    books = Books(is_invoiced=False)
    assert books.run(WAITING, is_routine=False, through=date(2026, 2, 1)) == []
    assert books.reviewed.can_be_confirmed


def test_a_new_tenants_whole_invoice_waits_for_the_clerk():
    books = Books(is_invoiced=False)
    move_in = {"is_move_in": True, "needs_clerk": True}
    assert books.run(replace(WAITING, **move_in), -4_000, is_routine=False) == []
    assert books.reviewed.amounts.total_cents == -52
    assert books.run(confirmed(books.reviewed.amounts, is_move_in=True), -4_000, is_routine=False) == [-52]


def test_a_new_tenants_settled_month_gets_no_invoice():
    settled = replace(WAITING, state=LateState.DONE, is_move_in=True, settled=LateAmounts(income_cents=-52))
    assert Books(is_invoiced=False).run(settled, -4_000) == []


def test_a_new_tenant_gets_an_invoice_unless_a_settlement_leaves_nothing_of_it():
    done = replace(WAITING, state=LateState.DONE, is_move_in=True)
    partly_settled = replace(done, settled=LateAmounts(income_cents=-50))
    assert Books(is_invoiced=False).run(partly_settled, -4_000) == [-2]
    assert Books(is_invoiced=False).run(done, 0) == [0]
    assert Books(is_invoiced=False).run(done, 0, held={"h0": ["no readings"]}) == []


def test_only_a_known_waiting_amount_can_be_decided():
    assert replace(WAITING, amounts=WHOLE).can_be_settled
    assert not WAITING.can_be_confirmed
    assert not WAITING.can_be_settled
    assert not confirmed(WHOLE).can_be_confirmed
    assert not confirmed(WHOLE).can_be_settled
    assert not replace(WAITING, problem="no readings").can_be_settled
    assert confirmed(WHOLE, problem="no readings").can_be_settled
    assert replace(WAITING, problem="in any words", is_never_invoiced=True).can_be_settled


def test_another_problem_ends_the_permission_to_settle_an_unknown_amount():
    never_invoiced = replace(WAITING, is_never_invoiced=True).with_problem(NOT_INVOICED)
    late = LateMonth(never_invoiced, {}, "no readings", is_routine=False)
    assert not review(late, None, lambda _: [], is_due=True).can_be_settled


def test_a_restored_correction_lacks_its_changes_until_one_is_entered():
    restored = RestoredDecision(state=LateState.DONE, amounts=WHOLE, changes=2, readings="")
    assert not WAITING.lacks_changes
    assert replace(WAITING, restored=restored).lacks_changes
    assert not replace(WAITING, restored=restored, changes=2).lacks_changes


EARLIER = replace(WAITING, state=LateState.DONE, needs_clerk=True, keeps_gain=True)


@pytest.mark.parametrize("state", list(LateState))
def test_a_correction_that_the_earlier_release_has_issued_keeps_its_rule(state):
    books = Books()
    assert books.run(EARLIER) == [28]
    assert books.run(replace(EARLIER, state=state, amounts=BY_TARIFF)) == []
    assert (books.reviewed or EARLIER).state is LateState.DONE
    assert (books.reviewed or EARLIER).keeps_gain


def test_an_obstacle_does_not_end_the_earlier_rule():
    books = Books()
    books.run(replace(EARLIER, state=LateState.WAITING), problem="no readings")
    assert books.reviewed.keeps_gain


def test_an_amount_that_was_only_confirmed_under_the_earlier_rule_is_computed_again():
    books = Books()
    assert books.run(confirmed(BY_TARIFF, keeps_gain=True)) == []
    assert books.reviewed == replace(WAITING, needs_clerk=True, amounts=WHOLE)


def test_a_run_invoices_by_the_rule_that_its_review_has_chosen():
    assert Books().run(confirmed(WHOLE, keeps_gain=True)) == [52]


def test_a_further_change_takes_back_the_gain_that_the_earlier_rule_has_left():
    books = Books()
    books.run(EARLIER)
    books.run(replace(EARLIER, state=LateState.WAITING), -1_000)
    assert books.reviewed.amounts.total_cents == -13 - (-52 + 28)
    assert not books.reviewed.keeps_gain
