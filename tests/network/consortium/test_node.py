"""A node lives and ends as a whole: whichever of its parts ends, it says why, and can be started again."""

import shutil
import threading

import pytest

from network.cometbft.engine_process import explain
from network.consortium import processes
from network.consortium.checks import with_free_ports
from network.consortium.create import create_network
from network.consortium.node import NodeStopped, _Ending
from network.consortium.processes import Stopped, why_stopped
from network.consortium.spec import parse_spec
from tests.network.consortium.conftest import fill, group_of, until
from tests.network.consortium.shell import run
from tests.network.waiting import TIMEOUT_S

ALONE = "{organisations: [a], parameters: {heartbeat_s: 1}}"


def test_a_full_disk_ends_a_node_with_the_reason_until_there_is_room_and_a_lost_store_does(
    engine_program, small_disk
):
    network = create_network(with_free_ports(parse_spec(ALONE)), small_disk / "network")
    (node,) = network.nodes()
    try:
        assert run("up", network.path).exit_code == 0
        first = processes.process_of(node)
        fill(small_disk / "ballast")
        assert processes.wait_ended(first, within_s=TIMEOUT_S)
        assert group_of(first) == []
        assert "free space" in why_stopped(node).reason
        shown = run("status", network.path)
        assert shown.exit_code == 1
        assert f"alarm: a-1: stopped by itself: {why_stopped(node).reason}" in shown.stdout
        assert "No space left on device" in run("up", network.path).stderr

        (small_disk / "ballast").unlink()
        assert run("up", network.path).exit_code == 0
        height = until(network, lambda found: found.nodes[0].height).nodes[0].height
        until(network, lambda found: found.nodes[0].height > height + 1 and found.nodes[0].agrees)

        processes.stop([node])
        shutil.rmtree(node.engine_data_path / "blockstore.db")
        shown = run("up", network.path)
        assert shown.exit_code != 0
        assert "`state` and `data` do not belong together" in shown.stderr
    finally:
        processes.kill(node)


def test_a_thread_that_fails_ends_the_node_and_is_named(make):
    (node,) = make(ALONE).nodes()
    ending = _Ending(node)

    def fail():
        raise ValueError("what nobody foresaw")

    def live():
        thread = threading.Thread(target=fail, name="outbox")
        thread.start()
        thread.join()
        raise NodeStopped(ending.reason)

    with pytest.raises(NodeStopped, match="outbox failed: ValueError: what nobody foresaw"), ending.watched():
        live()
    assert why_stopped(node).reason == ending.reason


def test_why_a_node_ended_is_written_where_the_disk_has_room_no_more(make):
    (node,) = make(ALONE).nodes()
    processes.keep_room_for_reason(node)
    assert why_stopped(node) is None
    kept, room = node.stopped_path.stat(), node.stopped_path.stat().st_size
    stopped = Stopped(reason="\0" * 5_000, height=2**63, at_s=2**40)
    processes.say_why_stopped(node, stopped)
    written = node.stopped_path.stat()
    assert written.st_ino == kept.st_ino
    assert written.st_size <= room
    assert why_stopped(node).reason == stopped.reason[: processes.REASON_CHARS]


def test_a_node_that_is_asked_to_end_leaves_no_reason(make):
    (node,) = make(ALONE).nodes()
    with _Ending(node).watched():
        assert node.stopped_path.exists()
    assert not node.stopped_path.exists()


@pytest.mark.parametrize(
    ("line", "means"),
    [
        (b'{"_msg":"CONSENSUS FAILURE!!!","err":"write /n/wal: no space left on device"}', "free space"),
        (
            b"panic: state (6) and store (0) height mismatch, stores were left in an inconsistent state",
            "fill",
        ),
        (
            b'{"err":"+2/3 committed an invalid block: wrong Block.Header.AppHash."}',
            "disagrees with the others",
        ),
        (b"ERROR: \xff\n", "ERROR: \N{REPLACEMENT CHARACTER}"),
    ],
)
def test_words_of_the_engine_are_explained(line, means):
    assert means in explain(line)
