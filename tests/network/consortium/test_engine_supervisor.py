"""An engine that has given up on its peers."""

import asyncio
import errno
import subprocess
import sys
import tomllib
from unittest.mock import Mock

import pytest
from msgspec.structs import replace

from chaincode.api.records import MalformedRecord
from network.cometbft.survey import Survey
from network.consortium import engine_supervisor, processes
from network.consortium.new_node import config_toml, write_config
from tests.network.consortium.conftest import until
from tests.network.waiting import wait_for

HURRIED_NODE = """
import pathlib, sys
from network.consortium import layout, node, engine_supervisor
engine_supervisor.LOOK_S, engine_supervisor.CUT_OFF_S = 1, float(sys.argv[2])
layout.NodeSettings.is_rpc_local = sys.argv[2] == "inf"
node.write_config = lambda _: None
node.run_node(layout.NodeFolder(pathlib.Path(sys.argv[1])))
"""


@pytest.mark.long
@pytest.mark.parametrize(
    "restart_after_s", ["inf", "4"], ids=["by dialling", "by a restart if its RPC is open"]
)
def test_a_node_whose_engine_dials_nobody_any_more_finds_its_peers_again(
    engine_program, make, restart_after_s
):
    network = make("{organisations: [a, b], parameters: {heartbeat_s: 1}}")
    forgetful, other = network.nodes()
    true = forgetful.settings()
    for node in (forgetful, other):
        node.write_settings(replace(node.settings(), peers=()))
    write_config(forgetful)
    forgetful.write_settings(true)
    with subprocess.Popen(
        [sys.executable, "-c", HURRIED_NODE, forgetful.path, restart_after_s], start_new_session=True
    ) as hurried:
        try:
            processes.start([other])
            wait_for(lambda: processes.is_ready(forgetful), "its engine has read the settings without peers")
            write_config(forgetful)
            until(network, lambda found: all(node.height > 1 and node.agrees for node in found.nodes))
        finally:
            hurried.terminate()
            processes.stop([other])
    assert hurried.returncode == 0
    assert processes.why_stopped(forgetful) is None


def test_a_check_of_the_peers_that_fails_does_not_stop_the_node(made, monkeypatch):
    surveyor, start = Mock(), Mock()
    surveyor.survey.side_effect = [MalformedRecord("Commit", "signed_header: is missing"), Survey()]
    monkeypatch.setattr(engine_supervisor, "LOOK_S", 0.01)
    monkeypatch.setattr(engine_supervisor, "Surveyor", lambda _: surveyor)
    monkeypatch.setattr(engine_supervisor, "read_seats", lambda _: [])
    monkeypatch.setattr(engine_supervisor, "limit_silence", Mock())
    links = engine_supervisor.EngineSupervisor(
        start, made.node("a-1"), Mock(time_s=lambda: 0), Mock(), refused_peers=lambda _: set()
    )

    async def watch_two_checks():
        watching = asyncio.create_task(links.watch())
        while surveyor.survey.call_count < 2 and not watching.done():
            await asyncio.sleep(0.01)
        return watching.cancel()

    assert asyncio.run(watch_two_checks()), "the watch has ended, which stops the node"
    start.return_value.stop.assert_not_called()


@pytest.mark.parametrize(
    ("error", "goes_on"), [(errno.EMFILE, True), (errno.EPERM, False), (errno.ENOSYS, False)]
)
async def test_a_node_closes_forgotten_links_unless_the_system_forbids_it(made, monkeypatch, error, goes_on):
    surveyor = Mock()
    surveyor.survey.return_value = Survey(addresses=("127.0.0.2",))
    forgotten = Mock()
    forgotten.close.return_value = []
    limit_silence = Mock(side_effect=OSError(error, "the call failed"))
    monkeypatch.setattr(engine_supervisor, "LOOK_S", 0.01)
    monkeypatch.setattr(engine_supervisor, "RpcClient", Mock())
    monkeypatch.setattr(engine_supervisor, "Surveyor", lambda _: surveyor)
    monkeypatch.setattr(engine_supervisor, "ForgottenLinks", lambda: forgotten)
    monkeypatch.setattr(engine_supervisor, "read_seats", lambda _: [])
    monkeypatch.setattr(engine_supervisor, "limit_silence", limit_silence)
    engine = Mock()
    links = engine_supervisor.EngineSupervisor(
        lambda: engine, made.node("a-1"), Mock(time_s=lambda: 0), Mock(), refused_peers=lambda _: set()
    )

    watching = asyncio.create_task(links.watch())
    await asyncio.to_thread(wait_for, lambda: surveyor.survey.call_count >= 2, "the second check")
    watching.cancel()

    assert (limit_silence.call_count > 1) == goes_on
    if goes_on:
        ports = {node.settings().ports.peer for node in made.nodes()}
        forgotten.close.assert_called_with(engine.pid, peer_ports=ports, listed=("127.0.0.2",))
    else:
        forgotten.close.assert_not_called()


def test_only_an_rpc_on_loopback_lets_its_callers_dial(made):
    node = made.node("a-1")
    shared = replace(node.settings(), rpc_host="192.0.2.1")
    found = [tomllib.loads(config_toml(each, node))["rpc"]["unsafe"] for each in (node.settings(), shared)]
    assert found == [True, False]
