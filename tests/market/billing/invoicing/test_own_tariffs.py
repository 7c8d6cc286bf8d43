"""Invoices on several tariffs agree with an independent calculation, and no trick costs the utility money."""

from dataclasses import dataclass
from datetime import date, timedelta
from decimal import Decimal

import numpy as np
import pytest
from msgspec import UNSET
from msgspec.structs import asdict, replace

from chaincode.api import Int64Array
from chaincode.metering.records import GainCap, HomeBill, JointSums, Missed, Period, Quality, Trades
from market.billing.bills.array_bills import amounts_of, sum_up_homes
from market.billing.bills.billed import BilledPeriod
from market.billing.bills.key import NO_SHARING, SharingKey, make_period
from market.billing.bills.statement import Statement
from market.billing.customers import Customer
from market.billing.home_tariffs import highest_own_feed_in, stays_outside
from market.billing.invoicing.home_month import invoice_alone
from market.billing.invoicing.months import Month, bill_home
from market.corrections.amounts.corrected_prices import CorrectedPrices, PriceCorrection
from market.tariffs.files import read_tariff
from market.tariffs.home_choices import TariffChoice
from market.tariffs.price_lines import Price, PriceKey
from market.tariffs.sealed import FixedPrices
from tests.market.billing.several_tariffs import (
    DYNAMIC_INSIDE,
    ENERGY_CENTS,
    FEE_CENTS,
    FEED_IN_CENTS,
    GRID_CENTS,
    HOURS,
    IS_NIGHT,
    SPOT_CENTS,
    TARIFFS,
    energy_cents,
    supply_cents,
)

JUNE = date(2024, 6, 1)
DAYS = [JUNE + timedelta(days=more) for more in range(30)]
KINDS = ("sharing", "peer-to-peer", "stand-ins")
NANO_PER_CENT, NOON = 10**7, 12


@dataclass
class Home:
    name: str = ""
    feed_in: str = ""

    @property
    def choices(self):
        cents = Decimal(self.feed_in) if self.feed_in else UNSET
        return (TariffChoice(name=self.name, feed_in_cents_per_kwh=cents),)

    @property
    def feed_in_cents(self):
        return float(self.feed_in or FEED_IN_CENTS)


STANDARD, PUMP, DYNAMIC = Home(), Home("Heat pump"), Home("Dynamic")
NEWER_ROOF, OLD_ROOF = Home(feed_in="12.31"), Home(feed_in="28.74")


def tariff_of(tmp_path, text=TARIFFS):
    (file := tmp_path / "tariff.yaml").write_text(text)
    quarters = np.repeat(SPOT_CENTS * 10_000, 4).astype(np.int64)
    return read_tariff(file).with_spot(FixedPrices(dict.fromkeys(DAYS, quarters)))


def bill_day(tariff, kind, homes, metered_wh, *, day=JUNE, firm=None, private=None, others=None, joint=UNSET):
    """Bill a day as the ledger does. `firm` and `private` are pairs of Wh and nano, by home and hour."""
    own_feed_in = highest_own_feed_in(tariff, [home.choices for home in homes], day)
    key = SharingKey() if kind == "sharing" else NO_SHARING
    opened = make_period(
        tariff, key, first=day, days=1, slot_s=3_600, organisation="t", own_feed_in_nano_per_wh=own_feed_in
    )
    terms = {name: value for name, value in asdict(opened).items() if name != "gain_cap"}
    pools = kind == "stand-ins" or UNSET
    period = Period(organisation="t", utility="t.utility", **terms)
    period = replace(period, by_meter=True, stand_ins=pools, at_usual_price=pools)
    nothing = np.zeros((2, *metered_wh.shape), dtype=np.int64)
    firm, private = (nothing if each is None else each for each in (firm, private))
    statements = [
        Statement(
            party_id=f"t.h{row}",
            slot_start_s=period.slot_start_s,
            salt="00" * 16,
            metered_wh=Int64Array(metered_wh[row].tolist()),
            private_wh=Int64Array(private[0, row].tolist()),
            private_nano=Int64Array(private[1, row].tolist()),
            gain_cap=GainCap(),
            outside=stays_outside(tariff, home.choices, day) or UNSET,
        )
        for row, home in enumerate(homes)
    ]
    trades = [
        Trades(energy_wh=Int64Array(wh.tolist()), paid_nano=Int64Array(nano.tolist()))
        for wh, nano in zip(*firm, strict=True)
    ]
    energy = list(map(Statement.energy, statements, trades))
    sums = replace(sum_up_homes(period, energy, others), joint=joint)
    amounts_nano, _ = amounts_of(period, sums, energy)
    common = {"utility": period.utility, "slot_start_s": period.slot_start_s, "end_s": period.end_s}
    common |= {"version": 1, "sums": 1, "quality": Quality.MEASURED, "official_digest": None}
    return [
        BilledPeriod(
            statement,
            period,
            sums,
            own,
            HomeBill(
                party_id=statement.party_id,
                digest=statement.digest,
                private_digest=statement.private_digest,
                amount_nano=amount_nano,
                **common,
            ),
        )
        for statement, own, amount_nano in zip(statements, trades, amounts_nano, strict=True)
    ]


