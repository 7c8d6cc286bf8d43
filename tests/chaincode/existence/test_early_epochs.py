"""A ledger that has never had a tree gets its first epoch within minutes."""

from msgspec.structs import replace

from chaincode.api import Forbidden, InvalidArgument
from chaincode.existence.errors import EpochNotReady, TooFewWitnesses
from chaincode.existence.records import EarlyStart, Epoch
from chaincode.governance.records import ExistenceRules
from identity.existence.receipts import draw_seed, draw_witnesses
from tests.chaincode.existence.world import CHAIN, DESK, HOME, T0, World, enlistment, refused
from tests.identity.existence import samples

USUAL = ExistenceRules()


def open_early(world):
    return world.call(DESK, "existence:open_early_epoch", None, Epoch)


def begin(world, epoch):
    world.advance_to(epoch.answers_until_s)  # the draw and the choice of signers each take a block
    world.advance_to(epoch.starts_at_s)


def outlook(world):
    return world.evaluate(HOME, "existence:read_early_start", None, EarlyStart)


def test_an_early_epoch_differs_from_a_usual_one_only_in_its_times():
    early = open_early(World(rules=USUAL))
    times = {"requests_until_s": 180, "answers_until_s": 390, "starts_at_s": 600, "ends_at_s": 87_000}
    assert early == replace(World(rules=USUAL).open(), **{name: T0 + s for name, s in times.items()})


def test_an_early_epoch_keeps_times_that_the_members_have_made_shorter():
    assert open_early(World()) == World().open()


def test_its_witnesses_are_drawn_as_usual_among_all_that_have_enlisted_by_its_deadline():
    world = World(witnesses=3, rules=USUAL)
    opened = open_early(world)
    world.submit(HOME, "existence:enlist", enlistment(3))
    roll = world.roll()
    world.advance_to(opened.requests_until_s + 1)
    epoch = world.epoch()
    seed = draw_seed(CHAIN, epoch=1, block_hash=epoch.block_hash)
    places = draw_witnesses(seed, places={"north": 4}, number=USUAL.witnesses)
    assert [each.lfdi for each in epoch.witnesses] == [roll[place] for _, place in places]


def test_it_needs_a_registrar_and_as_many_witnesses_as_must_sign():
    world = World(witnesses=2, rules=USUAL)
    assert outlook(world) == EarlyStart(is_allowed=True, witnesses=2, needed=3)
    refused(world, DESK, "open_early_epoch", None, TooFewWitnesses)
    world.submit(HOME, "existence:enlist", enlistment(2))
    refused(world, HOME, "open_early_epoch", None, Forbidden)
    assert open_early(world).number == 1


def test_an_epoch_without_trees_is_replaced_twice_at_most_and_no_witness_key_serves_again():
    world = World(rules=USUAL)
    before = open_early(world)
    refused(world, DESK, "open_early_epoch", None, EpochNotReady)
    for number in (2, 3):
        begin(world, before)
        assert outlook(world).witnesses == 0
        refused(world, DESK, "open_early_epoch", None, TooFewWitnesses)
        world.refill()
        epoch = open_early(world)
        assert (epoch.number, epoch.starts_at_s) == (number, before.starts_at_s + 600)
        assert world.epoch(before.number).ends_at_s == epoch.starts_at_s
        before = epoch
    begin(world, before)
    assert not outlook(world).is_allowed
    refused(world, DESK, "open_early_epoch", None, InvalidArgument)


def test_no_epoch_is_early_once_a_tree_has_been_published():
    world = World()
    world.running(samples.tree().root)
    world.refill()
    refused(world, DESK, "open_early_epoch", None, InvalidArgument)
    begin(world, world.open())
    refused(world, DESK, "open_early_epoch", None, InvalidArgument)


def test_an_epoch_that_is_over_does_not_run_again():
    world = World(rules=USUAL)
    first = open_early(world)
    begin(world, first)
    world.advance_to(first.ends_at_s + 1)
    world.refill()
    open_early(world)
    assert world.epoch(1).ends_at_s == first.ends_at_s
