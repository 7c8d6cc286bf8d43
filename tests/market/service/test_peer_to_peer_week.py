"""A peer-to-peer market of two utilities runs a week, with missed deliveries and a corrected reading.

Bills and invoices must equal independent calculations. In the first week, nobody stands in, and the test
gives the orders, so that `peer_to_peer_by_hand.py` also checks the matching. In the second, the agents
order from meter files alone, and neighbours stand in.
"""

import asyncio
import random
import time
from collections import defaultdict
from contextlib import AsyncExitStack, asynccontextmanager
from datetime import date, datetime, timedelta
from fractions import Fraction
from functools import partial
from math import floor

import pytest
from msgspec.structs import replace

from chaincode.auction.messages import PlaceOrder
from chaincode.auction.records import OrderTerms, Side
from chaincode.metering.records import HomePeriod, Trades
from market.billing.bills.proof import check_proof
from market.billing.bills.statement import audit
from market.billing.invoicing.documents import read_issued
from market.households.household import Household
from market.office.documents.bill_proofs import latest_invoice, prove_bills
from market.readings.file_import import take_file
from market.service.duties.gate_orders import order_before
from market.service.hosting import SilentHouses
from market.service.market import Market
from market.service.run import run
from market.service.views import keeping_views
from market.simulation.replay.network import JumpingClock, make_network, running_network
from market.storage.agenda import Duty
from market.storage.clock import ReplayClock
from market.storage.folder import SETTINGS, SIMULATED, Town
from market.storage.ledger import endpoint_of
from market.storage.membership import membership
from market.storage.settings import TEMPLATE
from market.users.user_accounts import Role
from network.consortium.governance import administrator
from tests.calculations import peer_to_peer_by_hand as by_hand
from tests.chaincode.metering.stand_ins_by_hand import missed_abroad, outcomes_by_hand
from tests.market.portal.walks import mentions_of_sharing, walk
from tests.market.service import joint_homes, two_markets
from tests.market.service.joint_homes import CENT, NANO_PER_CENT, VAT, homes_of, tariff_at
from tests.market.service.town import ZONE, bill_of, start_s
from tests.market.storage.editing import with_kind

NAMES = ("north", "east")
HOMES = [(name, home) for name in NAMES for home in homes_of(name)]
DAYS = [date(2024, 6, 24) + timedelta(days=more) for more in range(7)]
CORRECTED, INVOICED = DAYS[2], date(2024, 7, 5)
TRADED_HOURS = (10, 14, 17)


def at_s(day, hour):
    return start_s(day) + hour * 3_600


OPENS_S = at_s(DAYS[0] - timedelta(days=1), 9)
PLANNING_S = {at_s(day, hour - 1) for day in DAYS for hour in TRADED_HOURS}


def households(name):
    dates = {"since": DAYS[0], "resident_since": date(2020, 1, 1)}
    return [Household(home=home, meter=f"AT{at}", **dates) for at, home in enumerate(homes_of(name))]


def as_peer_to_peer(town, standing_in):
    joint_homes.write_files(town.path, town.settings.organisation)
    text = (town.path / SETTINGS).read_text().replace('# market = "north"', 'market = "north"')
    text = text.replace("gate_closure_minutes = 60 ", "gate_closure_minutes = 5 ")
    if town.settings.organisation not in standing_in:
        text = text.replace("stand_ins = true", "stand_ins = false")
    (town.path / SETTINGS).write_text(with_kind(text, "peer-to-peer"))
    return Town(town.path)


def market_of(stack, town, endpoint, clock):
    market = Market(town, town.records(), endpoint, clock, SilentHouses())
    market.endpoint = endpoint  # for proofs
    stack.callback(market.records.close)
    stack.push_async_callback(market.close)
    return market


@asynccontextmanager
async def on_a_solo_ledger(path, standing_in=()):
    clock = ReplayClock(OPENS_S)
    async with AsyncExitStack() as stack:
        made = two_markets.towns(path, clock, ["", ""], {}, list(map(households, NAMES)))
        towns, engine = stack.enter_context(made)
        await clock.drive(engine)
        yield [
            market_of(stack, town, two_markets.endpoint_at(town, clock), clock)
            for town in (as_peer_to_peer(town, standing_in) for town in towns)
        ]