def month_of(tariff, choices, periods, **month):
    customer = Customer(name="Ann", tariffs=choices, until=DAYS[len(periods) - 1])
    found = bill_home(Month(JUNE, tariff, (), **month), "ann", customer, periods, None)
    assert not isinstance(found, list), found
    return found


def paid_cents(month):
    """Return what a home's energy costs it without VAT, by its invoice and from its purses."""
    lines = [
        line for line in (*month.invoice.charges, *month.invoice.income) if line.part not in ("peak", "fixed")
    ]
    purses_nano = sum(slot.paid_nano for slot in month.delivered.private)
    return (sum(line.amount_nano for line in lines) + purses_nano) / NANO_PER_CENT


def at_noon(*values):
    rows = np.zeros((len(values), 24), dtype=np.int64)
    rows[:, NOON] = values
    return rows


def trade_at_noon(cents, *energy_wh):
    return np.array([at_noon(*energy_wh), at_noon(*energy_wh) * round(cents * 10_000)])


def gains_cents(tariff, homes, metered_wh, billed):
    """Return what each home gains against its own tariff on one day, and its local energy in kWh."""
    months = [month_of(tariff, home.choices, [day]) for home, day in zip(homes, billed, strict=True)]
    alone = [energy_cents(it.name, it.feed_in_cents, wh / 1000).sum() for it, wh in zip(homes, metered_wh)]  # noqa: B905
    local_kwh = np.array([month.delivered.neighbours_wh for month in months]) / 1000
    return np.array(alone) - list(map(paid_cents, months)), local_kwh


def margin_cents(homes, local_kwh):
    """Return what the utility would have earned on the local energy, by the homes' own tariffs."""
    return sum(
        (kwh * np.where(kwh > 0, supply_cents(home.name), home.feed_in_cents)).sum()
        for home, kwh in zip(homes, local_kwh, strict=True)
    )


def expected_lines(home, metered_kwh, local_kwh, local_cents):
    """Return a home's lines in cents, by name, from its energy and the local price, (days, hours) each."""
    drawn_kwh = (metered_kwh - local_kwh).clip(min=0)
    bought_kwh = local_kwh.clip(min=0)
    energy = drawn_kwh * ENERGY_CENTS[home.name]
    lines = {
        "Energy from neighbours": (bought_kwh * local_cents).sum(),
        "Grid": drawn_kwh.sum() * GRID_CENTS[home.name],
        "Local grid": bought_kwh.sum() * FEE_CENTS[home.name],
        "Energy sold to neighbours": (local_kwh.clip(max=0) * local_cents).sum(),
        "Energy fed in": (metered_kwh - local_kwh).clip(max=0).sum() * home.feed_in_cents,
    }
    if home.name == "Heat pump":
        lines["Energy"] = energy[:, ~IS_NIGHT].sum()
        lines["Energy, 22:00-06:00"] = energy[:, IS_NIGHT].sum()
        lines["Power, 2024-06"] = 200 * metered_kwh.max()
    else:
        lines["Energy, spot price" if home.name else "Energy"] = energy.sum()
        lines["Standing charge, 2024-06"] = 900
    return lines


