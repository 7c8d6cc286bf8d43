"""Whatever members send, contracts answer or refuse: no call, and no timer that it leaves, may meet a bug."""

import re
from functools import cache

import pytest
from hypothesis import strategies as st
from msgspec.structs import replace

from chaincode.accounts.records import Party, Transfer
from chaincode.api import Caller, Int64Array
from chaincode.api.contract import Function, Kind
from chaincode.api.execution import Outcome, Status, execute
from chaincode.api.state import Overlay
from chaincode.auction.messages import Connect, OpenMarket, PlaceOrder, RequestEnergy, SetTariff
from chaincode.auction.records import OrderTerms, Sealing, Side
from chaincode.escrow.agreements import Deploy
from chaincode.escrow.records import HoldNode, OpenSeries
from chaincode.genesis import GenesisAccount, GenesisState, Organisation, write_genesis
from chaincode.governance.messages import Propose, SetParameters
from chaincode.governance.records import MarketRules
from chaincode.installed import CONTRACTS
from chaincode.metering.records import OpenPeriod
from chaincode.registry.records import Home
from chaincode.services.messages import Announce, FixBaselines, OpenProgramme, OptIn
from chaincode.testing import MemoryLedger, caller
from chaincode.transactive.messages import Join, OpenSession
from chaincode.transactive.terms import Terms
from identity.certificates import Authority
from tests.chaincode.escrow.world import key
from tests.chaincode.foreign_calls import LONGEST, Writer, at_limits, explore
from tests.chaincode.services.world import RESERVE
from tests.identity.existence.samples import witness_key

START_S = 1_700_042_400
SLOT_S = START_S + 7_200
HOMES = [caller("hills.ann", "home"), caller("hills.bob", "home"), caller(f"{LONGEST}.{LONGEST}", "home")]
UTILITY, REGISTRAR = caller("hills.grid", "utility"), caller("hills.desk", "registrar")
ADMIN, COORDINATOR = caller("hills.admin", "consortium-admin"), caller("hills.lead", "coordinator")
MEMBERS = [*HOMES, UTILITY, REGISTRAR, ADMIN, COORDINATOR, caller("hills.audit", "auditor")]

FUNCTIONS = {
    f"{contract.name}:{name}": function
    for contract in CONTRACTS.values()
    for name, function in contract.functions.items()
    if function.kind is not Kind.TIMER
}
MOST_REFUSAL_BYTES = 2_000
"""A refusal stands in every node's records, and travels in a call's trailers."""


@cache
def _village_state() -> dict[str, dict[str, bytes]]:
    """Return the state of a ledger with homes that trade, so that calls find something there."""
    it = MemoryLedger(CONTRACTS.values(), time_s=START_S)
    authority = Authority.create("hills CA", organisation="hills", not_before_s=START_S - 86_400)
    overlay = Overlay(it.committed)
    genesis = GenesisState(
        organisations=[Organisation(organisation="hills", ca_certificate=authority.certificate)],
        accounts=[GenesisAccount(party_id=who.party_id, free_nano=10**15) for who in (*HOMES, UTILITY)],
    )
    write_genesis(overlay, genesis)
    it.committed.apply(overlay.changes)
    price, day_start_s = Int64Array([200_000]), START_S // 86_400 * 86_400
    sealing = Sealing(reveal_s=60, forfeit_nano=10)
    for market, seals in (("market", None), ("sealed", sealing)):
        it.submit(
            UTILITY, "auction:open_market", OpenMarket(market_id=market, gate_closure_s=60, sealing=seals)
        )
        tariff = SetTariff(
            market_id=market, day_start_s=day_start_s, grid_nano_per_wh=price, feed_in_nano_per_wh=price
        )
        it.submit(UTILITY, "auction:set_tariff", tariff)
    for home in HOMES:
        registrar = caller(f"{home.organisation}.desk", "registrar")
        it.submit(registrar, "registry:register_home", Home(party_id=home.party_id, limit_wh=10_000))
        it.submit(UTILITY, "auction:connect", Connect(market_id="market", party_id=home.party_id))
    order = OrderTerms(side=Side.BUY, energy_wh=500, price_nano_per_wh=200_000)
    it.submit(
        HOMES[0], "auction:place_order", PlaceOrder(market_id="market", slot_start_s=SLOT_S, terms=order)
    )
    need = RequestEnergy(market_id="market", start_s=SLOT_S, duration_s=3_600, need_wh=500, offers_s=600)
    it.submit(HOMES[1], "auction:request_energy", need)
    period = OpenPeriod(
        slot_start_s=SLOT_S,
        slots=2,
        shortfall_nano_per_wh=price,
        surplus_nano_per_wh=price,
        wait_s=60,
        correct_s=600,
    )
    it.submit(UTILITY, "metering:open_period", period)
    terms = Terms(
        slot_start_s=SLOT_S,
        slots=1,
        rho_nano=10**8,
        primal_tolerance_nano_kwh=10**9,
        dual_tolerance_nano_per_kwh=10**9,
        max_iterations=9,
        join_s=60,
        round_s=30,
        confirm_s=45,
        price_cap_nano_per_wh=10**6,
        repair_limit_wh=1_000,
    )
    it.submit(
        COORDINATOR,
        "transactive:open_session",
        OpenSession(session_id="session", homes=[each.party_id for each in HOMES[:2]], terms=terms),
    )
    it.submit(HOMES[0], "transactive:join", Join(session_id="session"))
    it.submit(ADMIN, "governance:propose", Propose(action=SetParameters(market=MarketRules())))
    it.submit(REGISTRAR, "existence:open_epoch")
    node = HoldNode(organisation="hills", public_key=key("node").spki, address="localhost:7000")
    it.submit(ADMIN, "escrow:register_hold_node", node)
    it.submit(HOMES[0], "escrow:open_term")
    series = OpenSeries(amount_nano=1, blind_key=witness_key().blind_key)
    it.submit(caller("hills.bank", "settlement-agent"), "escrow:open_series", series)
    sale = Deploy(energy_wh=500, amount_nano=1_000, expires_at_s=SLOT_S)
    it.submit(HOMES[0], "escrow:deploy", sale)
    _serve_the_grid(it)
    return {name: dict(values) for name, values in it.committed.values.items()}