@asynccontextmanager
async def on_four_validators(path, standing_in):
    opens = datetime.fromtimestamp(OPENS_S, ZONE)
    network = make_network(path / "network", start=opens, speed=1, members=[*NAMES, "south", "west"])
    settings = {"chain_id": SIMULATED, "time_zone": "+01:00", "tariff": "tariff.yaml", "slot_minutes": 60}
    towns = []
    for name in NAMES:
        place, now_s = membership(network.path, name), int(time.time())
        text = TEMPLATE.substitute(organisation=name, address="", network=place.parameters(), **settings)
        town = Town.create(path / name, text, now_s=now_s, membership=place)
        towns.append(as_peer_to_peer(town, standing_in))
        towns[-1].add_homes(households(name), now_s=now_s)
    async with AsyncExitStack() as stack:
        stack.enter_context(running_network(network.path, lambda _: None))
        admin = await stack.enter_async_context(endpoint_of(towns[0]).client(administrator(network, "north")))
        clock = JumpingClock(network.market_clock(), admin, slot_s=3_600)
        yield [market_of(stack, town, endpoint_of(town), clock) for town in towns]


def orders_of(day, hour):
    """Return each home's order. Its forecast is what its meter showed a week before."""
    forecasts = {name: joint_homes.meters_of(name, day - timedelta(days=7)) for name in NAMES}
    ranked = random.Random(f"{day} {hour}").sample(HOMES, len(HOMES))
    orders = {}
    for rank, (name, home) in enumerate(ranked):
        if energy_wh := forecasts[name][homes_of(name).index(home)][hour]:
            price = 145_000 - 5_000 * rank if energy_wh > 0 else 80_000 + 4_000 * rank
            orders[name, home] = by_hand.Order(energy_wh, price)
    return orders


async def place(market, home, order, day, hour):
    buys = order.energy_wh > 0
    fee = tariff_at(market.settings.organisation, hour).fee
    terms = OrderTerms(
        side=Side.BUY if buys else Side.SELL,
        energy_wh=abs(order.energy_wh),
        price_nano_per_wh=order.price + fee * buys,
    )
    request = PlaceOrder(market_id="north", slot_start_s=at_s(day, hour), terms=terms)
    await market.agent(home).submit("auction:place_order", request)


async def run_markets(markets, until_s):
    """Do the markets' duties. Agents that may order plan only in the slots before the traded hours."""

    def is_done(event):
        if event.duty is Duty.SLOT:
            return any(home.agent_orders for home in markets[0].homes) and event.at_s in PLANNING_S
        return event.duty is not Duty.SESSION or event.subject_s <= start_s(DAYS[-1])

    for market in markets:
        await run(market, from_s=OPENS_S, until_s=until_s, only=is_done)
    await markets[0].clock.wait_until(until_s)


async def correct_and_invoice(markets, meters):
    """Bill the last day, correct a seller's reading, and go on until the invoices are written."""
    await run_markets(markets, at_s(DAYS[-1], 24 + 8))
    sunny = meters[CORRECTED]["north"][0]
    sunny[:] = [max(wh, 0) for wh in sunny]
    joint_homes.deliver(markets[0].town, CORRECTED, meters[CORRECTED]["north"])
    for more in range(2, (INVOICED - DAYS[-1]).days + 1):
        await run_markets(markets, at_s(DAYS[-1] + timedelta(days=more), 8))
    await run_markets(markets, at_s(INVOICED, 9))


async def live(markets):
    """Run the week until its invoices, and return the final readings by day and utility."""
    by_name = dict(zip(NAMES, markets, strict=True))
    clock = markets[0].clock
    meters = {day: {name: joint_homes.meters_of(name, day) for name in NAMES} for day in DAYS}
    for row in meters[DAYS[4]]["north"][:2]:  # two inverters fail for a day
        row[:] = [max(wh, 200) for wh in row]

    run_until = partial(run_markets, markets)
    await run_until(OPENS_S + 3 * 3_600)
    gate_s = 60 * markets[0].settings.trading.gate_closure_minutes
    for day in DAYS:
        await asyncio.gather(
            *(
                place(by_name[name], home, order, day, hour)
                for hour in TRADED_HOURS
                for (name, home), order in orders_of(day, hour).items()
            )
        )
        # The clock must stop for each duty, and between each gate and its slot.
        stops = {at_s(day, hour) - gate_s + 1: clock.wait_until for hour in TRADED_HOURS}
        stops |= {at_s(day, 8): run_until, at_s(day, 12): run_until, at_s(day, 24): clock.wait_until}
        for until_s in sorted(stops):
            await stops[until_s](until_s)
        for name, market in by_name.items():
            joint_homes.deliver(market.town, day, meters[day][name])
    await correct_and_invoice(markets, meters)
    return meters


def costs_by_hand(meters):
    """Return the cost of each slot, by home and day."""
    costs = defaultdict(list)
    for day in DAYS:
        for hour in range(24):
            tariffs = {name: tariff_at(name, hour) for name in NAMES}
            metered = {
                (name, home): meters[day][name][homes_of(name).index(home)][hour] for name, home in HOMES
            }
            orders = orders_of(day, hour) if hour in TRADED_HOURS else {}
            for home, cost in by_hand.slot(tariffs, metered, orders).items():
                costs[home, day].append(cost)
    return costs