@pytest.mark.long
@pytest.mark.parametrize(
    ("kind", "text"), [("sharing", TARIFFS), ("stand-ins", DYNAMIC_INSIDE)], ids=KINDS[:2]
)
def test_each_line_of_sixty_homes_is_within_a_cent_of_an_independent_calculation(tmp_path, kind, text):
    tariff = tariff_of(tmp_path, text)
    homes = [Home(name, roof) for name in ENERGY_CENTS for roof in ("", "12.31", "28.74", "", "")] * 4
    dice = np.random.default_rng(141)
    sun_wh = np.sin(np.pi * (HOURS - 5) / 15).clip(min=0) * dice.uniform(500, 5_000, (30, 60, 1))
    metered_wh = (dice.uniform(50, 1_500, (30, 60, 24)) - sun_wh * (np.arange(60) % 5 < 3)[:, None]).astype(
        int
    )

    names = ["", "Heat pump", *["Dynamic"] * (text == DYNAMIC_INSIDE)]
    highest_cents = np.min(list(map(supply_cents, names)), axis=0)
    takes_part = np.array([home.name in names and home.feed_in != "28.74" for home in homes])
    open_kwh = metered_wh / 1000 * takes_part[:, None] * (highest_cents > 12.31)
    need_kwh, spare_kwh = open_kwh.clip(min=0), -open_kwh.clip(max=0)
    all_need_kwh, all_spare_kwh = (each.sum(axis=1, keepdims=True) + 1e-12 for each in (need_kwh, spare_kwh))
    local_kwh = np.minimum(all_need_kwh, all_spare_kwh) * (
        need_kwh / all_need_kwh - spare_kwh / all_spare_kwh
    )
    local_cents = (highest_cents + 12.31) / 2
    traded_wh = np.zeros_like(metered_wh)
    if kind != "sharing":  # neighbours in the list trade half of what both of them could
        pair_wh = np.minimum(np.abs(open_kwh[:, ::2]), np.abs(open_kwh[:, 1::2])) * 500
        pair_wh *= open_kwh[:, ::2] * open_kwh[:, 1::2] < 0
        traded_wh = (np.sign(open_kwh) * np.repeat(pair_wh, 2, axis=1)).astype(int)
        local_kwh = traded_wh / 1000
    firm = np.array([traded_wh, traded_wh * np.rint(local_cents * 10_000).astype(int)])
    days = [
        bill_day(tariff, kind, homes, metered_wh[at], day=day, firm=firm[:, at])
        for at, day in enumerate(DAYS)
    ]

    gained_cents = 0
    for row, home in enumerate(homes):
        month = month_of(tariff, home.choices, [day[row] for day in days])
        lines = {line.name: line.cents for line in (*month.invoice.charges, *month.invoice.income)}
        expected = expected_lines(home, metered_wh[:, row] / 1000, local_kwh[:, row], local_cents)
        assert dict.fromkeys(expected, 0) | lines == pytest.approx(expected, abs=1)
        charges_cents = sum(
            cents for name, cents in expected.items() if "sold" not in name and "fed" not in name
        )
        assert month.invoice.vat_cents == pytest.approx(charges_cents / 5, abs=1)
        own = Month(JUNE, tariff, ()).tariff_of(Customer(name="Ann", tariffs=home.choices))
        assert month.invoice.total_cents <= invoice_alone(own, month.delivered).total_cents
        gain_cents = energy_cents(
            home.name, home.feed_in_cents, metered_wh[:, row] / 1000
        ).sum() - paid_cents(month)
        assert (gain_cents > 1) == local_kwh[:, row].any()
        assert month.rebate_nano / NANO_PER_CENT == pytest.approx(gain_cents * (kind == "sharing"), abs=0.01)
        gained_cents += gain_cents
    assert gained_cents > 2_000
    assert gained_cents == pytest.approx(margin_cents(homes, local_kwh.swapaxes(0, 1)), abs=1)


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("way", ["firm", "private"])
@pytest.mark.parametrize(
    "metered_wh",
    [(5_000, 0), (0, -5_000), (5_000, 5_000), (-5_000, -5_000), (0, 0)],
    ids=["seller has nothing", "buyer needs nothing", "both draw", "both feed in", "no energy at all"],
)
@pytest.mark.parametrize("cents", [12.31, 20.5])
def test_friends_gain_nothing_by_a_trade_that_does_not_flow(tmp_path, kind, way, metered_wh, cents):
    """The pool has a lower supply price and a higher feed-in price than both friends."""
    tariff = tariff_of(tmp_path)
    homes = [STANDARD, STANDARD, PUMP, NEWER_ROOF]
    meters = at_noon(*metered_wh, 0, 0)
    billed = bill_day(tariff, kind, homes, meters, **{way: trade_at_noon(cents, 5_000, -5_000, 0, 0)})
    gains, local_kwh = gains_cents(tariff, homes, meters, billed)
    assert not local_kwh.any()
    assert gains.sum() <= 1e-6


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("outside", [OLD_ROOF, Home("Dynamic")])
def test_a_home_outside_cannot_bring_its_energy_in_by_a_trade(tmp_path, kind, outside):
    tariff = tariff_of(tmp_path)
    homes, meters = [STANDARD, outside], at_noon(5_000, -5_000)
    billed = bill_day(tariff, kind, homes, meters, firm=trade_at_noon(10, 5_000, -5_000))
    gains, local_kwh = gains_cents(tariff, homes, meters, billed)
    assert not local_kwh.any()
    assert gains.sum() <= 1e-6


