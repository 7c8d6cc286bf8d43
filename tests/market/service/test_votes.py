"""A new and a running market meet both ends of every value that members can vote on."""

import asyncio
from contextlib import asynccontextmanager, closing
from datetime import date, timedelta

import pytest
from msgspec import inspect
from msgspec.structs import replace

from chaincode.auction.messages import SlotRef
from chaincode.auction.records import Slot, Tariff
from chaincode.governance.messages import CastVote, Proposal, Status
from chaincode.governance.records import ExistenceRules, MarketRules
from identity.certificates import Authority
from market.households.readings import Reading, Source
from market.meter_files.curves.quality import Quality
from market.service.duties.members_rules import find_books
from market.service.duties.opening import prepare
from market.service.health.moment import CheckMoment
from market.service.health.votes import check_votes
from market.service.health.work import failing_duties
from market.service.hosting import SilentHouses
from market.service.market import Market
from market.service.on_demand import answer_request
from market.service.run import run
from market.storage.agenda import Duty
from market.storage.book_gate import follow_book_gate
from market.storage.clock import ReplayClock
from market.storage.folder import SETTINGS, Town
from market.storage.ledger import running_ledger
from market.storage.records.certified_meters import CertifiedMeter
from network.consortium.parameter_votes import explain
from tests.market.service import on_demand_town
from tests.market.service.on_demand_town import ANN, APRIL, BOB, JANUARY, hand_in
from tests.market.service.town import FIRST, HOMES, OPENS, bill_of, make_town, start_s, write_readings
from tests.market.storage.editing import with_kind
from wattloom import DAY_S
from wattloom.health import State

pytestmark = pytest.mark.long

town = on_demand_town.town

NOON_S = start_s(FIRST) + 12 * 3_600
KINDS = ("sharing", "peer-to-peer")


def ends(record):
    """Return each field's lowest and highest value, unless that is its default."""
    fields = inspect.type_info(record).fields
    return [
        (each.name, end) for each in fields for end in (each.type.ge, each.type.le) if end != each.default
    ]


STOPPING = {("gate_closure_s", 7 * DAY_S), ("highest_price_cap_nano_per_wh", 1)}
ADAPTED = [each for each in [*ends(MarketRules), ("gate_closure_s", 3_600)] if each not in STOPPING]


class Members:
    """A market on its own ledger, whose only member votes."""

    def __init__(self, market, endpoint):
        self.market, self._endpoint = market, endpoint
        authority = Authority.load(market.town.keys / "ca")
        self._admin = authority.issue_client(
            "voter", role="consortium-admin", not_before_s=int(market.clock.seconds()) - 60
        )

    async def vote(self, **groups):
        """Pass a proposal, and return the warnings that its voters have got."""

        def carry(client):
            request = {"action": {"type": "set_parameters", **groups}}
            proposal = client.submit("governance:propose", request, Proposal).result
            warnings = explain(client, proposal).warnings
            voted = client.submit("governance:vote", CastVote(number=proposal.number, approve=True), Proposal)
            assert voted.result.status is Status.EXECUTED
            return warnings

        return await self._with_client(carry)

    async def check(self):
        market = self.market
        moment = CheckMoment(market.town, int(market.clock.seconds()), True, None, None, market.records)
        return await self._with_client(lambda client: check_votes(moment, client))

    async def _with_client(self, work):
        with self._endpoint.blocking_client(self._admin, patience_s=60) as client:
            return await asyncio.to_thread(work, client)

    async def live(self, until_s):
        """Do the sessions and bills, and the slots before the first noon."""

        def is_needed(event):
            return event.duty is not Duty.SLOT or NOON_S - 7_200 <= event.at_s <= NOON_S

        await run(self.market, until_s=until_s, only=is_needed)

    async def book(self, function, kind):
        ref = SlotRef(market_id="town", slot_start_s=NOON_S)
        return await self.market.utility.evaluate(f"auction:{function}", ref, kind)


@asynccontextmanager
async def members_of(town, now_s):
    clock = ReplayClock(now_s)
    with closing(town.records()) as records:
        async with running_ledger(town, clock, asks_directly=True) as endpoint:
            market = Market(town, records, endpoint, clock, SilentHouses())
            try:
                yield Members(market, endpoint)
            finally:
                await market.close()


