"""Operators are told of a plug-in that a trial cannot guard, and of one that was edited after it had run."""

import json
import sys

import pytest
from structlog.testing import capture_logs

from network.application.rules import installed_rules
from network.solo.folder import LedgerFolder
from tests.network.community import CHAIN_ID, Community, running
from tests.network.packages import contract, install
from tests.network.waiting import wait_for
from tests.releases.shell import attempt

METRIC = "import prometheus_client\nCALLS = prometheus_client.Counter('warned_board_calls', 'Calls.')\n"


class Town:
    def __init__(self, path):
        self.site = path / "site"
        self.folder = LedgerFolder(path / "ledger")
        self.community = Community()
        self.community.authority.save(path / "ca")
        install(self.site, "town-board", warned_board="")

    def edit(self, source):
        (self.site / "warned_board.py").write_text(source)
        sys.modules.pop("warned_board", None)
        installed_rules.cache_clear()

    def init(self, source):
        self.edit(source)
        authority = self.site.with_name("ca")
        return attempt(f"ledger init --chain-id {CHAIN_ID} --organisation", authority, self.folder.path)

    def start_and_call(self):
        """Return the log."""
        with capture_logs() as lines, running(self.folder) as engine:
            tx = engine.check(self.community.sign("ann", "board:say", {"word": "sun"}).raw)
            engine.enqueue(tx)
            wait_for(lambda: engine.committed(tx.tx_id), "its block")
        return str(lines)

    def warnings(self):
        return json.loads(attempt("ledger status --json", self.folder.path).stdout).get("warnings", [])


@pytest.fixture
def town(tmp_path, monkeypatch):
    town = Town(tmp_path)
    monkeypatch.syspath_prepend(town.site)
    yield town
    town.edit("")


@pytest.mark.parametrize(
    ("top", "risk"),
    [
        (METRIC, "it cannot be tried, because loading it again raises"),
        ("import time\n", "the linter finds a clock in warned_board.py, line 1"),
        ("import os\ndef toss(): return os.urandom(1)\n", "the linter finds random numbers"),
    ],
)
def test_init_the_log_and_status_name_a_risk_and_the_plugin_runs(town, top, risk):
    made = town.init(top + contract())
    assert made.exit_code == 0
    assert risk in " ".join(made.stderr.split())
    assert risk in town.start_and_call()
    assert risk in town.warnings()[0]


def test_an_edit_is_named_at_the_start_and_by_an_audit_with_either_build(town):
    town.init(contract())
    assert "edited" not in town.start_and_call()
    town.edit(contract(ending="!"))
    assert "board 1 was edited" in attempt("ledger verify --json", town.folder.path).stdout
    assert "board 1 was edited after block" in town.start_and_call()
    assert "next_version()" in town.warnings()[0]
    town.edit(contract())
    assert "board 1 was edited after block" in attempt("ledger verify --json", town.folder.path).stdout


def test_a_new_version_in_the_same_module_is_no_edit_unless_the_old_one_changes(town):
    town.init(contract())
    town.start_and_call()
    install(town.site, "second", warned_board_2="from warned_board import second as board")
    for ending, is_edited in (("", False), ("!", True)):
        town.edit(contract(ending=ending) + "second = board.next_version()\n")
        sys.modules.pop("warned_board_2", None)
        assert ("edited" in town.start_and_call()) == is_edited


def test_a_damaged_record_stops_no_ledger_and_a_reload_is_logged(town):
    town.init("WORDS = []\n" + contract().replace("    return said", "    WORDS.append(1)\n    return said"))
    (town.folder.path / "plugin_builds.json").write_bytes(b"\xff{")
    log = town.start_and_call()
    assert "cannot be compared" in log
    assert "a call changes warned_board.WORDS" in log