def _serve_the_grid(it: MemoryLedger) -> None:
    """Announce an event of reserve to two homes."""
    grid = caller("hills.grid-operator", "grid-operator")
    it.submit(grid, "accounts:open", Party(party_id=grid.party_id))
    it.submit(HOMES[0], "accounts:transfer", Transfer(payee=grid.party_id, amount_nano=10**12))
    reserve = replace(RESERVE, notice_s=3_660, gate_s=3_600)
    it.submit(grid, "services:open_programme", OpenProgramme(programme_id="reserve", terms=reserve))
    for home in HOMES[:2]:
        it.submit(home, "services:opt_in", OptIn(programme_id="reserve", power_w=2_000))
    it.submit(UTILITY, "services:fix_baselines", FixBaselines(digest="0" * 64))
    it.submit(grid, "services:announce", Announce(programme_id="reserve", start_s=SLOT_S, duration_s=7_200))


@cache
def writer() -> Writer:
    """Return what writes arguments with which calls find something in the village."""
    parts = {part for key in _village_state()["auction"] for part in key.split("/")}
    places = [*sorted(part for part in parts if re.fullmatch(r"\d{10}\.\d{6}", part)), "0000000021.000000"]
    return Writer(
        {
            "market_id": ["market", "sealed"],
            "session_id": ["session"],
            "programme_id": ["reserve"],
            "organisation": ["hills", LONGEST],
            "party_id": [each.party_id for each in (*HOMES, UTILITY)],
            "homes": [[each.party_id for each in HOMES[:2]]],
            "payee": [each.party_id for each in HOMES],
            "slot_start_s": [SLOT_S, SLOT_S + 3_600],
            "start_s": [SLOT_S, SLOT_S + 600],
            "order_id": places,
            "request_id": places,
            "offer_id": places,
            "iteration": [1, 2],
            "proposal": [1],
            "number": [1, 2],
            "epoch": [1],
            "term": [1],
            "agreement_id": [
                each[10:] for each in _village_state()["escrow"] if each.startswith("agreement/")
            ],
            "expires_at_s": [SLOT_S],
        }
    )


def village() -> MemoryLedger:
    it = MemoryLedger(CONTRACTS.values(), time_s=START_S)
    it.committed.apply(_village_state())
    it.height = 20
    return it


def call(it: MemoryLedger, who: Caller, name: str, arguments: bytes) -> Outcome:
    """Run one call as a node does, in a block of its own or as a query."""
    if FUNCTIONS[name].kind is Kind.QUERY:
        ctx = it._context(who, Overlay(it.committed), read_only=True)
        return execute(it.contracts, ctx, name, arguments, kind=Kind.QUERY)
    overlay = it._next_block()
    outcome = execute(it.contracts, it._context(who, overlay), name, arguments, kind=Kind.TRANSACTION)
    it._commit(overlay)
    return outcome


def callers(function: Function) -> st.SearchStrategy[Caller]:
    fitting = [who for who in MEMBERS if not function.roles or who.role in function.roles]
    return st.sampled_from([*fitting, *(caller(f"hills.{role}", role) for role in function.roles)])


def judge(outcome: Outcome, what: object) -> None:
    assert outcome.status is not Status.INTERNAL, f"{what}: {outcome.log}"
    if outcome.status is Status.REFUSED:
        assert len(outcome.data) <= MOST_REFUSAL_BYTES, what


def check_calls(data: st.DataObject) -> None:
    it = village()
    for _ in range(data.draw(st.integers(1, 15))):
        name = data.draw(st.sampled_from(sorted(FUNCTIONS)))
        who, arguments = data.draw(callers(FUNCTIONS[name])), data.draw(writer().arguments(FUNCTIONS[name]))
        judge(call(it, who, name, arguments), (name, who, arguments[:2_000]))
        it.advance_to(it.time_s + data.draw(st.sampled_from([0, 0, 0, 1, 60, 3_600, 86_400])))
    for outcome in it.timer_outcomes:
        judge(outcome, "a timer")


@pytest.mark.long
def test_no_random_call_causes_an_internal_error():
    explore(check_calls)


@pytest.mark.long
@pytest.mark.parametrize("name", sorted(name for name, each in FUNCTIONS.items() if each.argument))
def test_no_integer_at_its_limit_causes_an_internal_error(name):
    """A random call rarely has one extreme number among arguments that are otherwise right."""
    function = FUNCTIONS[name]

    def check(data):
        who, usual = data.draw(callers(function)), data.draw(writer().arguments(function))
        for arguments in at_limits(function, usual):
            it = village()
            outcome = call(it, who, name, arguments)
            judge(outcome, (name, who, arguments[:2_000]))
            if outcome.status is Status.OK and function.kind is Kind.TRANSACTION:
                it.advance_to(it.time_s + 86_400)
            for outcome in it.timer_outcomes:
                judge(outcome, ("a timer after", name, arguments[:2_000]))

    explore(check, examples=40)
