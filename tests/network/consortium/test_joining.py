"""An organisation joins a founded network on loopback, with keys that it has made itself."""

import json
import shutil
import time
from pathlib import Path
from urllib.request import urlopen

import pytest
from msgspec.structs import replace

from identity.certificates import Authority
from identity.credentials import ClientIdentity, load_pem, to_pem
from market.storage.membership import membership
from network.client import Client, Refused
from network.cometbft.rpc import RpcClient
from network.consortium import processes, status
from network.consortium.addresses import address_of
from network.consortium.expiry import end_of
from network.consortium.gateways import gateway_addresses, gateway_roots
from network.consortium.governance import administrator, administrator_client
from network.consortium.layout import NetworkFolder
from tests.network.consortium.conftest import until
from tests.network.consortium.shell import assert_mistake, run
from tests.network.waiting import TIMEOUT_S, wait_for
from wattloom import DAY_S
from wattloom.ports import reserve_hundred

FOUNDERS = ("north", "east")


def done(*words, stdin=None):
    shown = run(*words, stdin=stdin)
    assert shown.exit_code == 0, (shown.output, shown.exception)
    return shown.stdout


class Valley:
    """The folders of two founders and of the applicant hill, and the files that have changed hands."""

    def __init__(self, path):
        self.path, self.ports = path, reserve_hundred()
        self.invitation, self.application = path / "invitation.json", path / "hill/hill.application.json"
        spec, founding = path / "consortium.yaml", path / "founding.json"
        terms = {"organisations": FOUNDERS, "base_port": self.ports[10]}
        spec.write_text(json.dumps(terms | {"parameters": {"snapshot_every_blocks": 10}}))
        for name in FOUNDERS:
            done("prepare", path / name, "--spec", spec, "--organisation", name)
        self.hash = done("assemble", *path.glob("*/*.part.json"), "--out", founding).split()[-1]
        for name in FOUNDERS:
            done("confirm", path / name, founding, "--genesis-hash", self.hash)
        done("invite", path / "north", "--out", self.invitation)
        self.fingerprint = self.apply("hill").stdout.split()[-1]

    def apply(self, folder, *, name="hill", host="127.0.0.1", invitation=None):
        place = ("--host", host, "--first-port", self.ports[50])
        return run("apply", self.path / folder, invitation or self.invitation, "--organisation", name, *place)

    def admit(self, voter, *more, application=None, fingerprint=None):
        told = ("--fingerprint", fingerprint or self.fingerprint, "--as", voter)
        return run("admit", self.path / voter, application or self.application, *told, *more)

    def join(self):
        return run("join", self.path / "hill", "--genesis-hash", self.hash)

    def folder(self, name):
        return NetworkFolder(self.path / name)


@pytest.fixture
def valley(tmp_path):
    made = Valley(tmp_path)
    yield made
    processes.stop([node for name in (*FOUNDERS, "hill") for node in made.folder(name).nodes()])


def test_an_application_that_is_swapped_altered_or_for_another_network_is_refused(valley, tmp_path):
    assert valley.apply("forger").exit_code == 0
    forged = tmp_path / "forger/hill.application.json"
    assert_mistake(valley.admit("north", application=forged), "does not have the fingerprint")

    forged.write_text(valley.application.read_text().replace("127.0.0.1", "127.0.0.2"))
    assert_mistake(valley.admit("north", application=forged), "was altered after it was signed")
    assert_mistake(valley.admit("north", application=valley.invitation), "is not an application")

    (tmp_path / "other").mkdir()
    other = Valley(tmp_path / "other")
    elsewhere = valley.admit("north", application=other.application, fingerprint=other.fingerprint)
    assert_mistake(elsewhere, "another genesis")
    assert_mistake(run("join", tmp_path / "hill", "--genesis-hash", other.hash), "another network")
    assert_mistake(run("up", tmp_path / "hill"), "wattloom network join")


def test_a_newcomer_with_a_taken_name_or_an_unusable_host_gets_no_folder(valley, tmp_path):
    assert_mistake(valley.apply("new", name="east"), "already has an organisation east")
    assert_mistake(valley.apply("new", name="Hill"), "--organisation")
    assert_mistake(valley.apply("new", host="node hill"), "--host")
    assert_mistake(valley.apply("new", host="node.hill.example"), "listen only on 127.0.0.1")
    assert_mistake(valley.apply("new", invitation=valley.application), "is not an invitation")
    assert not (tmp_path / "new").exists()