@pytest.mark.parametrize("kind", KINDS)
def test_two_batteries_lose_the_fees_by_sending_energy_there_and_back(tmp_path, kind):
    tariff = tariff_of(tmp_path)
    homes = [STANDARD, PUMP, NEWER_ROOF]
    meters = at_noon(5_000, -5_000, 0)
    meters -= np.roll(meters, 1, axis=1)
    billed = bill_day(tariff, kind, homes, meters, firm=np.array([meters, meters * 150_000]))
    months = [month_of(tariff, home.choices, [day]) for home, day in zip(homes, billed, strict=True)]
    assert list(map(paid_cents, months)) == pytest.approx([5 * 3, 5 * 1.5, 0])


@pytest.mark.parametrize("kind", KINDS)
def test_a_purchase_from_another_utility_is_local_only_as_far_as_it_was_delivered(tmp_path, kind):
    tariff = tariff_of(tmp_path)
    homes, meters = [STANDARD, PUMP], at_noon(5_000, 0)
    missed = Missed(purchases_wh=Int64Array([0] * 24), sales_wh=Int64Array(at_noon(4_000)[0].tolist()))
    billed = bill_day(tariff, kind, homes, meters, firm=trade_at_noon(20.5, 5_000, 0), others=missed)
    gains, local_kwh = gains_cents(tariff, homes, meters, billed)
    assert local_kwh.sum() == 1
    assert gains == pytest.approx([26 - 20.5, 0])


def test_energy_that_is_shared_with_another_utility_keeps_its_price(tmp_path):
    tariff = tariff_of(tmp_path)
    homes, meters = [STANDARD, DYNAMIC], at_noon(4_000, 4_000)
    rows = at_noon(2_000, 2_000 * 50_000)
    joint = JointSums(energy_wh=Int64Array(rows[0].tolist()), rebate_nano=Int64Array(rows[1].tolist()))
    gains, _ = gains_cents(tariff, homes, meters, bill_day(tariff, "sharing", homes, meters, joint=joint))
    assert gains == pytest.approx([2 * (26 - 15.5), 0])


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("seed", range(8))
def test_no_random_mix_of_trades_costs_the_utility_more_than_its_margin_on_real_flows(tmp_path, kind, seed):
    tariff = tariff_of(tmp_path, DYNAMIC_INSIDE if seed % 2 else TARIFFS)
    homes = [STANDARD, PUMP, DYNAMIC, NEWER_ROOF, OLD_ROOF, STANDARD, Home("Heat pump", "12.31"), STANDARD]
    dice = np.random.default_rng(seed)
    meters = dice.integers(-3_000, 3_000, (8, 24)) * (dice.random((8, 24)) < 0.7)
    firm, private = np.zeros((2, 2, 8, 24), dtype=np.int64)
    for trades, count, highest in ((firm, 150, 205_000), (private, 30, 900_000)):
        for _ in range(count):
            buyer, seller = dice.choice(6, 2, replace=False)  # the last two homes only share
            hour, energy_wh = dice.integers(24), dice.integers(1, 9_000)
            amounts = np.array([energy_wh, energy_wh * dice.integers(highest)])
            trades[:, buyer, hour] += amounts
            trades[:, seller, hour] -= amounts
    gains, local_kwh = gains_cents(
        tariff, homes, meters, bill_day(tariff, kind, homes, meters, firm=firm, private=private)
    )
    assert (np.abs(local_kwh) <= np.abs(meters) / 1000).all()
    assert (local_kwh * meters >= 0).all()
    assert local_kwh.sum(axis=0) == pytest.approx(0, abs=0.008)  # each home's energy is rounded to a Wh
    assert gains.sum() <= margin_cents(homes, local_kwh) + 0.1
    assert gains[6:].min() >= -1e-6


