"""Five organisations on separate hosts follow the operator's guide, under a stream of payments.

The guide's own shell blocks are run. Each `wattloom` command runs on the host of the folder that it names.
"""

# ruff: noqa: T201 - `pytest -s` shows the alarms and the measurements
import json
import os
import subprocess
import sys
import time
from contextlib import contextmanager
from datetime import timedelta
from pathlib import Path

import pytest

from market.storage.folder import Town
from network.cometbft.rpc import RpcClient
from network.consortium import processes
from network.consortium.layout import NetworkFolder
from tests.docs.pages import ROOT, Page
from tests.market.service.town import FIRST, HOMES
from tests.market.simulation.replay.days import TARIFF
from tests.network.consortium.hosts import hosts
from tests.network.waiting import TIMEOUT_S, wait_for

pytestmark = [pytest.mark.soak, pytest.mark.timeout(3_600), pytest.mark.usefixtures("engine_program")]

FOUNDERS = ("north", "east", "south", "west")
GUIDE = Page(ROOT / "docs/how-to/operator/network.md")
DAY_NANO = (19 * 20 + 5 * 35) * 10**7 // 2
"""Half a kWh in each hour: 19 hours at 20 cents, and 5 at 35."""

TEST_TERMS = """\
market_clock: {start: 2024-06-01T01:00:00+01:00}
accounts: [{party_id: south.ann, free_nano: 1000000000}, {party_id: east.ben}]
"""

ON_ITS_HOST = """\
set -euo pipefail
exec 2>&1
wattloom() {
  case $3 in north|east|south|west|hill) local host=$3;; town) local host=north;; *) local host=client;; esac
  ip netns exec $SWITCH-$host "$PYTHON" -m wattloom "$@"
}
"""


class Consortium:
    """The hosts, and the one folder in which all their folders lie, so that files need not be sent."""

    def __init__(self, machines, path):
        self.hosts, self.path = {host.name: host for host in machines}, path
        self.names = {f"node.{host.name}.example": host.address for host in machines}
        self.environment = os.environ | {
            "SWITCH": machines[0].switch,
            "PYTHON": sys.executable,
            "PYTHONPATH": str(ROOT),
        }
        self.publish_names()

    def publish_names(self):
        for host in self.hosts.values():
            host.set_names(self.names)

    def shell(self, script):
        return self._run(["bash", "-c", ON_ITS_HOST + script])

    def follow(self, heading):
        """Run the shell blocks under one of the guide's headings, and compare what they print."""
        text = GUIDE.text.partition(f"# {heading}\n")[2].partition("\n#")[0]
        blocks = [block for block in GUIDE.blocks() if f"```{block.language}\n{block.text}```" in text]
        assert blocks, heading
        said = self.shell("".join(block.text for block in blocks if block.language == "sh"))
        for block in blocks:
            assert block.language == "sh" or all(line in said for line in block.text.splitlines()), said
        return said

    def program(self, host, *words):
        script = Path(__file__).with_name("on_host.py")
        return [
            "ip",
            "netns",
            "exec",
            self.hosts[host].namespace,
            sys.executable,
            "-P",
            script,
            *map(str, words),
        ]

    def run_program(self, host, *words):
        return json.loads(self._run(self.program(host, *words)).splitlines()[-1])

    def _run(self, command):
        done = subprocess.run(
            command,
            cwd=self.path,
            env=self.environment,
            capture_output=True,
            text=True,
            timeout=900,
            check=False,
        )
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def node(self, name):
        return NetworkFolder(self.path / name).node(f"{name}-1")

    def ask(self, name, method):
        """Ask a node by its socket, which is a file and so is reached from outside its host."""
        with RpcClient(f"unix://{self.node(name).rpc_socket}", timeout_s=TIMEOUT_S) as rpc:
            return rpc.call(method)

    def height(self, name):
        return int(self.ask(name, "status")["sync_info"]["latest_block_height"])

    def links(self, name):
        """Return the address of each connected peer, by its name."""
        return {
            each["node_info"]["moniker"]: each["remote_ip"] for each in self.ask(name, "net_info")["peers"]
        }

    def says(self, name, *words):
        """Wait until a member's `status` has all these words."""
        shown = [""]

        def has_words():
            shown[0] = self.shell(f"wattloom network status {name} || true")
            time.sleep(1)
            return all(word in shown[0] for word in words)

        try:
            wait_for(has_words, f"{name} says {words}")
        finally:
            print(shown[0])

    def is_whole(self, *names):
        for name in names:
            wait_for(lambda name=name: len(self.links(name)) == len(names) - 1, f"{name} has all its links")
        self.says(names[0], f"all {len(names)} sign")

    def engines(self):
        """Return the process IDs of the founders' engines, which change with any restart."""
        pids = [processes.process_of(self.node(name)).pid for name in FOUNDERS]
        return [Path(f"/proc/{pid}/task/{pid}/children").read_text().split() for pid in pids]

    @contextmanager
    def cut_off(self, *names):
        for name in names:
            self.hosts[name].plug_into("right")
        yield
        for name in names:
            self.hosts[name].plug_into("left")

    @contextmanager
    def paying(self):
        for organisation, name in (("south", "ann"), ("east", "ben")):
            authority = f"{organisation}/organisations/{organisation}"
            self.shell(f"wattloom identity issue-client {authority} --name {name} --role home --out {name}")
        with subprocess.Popen(self.program("client", "pay"), cwd=self.path, env=self.environment) as payer:
            try:
                yield
            finally:
                (self.path / "stop-paying").touch()
        assert payer.returncode == 0


