"""Three utilities and a neutral member, each with its own folder and keys, admit a fifth and lose one."""

import json
import re
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from datetime import UTC, datetime, timedelta
from urllib.error import HTTPError
from urllib.parse import urlencode
from urllib.request import HTTPCookieProcessor, build_opener

import pytest

from chaincode.accounts.records import Amount, DebtPaid, Party, Transfer
from chaincode.escrow.records import HoldNode, Term, TermRef
from identity.certificates import BACKDATE_S, Authority
from identity.credentials import SigningKey, load_pem
from network.client import Client, Refused
from network.consortium import processes
from network.consortium.gateways import gateway_addresses, gateway_roots
from network.consortium.governance import administrator, administrator_client, gateway_client
from network.consortium.layout import NetworkFolder
from network.consortium.probe import probe_node
from tests.market.portal.visitor import signed_in
from tests.network.consortium.shell import assert_mistake, run
from tests.network.waiting import TIMEOUT_S, wait_for
from wattloom.ports import reserve_hundred

pytestmark = [pytest.mark.long, pytest.mark.usefixtures("engine_program")]

EUR = 10**9
FOUNDERS = ("north", "east", "south", "town")
NEUTRAL = "import market.holds.duties as duties; duties.EVERY_S = 1; from wattloom.cli import main; main()"


def done(*words, stdin=None):
    shown = run(*words, stdin=stdin)
    assert shown.exit_code == 0, (shown.output, shown.exception)
    return shown.stdout


class Valley:
    def __init__(self, path):
        self.path, self.ports = path, reserve_hundred()
        self.identities = {}
        spec, founding = path / "consortium.yaml", path / "founding.json"
        spec.write_text(json.dumps({"organisations": FOUNDERS, "base_port": self.ports[10]}))
        for name in FOUNDERS:
            done("prepare", path / name, "--spec", spec, "--organisation", name)
        self.hash = done("assemble", *path.glob("*/*.part.json"), "--out", founding).split()[-1]
        for name in FOUNDERS:
            done("confirm", path / name, founding, "--genesis-hash", self.hash)

    def folder(self, name):
        return NetworkFolder(self.path / name)

    def node(self, name):
        return self.folder(name).node(f"{name}-1")

    def height(self, name):
        return probe_node(self.node(name)).answer.height

    def act(self, command, name, *words, stdin=None):
        return done(command, self.path / name, *words, "--as", name, stdin=stdin)

    def agree(self, action, voters):
        said = self.act("propose", voters[0], "-", stdin=json.dumps(action))
        number = next(line for line in said.splitlines() if line.startswith("proposal")).split()[1]
        for name in voters:
            self.catch_up(name, voters[0])
            said = self.act("vote", name, number)
        assert "is executed" in said

    def each_runs(self, command, voters, *words):
        """Let each member run a command that votes, one after the other; return what the last has printed."""
        for before, name in zip([voters[0], *voters], voters, strict=False):
            self.catch_up(name, before)
            said = self.act(command, name, *words)
        return said

    def catch_up(self, name, other):
        height = self.height(other)
        wait_for(lambda: self.height(name) >= height, f"{name} has the blocks of {other}")

    def submit(self, party_id, role, function, argument):
        name, _, client_name = party_id.partition(".")
        folder = self.folder(name)
        identity = self.identities.get(party_id)
        if identity is None:
            authority = Authority.load(folder.organisation_path(name))
            identity = authority.issue_client(
                client_name, role=role, not_before_s=int(time.time()) - BACKDATE_S
            )
            self.identities[party_id] = identity
        with gateway_client(folder, folder.nodes(), identity=identity, patience_s=TIMEOUT_S) as client:
            client.submit(function, argument)

    def term(self):
        with administrator_client(self.folder("north"), "north") as client:
            return client.evaluate("escrow:read_term", TermRef(), Term)

    def register_hold_node(self, name):
        node = HoldNode(
            organisation=name, public_key=SigningKey.generate().public_key.spki, address="localhost:1"
        )
        with administrator_client(self.folder(name), name) as client:
            client.submit("escrow:register_hold_node", node)

    def serving(self):
        return [node.organisation for node in self.term().nodes]


@pytest.fixture
def valley(tmp_path):
    made = Valley(tmp_path)
    with ExitStack() as stack:
        stack.callback(
            lambda: processes.stop([made.node(path.parent.name) for path in tmp_path.glob("*/nodes")])
        )
        processes.start([made.node(name) for name in FOUNDERS[:3]], ready_s=TIMEOUT_S)
        log = stack.enter_context((tmp_path / "neutral.log").open("w"))
        words = ["neutral", tmp_path / "town", "--as", "town", "--address", f"127.0.0.1:{made.ports[70]}"]
        neutral = subprocess.Popen([sys.executable, "-c", NEUTRAL, *words], stdout=log, stderr=log)
        stack.callback(neutral.wait)
        stack.callback(neutral.terminate)
        wait_for(
            lambda: neutral.poll() is not None or "holding money" in (tmp_path / "neutral.log").read_text(),
            "the neutral member serves",
        )
        assert neutral.poll() is None, (tmp_path / "neutral.log").read_text()
        yield made


def look_at_the_neutral_console(valley):
    url, invitation = re.search(
        r"(http\S+)(/welcome/\S+)", (valley.path / "neutral.log").read_text()
    ).groups()
    account = {"name": "mayor", "password": "three plain words"}
    build_opener(HTTPCookieProcessor()).open(url + invitation, urlencode(account).encode(), TIMEOUT_S).close()
    visit = signed_in(url, **account)
    chain = wait_for(lambda: (found := visit("/console/network.json")["chain"])["term"] and found, "a term")
    assert [node["organisation"] for node in chain["term"]["nodes"]] == sorted(FOUNDERS)
    start = visit("/")
    assert "A hold needs 3 of its 4 nodes, so 1 can fail." in start
    for path in set(re.findall(r'href="(/[^"]*)"', start)):
        visit(path)  # every link leads to a page
    assert "/office/" not in start
    with pytest.raises(HTTPError, match="404") as refusal:
        visit("/office/bank")
    refusal.value.close()