@pytest.mark.parametrize("way", ["shared", "firm", "private"])
def test_homes_whose_prices_beat_the_opened_ones_afterwards_pay_their_own_tariff(tmp_path, way):
    tariff = tariff_of(tmp_path)
    meters = at_noon(5_000, -5_000)
    trades = {} if way == "shared" else {way: trade_at_noon(15, 5_000, -5_000)}
    billed = bill_day(tariff, "sharing", [STANDARD, STANDARD], meters, **trades)
    gains, local_kwh = gains_cents(tariff, [DYNAMIC, OLD_ROOF], meters, billed)
    assert local_kwh[:, NOON].tolist() == [5, -5]
    assert gains == pytest.approx([0, 0])


def test_a_later_change_does_not_make_the_utility_pay_a_price_that_friends_have_agreed(tmp_path):
    tariff = tariff_of(tmp_path)
    meters = at_noon(5_000, -5_000)
    billed = bill_day(
        tariff, "sharing", [STANDARD, STANDARD], meters, private=trade_at_noon(90, 5_000, -5_000)
    )
    gains, _ = gains_cents(tariff, [DYNAMIC, STANDARD], meters, billed)
    assert gains[0] == pytest.approx(5 * (20.5 - 90))


def test_a_home_changes_its_tariff_within_the_month(tmp_path):
    tariff = tariff_of(tmp_path)
    days = [bill_day(tariff, "sharing", [STANDARD], at_noon(1_000), day=day)[0] for day in DAYS[:3]]
    month = month_of(tariff, (TariffChoice(name="heat PUMP", since=DAYS[2]),), days)
    lines = [(line.name, line.cents, line.first, line.last) for line in month.invoice.charges]
    assert lines == [
        ("Energy", 40, DAYS[0], DAYS[1]),
        ("Energy", 17, DAYS[2], DAYS[2]),
        ("Grid", 18, DAYS[0], DAYS[1]),
        ("Grid", 5, DAYS[2], DAYS[2]),
        ("Standing charge, 2024-06", 60, DAYS[0], DAYS[1]),
    ]


def test_a_corrected_price_of_one_tariff_changes_only_its_homes(tmp_path):
    tariff = tariff_of(tmp_path)
    homes = [STANDARD, PUMP, NEWER_ROOF]
    billed = bill_day(tariff, "sharing", homes, at_noon(4_000, 4_000, -2_000))
    key = PriceKey(part="charges", field="cents_per_kwh", name="Grid", applies_to="utility")
    correction = PriceCorrection(entered_on=JUNE, key=key, price=Price(Decimal(6)), tariff="Heat pump")
    corrected = CorrectedPrices(tariff, [correction])
    changes = [
        paid_cents(month_of(correction.applied_to(tariff), home.choices, [day], corrected=corrected))
        - paid_cents(month_of(tariff, home.choices, [day]))
        for home, day in zip(homes, billed, strict=True)
    ]
    assert changes == pytest.approx([0, 3, 0])


def test_a_home_with_an_unknown_tariff_stays_outside_and_its_invoice_waits(tmp_path):
    tariff = tariff_of(tmp_path)
    [day] = bill_day(tariff, "sharing", [Home("Typo")], at_noon(1_000))
    customer = Customer(name="Ann", tariffs=Home("Typo").choices, until=JUNE)
    assert day.statement.outside
    reasons = bill_home(Month(JUNE, tariff, ()), "ann", customer, [day], None)
    assert "has no tariff Typo" in str(reasons[0])
