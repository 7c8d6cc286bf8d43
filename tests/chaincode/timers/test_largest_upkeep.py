"""The other built-in timers at the limits of the manual, or with more work than one block takes."""

import pytest
from msgspec.structs import replace

from chaincode.api.execution import TIMERS_PER_BLOCK
from chaincode.api.records import encode
from chaincode.escrow.agreements import Agreement, Deploy
from chaincode.escrow.hold_nodes import KEEP_S
from chaincode.escrow.offers import MAX_OFFERS, Offer
from chaincode.escrow.purses import PRUNED_AT_ONCE
from chaincode.existence import keys as existence_keys
from chaincode.existence.records import MAX_WITNESSES, Place, Roll, Witness
from chaincode.governance.messages import AddValidator
from chaincode.governance.proposals import MAX_OPEN, MAX_WITHDRAWN
from chaincode.governance.seats import MAX_SEATS
from chaincode.metering.joint_records import MAX_MEMBERS
from chaincode.registry.records import Home
from chaincode.testing import caller
from chaincode.transactive.circle_records import MAX_CIRCLE_AGENTS, OpenCircles
from chaincode.transactive.grid_records import MAX_GROUPS
from chaincode.transactive.masked_records import MAX_AGENTS, MAX_MASKED_HOMES, MAX_PAGES, JoinMasked
from chaincode.transactive.terms import MAX_HOMES
from tests.calculations.joint_by_hand import Tariff
from tests.chaincode.escrow import world as escrow
from tests.chaincode.existence import world as existence
from tests.chaincode.governance.world import Consortium, key, seat
from tests.chaincode.metering.valley import EXCHANGE, Valley, charter_of
from tests.chaincode.metering.world import DELIVERY_S
from tests.chaincode.plugins.samples import ANN, account_of, ledger_with, plugin
from tests.chaincode.timers.support import failures, kinds_of_records, run_until
from tests.chaincode.transactive.community import COORDINATOR, DAY, REGISTRAR, terms
from tests.chaincode.transactive.feeder import Feeder
from wattloom import DAY_S

pytestmark = pytest.mark.long