def test_a_new_host_reaches_the_peers_the_gateways_and_the_next_invitation(valley, tmp_path):
    north, east = valley.folder("north"), valley.folder("east")
    for folder in (north, east):
        done("set-host", folder.path, "east-1", "node.east.example")
    moved = east.node("east-1").settings()
    assert (moved.host, moved.listen_host) == ("node.east.example", "0.0.0.0")
    assert b"node.east.example" in load_pem(east.node("east-1").tls_path / "tls.pem")[0]
    [peer] = north.node("north-1").settings().peers
    assert peer.endswith(f"@node.east.example:{moved.ports.peer}")
    assert membership(north.path, "north").gateways[1] == f"node.east.example:{moved.ports.gateway}"
    done("invite", north.path, "--out", tmp_path / "next.json")
    assert json.loads((tmp_path / "next.json").read_text())["nodes"][1]["host"] == "node.east.example"
    assert_mistake(run("set-host", north.path, "west-1", "localhost"), "north-1, east-1")


@pytest.mark.long
def test_the_old_application_of_a_removed_member_does_not_count_as_admitted(engine_program, valley):
    north, east = map(valley.folder, FOUNDERS)
    processes.start([*north.nodes(), *east.nodes()], ready_s=TIMEOUT_S)
    assert "hill is a member" in [valley.admit(name).stdout for name in FOUNDERS][-1]
    removal = json.dumps({"type": "remove_organisation", "organisation": "hill"})
    number = done("propose", east.path, "-", "--as", "east", stdin=removal).split()[1]
    done("vote", east.path, number, "--as", "east")
    wait_for(lambda: "remove_organisation" in done("proposals", north.path), "north has the proposal")
    assert "is executed" in done("vote", north.path, number, "--as", "north")

    assert_mistake(valley.admit("north"), f"hill was removed by proposal {number}")
    assert len(load_pem(north.gateway_roots_path)) == 2


@pytest.mark.long
def test_a_newcomer_starts_from_a_snapshot_renews_its_certificates_and_becomes_a_validator(
    engine_program, valley, monkeypatch
):
    north, east, hill = map(valley.folder, (*FOUNDERS, "hill"))
    processes.start([*north.nodes(), *east.nodes()], ready_s=TIMEOUT_S)
    until(north, lambda found: found.nodes[0].snapshots)

    assert "is open: 1 of 2" in valley.admit("north").stdout
    assert_mistake(valley.join(), "hill is not a member yet")
    assert len(load_pem(north.gateway_roots_path)) == 2  # an applicant's gateway is not trusted yet
    assert "hill is a member" in valley.admit("east").stdout
    assert "hill-1 begins with the snapshot of block" in valley.join().stdout
    done("up", hill.path, "--ready-within", TIMEOUT_S)
    until(hill, lambda found: found.nodes[0].state == "running" and found.nodes[0].agrees)
    with RpcClient(hill.node("hill-1").settings().rpc_url) as rpc:
        assert int(rpc.call("status")["sync_info"]["earliest_block_height"]) > 10

    for name in FOUNDERS:
        assert valley.admit(name, "--validator").exit_code == 0
    assert "hill-1 is a validator of hill" in done("take-seat", hill.path, "hill-1")
    until(north, lambda found: found.signing == "all 3 sign" and found.seats[1].last_signed_height)
    for folder in (north, east, hill):
        place = membership(folder.path, folder.path.name)
        assert (len(place.gateways), place.gateway_ca.count(b"BEGIN")) == (3, 3)

    check_renewal_after_expiry(hill)
    with administrator_client(north, "north") as client:  # the next snapshot is newer than hill's seat
        next(client.blocks(client.describe().height + 13))
    check_a_node_whose_peer_lacks_the_first_block(valley, monkeypatch)
    check_history_comes_from_an_archive(valley)

    processes.stop(east.nodes())
    found = until(north, lambda found: "2 of 3 sign; a block needs 3; missing: east-1" in found.alarms)
    assert "too few validators' votes reach it" in found.alarms[0]
    until(north, lambda found: any("east-1 at 127.0.0.1" in each for each in found.alarms))
    wanted = {
        'wattloom_validator_signs{node="east-1"} 0.0',
        'wattloom_validator_signs{node="hill-1"} 1.0',
        'wattloom_peer_connected{node="east-1"} 0.0',
        'wattloom_peer_connected{node="hill-1"} 1.0',
        "wattloom_validators_spare -1.0",
    }
    wait_for(lambda: wanted <= set(metrics(north).splitlines()), "the metrics say the same")
    assert "north: its administrator's certificate" in metrics(north)
    assert "Protocol not available" not in north.node("north-1").log_path.read_text()  # see `socket_timeouts`


