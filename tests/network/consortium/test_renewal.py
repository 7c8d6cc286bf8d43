"""Certificates that are about to expire. `test_joining.py` renews an administrator on a running ledger."""

import socket
import time

import pytest
from msgspec.structs import replace

from identity.credentials import load_pem
from network.consortium import processes
from network.consortium.checks import require_node, with_free_ports
from network.consortium.create import create_network
from network.consortium.spec import parse_spec
from network.consortium.status import network_status
from tests.network.consortium.shell import assert_mistake, run
from wattloom import DAY_S


def founded(path, *, days_ago):
    now_ns = time.time_ns() - days_ago * DAY_S * 10**9
    return create_network(with_free_ports(parse_spec("organisations: [a]")), path / "network", now_ns=now_ns)


def certificate_alarms(network):
    return [alarm for alarm in network_status(network).alarms if "certificate" in alarm]


@pytest.mark.parametrize(("days_ago", "state"), [(334, None), (336, "ends in 28 days"), (366, "has expired")])
def test_gateways_and_administrators_are_warned_of_30_days_before_they_expire(tmp_path, days_ago, state):
    names = ("a-1: its TLS certificate", "a: its administrator's certificate") if state else ()
    expected = [f"{name} {state}; run `wattloom network renew`" for name in names]
    assert certificate_alarms(founded(tmp_path, days_ago=days_ago)) == expected


def test_a_renewal_without_a_running_node_renews_the_gateway_and_keeps_the_administrator(
    tmp_path, monkeypatch
):
    monkeypatch.setattr("network.consortium.renewal.TIMEOUT_S", 0.2)
    network = founded(tmp_path, days_ago=366)
    before = load_pem(network.admin_path("a") / "client.pem")
    shown = run("renew", network.path)
    assert (shown.exit_code, shown.stdout) == (1, "renewed the TLS certificate of a-1\n")
    assert "run this again later to renew the administrator of a" in shown.stderr
    require_node(network.node("a-1"))
    assert load_pem(network.admin_path("a") / "client.pem") == before


def test_a_renewal_says_how_to_name_a_ca_key_that_is_kept_offline(tmp_path):
    network = founded(tmp_path, days_ago=340)
    (network.organisation_path("a") / "ca.key").unlink()
    shown = run("renew", network.path)
    assert (shown.exit_code, shown.stdout) == (2, "renewed the TLS certificate of a-1\n")
    assert "name its folder with --authority" in shown.stderr


def test_after_ten_years_the_tls_root_is_renewed_and_the_ca_must_be_replaced(tmp_path):
    network = founded(tmp_path, days_ago=3_640)
    assert any(
        "root certificate of the gateways' TLS ends in" in each for each in certificate_alarms(network)
    )
    shown = run("renew", network.path)
    assert "renewed the TLS root" in shown.stdout
    assert "the CA of a is about to expire" in shown.stderr
    assert load_pem(network.node("a-1").tls_path / "tls.pem")[1:] == load_pem(network.tls_path / "tls-ca.pem")
    assert not [each for each in certificate_alarms(network) if "TLS" in each]


def test_a_restart_that_would_fail_leaves_the_node_running(running):
    node = running.node("a-1")
    process, settings, path = processes.process_of(node), node.settings(), node.tls_path / "tls.pem"
    path.rename(path.with_suffix(".away"))
    try:
        assert_mistake(run("restart", running.path, "a-1"), "tls.pem")
    finally:
        path.with_suffix(".away").rename(path)
    with socket.create_server(("127.0.0.1", 0)) as taken:
        node.write_settings(replace(settings, ports=replace(settings.ports, peer=taken.getsockname()[1])))
        try:
            assert_mistake(run("restart", running.path, "a-1"), "ports.peer", "in use")
        finally:
            node.write_settings(settings)
    assert processes.process_of(node) == process