@pytest.mark.parametrize(
    ("opening", "joining", "agents"),
    [("open_masked", "join_masked", MAX_AGENTS), ("open_circles", "join_circle", MAX_CIRCLE_AGENTS)],
)
def test_the_largest_masked_session_starts_and_ends_by_its_deadlines(opening, joining, agents):
    town = Feeder(agents=0, hosted=0)
    homes = [caller(f"north.h{number:05d}", "home") for number in range(MAX_MASKED_HOMES)]
    names = [home.party_id for home in homes]
    for name in names:
        town.submit(REGISTRAR, "registry:register_home", Home(party_id=name, limit_wh=10_000))
    day = {"slot_start_s": DELIVERY_S + DAY_S, "slot_s": 900, "slots": 100}
    period = town.open_period(**day)
    for number in range(MAX_GROUPS - 1):
        town.group(f"lane{number}", homes[number : MAX_MASKED_HOMES // 2 : MAX_GROUPS])
        town.limit(f"lane{number}", start_s=period.slot_start_s, end_s=period.end_s, import_w=10**6)
    for page in range(MAX_PAGES):
        invited = {"session_id": DAY, "page": page, "homes": names[page * MAX_HOMES : (page + 1) * MAX_HOMES]}
        town.submit(COORDINATOR, "transactive:invite_masked", invited)
    request = OpenCircles(
        session_id=DAY,
        homes=names[-MAX_HOMES:],
        agents=names[:agents],
        terms=terms(metered=True, **day),
        within_s=3_600,
        pages=MAX_PAGES,
    )
    town.submit(COORDINATOR, f"transactive:{opening}", request)
    for party in (COORDINATOR, *homes[1:agents]):
        joined = JoinMasked(session_id=DAY, public_key=party.party_id.encode().ljust(32))
        town.submit(party, f"transactive:{joining}", joined)
    run_until(town, town.masked().progress.deadline_s + 1)
    assert town.masked().progress.participants == MAX_MASKED_HOMES - 1
    for _ in range(10):
        run_until(town, town.time_s + 60)
    assert town.masked().progress.phase == "void"
    run_until(town, town.time_s + 2 * DAY_S)
    assert not kinds_of_records(town, "transactive") & {"session", "hosted", "circle_seat"}
    assert failures(town) == []


def test_the_largest_joint_community_matches_and_drops_a_day():
    names = [f"town{number:02d}" for number in range(MAX_MEMBERS)]
    valley = Valley(*names)
    valley.sign(charter_of(*names, slot_s=900))
    for name in names:
        valley.open_day(name, [Tariff(buy=300_000, sell=EXCHANGE, fee=0)] * 96, slot_s=900)
    valley.advance_to(DELIVERY_S + DAY_S)
    for number, name in enumerate(names):
        valley.bill(name, [[1_000 if number >> (slot % 5) & 1 else -1_000 for slot in range(96)]] * 3)
        valley.offer(name)
    run_until(valley, valley.time_s + 1)
    assert {len(valley.match(name).offer.partners) for name in names} == {MAX_MEMBERS - 1}
    run_until(valley, valley.time_s + 500 * DAY_S)
    assert not kinds_of_records(valley, "metering") & {"offer", "flow"}
    assert failures(valley) == []


@pytest.mark.parametrize("rules", [2, 3])
def test_more_agreements_than_a_block_has_timers_are_refunded(rules):
    world = escrow.World()
    newest_rules = world.rules_version
    world.rules_version = rules  # each of the two sets another timer
    deal = Deploy(energy_wh=1, amount_nano=1, expires_at_s=world.time_s + 60)
    for _ in range(TIMERS_PER_BLOCK + 1):
        agreement = world.call(escrow.ANN, "escrow:deploy", deal, Agreement)
        world.submit(escrow.ANN, "escrow:pay", {"agreement_id": agreement.agreement_id})
    world.rules_version = newest_rules
    assert account_of(world, escrow.ANN).locked_nano == TIMERS_PER_BLOCK + 1
    run_until(world, deal.expires_at_s + 1)
    assert account_of(world, escrow.ANN).locked_nano == 0
    assert failures(world) == []


def test_a_term_with_all_offers_of_a_purse_and_many_unsigned_orders_is_forgotten():
    world = escrow.World()
    opening = world.buy("sun")
    delivery = {"starts_at_s": world.time_s + 40, "ends_at_s": world.time_s + 100}
    for price in range(MAX_OFFERS):
        offer = Offer(purse=escrow.purse("sun"), term=1, energy_wh=1, price_nano_per_wh=price, **delivery)
        world.submit(escrow.ANN, "escrow:place_offer", escrow.placing("sun", offer, opening=opening))
    orders = PRUNED_AT_ONCE + 1
    money = {"party_id": "north.ann", "amount_nano": orders * escrow.UNIT}
    world.submit(caller("north.bank", "settlement-agent"), "accounts:mint", money)
    before_nano = world.balance("north.ann")
    for number in range(orders):
        world.submit(escrow.ANN, "escrow:order_purses", escrow.ordering(f"purse{number}")[0])
    run_until(world, world.term.ends_at_s + KEEP_S + 1)
    assert world.balance("north.ann") == before_nano
    assert not kinds_of_records(world, "escrow") & {"offer", "order", "purse"}
    assert failures(world) == []


def test_an_epoch_draws_the_most_witnesses_and_prunes_the_most_trees():
    """Witnesses and trees are copies of real ones, because so many keys would take minutes to make."""
    world = existence.World()
    first = world.running(bytes(32))
    state = world.contract_state()
    [tree] = (name for name in state if name.startswith("tree/"))
    rows = {f"{tree[:-64]}{number:064x}": state[tree] for number in range(100_000)}
    drawn = first.witnesses[0]
    for place in range(2 * MAX_WITNESSES):
        lfdi = f"{place:040d}"
        witness = Witness(lfdi=lfdi, organisation="south", blind_key=drawn.blind_key, place=place)
        rows[existence_keys.witness(lfdi)] = encode(witness)
        rows[existence_keys.place("south", place)] = encode(Place(lfdi=lfdi))
    rows[existence_keys.roll("south")] = encode(Roll(places=2 * MAX_WITNESSES))
    world.committed.apply({"existence": rows})
    world.rule(replace(existence.RULES, witnesses=MAX_WITNESSES, needed=MAX_WITNESSES))
    second = world.chosen()
    assert len(second.signers) == MAX_WITNESSES
    run_until(world, second.ends_at_s + DAY_S)
    assert "tree" not in kinds_of_records(world, "existence")
    assert failures(world) == []


def test_all_proposals_of_a_member_expire_and_the_last_free_seat_lapses():
    names = [f"town{number:02d}" for number in range(MAX_SEATS - 1)]
    consortium = Consortium(names, [seat(name) for name in names])
    action = AddValidator(organisation=names[0], node="last", public_key=key("last"))
    numbers = [consortium.propose(names[1], action) for _ in range(MAX_OPEN)]
    for _ in range(MAX_WITHDRAWN):
        consortium.withdraw(names[2], consortium.propose(names[2], action))
    consortium.agree(action)
    assert kinds_of_records(consortium, "governance") >= {"offer", "withdrawn"}
    run_until(consortium, consortium.time_s + 100 * DAY_S)
    assert {consortium.read(number).proposal.status for number in numbers} == {"expired"}
    assert not kinds_of_records(consortium, "governance") & {"offer", "withdrawn"}
    assert failures(consortium) == []


def test_a_block_full_of_deposits_expires(tmp_path):
    hold = "payments.hold(ctx, str(ctx.block.height), amount_nano=1, until_s=ctx.block_time_s + 60)"
    ledger = ledger_with(plugin(tmp_path, hold))
    for _ in range(TIMERS_PER_BLOCK):
        ledger.submit(ANN, "shop:run")
    assert account_of(ledger, ANN).locked_nano == TIMERS_PER_BLOCK
    run_until(ledger, ledger.time_s + 61)
    assert account_of(ledger, ANN).locked_nano == 0
    assert failures(ledger) == []
