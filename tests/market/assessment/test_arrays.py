"""Homes that are computed together get the invoices that their own agents and `make_invoice` give them."""

from collections import Counter
from dataclasses import dataclass, replace
from datetime import date, timedelta
from zoneinfo import ZoneInfo

import numpy as np
import pytest

from market.assessment.areas import ONE_POOL, Areas
from market.assessment.batteries import BatteryMarket
from market.assessment.months import Month
from market.assessment.simulation import KINDS, TODAY, Simulation
from market.billing.invoicing.home_month import bill_month, invoice_alone
from market.local_time import SlotCalendar
from market.simulation.replay.in_memory import SharingInMemory
from market.simulation.replay.town import DAYS_BEFORE
from market.tariffs.invoice_lines import make_invoice

CALENDAR = SlotCalendar(zone=ZoneInfo("Europe/Vienna"), slot_s=3_600)
DAYS = [date(2026, 3, 28), date(2026, 3, 29), date(2026, 3, 30)]
"""The clocks change on the second day."""

HOMES = 9
PLAIN = """
name: Smalltown
source: Made up.
currency: EUR
time_zone: Europe/Vienna
valid_from: 2026-01-01
vat_percent: 20
fixed: [{name: Meter, per_month: 3.10}, {name: Service, per_day: 0.07}]
charges:
  - {name: Energy, part: energy, energy_from: utility, cents_per_kwh: 18}
  - {name: Energy, part: energy, energy_from: utility, cents_per_kwh: 27, hours: "12:00-19:00"}
  - {name: Grid, part: grid, energy_from: utility, cents_per_kwh: 7}
  - {name: Local grid, part: grid, energy_from: neighbours, cents_per_kwh: 3}
  - {name: Duty, part: duty, energy_from: any, cents_per_kwh: 1.5}
"""
TARIFFS = {
    "peaks and both registers": PLAIN
    + """feed_in: [{cents_per_kwh: 6}]
peak: [{name: Peak, per_kw_month: 2.5, least_kw: 1, energy_from: utility}]
bill_both_registers: true
""",
    "spot prices": PLAIN
    + """  - {name: Spot, part: energy, energy_from: utility, spot_factor: 1, cents_per_kwh: 0}
feed_in: [{cents_per_kwh: 0, spot_factor: 1}]
spot: {prices: prices.csv, fallback_cents_per_kwh: 1}
""",
}


@dataclass
class InMemory:
    month: Month

    def load(self):
        return self.month


