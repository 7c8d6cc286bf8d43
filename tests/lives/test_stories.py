"""Stories that the search has told, or could tell. Paste each new one here when its fault is fixed."""

from datetime import date

import pytest

from tests.lives.life import Life, Step
from tests.lives.machine import Result
from tests.lives.model.street import time_s
from tests.lives.outcomes import Fault
from tests.lives.story import as_test, shortened


def test_a_price_that_a_restore_has_lost_is_corrected_back():
    with Life("peer-to-peer") as life:
        life.back_up()
        life.change_prices(home="ann", cells={"feed_in": "12.5"}, day=-4, way="list")
        life.wait(days=1)
        life.write_invoices()
        life.restore(machine="empty", killed_at=40)
        life.deliver_late_readings()
        life.wait(days=5)
        first, correction = (each.cents for _, each in sorted(life.documents.items()) if each.home == "ann")
    assert first < first + correction < 0


def test_late_readings_of_two_meters_may_lie_on_both_sides_of_a_change_of_the_clocks():
    with Life("sharing") as life:
        life.wait(days=26)
        life.wait(days=26)
        life.wait(days=1, silent="roof")  # 24 March
        life.wait(days=5)
        life.wait(days=1, silent="house")  # 30 March
        life.deliver_late_readings()
        assert life.market.readings()[time_s(date(2026, 3, 30))].keys() == {"ann", "bob", "cleo"}


def test_a_last_invoice_empties_the_account_although_an_earlier_one_is_unpaid():
    with Life("peer-to-peer") as life:
        # The home now stays outside the market, so the ledger has no bills for its last month.
        life.change_prices(home="bob", cells={"tariff": "Heat pump"}, day=1)
        life.wait(days=5)
        life.correct_readings(flat="house", day=-6, days=2)  # 62 cents less, which the next invoice carries
        life.end()
    assert sum(each.home == "bob" for each in life.documents.values()) == 2


def test_a_preview_changes_nothing_after_a_session_has_opened_the_first_day_of_new_prices():
    with Life("peer-to-peer") as life:
        life.change_price_sheet(supply=28, feed_in=5, day=9)
        life.wait(days=1)
        life.wait(days=1)
        life.clerk.read("invoices")
        assert life.street.opened[date(2026, 2, 9)].supply == 28


def test_new_prices_that_have_begun_during_a_stop_are_not_replaced():
    with Life("peer-to-peer") as life:
        life.change_price_sheet(supply=28, feed_in=5, day=5)
        life.stop_service()
        life.wait(days=9)
        life.change_price_sheet(supply=32, feed_in=5, day=5)
        life.start_service()
        assert [life.street.opened[date(2026, 2, day)].supply for day in (13, 14)] == [28, 32]


def test_a_credit_is_paid_out_as_announced_although_an_invoice_follows():
    with Life("peer-to-peer") as life:
        life.write_document(home="cleo", kind="credit", cents=9_000)
        life.wait(days=5)
    assert [each.cents for each in life.bank.payments_of("cleo")] == [-10_800]


def test_a_fault_is_told_as_a_short_test_that_repeats_it(monkeypatch):
    monkeypatch.setattr("market.office.homes.handover.inherited_after", lambda *_: ())
    steps = (
        ("export_list", {}),
        ("change_prices", {"home": "ann", "cells": {"tariff": "Green"}, "day": -4}),
        ("change_bank_account", {"home": "bob"}),
        ("move", {"home": "ann", "out": 1}),
    )
    story = [Step(action, arguments, date(2026, 1, 31)) for action, arguments in steps]

    short = shortened(Result("sharing", story, failure=Fault("home_prices", "")), within_s=1_000)

    assert [step.action for step in short.story] == ["change_prices", "move"]
    printed = as_test(short)
    names = {"Life": Life}
    exec(printed[printed.index("def test_story") :], names)
    with pytest.raises(Fault, match="home_prices: roof3, 2026-02-02"):
        names["test_story"]()


def test_runs_that_skip_an_unchanged_month_are_compared_with_whole_ones():
    with Life("sharing") as life:
        life.wait(days=5)
        life.write_invoices()
        assert life.market.skipping.count
        life.change_prices(home="ann", cells={"feed_in": "12.5"}, day=-10, way="list")
        life.wait(days=1)
        life.write_invoices()
    assert sum(each.home == "ann" for each in life.documents.values()) == 2
