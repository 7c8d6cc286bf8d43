"""The servers of a backbone in processes of their own, and the list of stored negotiations."""

import json
import subprocess
import sys
from pathlib import Path

import msgspec
import pytest
from typer.testing import CliRunner

from market.negotiation.routing import Backbone
from market.negotiation.terms import Side
from tests.market.negotiation.folders import negotiator_in
from tests.market.negotiation.town import next_message, terms
from wattloom.cli import app
from wattloom.ports import free_ports

NAMES = ("east", "north", "west")


@pytest.fixture
def run(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)

    def run(*arguments, code=0):
        done = CliRunner().invoke(app, ["negotiate", *map(str, arguments)])
        assert done.exit_code == code, done.output
        return done.output.strip().splitlines()[-1]  # the log comes before

    return run


@pytest.fixture
def servers(run):
    """Start the servers of a new backbone; yield their processes by name."""
    ports = free_ports(len(NAMES))
    for name, port in zip(NAMES, ports, strict=True):
        run("init", name, f"--server={name}=127.0.0.1:{port}")
    for name in NAMES:
        run("add", name, *(f"{each}/backbone.yaml" for each in NAMES))
        assert [each.parent.name for each in Path(name).rglob("*.key")] == [name]
    Path("backbone").symlink_to("north")
    command = [sys.executable, "-m", "wattloom", "negotiate", "serve"]
    processes = {
        name: subprocess.Popen([*command, name, name], stderr=subprocess.PIPE, text=True) for name in NAMES
    }
    for name, process in processes.items():
        assert process.stderr.readline().startswith(f"{name} serves at 127.0.0.1:")
    yield processes
    for process in processes.values():
        process.kill()
        process.communicate()


async def test_two_homes_agree_though_a_server_is_killed_on_the_way(run, servers):
    seller_address, seller = negotiator_in("seller", via="west")
    buyer_address, buyer = negotiator_in("buyer", via="east")
    async with seller, buyer:
        await buyer.offer(seller_address, Side.BUYER, terms(200))
        assert await next_message(seller) == buyer_address
        assert run("list", "seller").startswith(f"{buyer_address} your-turn, as seller: 1000 Wh at 200 nano")
        assert run("list", "buyer").startswith(f"{seller_address} their-turn, as buyer")

        responsible = Backbone.load(Path("backbone/backbone.yaml")).nearest(bytes.fromhex(buyer_address))[0]
        servers[responsible].kill()
        servers[responsible].wait()
        countered = terms(240)
        await seller.counter(buyer_address, countered)
        assert await next_message(buyer) == seller_address
        await buyer.accept(seller_address)
        assert await next_message(seller) == buyer_address
    assert json.loads(run("list", "buyer", "seller", "--json")) == [
        {"side": side, "state": "agreed", "terms": msgspec.to_builtins(countered)}
        for side in ("buyer", "seller")
    ]


MISTAKES = {
    "no address": (["init", "b", "--server", "north"], "write NAME=HOST:PORT"),
    "another's key": (["init", "b", "--server", "a=h:1", "--server", "b=h:2"], "negotiate add"),
    "a name that is none": (["init", "b", "--server", "A/B=h:1"], "must be 1 to 64 of a-z"),
    "no backbone": (["serve", ".", "north"], "backbone.yaml: cannot be read"),
    "no home": (["list", "home"], "cannot be read"),
}


@pytest.mark.parametrize(("arguments", "sentence"), MISTAKES.values(), ids=MISTAKES)
def test_a_mistake_is_reported_in_a_sentence(run, arguments, sentence):
    assert sentence in " ".join(run(*arguments, code=2).split())


def test_a_server_that_is_not_in_the_list_is_refused(run):
    run("init", "b", "--server", "north=127.0.0.1:7480")
    assert "choose from north" in run("serve", "b", "south", code=2)


def test_another_member_cannot_replace_the_address_of_a_listed_server(run):
    run("init", "own", "--server", "north=127.0.0.1:7480")
    run("init", "other", "--server", "north=127.0.0.1:7481")
    assert "is at both" in run("add", "own", "other/backbone.yaml", code=2)
    assert Backbone.load(Path("own/backbone.yaml")).addresses == {"north": "127.0.0.1:7480"}


def test_a_server_gets_a_systemd_unit(run, tmp_path):
    run("init", "own", "--server", "north=127.0.0.1:7480")
    done = CliRunner().invoke(app, ["unit", "--to", str(tmp_path), "negotiate", "serve", "own", "north"])
    assert done.exit_code == 0, done.output
    assert f"negotiate serve {tmp_path / 'own'} north" in Path("wattloom-backbone.service").read_text()