def metrics(network):
    with urlopen(f"http://127.0.0.1:{network.nodes()[0].settings().ports.metrics}/metrics") as page:
        return page.read().decode()


def check_renewal_after_expiry(hill):
    """The ledger has bound hill's administrator to its first certificate; the folder has an expired one."""
    admin = ClientIdentity.load(hill.admin_path("hill"))
    authority, path = Authority.load(hill.organisation_path("hill")), hill.admin_path("hill") / "client.pem"
    with pytest.MonkeyPatch.context() as patch:  # a certificate cannot begin before its CA, an hour ago
        patch.setattr("identity.certificates.DAY_S", 1)
        begins_s = end_of(path) - 365 * DAY_S
        chain = authority.certify_client(
            admin.public_key, "admin", role="consortium-admin", not_before_s=begins_s, days=1
        )
    path.write_bytes(to_pem(chain))
    action = json.dumps({"type": "set_issuing_limit", "organisation": "hill", "limit_nano": 1})
    assert "hill: its administrator's certificate has expired" in run("status", hill.path).stdout
    assert_mistake(run("propose", hill.path, "-", "--as", "hill", stdin=action), "network renew", status=1)

    assert "renewed the certificate of the administrator of hill" in done("renew", hill.path)
    assert end_of(path) > time.time() + 360 * DAY_S
    assert "of hill: set_issuing_limit" in done("propose", hill.path, "-", "--as", "hill", stdin=action)
    assert "renewed" not in done("renew", hill.path)


def resync_from_a_snapshot(network):
    """Empty a validator as the manual says, start it from a snapshot, and return its address."""
    [node] = network.nodes()
    done("down", network.path)
    assert_mistake(run("use-snapshot", network.path, node.name), "has the state of block")
    for folder in (
        node.state_path,
        node.snapshots_path,
        *filter(Path.is_dir, node.engine_data_path.iterdir()),
    ):
        shutil.rmtree(folder)
    done("use-snapshot", network.path, node.name)
    done("up", network.path, "--ready-within", TIMEOUT_S)
    until(network, lambda found: found.nodes[0].state == "running" and found.nodes[0].agrees)
    return address_of(node).peer


def check_a_node_whose_peer_lacks_the_first_block(valley, monkeypatch):
    hill = valley.folder("hill")
    added = done("add-observer", hill.path, "--organisation", "hill", "--name", "hill-2")
    [listing] = [line for line in added.splitlines() if "set_observers" in line]
    number = done("propose", hill.path, "-", "--as", "hill", stdin=listing).split()[1]
    for name in (*FOUNDERS, "hill"):
        done("vote", valley.path / name, number, "--as", name)
    second, only_peer = hill.node("hill-2"), resync_from_a_snapshot(valley.folder("east"))
    peers = second.settings().peers
    second.write_settings(replace(second.settings(), state_sync=None, peers=(only_peer,)))
    done("start", hill.path, "hill-2", "--ready-within", TIMEOUT_S)
    with monkeypatch.context() as patch:
        patch.setattr(status, "STALLED_AFTER_S", 3)
        until(hill, lambda found: any("no peer has block 1 " in each for each in found.alarms))
    assert_mistake(run("use-snapshot", hill.path, "hill-2"), "is running")

    done("stop", hill.path, "hill-2")
    second.write_settings(replace(second.settings(), peers=peers))
    assert "begins with the snapshot" in done("use-snapshot", hill.path, "hill-2")
    done("start", hill.path, "hill-2", "--ready-within", TIMEOUT_S)
    until(hill, lambda found: found.nodes[1].agrees)
    done("stop", hill.path, "hill-2")
    shutil.rmtree(second.path)


def check_history_comes_from_an_archive(valley):
    """East has started from a snapshot after hill took its seat, so only north has all blocks."""
    east = valley.folder("east")
    gateways = gateway_addresses(east, "east")
    options = {"ca_certificate": gateway_roots(east), "identity": administrator(east, "east")}
    with Client(gateways[:1], **options) as alone, pytest.raises(Refused, match="ask an archive"):
        alone.prove_state([])
    with Client(gateways, **options) as client:
        assert next(client.blocks(1)).height == 1
        assert len(client.prove_state([]).lineage.handovers) == 1