@pytest.fixture
def consortium(tmp_path):
    with hosts((*FOUNDERS, "hill", "client"), tmp_path) as machines:
        (tmp_path / "all").mkdir()
        try:
            yield Consortium(machines, tmp_path / "all")
        finally:
            processes.stop([node for each in tmp_path.glob("all/*") for node in NetworkFolder(each).nodes()])


def test_a_consortium_lives_through_cuts_a_move_a_join_and_a_new_ca(consortium):
    found(consortium)
    assert consortium.run_program("north", "bill", FIRST) == DAY_NANO
    with consortium.paying():
        engines = consortium.engines()
        cut(consortium)
        change_an_address(consortium)
        assert consortium.engines() == engines
        lose_a_name(consortium)
        wait_for(lambda: consortium.height("north") > 210, "the nodes offer a snapshot")
        assert "begins with the snapshot of block" in consortium.follow("Join the network")
        consortium.is_whole(*FOUNDERS, "hill")
        consortium.shell("wattloom market init hill-town --network hill --organisation hill")
        change_a_name(consortium)
        consortium.follow("Renew certificates")
        replace_the_ca(consortium)
    assert consortium.run_program("north", "bill", FIRST + timedelta(days=1)) == DAY_NANO
    check_payments(consortium)


def found(consortium):
    consortium.follow("Found the network")
    terms = consortium.path / "consortium.yaml"
    with_snapshots = terms.read_text().replace("parameters: {", "parameters: {snapshot_every_blocks: 200, ")
    terms.write_text(with_snapshots + TEST_TERMS)
    for heading in ("1. Prepare", "2. Assemble", "3. Review", "4. Confirm", "5. Start your node", "Monitor"):
        consortium.follow(heading)
    settings = consortium.path / "town/market.toml"
    hourly = settings.read_text().replace("slot_minutes = 15", "slot_minutes = 60")
    settings.write_text(hourly.replace("Europe/Vienna", "+01:00"))
    (consortium.path / "town/tariff.yaml").write_text(TARIFF)
    Town(consortium.path / "town").add_homes(HOMES, now_s=int(time.time()))


def cut(consortium):
    with consortium.cut_off("west"):
        consortium.says("north", "3 of 4 sign; one more failure stops the ledger; missing: west-1")
        consortium.says("west", "it hears from none of its peers", "north-1 at", "cannot be reached")
    consortium.is_whole(*FOUNDERS)
    with consortium.cut_off("south", "west"):
        consortium.says("north", "2 of 4 sign; a block needs 3; missing: south-1, west-1")
        consortium.says("west", "missing: east-1, north-1", "no connection to north-1")
    consortium.is_whole(*FOUNDERS)


def change_an_address(consortium):
    """Give west another address while it runs, and wait until the others count its votes again."""
    began_s, address = time.monotonic(), consortium.ask("west", "status")["validator_info"]["address"]
    consortium.hosts["west"].change_address("192.0.2.44")
    consortium.names["node.west.example"] = "192.0.2.44"
    consortium.publish_names()
    wait_for(lambda: consortium.links("north").get("west-1") == "192.0.2.44", "north has the new address")

    def has_signed():
        votes = consortium.ask("north", "block")["block"]["last_commit"]["signatures"]
        return address in {each["validator_address"] for each in votes}

    linked_at = consortium.height("north")
    wait_for(lambda: consortium.height("north") > linked_at and has_signed(), "west signs again")
    print(f"west signs again {time.monotonic() - began_s:.0f} s after its address changed")
    consortium.is_whole(*FOUNDERS)


def lose_a_name(consortium):
    """East starts while it cannot resolve west's name."""
    consortium.hosts["east"].set_names({k: v for k, v in consortium.names.items() if "west" not in k})
    consortium.shell("wattloom network restart east east-1")
    consortium.says("east", "no connection to west-1", "its name cannot be resolved")
    engines = consortium.engines()
    consortium.publish_names()
    consortium.is_whole(*FOUNDERS)
    assert consortium.engines() == engines


def change_a_name(consortium):
    consortium.names["node.moved.example"] = consortium.names["node.west.example"]
    consortium.publish_names()
    consortium.follow("Move a node")
    consortium.shell("wattloom network set-host hill west-1 node.moved.example")
    del consortium.names["node.west.example"]
    consortium.publish_names()
    consortium.is_whole(*FOUNDERS, "hill")


def replace_the_ca(consortium):
    """North loses its CA's key, and follows the page that the guide names for that."""
    (consortium.path / "north/organisations/north/ca.key").unlink()
    asked = consortium.shell("wattloom network replace-ca north --as north --out north-ca.json")
    approve = f"north-ca.json --fingerprint {asked.partition('fingerprint: ')[2].split()[0]}"
    said = [
        consortium.shell(f"wattloom network approve-ca {name} {approve} --as {name}") for name in FOUNDERS[1:]
    ]
    assert "is replaced" in said[-1]
    consortium.shell("wattloom network adopt-ca north --as north")
    consortium.shell("wattloom market recertify town --authority north/organisations/north")
    consortium.shell("wattloom network renew north --all")


def check_payments(consortium):
    outcomes = dict(map(json.loads, (consortium.path / "payments.jsonl").read_text().splitlines()))
    newest = max(map(consortium.height, FOUNDERS))
    wait_for(lambda: min(map(consortium.height, (*FOUNDERS, "hill"))) >= newest, "all have the last payment")
    found = consortium.run_program("client", "check")
    paid = dict(found["paid"])
    acknowledged = {amount for amount, outcome in outcomes.items() if outcome == "acknowledged"}
    print(f"{len(acknowledged)} of {len(outcomes)} payments were acknowledged, and {len(paid)} were made")
    assert acknowledged
    assert acknowledged <= paid.keys()
    assert set(paid.values()) == {1}
    assert all(outcomes[amount] != "refused" for amount in paid)
    assert found["balances"] == [sum(paid)] * 5
