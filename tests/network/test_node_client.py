"""The example client for Node.js trades a guarantee of origin on a running ledger."""

import json
import os
import shutil
import subprocess
from pathlib import Path

import pytest

from chaincode.genesis import GenesisAccount
from network.solo.start import create_ledger
from tests.network.community import Community
from tests.network.packages import install
from tests.releases.shell import attempt, serving
from tests.support.needs import missing
from wattloom.ports import free_address

ROOT = Path(__file__).parents[2]
JUNE = {"producer": "hills.ann", "month": "2027-06"}


@pytest.mark.long
def test_the_client_submits_calls_and_follows_their_events(tmp_path, monkeypatch):
    def client(who, *arguments):
        return ["node", "client.mjs", "--protos", ROOT / "network/wire", *reach, "--as", who, *arguments]

    def submit(who, function, **fields):
        command = client(who, "submit", f"origin:{function}", json.dumps(JUNE | fields))
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        return done.stderr if done.returncode else ""

    if shutil.which("npm") is None:
        missing("Node.js with npm; install them with your system's package manager")
    monkeypatch.chdir(shutil.copytree(ROOT / "examples/node-client", tmp_path / "client"))
    subprocess.run(["npm", "install", "--no-audit", "--ignore-scripts"], check=True)
    install(tmp_path / "site", "origin", entry="from guarantees import origin as board")
    monkeypatch.setenv(
        "PYTHONPATH", f"{tmp_path / 'site'}{os.pathsep}{ROOT / 'examples/guarantees-of-origin'}"
    )
    hills = Community()
    for name, role in {"office": "utility", "ann": "home", "ben": "home"}.items():
        hills.member(name, role).save(Path(name))
    accounts = [GenesisAccount(party_id=hills.party(name), free_nano=500) for name in ("ann", "ben")]
    create_ledger(
        Path("ledger"),
        chain_id="a",
        organisations=[hills.authority],
        accounts=accounts,
        plugins={"origin": 1},
    )
    address = free_address()
    reach = ["--ledger", address, "--ledger-ca", "ledger/tls/tls-ca.pem"]
    with (
        serving(f"ledger serve ledger --address {address}", "serving"),
        subprocess.Popen(
            client("office", "events", "origin", "1"), stdout=subprocess.PIPE, text=True
        ) as events,
    ):
        try:
            assert submit("office", "issue", source="solar", energy_wh=420_000) == ""
            assert submit("ann", "offer", price_nano=300) == ""
            assert "NOT_OFFERED" in submit("ben", "buy", price_nano=200)
            assert submit("ben", "buy", price_nano=300) == ""
            assert submit("ben", "retire") == ""
            names = [events.stdout.readline().split()[1] for _ in range(4)]
        finally:
            events.kill()
        without_the_package = attempt("submit origin:issue --as office", *reach)
    assert names == ["issued", "offered", "sold", "retired"]
    assert "energy_wh" in without_the_package.stdout
