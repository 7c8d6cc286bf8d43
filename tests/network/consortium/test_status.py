import dataclasses
import os
import signal
import time

import pytest
from msgspec.structs import replace

from identity.tls import TlsAuthority
from network.cometbft.peer_height import Heights
from network.cometbft.survey import Survey
from network.consortium import processes, status
from network.consortium.layout import NetworkFolder, NodeFolder
from network.consortium.probe import probe_node
from network.consortium.processes import Stopped
from network.consortium.status import network_status
from network.state.history import StateVersion, read_version, write_step
from network.state.store import Store
from tests.network.consortium.conftest import metrics_of, until
from tests.network.consortium.shell import run

DAY_S = 86_400


@pytest.fixture
def stopped_node(running):
    """Return a node of the running network that is stopped during the test."""
    node = running.node("d-1")
    processes.stop([node])
    yield node
    processes.start([node])


def of(network, name):
    return next(node for node in network_status(network).nodes if node.node == name)


def set_standing(node, standing):
    with Store(node.state_path) as store, store.batch() as batch:
        write_step(batch, standing, None, kept_heights=1_000)


def test_a_network_that_runs_is_shown_without_an_alarm(running):
    found = until(
        running,
        lambda found: (
            all(
                node.height > 2 and node.agrees and node.peers == 3 and node.state == "running"
                for node in found.nodes
            )
            and found.signing == "all 4 sign"
        ),
    )
    assert found.alarms == []
    assert found.validators == 4
    for node in found.nodes:
        assert (node.signs, node.kind) == (True, "validator")
        assert time.time() - node.block_time_s < 60
        assert node.certificate_ends_s > time.time() + 300 * DAY_S


def test_all_agree_on_one_root(running):
    found = until(running, lambda found: all(node.agrees for node in found.nodes))
    assert len({node.app_hash for node in found.nodes}) == 1  # nothing was ever submitted


def test_a_node_whose_neighbours_are_elsewhere_knows_that_it_agrees(running, tmp_path):
    alone = NetworkFolder(tmp_path / "alone")
    alone.nodes_path.mkdir(parents=True)
    alone.genesis_path.write_bytes(running.genesis_path.read_bytes())
    (alone.nodes_path / "a-1").symlink_to(running.node("a-1").path)
    found = until(alone, lambda found: found.nodes[0].peers == 3 and found.signing == "all 4 sign")
    assert (found.nodes[0].agrees, found.validators, found.alarms) == (True, 4, [])


def test_a_node_that_was_stopped_still_tells_where_it_stands(running, stopped_node):
    node = of(running, stopped_node.name)
    assert (node.state, node.signs, node.agrees, node.reason) == ("stopped", False, True, "")
    assert node.height > 0
    sentence = "3 of 4 sign; one more failure stops the ledger; missing: d-1"
    found = until(running, lambda found: found.signing == sentence)
    assert found.alarms == ["d-1: is stopped", sentence]
    assert found.seats[3].quiet_s is None
    assert found.seats[3].last_signed_height <= node.height + 1 < found.seats[0].last_signed_height


def test_a_script_can_wait_until_a_restarted_node_signs_again(running, stopped_node):
    early = run("status", running.path, "--wait", 0)
    assert early.exit_code == 1
    assert "do not stop another node" in early.stderr
    processes.start([stopped_node])
    done = run("status", running.path, "--wait", 240)
    assert done.exit_code == 0
    assert "all 4 sign" in done.stdout


def test_a_lost_connection_is_an_obstacle_while_the_last_signatures_still_count(running, monkeypatch):
    examine = status._examine

    def without_connections(node):
        probe = examine(node)
        if probe.survey is None:
            return probe
        return replace(probe, survey=dataclasses.replace(probe.survey, quiet_s={}))

    monkeypatch.setattr(status, "_examine", without_connections)
    found = until(running, lambda found: "does not hear from" in found.obstacle())
    assert found.signing == "all 4 sign"
    assert {found.seen_by, *found.unheard} == {"a-1", "b-1", "c-1", "d-1"}


def test_a_validator_far_behind_and_a_backlog_are_reported(running, monkeypatch):
    examine = status._examine

    def as_overloaded(node):
        probe = examine(node)
        if node.name != "d-1" or probe.survey is None:
            return probe
        return replace(probe, survey=Survey(heights=Heights(40, 1_650), waiting=15_000))

    monkeypatch.setattr(status, "_examine", as_overloaded)
    found = until(running, lambda found: found.obstacle() == "d-1 is catching up, 1610 blocks behind")
    assert "d-1: is catching up, and signs nothing until then: it lacks 1610 blocks" in found.alarms
    assert found.warnings[0].startswith("15000 transactions wait at d-1")


