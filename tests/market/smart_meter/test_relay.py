"""What meters leave goes to the ledger under the relay's name; what is refused stays to be looked at."""

import json

import pytest

from chaincode.existence.records import Tally
from market.smart_meter import relay as relaying
from market.smart_meter.meter import Meter
from market.smart_meter.outbox import queue_receipt, queue_tree
from market.smart_meter.relay import Relay
from tests.chaincode.existence.world import RELAYER, World
from tests.market.smart_meter.fleet import ALWAYS, InMemory, answer, prepared
from tests.market.smart_meter.support import subject


@pytest.fixture
def client(ledger):
    return InMemory(ledger)


@pytest.fixture
def outbox(tmp_path):
    (tmp_path / "outbox").mkdir()
    return tmp_path / "outbox"


@pytest.fixture
def meters(tmp_path, ledger):
    """Two meters with two trees each, all of them signed and none published."""
    opened = ledger.open()
    found = [Meter(prepared(tmp_path / f"m-{number}", number)) for number in (0, 1)]
    for meter in found:
        meter.read(slot_start_s=0, slot_s=900, net_wh=[100])
    for meter in found:
        ledger.submit(RELAYER, "existence:request_trees", meter.ask(1, 2))
    ledger.advance_to(opened.requests_until_s + 1)
    for meter in found:
        answer(meter, ledger.epoch(), 2)
    ledger.advance_to(opened.answers_until_s + 1)
    yield found
    for meter in found:
        meter.close()


def left(outbox, meters, ledger):
    trees = [tree for meter in meters for tree in meter.signed_trees(ledger.epoch())]
    for tree in trees:
        queue_tree(outbox, 1, tree)
    return trees


def test_trees_of_all_meters_go_together_in_the_order_of_their_roots(outbox, meters, ledger, client):
    trees = left(outbox, meters, ledger)
    done = Relay(outbox, client).run()
    assert (done.trees, done.receipts, done.refused) == (4, 0, {})
    ((_, publication),) = client.calls
    assert [tree.root for tree in publication.trees] == sorted(tree.root for tree in trees)
    assert ledger.tally() == Tally(requested={"north": 4}, published=4)
    assert list(outbox.iterdir()) == []


def test_large_outboxes_go_in_several_batches(outbox, meters, ledger, client, monkeypatch):
    monkeypatch.setattr(relaying, "MAX_TREES_AT_ONCE", 3)
    left(outbox, meters, ledger)
    assert Relay(outbox, client).run().trees == 4
    assert [len(publication.trees) for _, publication in client.calls] == [3, 1]


def test_one_bad_tree_does_not_keep_the_others_out(outbox, meters, ledger, client):
    trees = left(outbox, meters, ledger)
    path = next(path for path in outbox.iterdir() if trees[0].root in path.read_text())
    said = json.loads(path.read_text())
    said["tree"]["signatures"][0] = trees[1].signatures[0].hex()[:342] + "=="
    path.write_text(json.dumps(said))
    done = Relay(outbox, client).run()
    assert done.trees == 3
    assert set(done.refused.values()) <= {"PROOF_REFUSED", "UNREADABLE"}
    assert [each.suffix for each in outbox.iterdir()] == [".refused"]


def test_what_the_ledger_has_already_is_done(outbox, meters, ledger, client):
    trees = left(outbox, meters, ledger)
    Relay(outbox, client).run()
    queue_tree(outbox, 1, trees[0])
    assert Relay(outbox, client).run() == (0, 0, 0, {})
    assert list(outbox.iterdir()) == []


def test_receipts_go_one_by_one_and_a_second_use_is_done_too(outbox, meters, ledger, client):
    left(outbox, meters, ledger)
    Relay(outbox, client).run()
    meter = meters[0]
    for root in meter.roots(1):
        meter.mark_published(root)
    ledger.advance_to(ledger.epoch().starts_at_s)
    for number in range(5):
        queue_receipt(
            outbox, meter.receipt(epoch=1, subject=subject(number), energy_wh=number, received=ALWAYS)
        )
    queue_receipt(outbox, meter.receipt(epoch=1, subject=subject(0), energy_wh=0, received=ALWAYS))
    done = Relay(outbox, client).run()
    assert (done.receipts, done.refused) == (5, {})
    assert list(outbox.iterdir()) == []


def test_receipts_wait_for_their_epoch_and_are_put_aside_after_it(outbox, meters, ledger, client):
    left(outbox, meters, ledger)
    Relay(outbox, client).run()
    meter, epoch = meters[0], ledger.epoch()
    for root in meter.roots(1):
        meter.mark_published(root)
    queue_receipt(outbox, meter.receipt(epoch=1, subject=subject(0), energy_wh=0, received=ALWAYS))
    assert Relay(outbox, client).run() == (0, 0, 1, {})
    ledger.advance_to(epoch.starts_at_s)
    assert Relay(outbox, client).run() == (0, 1, 0, {})
    late = queue_receipt(outbox, meter.receipt(epoch=1, subject=subject(1), energy_wh=1, received=ALWAYS))
    ledger.advance_to(epoch.ends_at_s + epoch.grace_s + 1)
    assert Relay(outbox, client).run() == (0, 0, 0, {late.name: "EPOCH_NOT_RUNNING"})


def test_files_that_are_malformed_are_put_aside(outbox, client):
    (outbox / "tree-1.json").write_text("{}")
    (outbox / "receipt-1.json").write_bytes(b"\xff")
    (outbox / "notes.txt").write_text("nothing of ours")
    done = Relay(outbox, client).run()
    assert done.refused == {"tree-1.json": "UNREADABLE", "receipt-1.json": "UNREADABLE"}
    assert {path.name for path in outbox.iterdir()} == {"tree-1.refused", "receipt-1.refused", "notes.txt"}


def test_names_of_files_say_nothing_of_meter_or_order(outbox, meters, ledger):
    left(outbox, meters, ledger)
    names = [path.name for path in outbox.iterdir()]
    assert all(meter.lfdi not in name for meter in meters for name in names)
    assert len({len(name) for name in names}) == 1
    assert all(path.stat().st_mode & 0o077 == 0 for path in outbox.iterdir())


@pytest.fixture
def ledger():
    return World()