def owe_and_be_owed(valley):
    """Let north owe south 40 EUR, and south owe east 7 EUR."""
    for name in ("north", "south"):
        limit = {"type": "set_issuing_limit", "organisation": name, "limit_nano": 100 * EUR}
        valley.agree(limit, ["north", "east", "town"])
    limit = {"type": "set_issuing_limit", "organisation": "east", "limit_nano": 100 * EUR}
    valley.agree(limit, ["north", "east", "town"])
    for name in FOUNDERS[:3]:
        valley.submit(f"{name}.ann", "home", "accounts:open", Party(party_id=f"{name}.ann"))
    deposit = Amount(party_id="north.ann", amount_nano=40 * EUR)
    valley.submit("north.bank", "settlement-agent", "accounts:mint", deposit)
    valley.submit("north.ann", "home", "accounts:transfer", Transfer(payee="south.ann", amount_nano=40 * EUR))
    valley.submit("south.ann", "home", "accounts:transfer", Transfer(payee="east.ann", amount_nano=7 * EUR))


def replace_south_while_it_is_down(valley, voters):
    processes.stop([valley.node("south")])
    invitation, hill = valley.path / "invitation.json", valley.path / "hill"
    done("invite", valley.path / "north", "--out", invitation)
    place = ("--organisation", "hill", "--host", "127.0.0.1", "--first-port", valley.ports[60])
    fingerprint = done("apply", hill, invitation, *place).split()[-1]
    application = (hill / "hill.application.json", "--fingerprint", fingerprint)
    valley.each_runs("admit", voters, *application)
    done("join", hill, "--genesis-hash", valley.hash)
    processes.start([valley.node("hill")], ready_s=TIMEOUT_S)
    valley.each_runs("admit", voters, *application, "--validator", "--instead-of", "south-1")
    valley.catch_up("hill", voters[-1])
    assert "hill-1 is a validator" in done("take-seat", hill, "hill-1")


def test_a_member_is_replaced_and_removed_with_debts_and_then_gets_nothing_more(valley):
    voters = ["north", "east", "town"]
    for name in FOUNDERS[:3]:
        valley.register_hold_node(name)
    valley.submit("north.ann", "home", "escrow:open_term", None)
    look_at_the_neutral_console(valley)
    owe_and_be_owed(valley)

    today = datetime.now(UTC).date()
    assert_mistake(
        run("leave", valley.path / "south", "--as", "south", "--last-day", today - timedelta(days=2)),
        "--last-day",
    )
    said = valley.act("leave", "south", "--last-day", today + timedelta(days=9))
    assert "north owes south 40.00; after a removal, only a vote can book the payment" in said
    assert "only 3 validators would remain" in said
    assert_mistake(
        run("remove-member", valley.path / "north", "south", "--as", "north"), "admit a replacement"
    )

    replace_south_while_it_is_down(valley, voters)
    valley.register_hold_node("hill")
    wait_for(lambda: "hill" in valley.serving(), "the neutral member opens a term with the newcomer")

    # South comes back as an observer, and follows the blocks at north's gateway too.
    south_id = probe_node(valley.node("north")).settings.peers[1].partition("@")[0]
    processes.start([valley.node("south")], ready_s=TIMEOUT_S)
    valley.catch_up("south", "town")
    south, north_gateway = valley.folder("south"), valley.node("north").settings().gateway_address
    identity, followed = administrator(south, "south"), []

    def follow():
        with Client([north_gateway], ca_certificate=gateway_roots(south), identity=identity) as client:
            followed.extend(block.height for block in client.blocks(valley.height("north")))

    with ThreadPoolExecutor(1) as pool:
        following = pool.submit(follow)
        wait_for(lambda: followed or following.done(), "south follows")
        said = valley.each_runs("remove-member", voters, "south")
        with pytest.raises(Refused, match="UNKNOWN_ORGANISATION"):
            following.result(TIMEOUT_S)
    assert "final statement of south" in said
    assert "north owes south 40.00; the members book the payment by a vote" in said
    removed_height = max(followed) + 1

    valley.submit(
        "east.bank",
        "settlement-agent",
        "accounts:confirm_debt_paid",
        DebtPaid(debtor="south", amount_nano=7 * EUR),
    )
    valley.agree(
        {"type": "book_payment", "debtor": "north", "creditor": "south", "amount_nano": 40 * EUR}, voters
    )
    wait_for(lambda: valley.serving() == ["east", "hill", "north", "town"], "a term begins without south")
    found = json.loads(done("checklist", valley.path / "town", "south", "--json"))
    assert found["departure"]["debts"] == []
    assert len(found["departure"]["final"]["debts"]) == 2

    # The engines may have been deciding the next block while they were stopped.
    assert valley.height("south") <= removed_height + 1 < valley.height("north") - 3
    [alarm] = json.loads(run("status", south.path, "--json").stdout)["alarms"]
    assert "south has been removed" in alarm
    with administrator_client(south, "south") as own:
        assert own.evaluate("escrow:read_term", TermRef(number=1), Term).number == 1

    valley.act("remove-member", "north", "south")
    north = valley.folder("north")
    assert south_id not in str(valley.node("north").settings().peers)
    assert valley.node("south").settings().gateway_address not in gateway_addresses(north, "north")
    assert load_pem(south.tls_path / "tls-ca.pem")[0] not in load_pem(north.gateway_roots_path)
