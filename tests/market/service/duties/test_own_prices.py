"""No day is opened or invoiced at prices that nobody has meant."""

from datetime import date
from decimal import Decimal

import pytest
from msgspec.structs import replace

from market.billing.bills.key import SharingKey
from market.office.customers.lookup import customer_of
from market.office.invoice_runs.months import InvoiceRunContext
from market.office.invoice_runs.report import last_run
from market.office.invoice_runs.run import write_run
from market.office.prices.tariff_preview import enter_tariff
from market.pricing.unmeant_prices import PricesUnconfirmed, require_own_prices
from market.simulation.replay.town import EXAMPLE_TARIFF
from market.storage.folder import Town
from market.tariffs.files import published_names, read_tariff
from market.tariffs.home_choices import TariffChoice
from market.tariffs.sealed import seal
from market.tariffs.unit_slips import doubtful_cents
from tests.market.service.duties.support import PLAIN_PRICES, bill, changed, june, open_on, state, town_of
from tests.market.service.town import FIRST, morning_after, opened, start_s, write_readings, write_registers
from tests.market.simulation.replay.days import TARIFF
from tests.releases.shell import attempt

EXAMPLE = EXAMPLE_TARIFF.read_text().replace("+02:00", "+01:00").replace("2026-01-01", "2024-01-01")
IN_EUROS = TARIFF.replace("cents_per_kwh: 20", "cents_per_kwh: 0.20")
SPOT = TARIFF.replace("cents_per_kwh: 20", "spot_factor: 1, cents_per_kwh: 0.5")
SPOT += "spot: {prices: prices.csv, fallback_cents_per_kwh: 10}\n"
FREE = TARIFF.replace(": 20}", ": 0}").replace(": 35", ": 0").replace(": 6}", ": 0}")


def with_charge(part, cents):
    return TARIFF.replace(
        "feed_in:", f"  - {{name: More, part: {part}, energy_from: any, cents_per_kwh: {cents}}}\nfeed_in:"
    )


@pytest.mark.parametrize(
    ("tariff", "confirmed"),
    [
        (EXAMPLE, "16, 24, 36"),
        (EXAMPLE.replace("Made up", "Our price sheet").replace("7.0", "8"), "16, 24, 36"),
        (FREE, "0"),
        (IN_EUROS, "0.2"),
        (TARIFF.replace(": 35", ": 0.35").replace(": 6}", ": 0.06}"), "0.35, 0.06"),
        (with_charge("grid", 0.045), "0.045"),
        (SPOT.replace("0.5", "0.015"), "0.015"),
        (SPOT.replace(": 10}", ": 0.1}"), "0.1"),
        (TARIFF.replace(": 35", ": 1234"), "1234"),
        (with_charge("levy", 277), "277"),
        (SPOT.replace(": 10}", ": 1050}"), "1050"),
        (TARIFF + "tariffs: [{name: Solar, feed_in: [{cents_per_kwh: 780}]}]\n", "780"),
    ],
)
def test_a_doubtful_price_must_be_confirmed_as_the_error_says(tmp_path, tariff, confirmed):
    town = town_of(tmp_path, tariff=tariff)
    line = f"confirmed_cents: [{confirmed}]"
    with pytest.raises(PricesUnconfirmed) as refusal:
        require_own_prices(town, town.stated_tariff(), FIRST)
    assert line in str(refusal.value)
    unconfirmed = seal(town.stated_tariff().with_spot(None), FIRST)
    state(town, f"{tariff}{line}\n")
    require_own_prices(town, town.stated_tariff(), FIRST)
    assert seal(town.stated_tariff().with_spot(None), FIRST) == unconfirmed


@pytest.mark.parametrize("tariff", [EXAMPLE.replace("24.0", "25"), with_charge("levy", 0.277), SPOT])
def test_usual_prices_need_no_confirmation_whatever_their_source_says(tmp_path, tariff):
    town = town_of(tmp_path, tariff=tariff)
    require_own_prices(town, town.stated_tariff(), FIRST)
    with pytest.raises(PricesUnconfirmed, match="If you mean 12 cents"):
        require_own_prices(
            town, town.stated_tariff(), FIRST, SharingKey(inside_cents_per_kwh=Decimal("0.12"))
        )


def test_a_new_market_pays_producers_nothing_only_if_its_tariff_says_so(tmp_path):
    town = town_of(tmp_path, tariff=TARIFF.partition("feed_in:")[0])
    unstated = town.stated_tariff()
    with pytest.raises(PricesUnconfirmed, match="has no feed-in price"):
        require_own_prices(town, unstated, FIRST)
    state(town, TARIFF.replace(": 6}", ": 0}"))
    require_own_prices(town, town.stated_tariff(), FIRST)
    town.tariffs.add(unstated, FIRST)  # a market that has run by it goes on
    require_own_prices(town, unstated, FIRST)


