"""Each row of the tables of moved Python names leads somewhere, and programs of a6a5cb2 run."""

import re
import subprocess
import sys
import time
from contextlib import nullcontext
from importlib import import_module

import pytest
from typer.testing import CliRunner

from chaincode.accounts.errors import IssuingLimitReached
from chaincode.lint.commands import app as lint
from tests.releases.surface_interfaces import modules
from tests.releases.surface_names import OURS, find
from wattloom.moved import MOVED, REMOVED

pytestmark = pytest.mark.filterwarnings("ignore:.* has moved to :DeprecationWarning")


def test_each_moved_name_is_the_object_of_its_new_place():
    for old, new in MOVED.items():
        module, _, name = old.partition(":")
        if name:
            still_imports_it = name in vars(import_module(module))
            with (
                nullcontext()
                if still_imports_it
                else pytest.warns(DeprecationWarning, match=f"{name} has moved")
            ):
                found = getattr(import_module(module), name)
            assert found is find(new if ":" in new else f"{new}:{name}"), old
        else:
            offered = dir(import_module(old))
            for place in map(import_module, new.split()):
                assert set(getattr(place, "__all__", ())) <= set(offered), old


@pytest.mark.parametrize("old", REMOVED)
def test_a_removed_name_is_refused_with_a_successor_that_exists(old):
    module, _, name = old.partition(":")
    with pytest.raises(ImportError, match="was removed") as refusal:
        exec(f"from {module} import {name}" if name else f"import {module}")
    successors = re.findall(rf"({OURS})\.(\w+)", str(refusal.value).partition("was removed")[2])
    assert [find(f"{module}:{name}") for module, name in successors]


def test_no_module_is_loaded_twice_by_its_old_path():
    for name in modules("contract.py"):
        import_module(f"wattloom.{name}")
    files = [vars(each).get("__file__") for name, each in sys.modules.items() if re.fullmatch(OURS, name)]
    files = [file for file in files if file]
    assert len(files) == len(set(files))


def test_a_script_is_warned_on_its_own_line(tmp_path):
    (tmp_path / "pay.py").write_text("from wattloom.chaincode.api.units import EnergyWh\n")
    done = subprocess.run(
        [sys.executable, "pay.py"], cwd=tmp_path, capture_output=True, text=True, check=True
    )
    told = "wattloom.chaincode.api.units.EnergyWh has moved to chaincode.api.records.EnergyWh"
    assert f"pay.py:1: DeprecationWarning: {told}" in done.stderr


@pytest.mark.parametrize(
    ("line", "exit_code"),
    [
        ("from wattloom.chaincode.api.units import EnergyWh", 0),
        ("import wattloom.chaincode.api", 0),
        ("from wattloom.chaincode.testing import MemoryLedger", 1),
        ("from wattloom.network.client import connect", 1),
    ],
)
def test_the_linter_judges_an_old_import_as_the_new_one(line, exit_code, tmp_path):
    (tmp_path / "board.py").write_text(line)
    assert CliRunner().invoke(lint, [str(tmp_path / "board.py")]).exit_code == exit_code


def test_the_memory_ledger_of_the_old_path_mints_without_a_vote():
    from wattloom.chaincode.accounts.contract import accounts
    from wattloom.chaincode.accounts.records import Account, Amount, Party
    from wattloom.chaincode.testing import Call, MemoryLedger, caller

    bank = caller("town.bank", "settlement-agent")
    party, amount = Party(party_id="town.bank"), Amount(party_id="town.bank", amount_nano=5)
    old, in_block, new = MemoryLedger([accounts]), MemoryLedger([accounts]), MemoryLedger.__base__([accounts])
    for ledger in (old, new):
        ledger.submit(bank, "accounts:open", party)
    old.submit(bank, "accounts:mint", amount)
    calls = [Call(bank, "accounts:open", party), Call(bank, "accounts:mint", amount)]
    in_block.run_block(calls, time_s=in_block.time_s)
    for ledger in (old, in_block):
        assert ledger.evaluate(bank, "accounts:statement", party, Account).free_nano == 5
    with pytest.raises(IssuingLimitReached):
        new.submit(bank, "accounts:mint", amount)


@pytest.mark.filterwarnings("ignore:give rules as a RuleBook:DeprecationWarning")
def test_a_program_of_a6a5cb2_runs_its_own_contract_on_a_ledger(tmp_path):
    from wattloom.chaincode.api import Context, Contract, Record
    from wattloom.chaincode.api.units import EnergyWh
    from wattloom.chaincode.installed import CONTRACTS
    from wattloom.identity.certificates import Authority
    from wattloom.identity.tls import TlsIdentity
    from wattloom.network.client import connect
    from wattloom.network.gateway import GatewayThread
    from wattloom.network.solo import SoloEngine
    from wattloom.network.solo.create import create_ledger
    from wattloom.network.solo.verify import verify_ledger

    class Reading(Record, frozen=True, kw_only=True):
        reading_wh: EnergyWh

    board = Contract("board", summary="Readings.")

    @board.transaction(roles=["home"])
    def report(ctx: Context, request: Reading) -> Reading:
        """Keep a reading."""
        ctx.state.put("reading", request)
        return request

    start_s = int(time.time()) - 3_600
    river = Authority.create("river CA", organisation="river", not_before_s=start_s)
    ann = river.issue_client("ann", role="home", not_before_s=start_s)
    folder = create_ledger(tmp_path / "ledger", chain_id="board", organisations=[river])
    rules, tls = {1: {**CONTRACTS, board.name: board}}, TlsIdentity.load(folder.tls_path)
    with (
        SoloEngine(folder, rules=rules) as engine,
        GatewayThread(engine, tls=tls) as gateway,
        connect([gateway.address], ca_certificate=tls.ca_pem, identity=ann) as client,
    ):
        assert client.submit("board:report", Reading(reading_wh=7), Reading).result.reading_wh == 7
    assert verify_ledger(folder, rules=rules).transactions == 1
