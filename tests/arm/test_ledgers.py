"""Ledgers and proofs that x86-64 has made give the same results on ARM."""

import json
import subprocess

import pytest

from tests.releases.shell import ask, unpack

pytestmark = pytest.mark.long


@pytest.fixture(scope="module")
def stored(tmp_path_factory):
    return unpack("9667574/stored.tar.xz", tmp_path_factory.mktemp("stored"), "office", "peers", "valley")


def ask_on_arm(python, *words):
    done = subprocess.run([python, "-m", "wattloom", *words, "--json"], capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    return json.loads(done.stdout)


@pytest.mark.parametrize("ledger", ["peers/town/ledger", "valley/ledger"])
def test_each_block_is_executed_to_the_state_root_that_x86_has_signed(arm_python, stored, ledger):
    on_arm = ask_on_arm(arm_python, "ledger", "verify", stored / ledger)
    assert on_arm["clean"]
    assert on_arm["transactions"] > 10
    assert on_arm["height"] == ask("ledger verify", stored / ledger)["height"]


def test_a_months_proof_gives_the_same_invoice(arm_python, stored):
    expected = json.loads((stored / "office/seen.json").read_text())["proof"]
    file = stored / "office/proof.json"
    on_arm = ask_on_arm(arm_python, "bill", "check", file, "--genesis", expected["genesis_hash"])
    assert on_arm["wrong"] == []
    assert on_arm["total_nano"] == expected["total_nano"]
    assert on_arm["invoice_cents"] == expected["invoice_cents"]