def test_no_published_tariff_looks_like_euros():
    assert [doubtful_cents(read_tariff(name), date.min) for name in published_names()] == [[]] * 4


def test_the_commands_refuse_a_tariff_in_euros(tmp_path):
    (file := tmp_path / "euros.yaml").write_text(IN_EUROS)
    town = town_of(tmp_path)
    readings = write_readings(tmp_path / "meters.csv")
    for refused in (
        attempt("tariff check", file),
        attempt("tariff bill --period 2024-06", readings, "--tariff", file),
        attempt("market assess", readings, "--tariff", file, "--to", tmp_path / "report"),
        attempt("market init --time-zone +01:00", tmp_path / "new", "--tariff", file),
        attempt("market change-tariff --write", town.path, file),
    ):
        assert refused.exit_code == 2
        assert "If you mean 20 cents" in " ".join(refused.output.split())
    assert not (tmp_path / "new").exists()
    assert (town.path / "tariff.yaml").read_text() == TARIFF


async def test_a_market_opens_no_day_until_it_has_prices_of_its_own(tmp_path):
    async with opened(town_of(tmp_path, tariff=EXAMPLE)) as market:
        [note] = await open_on(market, 1)
        assert "still an example" in str(note)
        assert await market.period(FIRST) is None
        state(market.town, TARIFF)
        assert await open_on(market, 1) == []
        state(market.town, IN_EUROS)
        [note] = await open_on(market, 2)
        assert "the old tariff stays" in str(note)
        for day in (FIRST, june(9)):
            assert min((await market.period(day)).shortfall_nano_per_wh.values) == 200_000


async def invoiced_cents(market):
    await market.clock.wait_until(start_s(date(2024, 7, 5)))
    now_s = int(market.clock.seconds())
    office = InvoiceRunContext(market.town, market.records, market.utility, market.member("bank"), now_s)
    return {each.home: each.asked_cents for each in (await write_run(office)).invoices}


@pytest.mark.parametrize(("entered_on", "billed_days"), [(3, 2), (20, 0)])
async def test_days_that_waited_for_the_first_prices_are_billed_unless_the_start_was_a_trial(
    tmp_path, entered_on, billed_days
):
    async with opened(town_of(tmp_path, last=june(3), tariff=EXAMPLE)) as market:
        preview = enter_tariff(
            market.town, market.records, TARIFF.encode(), shown_as="own.yaml", today=june(entered_on)
        )
        state(market.town, TARIFF)
        await open_on(market, entered_on)
        assert market.town.tariffs.first_days() == [preview.first]
        for day in map(june, (2, 3)):
            write_readings(market.town.inbox / f"{day}.csv", day)
        await morning_after(market, june(entered_on))
        cents = (await invoiced_cents(market)).get("ann", 0)
    assert cents == billed_days * 333  # 0.5 kWh in 19 hours at 20 cents and in 5 at 35, with VAT


# Each home draws 0.5 kWh in each hour of two days, and pays 20 % VAT.
AT_EXAMPLE = round(1.2 * (8 * 16 + 12 * 24 + 4 * 36))
LATER = TARIFF.replace("2024-01-01", "2024-08-01")


@pytest.mark.parametrize("is_invoiced", [False, True])
@pytest.mark.parametrize(
    ("real", "cents"),
    [
        (TARIFF, 1.2 * (19 * 20 + 5 * 35)),
        (LATER.replace("vat_percent: 20", "vat_percent: 10"), 1.1 * (19 * 20 + 5 * 35)),
        (SPOT, 1.2 * (19 * 8.5 + 5 * 35)),
        (f"{LATER}confirmed_cents: [16, 24, 36]\n", AT_EXAMPLE),
    ],
    ids=["usual", "later", "spot", "confirmed"],
)
async def test_days_that_were_opened_at_the_examples_prices_are_invoiced_by_the_first_real_tariff(
    tmp_path, monkeypatch, real, cents, is_invoiced
):
    town = town_of(tmp_path, last=june(3), tariff=EXAMPLE)
    hours = (f"2024-06-0{day}T{hour:02}:00+01:00,80" for day in (2, 3) for hour in range(24))
    (town.path / "prices.csv").write_text("\n".join(["start,eur_per_mwh", *hours]))
    monkeypatch.setattr(Town, "is_simulated", True)  # an earlier release took any prices
    async with opened(town) as market:
        await bill(market, 2, 3)
        earlier = await invoiced_cents(market) if is_invoiced else {"ann": 0}
        assert earlier["ann"] == AT_EXAMPLE * is_invoiced
        monkeypatch.undo()
        with pytest.raises(PricesUnconfirmed):
            await invoiced_cents(market)
        state(town, real)
        later = await invoiced_cents(market)
        if is_invoiced and cents != AT_EXAMPLE:
            assert later == {}
            [question] = last_run(town).held[0].reasons
            assert f"the invoice of {AT_EXAMPLE / 100:.2f} has" in question
            assert f"would be {int(cents + 0.5) / 100:.2f} by" in question
            assert attempt("market example-prices", town.path, "2024-06", "--correct").exit_code == 0
            later = await invoiced_cents(market)
        assert earlier["ann"] + later.get("ann", 0) == int(cents + 0.5)
        assert await invoiced_cents(market) == {}


