"""What release 4b3a78b has dropped is recovered from its blocks, and answered as before."""

import asyncio
import json
import shutil
import subprocess
import sys
import threading
from contextlib import closing, contextmanager
from pathlib import Path

import pytest

from chaincode.api.records import decode
from identity.credentials import load_roots
from identity.tls import TlsFolder
from market.billing.bills.proof import BillProof, check_proof
from market.endpoint import Endpoint
from market.office.documents.bill_proofs import prove_bills
from market.service.duties.archive import copy_again
from market.storage.folder import Town
from network import failpoints
from network.application import backfill
from network.block_records import read_record
from network.client import Client, Refused
from network.gateway import GatewayThread
from network.replay import LedgerRejected
from network.solo.sequencer import SoloEngine
from network.solo.verify import verify_ledger
from network.state.dropped import Kept, kept_now, read_kept, write_kept
from network.state.store import DROPPED
from tests.market.service.duties.support import lose_copies
from tests.network.community import as_pruned_node
from tests.network.waiting import TIMEOUT_S
from tests.releases.shell import run, unpack

pytestmark = pytest.mark.long

CODES = {"auction": "SLOT_DROPPED", "transactive": "SESSION_DROPPED", "metering": "ARCHIVED"}


@pytest.fixture(scope="module")
def stored(tmp_path_factory):
    folder = unpack("4b3a78b/stored.tar.xz", tmp_path_factory.mktemp("stored"), "dropped") / "dropped"
    tls = folder / "town/ledger/tls"
    run(f"identity renew-tls {tls} --authority {tls}")
    return folder


@pytest.fixture(scope="module")
def answers(stored):
    return json.loads((stored / "answers.json").read_text())


@pytest.fixture(scope="module")
def recovered(stored, tmp_path_factory):
    """Return a copy of the town whose ledger has recovered its dropped records."""
    town = copy_of(stored / "town", tmp_path_factory.mktemp("recovered"))
    with serving(town) as (engine, _):
        engine.backfill.join()
    return town


def copy_of(path, folder):
    return Town(shutil.copytree(path, folder / "town"))


@contextmanager
def serving(town):
    """Run a town's ledger at the time of its last block, so that nothing more is dropped."""
    ledger = town.ledger()
    with ledger.read_store() as store, store.snapshot() as view:
        now_s = read_record(view, view.count("blocks")).time_s + 2
    with (
        SoloEngine(ledger, clock=lambda: now_s * 10**9, heartbeat_s=3_600) as engine,
        GatewayThread(engine, tls=TlsFolder(ledger.tls_path)) as gateway,
    ):
        yield engine, Endpoint([gateway.address], load_roots(ledger.tls_path / "tls-ca.pem"), lambda: now_s)


def client_of(town, *endpoints, member="auditor"):
    return Client(
        [address for each in endpoints for address in each.addresses],
        ca_certificate=endpoints[0].ca_certificate,
        identity=town.member(member),
        clock=endpoints[0].clock,
        patience_s=TIMEOUT_S,
    )


def asked_again(client, answers):
    return [
        [function, argument, client.evaluate(function, argument, dict)] for function, argument, _ in answers
    ]


def refusal_of(client, function, argument):
    with pytest.raises(Refused) as refusal:
        client.evaluate(function, argument, dict)
    return refusal.value


@contextmanager
def held_at(point, count=1):
    """Hold the backfill at its `count`-th visit of a point; yield a wait for that, and a release."""
    reached, released, seen = threading.Event(), threading.Event(), []

    def hold(name):
        if name == point and (seen.append(name) or len(seen) == count):
            reached.set()
            released.wait(TIMEOUT_S)

    failpoints.listen(hold)
    try:
        yield lambda: reached.wait(TIMEOUT_S), released.set
    finally:
        released.set()
        failpoints.listen(None)


def test_the_ledger_gives_the_answers_that_it_gave_before_and_verifies(recovered, stored, answers, tmp_path):
    with serving(recovered) as (engine, endpoint), client_of(recovered, endpoint) as client:
        assert not engine.backfill.status
        assert asked_again(client, answers) == answers
    assert not (recovered.ledger().data_path / backfill.FOLDER).exists()
    checkpoint = shutil.copytree(stored / "checked", tmp_path / "checked")
    assert verify_ledger(recovered.ledger(), checkpoint=checkpoint).not_compared == ()


def test_the_town_makes_a_new_proof_of_archived_days_also_after_it_has_lost_its_copies(
    recovered, stored, tmp_path
):
    town = copy_of(recovered.path, tmp_path)
    with serving(town) as (_, endpoint), closing(town.records()) as records:
        roots = records.archived_roots()
        lose_copies(records)

        async def copy():
            async with endpoint.client(town.member("utility")) as utility:
                return await copy_again(town, records, utility)

        assert asyncio.run(copy()) == []
        assert records.archived_roots() == roots
        proof = prove_bills(
            town, endpoint, records.statements(0, 2**40, home="home0002"), patience_s=TIMEOUT_S
        )
    earlier = decode((stored / "proof.json").read_bytes(), BillProof)
    assert proof.archived == earlier.archived != []
    assert check_proof(proof, town.ledger().genesis().hash).wrong == []