def invoice_cents(costs):
    """Return an invoice's total: charges, their VAT and the rest are each rounded half up."""
    taxed = sum(each.taxed for each in costs)
    parts = taxed, taxed * VAT, sum(each.untaxed for each in costs)
    return sum(floor(Fraction(part, NANO_PER_CENT) + Fraction(1, 2)) for part in parts)


async def paid_nano(market, home, day):
    """Return what a home pays for a day on the ledger, and by its invoice for a neighbour's correction."""
    [invoice] = [each for each in read_issued(market.town.invoices) if each.home == home]
    late_nano = sum(each.late_sums_nano or 0 for each in invoice.days if each.day == day)
    assert not late_nano or day == CORRECTED
    ref = HomePeriod(party_id=market.town.party(home), slot_start_s=start_s(day))
    trades = await market.utility.evaluate("metering:read_trades", ref, Trades)
    return sum(trades.paid_nano) + (await bill_of(market, home, day)).amount_nano + late_nano


async def check_money(markets, meters):
    costs = costs_by_hand(meters)
    for name, market in zip(NAMES, markets, strict=True):
        own = {home: [each for day in DAYS for each in costs[(name, home), day]] for home in homes_of(name)}
        issued = read_issued(market.town.invoices)
        totals = {each.party_id.partition(".")[2]: each.invoice.total_cents for each in issued}
        assert totals == {home: invoice_cents(slots) for home, slots in own.items()}
        for day in DAYS:
            for home in own:
                expected_nano = sum(each.taxed + each.untaxed for each in costs[(name, home), day])
                assert abs(await paid_nano(market, home, day) - expected_nano) < CENT / 100
        statements = market.records.statements(start_s(CORRECTED), start_s(CORRECTED) + 1)
        assert [check.wrong for check in await audit(market.utility, statements)] == [[]] * len(own)
        # The week has tested what it should, in both utilities.
        for field in ("delivered_wh", "missed_wh", "missed_by_partners_wh"):
            assert sum(getattr(each, field) for slots in own.values() for each in slots) > 2_000, field
    assert (await bill_of(markets[0], "home0", CORRECTED)).version > 1
    await check_partners_homes_keep_their_sums(markets[1])


async def check_partners_homes_keep_their_sums(east):
    """The sums that north's correction has changed would show east's homes the seller's reading."""
    for statement in east.records.statements(start_s(CORRECTED), start_s(CORRECTED) + 1):
        assert (await bill_of(east, statement.home, CORRECTED)).sums < statement.final_sums


@pytest.mark.long
async def test_a_week_on_a_solo_ledger_equals_the_calculation_and_no_page_mentions_sharing(tmp_path):
    async with on_a_solo_ledger(tmp_path) as markets:
        await check_money(markets, await live(markets))
        async with keeping_views(markets[0]) as keeper:
            await keeper.caught_up()
        with two_markets.signed_in(markets[0], Role.HOME, "home0") as browser:
            starts = [f"/money/day/{CORRECTED}", "/money/month/2024-06"]
            texts = [each for it in ("en", "de") for each in walk(browser, browser.application, it, starts)]
            checked = browser.get("/money/month/2024-06/check.json").json
    assert not mentions_of_sharing(texts)
    assert any(
        path.startswith("/money/invoice/") and "Energy sold to neighbours" in text for path, text in texts
    )
    assert "Without your trades, that energy would have been billed at your tariff." in str(texts)
    assert (checked["problem"], checked["verdict"]["wrong"]) == ("", [])


async def live_with_agents(markets):
    """Run a week in which the agents know only meter files, and return the final readings."""
    clock = markets[0].clock
    meters = {day: {name: joint_homes.meters_of(name, day) for name in NAMES} for day in DAYS}
    for day in DAYS[2:]:  # a family is on holiday
        meters[day]["east"][0] = [80] * 24
    for name, market in zip(NAMES, markets, strict=True):
        for day in (DAYS[0] - timedelta(days=ago) for ago in range(2, 8)):
            joint_homes.deliver(market.town, day, joint_homes.meters_of(name, day))
            take_file(market.town, market.records, market.town.inbox / f"{day}.csv")
        for home in homes_of(name):
            market.records.choose_orders(home, allowed=True)
    await run_markets(markets, OPENS_S + 3 * 3_600)
    gate_s = 60 * markets[0].settings.trading.gate_closure_minutes
    for day in DAYS:
        for hour in TRADED_HOURS:
            await run_markets(markets, at_s(day, hour - 1))
            for market in markets:
                await order_before(market, at_s(day, hour))
            await clock.wait_until(at_s(day, hour) - gate_s + 1)
        await clock.wait_until(at_s(day, 24))
        for name, market in zip(NAMES, markets, strict=True):
            assert any(wh for row in await trades_of(market, day) for wh, _ in row), market.gate_orders
            joint_homes.deliver(market.town, day, meters[day][name])
    await correct_and_invoice(markets, meters)
    return meters