@pytest.mark.parametrize(
    ("key", "coordination", "feed_in", "buyer_cents", "seller_cents"),
    [
        # The real tariff has 30 cents, and a fee of 4. Halfway between 26 and 7 is 16.5.
        ("rounds: [use]", "none", 7, 16.5, 16.5),
        # Half of the demand is met, so a kWh is worth (16.5 + 26) / 2. That counts for three quarters.
        ("rounds: [use]", "second-order", 7, 20.0625, 20.0625),
        ("inside_percent: 50", "none", 7, 15, 15),
        ("inside_cents_per_kwh: 10", "none", 7, 10, 10),
        ("inside_cents_per_kwh: 10", "none", 12, 10, 12),
        ("rounds: [use]", "none", 28, 26, 28),
    ],
)
async def test_shared_energy_on_the_examples_days_is_priced_by_the_real_tariff_and_the_key(
    tmp_path, monkeypatch, key, coordination, feed_in, buyer_cents, seller_cents
):
    town = town_of(tmp_path, last=FIRST, tariff=EXAMPLE)
    town = changed(town, 'coordination = "second-order"', f'coordination = "{coordination}"')
    town = changed(town, 'tariff = "tariff.yaml"', 'tariff = "tariff.yaml"\nsharing = "sharing.yaml"')
    (town.path / "sharing.yaml").write_text(key)
    monkeypatch.setattr(Town, "is_simulated", True)  # an earlier release took any prices
    async with opened(town) as market:
        write_registers(town.inbox / "grid.csv", FIRST, AT1=(20, 0), AT2=(0, 10))
        await morning_after(market, FIRST)
        monkeypatch.undo()
        state(town, PLAIN_PRICES.replace(": 6}", f": {feed_in}}}"))
        cents = await invoiced_cents(market)
    assert cents["ann"] == pytest.approx(1.2 * (10 * 30 + 10 * (buyer_cents + 4)), abs=1)
    assert cents["bob"] == pytest.approx(-10 * seller_cents, abs=0.5)


async def test_an_invoice_stays_if_its_prices_were_the_examples_by_chance(tmp_path):
    """The line that confirmed them is gone with the next year's tariff file."""
    town = town_of(tmp_path, last=june(3), tariff=EXAMPLE)
    town.tariffs.add(town.stated_tariff(), FIRST)  # as an earlier release has stored it
    state(town, f"{LATER}confirmed_cents: [16, 24, 36]\n")
    async with opened(town) as market:
        await bill(market, 2, 3)
        assert (await invoiced_cents(market))["ann"] == AT_EXAMPLE
        state(town, LATER)
        assert (await invoiced_cents(market), last_run(town).example_months) == ({}, [date(2024, 6, 1)])
        assert attempt("market example-prices", town.path, "2024-06", "--keep").exit_code == 0
        assert (await invoiced_cents(market), last_run(town).held) == ({}, [])


async def test_days_that_were_opened_at_a_price_without_its_decimal_mark_are_not_invoiced(
    tmp_path, monkeypatch
):
    town = town_of(tmp_path, last=june(3), tariff=TARIFF.replace(": 35", ": 350"))
    monkeypatch.setattr(Town, "is_simulated", True)  # an earlier release took any prices
    monkeypatch.setattr("market.pricing.unmeant_prices.lacks_decimal_mark", lambda *_: False)
    async with opened(town) as market:
        await bill(market, 2, 3)
        monkeypatch.undo()
        state(town, TARIFF)
        with pytest.raises(PricesUnconfirmed, match="350 is more than 200 cents"):
            await invoiced_cents(market)
        state(town, f"{TARIFF}confirmed_cents: [350]\n")
        assert (await invoiced_cents(market))["ann"] == round(1.2 * (19 * 20 + 5 * 350))


async def test_a_homes_own_price_without_its_decimal_mark_holds_only_its_invoice(tmp_path):
    town = town_of(tmp_path, last=june(3))
    async with opened(town) as market:
        await bill(market, 2, 3)
        stored = customer_of(town, market.records, "ann")
        typed = replace(stored, tariffs=(TariffChoice(feed_in_cents_per_kwh=Decimal(823)),))
        market.records.put_households([], customers={"ann": typed})
        assert (await invoiced_cents(market)).keys() == {"bob"}
        assert "823 is more than 200 cents" in last_run(town).held[0].reasons[0]
        market.records.put_households([], customers={"ann": replace(typed, confirmed_cents=(Decimal(823),))})
        assert (await invoiced_cents(market)).keys() == {"ann"}