async def test_a_pruned_node_says_where_to_ask_and_both_clients_ask_there(recovered, answers, tmp_path):
    town, every = copy_of(recovered.path, tmp_path), ("transactive:list_sessions", {})
    with as_pruned_node(), serving(town) as (_, pruned), client_of(town, pruned) as alone:
        for function, argument, _ in answers:
            refusal = refusal_of(alone, function, argument)
            assert refusal.code == CODES[function.partition(":")[0]]
            assert "ask the gateway of an archive node" in refusal.sentence
        few = alone.evaluate(*every, dict)["items"]
        with as_pruned_node(keeps_dropped=True), serving(recovered) as (_, archive):
            with client_of(town, pruned, pruned, archive) as client:
                assert asked_again(client, answers) == answers
                assert len(client.evaluate(*every, dict)["items"]) > len(few)
                assert client._route.current == 0
            both = Endpoint([*pruned.addresses, *archive.addresses], pruned.ca_certificate, pruned.clock)
            async with both.client(town.member("auditor")) as client:
                for function, argument, answer in answers:
                    assert await client.evaluate(function, argument, dict) == answer
            with client_of(town, pruned, archive, member="home0003") as neighbour:
                function, argument, _ = next(each for each in answers if each[0] == "auction:read_order")
                assert refusal_of(neighbour, function, argument).code == "FORBIDDEN"
    with town.ledger().read_store() as store, store.snapshot() as view:
        assert view.count(DROPPED) == 0


def test_while_it_recovers_the_ledger_makes_blocks_and_has_callers_wait_or_tells_its_progress(
    stored, answers, tmp_path, monkeypatch
):
    town, (function, argument, _) = copy_of(stored / "town", tmp_path), answers[0]
    monkeypatch.setattr(backfill, "HURRY_S", 10 * TIMEOUT_S)
    with held_at("block executed again", 5) as (reached, release), serving(town) as (engine, endpoint):
        assert reached()
        with client_of(town, endpoint) as client:
            height = client.describe().height + 1
            assert len(list(client.blocks(height, to_height=height))) == 1
            with monkeypatch.context() as later:
                later.setattr(engine.backfill, "_hurry_until_s", 0)
                refusal = refusal_of(client, function, argument)
            assert refusal.code == "SLOT_DROPPED"
            assert "at block 5 of" in refusal.sentence
            failed = client._failed
            client._failed = lambda *call: (release(), failed(*call))[1]  # only once it was told to wait
            assert asked_again(client, answers) == answers


KILLED = """
import os, sys
from pathlib import Path
from network import failpoints
from network.solo.folder import LedgerFolder
from network.solo.sequencer import SoloEngine

failpoints.listen(lambda name: name == "dropped records copied" and os.kill(os.getpid(), 9))
engine = SoloEngine(LedgerFolder(Path(sys.argv[1])))
engine.backfill.start()
engine.backfill.join()
"""


def test_a_recovery_that_is_killed_goes_on_where_it_was(stored, answers, tmp_path):
    town, points = copy_of(stored / "town", tmp_path), []
    root = Path(__file__).parents[2]
    assert (
        subprocess.run([sys.executable, "-c", KILLED, town.ledger().path], check=False, cwd=root).returncode
        == -9
    )
    with town.ledger().read_store() as store, store.snapshot() as view:
        assert view.count(DROPPED) > 0
        assert read_kept(view) is None
    failpoints.listen(points.append)
    try:
        with serving(town) as (engine, endpoint), client_of(town, endpoint) as client:
            engine.backfill.join()
            assert asked_again(client, answers) == answers
    finally:
        failpoints.listen(None)
    assert "block executed again" not in points


def test_records_are_recovered_again_after_4b3a78b_has_run_even_if_the_second_store_is_damaged(
    recovered, answers, tmp_path
):
    town = copy_of(recovered.path, tmp_path)
    with town.ledger().open_store() as store, store.batch() as batch:
        batch.clear(DROPPED)
        write_kept(batch, Kept(kept_now(batch).height - 1, is_whole=True))
    (second := town.ledger().data_path / backfill.FOLDER).mkdir()
    (second / "data.mdb").write_bytes(b"no store" * 2_000)
    with serving(town) as (engine, endpoint), client_of(town, endpoint) as client:
        engine.backfill.join()
        assert asked_again(client, answers) == answers


@pytest.mark.parametrize("what", ["is missing", "was altered"])
def test_verification_names_a_dropped_record_that_differs(recovered, stored, tmp_path, what):
    ledger = copy_of(recovered.path, tmp_path).ledger()
    with ledger.open_store() as store, store.batch() as batch:
        key, row = batch.last(DROPPED)
        batch.delete(DROPPED, key) if what == "is missing" else batch.put(DROPPED, key, row[:-1])
    with pytest.raises(LedgerRejected, match=f"table dropped: .* {what}"):
        verify_ledger(ledger, checkpoint=shutil.copytree(stored / "checked", tmp_path / "checked"))