@asynccontextmanager
async def market_of(path, kind="sharing", *, is_running=True):
    """Yield the members of a market in which Ann has always drawn energy, and Bob has fed it in."""
    settings = make_town(path, [replace(home, agent_orders=True) for home in HOMES]).path / SETTINGS
    settings.write_text(with_kind(settings.read_text(), kind))
    quality = [int(Quality.MEASURED)] * 24
    day = {name: Reading(net_wh=[wh] * 24, quality=quality) for name, wh in (("ann", 500), ("bob", -800))}
    async with members_of(Town(path), start_s(OPENS) + 7_200) as members:
        for back in range(1, 8):
            members.market.records.put_readings(
                start_s(OPENS - timedelta(days=back)), day, source=Source.METER
            )
        write_readings(members.market.town.inbox / "first.csv")
        if is_running:
            await prepare(members.market)
        yield members


BILLED_S = start_s(FIRST) + DAY_S + 13 * 3_600


@pytest.mark.parametrize("is_running", [False, True])
@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize(("name", "value"), ADAPTED)
async def test_the_market_adapts(tmp_path, name, value, kind, is_running):
    async with market_of(tmp_path, kind, is_running=is_running) as members:
        market = members.market
        await members.vote(market={name: value})
        await members.live(BILLED_S)
        assert failing_duties(market.town, market.records) == []
        assert (await bill_of(market, "ann")).amount_nano != 0
        assert not market.lacks_days
        assert await market.period(FIRST + timedelta(days=2)) is not None
        assert (await members.check()).state is State.OK
        if kind == "peer-to-peer":
            assert (await members.book("read_slot", Slot)).volume_wh > 0


@pytest.mark.parametrize("is_running", [False, True])
@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize(("name", "value"), sorted(STOPPING))
async def test_voters_are_warned_and_a_check_names_their_vote(tmp_path, name, value, kind, is_running):
    async with market_of(tmp_path, kind, is_running=is_running) as members:
        market = members.market
        warnings = await members.vote(market={name: value})
        await members.vote(market={"hold_s": 4 * DAY_S})
        check = await members.check()
        await members.live(BILLED_S)
        assert any(f"market.{name}: " in each for each in warnings)
        assert check.state is State.FAILING
        assert f"market.{name} is {value} since the vote on proposal 1:" in check.sentence
        if is_running or name == "gate_closure_s":
            assert (await bill_of(market, "ann")).amount_nano != 0

        await members.vote(market={name: getattr(MarketRules(), name)})
        await prepare(market)
        assert (await members.check()).state is State.OK
        assert await market.period(FIRST + timedelta(days=8)) is not None
        assert (await find_books(market)).gate_closure_s == 300


async def test_days_that_were_opened_without_order_books_get_them_later(tmp_path):
    async with market_of(tmp_path, is_running=False) as members:
        await members.vote(market={"gate_closure_s": 7_200})
        await prepare(members.market)
        assert await find_books(members.market) is None
        await members.vote(market={"gate_closure_s": 1_000})
        await prepare(members.market)
        assert (await members.book("read_tariff", Tariff)).day_start_s == start_s(FIRST)
    other_process = Town(tmp_path)
    follow_book_gate(other_process)
    assert other_process.settings.trading.gate_closure_minutes == 17


HARMLESS = {
    ("depth", 10),
    ("witnesses", 1),
    ("witnesses", 100),
    ("needed", 1),
    ("grace_s", 30 * DAY_S),
    ("trees_per_meter", 1),
    ("trees_per_meter", 1_000),
    ("trees", 100_000),
}


@pytest.mark.parametrize(("name", "value"), ends(ExistenceRules))
async def test_rules_of_existence_that_stop_private_trades_are_named(tmp_path, name, value):
    fitting = {("witnesses", 1): {"needed": 1}, ("needed", 100): {"witnesses": 100}}.get((name, value), {})
    async with market_of(tmp_path, is_running=False) as members:
        warnings = await members.vote(existence={name: value} | fitting)
        assert (await members.check()).state is State.OK, "without certified meters"
        meters = [
            CertifiedMeter(lfdi=f"{n:040}", meter=f"AT{n}", serial=str(n), manufacturer="acme", enrolled_s=1)
            for n in range(5)
        ]
        members.market.records.put_meters((meter, []) for meter in meters)
        check = await members.check()
    is_named = f"existence.{name} is {value} since the vote on proposal 1" in check.sentence
    assert bool(warnings) == is_named == ((name, value) not in HARMLESS)


@pytest.mark.parametrize(("name", "value"), [*ADAPTED, ("gate_closure_s", 7 * DAY_S)])
async def test_a_market_that_bills_on_demand_adapts(town, name, value):
    town.add_homes([ANN, BOB], now_s=start_s(APRIL))
    async with members_of(town, start_s(date(2024, 4, 20))) as members:
        await members.vote(market={name: value})
        hand_in(members.market, JANUARY)
        await answer_request(members.market)
        assert (await bill_of(members.market, "ann", JANUARY)).amount_nano > 0
        assert (await members.check()).state is State.OK
