"""Two homes that agree on the command line, over servers in processes of their own."""

import json
import subprocess
import sys
from pathlib import Path

import pytest
from typer.testing import CliRunner

from market.negotiation.routing import Backbone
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
    options = [f"--server={name}=127.0.0.1:{port}" for name, port in zip(NAMES, ports, strict=True)]
    run("init", "backbone", *options)
    command = [sys.executable, "-m", "wattloom", "negotiate", "serve", "backbone"]
    processes = {
        name: subprocess.Popen([*command, name], stderr=subprocess.PIPE, text=True) for name in NAMES
    }
    for name, process in processes.items():
        assert process.stderr.readline().startswith(f"{name} serves at 127.0.0.1:")
    yield processes
    for process in processes.values():
        process.kill()
        process.communicate()


def test_two_homes_agree_though_a_server_is_killed_on_the_way(run, servers):
    seller = run("join", "seller", "--backbone", "backbone")
    buyer = run("join", "buyer", "--backbone", "backbone")
    terms = ("--energy-wh", 1_000, "--price-nano-per-wh")
    assert run("offer", "buyer", seller, *terms, 200, "--via", "east") == "offered"
    assert run("wait", "seller", "--via", "west").startswith(f"{buyer} offer: 1000 Wh at 200 nano per Wh")
    assert run("list", "seller").startswith(f"{buyer} your-turn, as seller: 1000 Wh")
    assert run("list", "buyer").startswith(f"{seller} their-turn, as buyer")

    responsible = Backbone.load(Path("backbone/backbone.yaml")).nearest(bytes.fromhex(buyer))[0]
    servers[responsible].kill()
    servers[responsible].wait()
    run("counter", "seller", buyer, *terms, 240)
    heard = json.loads(run("wait", "buyer", "--json"))
    assert (heard["peer"], heard["kind"], heard["terms"]["price_nano_per_wh"]) == (seller, "counter", 240)

    agreement = json.loads(run("accept", "buyer", seller, "--json"))
    assert agreement["proposal"]["message"]["terms"] == heard["terms"]
    assert run("wait", "seller").startswith(f"{buyer} accept: 1000 Wh at 240 nano per Wh")
    assert json.loads(run("list", "buyer", "--json")) == [
        {"side": "buyer", "state": "agreed", "terms": heard["terms"]}
    ]
    assert "has ended this negotiation" in run("decline", "seller", buyer, code=1)
    assert "no message within 1 seconds" in run("wait", "seller", "--seconds", 1, code=1)


MISTAKES = {
    "no address": (["init", "b", "--server", "north"], "write NAME=HOST:PORT"),
    "a name twice": (["init", "b", "--server", "a=h:1", "--server", "a=h:2"], "each name once"),
    "a name that is none": (["init", "b", "--server", "A/B=h:1"], "must be 1 to 64 of a-z"),
    "no backbone": (["join", "home", "--backbone", "."], "backbone.yaml: cannot be read"),
    "no home": (["accept", "home", "00"], "backbone.yaml: cannot be read"),
}


@pytest.mark.parametrize(("arguments", "sentence"), MISTAKES.values(), ids=MISTAKES)
def test_a_mistake_is_reported_in_a_sentence(run, arguments, sentence):
    assert sentence in " ".join(run(*arguments, code=2).split())


def test_a_server_that_is_not_in_the_list_is_refused(run):
    run("init", "b", "--server", "north=127.0.0.1:7480")
    assert "choose from north" in run("serve", "b", "south", code=2)
    assert "does not answer" in run("join", "home", "--backbone", "b", code=1)
    assert not list(Path("home").iterdir())
