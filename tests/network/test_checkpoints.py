"""A verification that goes on from a checkpoint, on a solo ledger; a network's is in `test_audit.py`."""

import dataclasses
import json
import shutil
from itertools import count
from pathlib import Path

import pytest

from network import replay
from network.block_records import BLOCKS, TABLES, TRANSACTIONS, height_key
from network.checkpoints import CheckpointFolder, CheckpointUnusable
from network.replay import LedgerRejected
from network.solo.folder import LedgerFolder
from network.solo.sequencer import SoloEngine
from network.solo.verify import verify_ledger
from network.state.store import BUCKETS, META, STATE, UNDO, Store
from tests.network.application.trials import WITH_TRIALS, Note
from tests.network.community import Community, submit
from tests.network.solo.day import make_day
from tests.releases.shell import RELEASES, ask, attempt, unpack
from wattloom.formats import FormatRefused


def verify(name, **options):
    return verify_ledger(LedgerFolder(Path(name)), rules=WITH_TRIALS, checkpoint=Path("checked"), **options)


@pytest.fixture(scope="module")
def made(tmp_path_factory):
    """A ledger in the morning with its checkpoint, and two different evenings of it."""
    path, community = tmp_path_factory.mktemp("made"), Community()
    morning = make_day(path / "morning", community)
    least_height = 0
    for name in ("evening", "fork"):
        with SoloEngine(
            LedgerFolder(shutil.copytree(morning.path, path / name)), rules=WITH_TRIALS
        ) as engine:
            for number in count(1):
                submit(engine, community.sign("bob", "trials:write", Note(name=f"{name} {number}")))
                if number >= 2 and engine.latest()[0] > least_height:  # the fork is the longer one
                    break
        least_height = engine.latest()[0]
    return path, verify_ledger(morning, rules=WITH_TRIALS, checkpoint=path / "checked").height


@pytest.fixture
def morning(made, tmp_path, monkeypatch):
    """The checkpoint's height, in a copy of the folders."""
    monkeypatch.chdir(shutil.copytree(made[0], tmp_path / "copy"))
    return made[1]


def alter(name, table, choose):
    with Store(Path(name, "data"), tables=TABLES, durable=False) as store, store.batch() as batch:
        key, value = choose(batch.items(table))
        batch.put(table, key, value[:-1] + bytes([value[-1] ^ 1]))


def interrupt(monkeypatch, name, height):
    def progress(done, _):
        if done == height:
            raise KeyboardInterrupt

    monkeypatch.setattr(replay, "SAVE_EVERY_S", 0)
    monkeypatch.setattr(replay, "WORK_PER_SAVE", 0)
    with pytest.raises(KeyboardInterrupt):
        verify(name, progress=progress)


def test_only_new_blocks_are_executed_and_the_result_is_that_of_the_whole_chain(morning):
    executed = []
    found = verify("evening", progress=lambda done, _: executed.append(done))
    whole = verify_ledger(LedgerFolder(Path("evening")), rules=WITH_TRIALS)
    assert executed == list(range(morning + 1, whole.height + 1)) != []
    assert found.checked_before == morning
    assert dataclasses.replace(found, checked_before=0, checked_by="") == whole
    assert verify("evening").checked_before == whole.height


@pytest.mark.parametrize(("other", "words"), [("fork", "history was changed"), ("morning", "rolled back")])
def test_another_history_is_rejected_though_it_is_well_signed(morning, other, words):
    height = verify("evening").height
    with pytest.raises(LedgerRejected, match=words) as rejection:
        verify(other)
    assert rejection.value.height == height
    assert verify("evening").checked_before == height


def test_another_genesis_is_rejected(morning):
    Community().create_ledger(Path("other"))
    with SoloEngine(LedgerFolder(Path("other")), rules=WITH_TRIALS):
        pass
    with pytest.raises(LedgerRejected, match="is of another ledger"):
        verify("other")


@pytest.mark.parametrize("table", [BLOCKS, TRANSACTIONS, UNDO, STATE, BUCKETS, META])
def test_an_altered_row_of_the_state_or_of_a_new_height_is_found_every_time(morning, table):
    alter("evening", table, lambda rows: max(rows, key=lambda row: row[table == TRANSACTIONS]))
    for _ in range(2):
        with pytest.raises(LedgerRejected):
            verify("evening")


def test_an_old_block_is_not_read_again(morning):
    alter("evening", BLOCKS, lambda rows: next(row for row in rows if row[0] == height_key(2)))
    assert verify("evening").checked_before == morning


def test_a_run_that_was_cut_short_goes_on_and_still_compares_the_rows_that_it_had_passed(
    morning, monkeypatch
):
    Path("checked/checkpoint").unlink()
    interrupt(monkeypatch, "evening", morning)
    Path("checked/checkpoint.new").write_bytes(b"half")
    Path("checked/checkpoint.scratch").mkdir()
    Path("checked/checkpoint.scratch/data.mdb").write_bytes(b"of a killed run")
    alter("fork", TRANSACTIONS, lambda rows: min(rows, key=lambda row: row[1]))
    monkeypatch.setattr(replay, "SAVE_EVERY_S", 3_600)
    with pytest.raises(LedgerRejected, match="table transactions"):
        verify("fork")
    assert verify("evening").checked_before == morning


def test_a_damaged_checkpoint_is_refused_and_stays(morning):
    file = Path("checked/checkpoint")
    whole = file.read_bytes()
    flips = [whole[:at] + bytes([whole[at] ^ 4]) + whole[at + 1 :] for at in range(20, len(whole), 997)]
    for damaged in (b"", whole[:40], whole[:-1], whole + b"\0", *flips):
        file.write_bytes(damaged)
        with pytest.raises(CheckpointUnusable, match="is damaged"):
            verify("evening")
        assert file.read_bytes() == damaged


def test_another_release_goes_on_unless_the_format_is_newer(morning, monkeypatch):
    with monkeypatch.context() as earlier:
        earlier.setattr(replay, "version", lambda _: "0.0.1")
        verify("morning")
    assert verify("evening").checked_by == "0.0.1"
    Path("checked/checkpoint").write_text(json.dumps({"format": 99}))
    with pytest.raises(FormatRefused, match="has format 99"):
        verify("evening")


def test_two_runs_do_not_share_a_folder(morning):
    with CheckpointFolder(Path("checked")).held(), pytest.raises(CheckpointUnusable, match="another verif"):
        verify("evening")


@pytest.mark.parametrize(("named", "words"), [("morning", "no part of a"), ("morning/FORMAT", "cannot keep")])
def test_what_is_no_folder_for_a_checkpoint_is_left_alone(morning, named, words):
    before = sorted(Path("morning").iterdir())
    refused = attempt(f"ledger verify evening --checkpoint {named}")
    assert refused.exit_code == 2
    assert words in refused.output
    assert sorted(Path("morning").iterdir()) == before


@pytest.mark.long
@pytest.mark.parametrize("ledger", ["valley/ledger", "network/net"])
def test_the_command_says_what_it_did_not_check_again_of_an_earlier_release(tmp_path, ledger):
    unpack(f"{RELEASES[0]}/stored.tar.xz", tmp_path, ledger.partition("/")[0])
    command = f"ledger verify {tmp_path / ledger} --checkpoint {tmp_path / 'checked'}"
    first, second = ask(command), attempt(f"{command} --json")
    assert first["checked_before"] == 0
    assert json.loads(second.stdout) == first | {"checked_before": first["height"]}
    assert f"blocks 1 to {first['height']} were checked before" in second.stderr
    assert "was not checked again" in second.stderr
