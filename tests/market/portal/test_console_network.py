"""The console of a new town on four real validators, and of towns that releases have stored."""

import shlex
from dataclasses import replace

import pytest

from market.portal.app import create_app
from market.portal.console.ledger import index_blocks, learn_nodes
from market.service.health.checks import town_checks
from market.storage.folder import Town
from market.storage.heartbeat import file_of
from market.users.user_accounts import Role
from network.client import Client
from network.consortium import processes
from tests.market.portal.conftest import with_ledger
from tests.market.portal.console_network import portal_of, town_on_network
from tests.market.portal.support import signed_in
from tests.network.waiting import wait_for
from tests.releases.shell import RELEASES, run, unpack
from wattloom.health import State

pytestmark = pytest.mark.long


def test_the_console_names_a_validator_that_is_down_and_its_command_votes(
    engine_program, tmp_path, monkeypatch
):
    with town_on_network(tmp_path) as (network, portal):
        staff = signed_in(create_app(portal), portal, Role.STAFF)
        gateways = staff.get("/console/network.json").json["gateways"]
        assert sorted(each["node"] for each in gateways) == ["east-1", "north-1", "south-1", "west-1"]
        assert all(0 < each["disk_free_bytes"] < each["disk_total_bytes"] for each in gateways)
        endpoint = portal.ledger()
        with Client(endpoint.addresses, ca_certificate=endpoint.ca_certificate) as stranger:
            assert stranger.describe_node() is None

        def warns_of_disks():
            found = [each for each in town_checks(portal.town) if each.key == "ledger.disk"]
            return any(each.state is State.WARNING and "east-1" in each.sentence for each in found)

        with monkeypatch.context() as patch:  # the nodes share this machine's disk, which no test may fill
            patch.setattr("market.service.health.ledger.state_of_disk", lambda *_: State.FAILING)
            wait_for(warns_of_disks, "another organisation's full disk is a warning")

        def shows_catching_up():
            states = {each.key: each for each in town_checks(portal.town)}
            rows = staff.get("/console/network.json").json["gateways"]
            return (
                states["ledger.gateways"].sentence.startswith("catching up: ")
                and states["ledger.blocks"].sentence == "the gateway lacks 1610 blocks"
                and "ledger.validators" not in states
                and all(each["behind_blocks"] == 1_610 for each in rows)
                and ">catching up<" in staff.get("/console/network").text
            )

        with monkeypatch.context() as patch:
            describe = Client.describe
            patch.setattr(Client, "describe", lambda client: replace(describe(client), behind_blocks=1_610))
            wait_for(shows_catching_up, "gateways that say they are behind are shown as catching up")

        [proposal] = wait_for(lambda: staff.get("/console.json").json["proposals"], "the proposal waits")
        run(shlex.join(shlex.split(proposal["commands"][0])[1:]).replace("NETWORK", str(network.path)))
        wait_for(lambda: not staff.get("/console.json").json["proposals"], "the vote is counted")
        [proposal] = staff.get("/console/proposals.json").json["open"]
        assert (proposal["yes"], proposal["needed"], proposal["awaited"]) == (1, 3, ["east", "south", "west"])
        assert [each["after"] for each in proposal["changes"]] == [9_000 * 10**9]

        index_blocks(portal)
        [vote] = staff.get("/console/explorer.json?q=north.admin").json["entries"]
        block = staff.get(f"/console/blocks/{vote['height']}.json").json
        assert block["is_verified"]
        assert {block["proposer"], *block["signers"]} <= {each["node"] for each in gateways}

        listed = staff.get(f"/console/blocks.json?before={vote['height'] + 1}").json
        assert listed["blocks"][0]["functions"] == {"governance:vote": 1}
        assert (listed["blocks"][0]["proposer"], listed["is_simulated"]) == (block["proposer"], False)
        assert listed["activity"]["window_s"] > 0
        assert "CometBFT" in staff.get("/console/blocks").text
        for path in ("session", "contracts", "escrow"):
            assert staff.get(f"/console/{path}").status_code == 200

        file_of(portal.town, "nodes").unlink()  # as if nobody had opened the page before the node stops
        learn_nodes(portal)
        processes.stop([each for each in network.nodes() if each.name == "west-1"])

        def down():
            rows = staff.get("/console/network.json").json["chain"]["validators"]
            return [each["node"] for each in rows if each["is_down"] and each["missed"] >= 8]

        wait_for(lambda: down() == ["west-1"], "west-1 alone is shown as down")
        assert "does not sign" in staff.get("/console/network").text
        gateways = staff.get("/console/network.json").json["gateways"]
        assert [each["node"] for each in gateways if not each["answers"]] == ["west-1"]


@pytest.mark.parametrize("release", RELEASES)
def test_the_ledger_of_a_stored_town_is_indexed_from_its_first_block(release, tmp_path):
    town = Town(unpack(f"{release}/stored.tar.xz", tmp_path, "town") / "town" / "town")
    with portal_of(town) as opened:
        now_s, party = opened.records.last_entry().at_s, town.party("home0002")
        with with_ledger(replace(opened, now_s=lambda: now_s)) as portal:
            index_blocks(portal)
        found = portal.views.search.entries(most=10_000, party_id=party)
        billed = {each.billed.tx_id for each in portal.views.bills(party, 0, 2**40)}
    assert billed
    assert billed <= {each.tx_id for each in found}
    assert all(each.caller for each in found if each.tx_id)
