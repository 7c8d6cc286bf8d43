"""Sharing keys, and the bills that they give together with a tariff and its local time."""

from datetime import date
from decimal import Decimal

import numpy as np
import pytest
from msgspec.structs import replace

from chaincode.metering.billing import NO_TRADE, HomeEnergy, prices_of
from chaincode.metering.records import Period, Rule
from market.billing.bills.array_bills import stack_homes, sum_up_arrays
from market.billing.bills.itemised import itemised_bills
from market.billing.bills.key import BillingError, EarlierPrice, SharingKey, make_period, read_key
from market.tariffs.files import read_tariff
from market.tariffs.invoice_lines import Delivered, make_invoice
from tests.market.billing.samples import write_tariff


def period(folder, day, *, zone="UTC", days=1, slot_s=3_600, **key):
    tariff = read_tariff(write_tariff(folder, zone=zone))
    terms = make_period(tariff, SharingKey(**key), first=day, days=days, slot_s=slot_s, organisation="north")
    return tariff, terms


def share(terms, homes, metered_wh):
    """Return each home's energy from neighbours and from the utility, if the period has these terms."""
    names = ("slot_start_s", "slot_s", "slots", "shortfall_nano_per_wh", "surplus_nano_per_wh", "sharing")
    fields = {name: getattr(terms, name) for name in (*names, "wait_s", "correct_s")}
    opened = Period(organisation="north", utility="north.grid", by_meter=True, **fields)
    idle = [NO_TRADE] * terms.slots
    energy = [HomeEnergy(home, row.tolist(), idle) for home, row in zip(homes, metered_wh, strict=True)]
    sums = sum_up_arrays(opened, stack_homes(opened, energy, prices_of(opened)))
    bills = [itemised_bills(opened, sums, home) for home in energy]
    return [
        Delivered(terms.slot_start_s, terms.slot_s, row, bill.shared_wh, bill.shared_nano)
        for row, bill in zip(metered_wh, bills, strict=True)
    ]


def test_half_of_what_sharing_saves_goes_to_each_side(tmp_path):
    """Two homes draw 1 kWh an hour, one feeds in 1 kWh: it earns 18 instead of 8 cents."""
    tariff, terms = period(tmp_path, date(2026, 6, 1))
    metered_wh = np.array([[1_000] * 24, [1_000] * 24, [-1_000] * 24])
    shared = share(terms, ["north.a", "north.b", "north.c"], metered_wh)
    bills = [make_invoice(tariff, each) for each in shared]
    assert [(bill.net_cents, bill.income_cents) for bill in bills] == [
        (12 * (18 + 2) + 12 * 30, 0),
        (12 * (18 + 2) + 12 * 30, 0),
        (0, -24 * 18),
    ]


def test_a_key_with_the_community_price_pays_more_for_scarce_energy(tmp_path):
    """Demand is twice the supply, so a kWh is worth the mean of 18 and 28 cents, of which 3/4 count."""
    tariff, terms = period(tmp_path, date(2026, 6, 1))
    terms = replace(terms, sharing=replace(terms.sharing, community_price=True))
    metered_wh = np.array([[1_000] * 24, [1_000] * 24, [-1_000] * 24])
    *_, producer = share(terms, ["north.a", "north.b", "north.c"], metered_wh)
    assert make_invoice(tariff, producer).income_cents == -24 * (3 * 23 + 18) / 4


@pytest.mark.parametrize(("day", "slots"), [(date(2026, 3, 29), 92), (date(2026, 10, 25), 100)])
def test_days_of_the_clock_change_are_billed_whole(tmp_path, day, slots):
    tariff, terms = period(tmp_path, day, zone="Europe/Vienna", slot_s=900)
    assert terms.slots == slots
    [buyer, _] = share(terms, ["north.a", "north.b"], np.array([[100] * slots, [-100] * slots]))
    assert make_invoice(tariff, buyer).net_cents == round(slots * 0.1 * 20)


def test_a_month_of_quarter_hours_is_one_period(tmp_path):
    _, terms = period(tmp_path, date(2026, 10, 1), days=31, zone="Europe/Vienna", slot_s=900)
    assert terms.slots == 31 * 96 + 4
    with pytest.raises(BillingError, match="at most 2980"):
        period(tmp_path, date(2026, 10, 1), days=32, slot_s=900)


def test_shared_energy_is_billed_in_whole_wh_that_add_up(tmp_path):
    """A third of 100 Wh each hour is 33 or 34 Wh, and 800 Wh in a day."""
    _, terms = period(tmp_path, date(2026, 6, 1))
    metered_wh = np.array([[500] * 24, [500] * 24, [500] * 24, [-100] * 24])
    shared = share(terms, [f"north.{name}" for name in "abcd"], metered_wh)
    assert set(shared[0].neighbours_wh.tolist()) == {33, 34}
    assert [int(each.neighbours_wh.sum()) for each in shared] == [800, 800, 800, -2_400]


@pytest.mark.parametrize("cents", ["7.9", "28.1"])
def test_a_price_by_which_somebody_loses_is_refused_with_its_bounds(tmp_path, cents):
    with pytest.raises(BillingError, match="the utility pays 8, and energy from neighbours is worth 28"):
        period(tmp_path, date(2026, 6, 1), inside_cents_per_kwh=Decimal(cents))


def test_a_key_is_a_file(tmp_path):
    file = tmp_path / "key.yaml"
    file.write_text("rounds: [fixed, use]\nparts: {ann: 2, bob: 1}\n")
    key = read_key(file)
    assert (key.rounds, key.parts) == ((Rule.FIXED, Rule.USE), {"ann": 2, "bob": 1})


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("rounds: [fixed]", "give both or neither"),
        ("rounds: [even]", r"rounds\[0\]"),
        ("rounds: [equal]", "'equal' is unknown; write one of fixed, use"),
        ("{rounds: [fixed], parts: {bob: 1, ann: 0.5}}", r"key.yaml, line 1, parts.ann: is '0.5'; write"),
        ("round: [use]", "round: is unknown"),
        ("inside_cents_per_kwh: 180000", "write cents per kWh"),
        ("inside_cents_per_kwh: 18\ninside_percent: 60", "cannot be combined"),
        ("parts: {ann: 0}\nrounds: [fixed]", "parts"),
        pytest.param(
            f"rounds: [fixed]\nparts: { {f'h{n}': 1 for n in range(1_001)} }", "takes 1,000", id="many"
        ),
    ],
)
def test_a_wrong_key_is_refused_by_field(tmp_path, text, problem):
    file = tmp_path / "key.yaml"
    file.write_text(text)
    with pytest.raises(BillingError, match=problem):
        read_key(file)


def test_a_period_cannot_span_a_change_of_the_price_of_shared_energy(tmp_path):
    earlier = EarlierPrice(until=date(2026, 6, 1), inside_cents_per_kwh=Decimal(15))
    with pytest.raises(BillingError, match="changes within the period"):
        period(tmp_path, date(2026, 6, 1), days=2, earlier_prices=(earlier,))


@pytest.mark.parametrize("cents", [None, Decimal(18)])
def test_a_neighbour_is_paid_the_feed_in_price_where_that_is_above_what_sharing_saves(tmp_path, cents):
    file = write_tariff(tmp_path)
    file.write_text(file.read_text().replace("{cents_per_kwh: 8}", "{cents_per_kwh: 29}"))
    key = SharingKey(inside_cents_per_kwh=cents)
    terms = make_period(
        read_tariff(file), key, first=date(2026, 6, 1), days=1, slot_s=3_600, organisation="north"
    )
    assert list(terms.sharing.inside_nano_per_wh) == [290_000]