def random_month():
    chance = np.random.default_rng(1)
    slots = range(
        CALENDAR.slots_of(DAYS[0] - timedelta(days=DAYS_BEFORE)).start,
        CALENDAR.slots_of(DAYS[-1]).stop,
        3_600,
    )
    height = np.sin(np.pi * ((np.array(slots) // 3_600) % 24 - 5) / 12).clip(0)
    sun_wh = 5_000 * height * chance.uniform(0.2, 1, (HOMES, len(slots))) * (np.arange(HOMES) < 4)[:, None]
    net_wh = (chance.uniform(100, 2_000, sun_wh.shape) - sun_wh).astype(np.int32)
    history_wh, net_wh = np.split(net_wh, [24 * DAYS_BEFORE], axis=1)
    two_way_wh = chance.integers(0, 50, net_wh.shape, dtype=np.int32)
    masks = np.ones((HOMES, DAYS_BEFORE), dtype=bool), np.ones((HOMES, len(DAYS)), dtype=bool)
    meters = [f"m{row}" for row in range(HOMES)]
    return Month(CALENDAR, DAYS, meters, history_wh, net_wh, two_way_wh, *masks, Areas({ONE_POOL: HOMES}))


def write_tariff(folder, text):
    hours = (
        f"{day}T{hour:02d}:00Z"
        for day in (DAYS[0] + timedelta(days=more) for more in range(-9, 5))
        for hour in range(24)
    )
    prices = np.random.default_rng(2).integers(-40, 150, 14 * 24)
    rows = (f"{hour},{price}" for hour, price in zip(hours, prices, strict=True))
    (folder / "prices.csv").write_text("\n".join(["start,price_eur_per_mwh", *rows]) + "\n")
    (folder / "tariff.yaml").write_text(text)
    return str(folder / "tariff.yaml")


def simulate(month, tariff, folder, battery_kwh=0):
    outcomes = Simulation(InMemory(month), tariff, KINDS, battery_kwh, folder).run()
    return {outcome.case: outcome for outcome in outcomes}


def assert_same(outcome, invoices):
    lines = [(*invoice.charges, *invoice.income) for invoice in invoices]
    assert outcome.net_nano.tolist() == [sum(line.amount_nano for line in own) for own in lines]
    assert outcome.total_cents.tolist() == [invoice.total_cents for invoice in invoices]
    by_part = Counter()
    for line in (line for own in lines for line in own):
        by_part[line.part] += line.amount_nano
    assert Counter(outcome.by_part) == by_part


@pytest.mark.parametrize("text", TARIFFS.values(), ids=TARIFFS)
def test_batteries_save_the_same_to_the_nano_without_the_plans_that_nobody_reads(tmp_path, text, monkeypatch):
    month = random_month()
    tariff_file = write_tariff(tmp_path, text)
    quick = simulate(month, tariff_file, tmp_path / "quick", battery_kwh=5)
    monkeypatch.setattr(SharingInMemory, "_is_before_session", lambda *_: True)
    whole = simulate(month, tariff_file, tmp_path / "whole", battery_kwh=5)
    assert len(whole) == 3
    for case, outcome in whole.items():
        assert quick[case].net_nano.tolist() == outcome.net_nano.tolist(), case


@pytest.mark.parametrize("text", TARIFFS.values(), ids=TARIFFS)
def test_every_home_gets_the_invoice_of_its_own_agent_to_the_nano(tmp_path, text):
    month = random_month()
    tariff_file = write_tariff(tmp_path, text)
    outcomes = simulate(month, tariff_file, tmp_path / "arrays")
    for kind in KINDS:
        market = BatteryMarket(month, tariff_file, kind, 0, tmp_path / kind)
        days = [bills for _, bills in market._market.billed_days(also_alone=False)]
        delivered = [
            bill_month(market.tariff, bills).delivered.with_two_way(
                market.tariff, two_way_wh.astype(np.int64)
            )
            for bills, two_way_wh in zip(zip(*days, strict=True), month.two_way_wh, strict=True)
        ]
        assert (
            sum(own.neighbours_wh.clip(0).sum() for own in delivered)
            == outcomes[kind].local_wh.sum()
            > 50_000
        )
        assert_same(outcomes[kind], [make_invoice(market.tariff, own) for own in delivered])
    assert_same(outcomes[TODAY], [invoice_alone(market.tariff, own) for own in delivered])


@pytest.mark.parametrize("battery_kwh", [0, 5])
def test_a_home_has_no_trade_and_no_fixed_charge_on_a_day_that_is_left_out(tmp_path, battery_kwh):
    month = random_month()
    month = replace(
        month,
        days=DAYS[:2],
        net_wh=month.net_wh[:, :47],
        two_way_wh=None,
        is_assessed=month.is_assessed[:, :2],
    )
    for home in (0, 8):  # a seller and a buyer
        month.net_wh[home] = 0
        month.is_assessed[home] = False
    month.is_assessed[7, 1], month.net_wh[7, 24:] = False, 0
    tariff = write_tariff(tmp_path, PLAIN + "feed_in: [{cents_per_kwh: 6}]")
    for outcome in simulate(month, tariff, tmp_path / "arrays", battery_kwh).values():
        assert outcome.net_nano[[0, 8]].tolist() == [0, 0]
        assert outcome.by_part["fixed"] == (2 * 6 + 1) * 170_000_000
