"""The statement between utilities lists shared energy by delivery day, under rules 4 and 5 and across them.

North's home gives 10 kWh to east's at 17 cents. Each home's rebate is 10 cents, and the charter's price is 6.
"""

import csv
from datetime import UTC, datetime
from decimal import Decimal
from types import SimpleNamespace

import pytest

from chaincode.api import ChaincodeError, InvalidArgument
from chaincode.metering.joint_debts import JointEntries, JointMonth
from market.local_time import SlotCalendar
from market.office.partners.shared_energy_tables import reconciliation, shared_csv
from market.office.partners.utilities import CENT_NANO, month_after, name_line, read_itemised_month
from network.client import Refused
from tests.calculations.joint_by_hand import Tariff
from tests.chaincode.metering.valley import Valley, charter_of, utility
from tests.chaincode.metering.world import DAY_S, DELIVERY_S, HOUR_S

DAY = datetime.fromtimestamp(DELIVERY_S, UTC).date()
NEXT_MONTH = month_after(DAY)
NEXT_MONTH_S = DELIVERY_S + (NEXT_MONTH - DAY).days * DAY_S
TARIFF = Tariff(buy=300_000, sell=70_000, fee=30_000)


def share(rules=5, tariff=TARIFF, buyers=("east",)):
    valley = Valley("north", *buyers, rules_version=rules)
    valley.sign(charter_of("north", *buyers))
    meters_wh = {"north": -10_000} | dict.fromkeys(buyers, 10_000)
    for name in meters_wh:
        valley.open_day(name, [tariff])
    valley.advance_to(DELIVERY_S + HOUR_S)
    for name, energy_wh in meters_wh.items():
        valley.bill(name, [[energy_wh]])
        valley.offer(name)
    valley.pass_s(1)
    return valley


def month_of(valley, name="north", month=DAY):
    def evaluate(function, argument, result_type):
        try:
            return valley.evaluate(utility(name), function, argument, result_type)
        except ChaincodeError as error:
            raise Refused(error.code, error.details, str(error)) from error

    ledger = SimpleNamespace(rules_version=valley.rules_version, block_time_s=valley.time_s)
    calendar = SlotCalendar(UTC, HOUR_S)
    settings = SimpleNamespace(organisation=name, calendar=calendar, slots_of=calendar.slots_of)
    town = SimpleNamespace(settings=settings, tariff=lambda: SimpleNamespace(currency="CHF"))
    return read_itemised_month(SimpleNamespace(describe=lambda: ledger, evaluate=evaluate), town, month)


def rows_of(month, *columns):
    return [
        tuple(row[column] for column in columns) for row in csv.DictReader(shared_csv(month).splitlines())
    ]


def lines_of(month):
    return {
        name_line(line): (line.energy_wh, line.amount_nano / CENT_NANO) for line in month.statements[0].lines
    }


def steps_of(month):
    return dict(reconciliation(month.statements[0].shared))


@pytest.mark.parametrize("rules", [4, 5])
@pytest.mark.parametrize(("name", "sign"), [("north", 1), ("east", -1)])
def test_both_utilities_see_a_corrections_day_energy_author_and_compensation(rules, name, sign):
    valley = share(rules)
    valley.bill("north", [[-4_000]])
    valley.bill("north", [[0]])
    month = month_of(valley, name)
    assert rows_of(
        month, "currency", "delivery_day", "corrected_by", "matched_kwh", "given_kwh", "taken_kwh"
    ) == [
        ("CHF", str(DAY), "", "10.000", "10.000", "10.000"),
        ("CHF", str(DAY), "north", "0.000", "-10.000", "0.000"),
    ]
    amounts = rows_of(month, "sale", "procurement", "compensation", "amount")
    cents = [[sign * 100 * Decimal(cell) for cell in row] for row in amounts]
    assert cents == [[170, -60, 0, 110], [-170, 60, -100, -210]]
    assert list(steps_of(month).values()) == [-100 * sign] * 2


def test_a_correction_in_the_next_month_is_explained_in_both_statements():
    valley = share()
    valley.advance_to(NEXT_MONTH_S)
    valley.bill("east", [[6_000]])
    first = month_of(valley)
    second = month_of(valley, month=NEXT_MONTH)
    assert steps_of(first) == {
        "Delivered in this month": 106,
        "Days of this month, recorded in later statements": 4,
        "Shared energy in this statement": 110,
    }
    assert steps_of(second)["Days of earlier months, recorded in this statement"] == -4
    assert rows_of(second, "delivery_day", "recorded_on", "corrected_by") == [
        (str(DAY), str(NEXT_MONTH), "east")
    ]
    assert lines_of(second) == {
        "Corrections: less sold or more bought by our homes": (-4_000, -68),
        "Corrections: less received or more procured by us": (4_000, 24),
        "Corrections: compensation for rebates, owed to us": (0, 40),
    }


def test_corrections_before_and_after_an_upgrade_each_count_once_and_the_old_lines_stay():
    valley = share(rules=4)
    valley.bill("north", [[-4_000]])
    before = lines_of(month_of(valley))
    valley.advance_to(NEXT_MONTH_S)
    valley.upgrade()
    valley.bill("north", [[-9_000]])
    month = month_of(valley)
    assert before["Shared energy: corrected readings"] == (0, -126)
    assert lines_of(month) == before
    assert rows_of(month, "given_kwh", "recorded_on") == [
        ("10.000", ""),
        ("-6.000", ""),
        ("5.000", str(NEXT_MONTH)),
    ]
    assert list(steps_of(month).values()) == [89, -105, -16]


def test_under_rules_4_a_correction_in_the_next_month_is_a_named_difference():
    valley = share(rules=4)
    valley.advance_to(NEXT_MONTH_S)
    valley.bill("north", [[0]])
    label = "Recorded in another month than delivered, before rules 5"
    assert [steps_of(month_of(valley, month=month))[label] for month in (DAY, NEXT_MONTH)] == [210, -210]


@pytest.mark.parametrize("rules", [4, 5])
def test_each_partner_has_only_its_own_entries(rules):
    valley = share(rules, buyers=("east", "west"))
    valley.bill("west", [[1_000]])
    assert rows_of(month_of(valley), "partner", "shared_kwh") == [
        ("east", "5.000"),
        ("west", "5.000"),
        ("west", "-4.000"),
    ]


def test_a_sale_at_a_negative_price_is_still_named_a_sale():
    valley = share(tariff=Tariff(buy=40_000, sell=-90_000, fee=30_000))
    assert lines_of(month_of(valley))["Shared energy: bought by their homes"] == (10_000, -40)


@pytest.mark.parametrize(("rules", "missing"), [(4, [DAY]), (5, [])])
def test_an_archived_day_keeps_its_entries_or_is_named_as_missing(rules, missing, monkeypatch):
    valley = share(rules)
    valley.pass_s(130 * DAY_S)
    monkeypatch.setattr(
        "chaincode.metering.kept.is_dropped", lambda _ctx, _name, start_s: start_s == DELIVERY_S
    )
    shared = month_of(valley).statements[0].shared
    assert shared.archived_days == missing
    assert len(shared.entries) == 1 - len(missing)


def test_the_ledger_lists_at_most_a_month_of_entries():
    asked = JointMonth(organisation="north", partner="east", from_day=0, until_day=33, from_s=0, until_s=0)
    with pytest.raises(InvalidArgument, match="32 days"):
        Valley("north").evaluate(utility("north"), "metering:read_joint_entries", asked, JointEntries)