def test_the_status_and_a_metric_name_planned_rules_that_a_node_lacks(make, engine_program, tmp_path):
    network = make("{organisations: [a]}")
    action = tmp_path / "upgrade.json"
    action.write_text('{"type": "upgrade", "version": 99, "from_height": 43200}')
    try:
        processes.start(network.nodes())
        assert run("propose", network.path, action, "--as", "a").exit_code == 0
        assert run("vote", network.path, 1, "--as", "a").exit_code == 0
        alarm = "a-1: it does not know rules 99, and stops at block 43200"
        until(network, lambda found: any(each.startswith(alarm) for each in found.alarms))
        served = metrics_of(network.node("a-1"))
    finally:
        processes.stop(network.nodes())
    assert 'wattloom_node_stops_at_height{lacks="rules 99",node="a-1"} 43200.0' in served


def test_a_node_that_runs_and_does_not_answer_is_reported(running):
    node = running.node("c-1")
    mark = processes.process_of(node)
    os.killpg(mark.pid, signal.SIGSTOP)
    try:
        found = network_status(running)
    finally:
        os.killpg(mark.pid, signal.SIGCONT)
    assert "c-1: runs but does not answer" in found.alarms
    assert next(each for each in found.nodes if each.node == "c-1").state == "silent"


def test_a_node_whose_state_is_not_the_chain_s_is_named(running, stopped_node):
    with Store(stopped_node.state_path, read_only=True) as store, store.snapshot() as view:
        true = read_version(view)
    set_standing(stopped_node, StateVersion(true.height, b"\1" * 32, true.contracts))
    try:
        found = until(running, lambda found: found.nodes[3].agrees is False)
    finally:
        set_standing(stopped_node, true)
    assert any(alarm.startswith("d-1: its state at height") for alarm in found.alarms)
    assert all(node.agrees is not False for node in found.nodes[:3])


def test_why_a_node_ended_by_itself_is_reported(running, stopped_node):
    stopped_node.stopped_path.write_bytes(b'{"reason":"the disk is full","height":7,"at_s":1}')
    found = network_status(running)
    assert "d-1: stopped by itself: the disk is full" in found.alarms
    assert found.nodes[3].state == "failed"
    assert found.nodes[3].reason == Stopped(reason="the disk is full", height=7, at_s=1).reason


def test_snapshots_are_listed_by_height(make):
    network = make()
    for name in ("10", "5", ".taking-15", "x"):
        (network.node("a-1").snapshots_path / name).mkdir(parents=True)
    assert of(network, "a-1").snapshots == [5, 10]


def test_a_network_that_does_not_run_is_an_alarm_for_each_node(make):
    found = network_status(make())
    assert [(node.state, node.height, node.agrees) for node in found.nodes] == [("stopped", 0, None)] * 4
    assert (found.validators, found.alarms) == (0, [f"{name}-1: is stopped" for name in "abcd"])


def test_certificates_that_are_missing_expired_or_end_soon_are_reported(make):
    network, now_s = make(), int(time.time())
    tls = TlsAuthority.load(network.tls_path)
    for name, begins_s, days in (("a-1", now_s - 2 * DAY_S, 1), ("b-1", now_s, 10), ("c-1", 0, 0)):
        folder = NodeFolder(network.nodes_path / name).tls_path
        for path in folder.iterdir():
            path.unlink()
        if days:
            tls.issue_server(not_before_s=begins_s, days=days).save(folder)
    alarms = [alarm for alarm in network_status(network).alarms if "certificate" in alarm]
    assert "a-1: its TLS certificate has expired; run `wattloom network renew`" in alarms
    assert any(alarm.startswith("b-1: its TLS certificate ends in ") for alarm in alarms)
    assert "c-1: its TLS certificate is missing or cannot be read" in alarms
    assert len(alarms) == 3


def test_fewer_than_four_validators_and_a_chain_that_stands_still_are_reported(
    make, engine_program, monkeypatch
):
    monkeypatch.setattr(status, "STALLED_AFTER_S", 3)
    network = make("{organisations: [a, b]}")
    try:
        processes.start(network.nodes())
        until(network, lambda found: max(node.height for node in found.nodes) > 2)
        assert any(alarm.startswith("2 validators sign") for alarm in network_status(network).alarms)
        processes.kill(network.node("b-1"))
        found = until(network, lambda found: any("no block for" in alarm for alarm in found.alarms))
        assert found.nodes[0].state == "stalled"
        assert "b-1: is stopped" in found.alarms
        assert run("status", network.path, "--json").exit_code == 1
    finally:
        processes.stop(network.nodes())


def test_another_node_that_has_taken_the_port_is_not_believed(running, tmp_path):
    asked, other = running.node("a-1").settings(), running.node("b-1").settings()
    mistaken = NodeFolder(tmp_path / "a-1")
    mistaken.path.mkdir()
    mistaken.write_settings(replace(asked, ports=replace(asked.ports, rpc=other.ports.rpc)))
    assert probe_node(running.node("a-1")).answer is not None
    assert probe_node(mistaken).answer is None
