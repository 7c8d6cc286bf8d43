"""The whole way by the commands: a hold node, two homes, and the buyer's meter."""

import json
import time

import pytest

from market.commands import hold as node_commands
from market.commands import purse as commands
from market.holds.folder import HoldFolder
from tests.market.holds.support import SMALL, UNIT, make_node, make_wallet, run, vouched_meter
from tests.market.holds.thread import HoldThread
from tests.market.smart_meter import town as meters
from tests.market.smart_meter.town import running_town, wait_until
from tests.network.waiting import wait_for as patiently
from wattloom import logs


@pytest.fixture
def town(tmp_path):
    logs.configure()  # else the node's thread logs into the output of the command that runs
    with running_town(tmp_path, accounts=("ann", "bob")) as town:
        yield town


@pytest.mark.long
def test_two_homes_trade_and_only_one_transaction_pays(town):
    folder, address = make_node(town)
    ann, bob = make_wallet(town, "ann"), make_wallet(town, "bob")
    with town.office() as office, HoldThread(HoldFolder(folder), address=address):
        meter = vouched_meter(town, office)
        run(node_commands.app, "register", folder, "--as", town.path / "admin")
        opened = run(node_commands.app, "open-term", folder, "--as", town.path / "admin")
        assert opened == "term 1: hills; 1 of them must hold a commitment\n"
        next(office.events(1, contract="escrow", name="series_opened"))
        assert run(commands.app, "order", ann, "--amount-nano", UNIT) == "all purses are filled\n"
        payee = run(commands.app, "receive", bob).strip()
        paid = run(
            commands.app,
            *("pay", ann, "--to", payee, "--energy-wh", 1_000, "--price-nano-per-wh", 200_000),
            *("--lasts-s", 1),
        )
        payment, receipt = town.path / "payment.json", town.path / "receipt.json"
        payment.write_text(paid)
        checked = json.loads(run(commands.app, "check", bob, payment, "--json"))
        assert checked["amount_nano"] == 200_000_000
        meters.run("reading", meter, "--slot-start-s", 0, "--net-wh", 900)
        signed = meters.run(
            *("receipt", meter, "--epoch", 1, "--subject", checked["subject"], "--contract", "escrow"),
            *("--energy-wh", 900, "--starts-at-s", 0, "--ends-at-s", 1_800),
        )
        receipt.write_text(signed)
        wait_until(office, int(time.time()) + 2, 1)
        assert run(commands.app, "settle", bob, payment, receipt).startswith("180000000 nano paid for 900 Wh")
        purses = json.loads(run(commands.app, "list", bob, "--look", "--json"))
        assert [purse["free_nano"] for purse in purses] == [180_000_000]
        told = run(commands.app, "renew", bob, payee, "--amount-nano", SMALL, "--wait-s", 0)
        assert "has still to sign" in told, "its organisation has not been told of the sale"
        for home in (ann, bob):
            run(commands.app, "declare", home, payment)
        found = patiently(
            lambda: [
                purse
                for purse in json.loads(run(commands.app, "list", bob, "--json"))
                if purse["has_nano"] == SMALL
            ],
            "the order is signed after the declaration",
        )
        assert len(found) == 1
        declared = {
            each["party_id"]: each["energy_wh"]
            for each in json.loads(run(node_commands.app, "trades", folder))
        }
        assert declared == {"hills.ann": 900, "hills.bob": -900}
        run(commands.app, "withdraw", bob, payee, "--amount-nano", 180_000_000 - SMALL)
        purses = json.loads(run(commands.app, "list", ann, "--look", "--json"))
        assert [purse["free_nano"] for purse in purses] == [820_000_000]
        assert run(commands.app, "settle", ann, payment, receipt).startswith("180000000 nano paid")  # once


@pytest.mark.long
def test_a_payment_that_the_seller_cannot_declare_holds_up_no_other_money(town):
    folder, address = make_node(town)
    ann, bob = make_wallet(town, "ann"), make_wallet(town, "bob")
    with town.office() as office, HoldThread(HoldFolder(folder), address=address):
        meter = vouched_meter(town, office)
        run(node_commands.app, "register", folder, "--as", town.path / "admin")
        run(node_commands.app, "open-term", folder, "--as", town.path / "admin")
        next(office.events(1, contract="escrow", name="series_opened"))
        run(commands.app, "order", ann, "--amount-nano", UNIT)
        payee, receipt = run(commands.app, "receive", bob).strip(), town.path / "receipt.json"
        meters.run("reading", meter, "--slot-start-s", 0, "--net-wh", 900)
        for name, price in (("sale", SMALL), ("unasked", 1)):
            terms = ("--energy-wh", 1, "--price-nano-per-wh", price, "--lasts-s", 1)
            (payment := town.path / name).write_text(run(commands.app, "pay", ann, "--to", payee, *terms))
            subject = json.loads(run(commands.app, "check", bob, payment, "--json"))["subject"]
            signed = meters.run(
                *("receipt", meter, "--epoch", 1, "--subject", subject, "--contract", "escrow"),
                *("--energy-wh", 1, "--starts-at-s", 0, "--ends-at-s", 1_800),
            )
            receipt.write_text(signed)
            wait_until(office, int(time.time()) + 2, 1)
            run(commands.app, "settle", ann, payment, receipt)
        run(commands.app, "declare", bob, town.path / "sale")
        run(commands.app, "list", bob, "--look")
        told = run(commands.app, "renew", bob, payee, "--amount-nano", SMALL, "--wait-s", 20)
    assert told.endswith("all purses are filled\n")