async def trades_of(market, day):
    """Return each home's traded energy and its payment without fees, by hour."""
    rows = []
    for home in homes_of(market.settings.organisation):
        ref = HomePeriod(party_id=market.town.party(home), slot_start_s=start_s(day))
        trades = await market.utility.evaluate("metering:read_trades", ref, Trades)
        slots = zip(trades.energy_wh, trades.paid_nano, trades.prepaid_nano or [0] * 24, strict=True)
        rows.append([(wh, nano - fee_nano) for wh, nano, fee_nano in slots])
    return rows


def hour_by_hand(hour, meters, trades, standing_in):
    """Yield each home with its `Outcome` and its cost in an hour, from a day's readings and trades."""
    traded = [row[hour] for name in NAMES for row in trades[name]]
    [price] = {Fraction(nano, wh) for wh, nano in traded if wh} or {0}
    pairs = {
        name: [(metered[hour], own[hour][0]) for metered, own in zip(meters[name], trades[name], strict=True)]
        for name in NAMES
    }
    for name, partner in NAMES, NAMES[::-1]:
        tariff = tariff_at(name, hour)
        capped_price = min(max(price, tariff.sell), tariff.top)
        outcomes = outcomes_by_hand(
            pairs[name],
            buyers_margin=tariff.top - capped_price,
            sellers_margin=capped_price - tariff.sell,
            partner_missed=missed_abroad(pairs[partner], stand_ins=partner in standing_in),
            stand_ins=name in standing_in,
        )
        for home, (metered_wh, _), outcome in zip(homes_of(name), pairs[name], outcomes, strict=True):
            energy = metered_wh * (tariff.buy if metered_wh > 0 else tariff.sell) - outcome.gain
            taxed = energy if metered_wh > 0 else 0
            untaxed = energy - taxed + outcome.charge - outcome.compensation
            yield (name, home), outcome, by_hand.Cost(taxed, untaxed, 0, 0, 0)


async def check_week_with_agents(ledger, standing_in):
    outcomes, costs, proofs = defaultdict(list), defaultdict(list), {}
    async with ledger as markets:
        meters = await live_with_agents(markets)
        by_name = dict(zip(NAMES, markets, strict=True))
        for day in DAYS:
            trades = {name: await trades_of(market, day) for name, market in by_name.items()}
            for hour in range(24):
                for home, outcome, cost in hour_by_hand(hour, meters[day], trades, standing_in):
                    outcomes[home[0]].append(outcome)
                    costs[home].append(cost)
            for name, home in HOMES:
                expected_nano = sum(cost.taxed + cost.untaxed for cost in costs[name, home][-24:])
                assert abs(await paid_nano(by_name[name], home, day) - expected_nano) < 100
        for name, home in HOMES:
            market = by_name[name]
            statements = market.records.statements(start_s(DAYS[0]), at_s(DAYS[-1], 24), home=home)
            proof = await asyncio.to_thread(prove_bills, market.town, market.endpoint, statements)
            proofs[name, home] = replace(proof, invoice=latest_invoice(market.town, home, DAYS[0]))
        for market in markets:
            statements = market.records.statements(start_s(CORRECTED), start_s(CORRECTED) + 1)
            assert not any(check.wrong for check in await audit(market.utility, statements))
        assert (await bill_of(markets[0], "home0", CORRECTED)).version > 1
        genesis_hash = (await markets[0].utility.describe()).genesis_hash

    # The ledger has stopped, so the proofs are checked offline.
    for home, proof in proofs.items():
        verdict = check_proof(proof, genesis_hash)
        assert verdict.wrong == []
        assert proof.invoice.total_cents == invoice_cents(costs[home]), home
        if proof.invoice.off_ledger:  # the corrected reading is hidden from the seller's neighbours
            assert home != ("north", "home0")
        else:
            assert verdict.invoice_cents == proof.invoice.total_cents, home
    for name in standing_in:  # the week has tested what it should
        assert sum(outcome.covered_wh for outcome in outcomes[name]) > 500
        assert sum(outcome.compensation for outcome in outcomes[name]) > NANO_PER_CENT


@pytest.mark.long
async def test_agents_trade_for_a_week_although_only_one_utility_lets_neighbours_stand_in(tmp_path):
    await check_week_with_agents(on_a_solo_ledger(tmp_path, ["north"]), ["north"])


async def test_agents_trade_for_a_week_on_four_validators_and_neighbours_stand_in(engine_program, tmp_path):
    await check_week_with_agents(on_four_validators(tmp_path, NAMES), NAMES)
