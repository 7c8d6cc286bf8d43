"""Old commands, flags and contract functions work, say their new names, and stay out of the help."""

import json
import re
import time

import pytest
from typer.testing import CliRunner

from chaincode.installed import CONTRACTS
from chaincode.registry.records import Organisation
from identity.certificates import Authority
from identity.tls import TlsIdentity
from network.client import Refused, connect
from network.gateway import GatewayThread
from network.solo.sequencer import SoloEngine
from network.solo.start import create_ledger
from wattloom.cli import LazyCommand, app
from wattloom.moved import MOVED_FUNCTIONS, REMOVED_FUNCTIONS


@pytest.fixture
def run(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    return lambda line, *more: CliRunner().invoke(app, [*line.split(), *more])


def flowed(text):
    return " ".join(text.replace("│", " ").split())


def test_an_old_flag_does_what_the_new_one_does_with_a_note_on_stderr(run, tmp_path):
    run("identity create-manufacturer acme --name acme")
    run("identity issue-meter acme --serial m-1 --out meter")
    assert run("meter prepare meter --chain-id valley --anchor kept/here").exit_code == 0
    assert (tmp_path / "kept/here").exists()
    done = run("meter reading meter --slot-start-s 0 --net-wh 9 --anchor=kept/here")
    assert done.stderr == "note: --anchor is now called --counter; the old name still works\n"
    assert "signature" in json.loads(done.stdout)


def test_an_old_flag_stands_for_a_required_one():
    collect = LazyCommand("meter").load().commands["collect"]
    line = "m --ledger a:1 --ledger-ca a.pem --service b:1 --service-ca b.pem --spool box"
    assert str(collect.make_context("collect", line.split()).params["outbox"]) == "box"


@pytest.fixture(scope="module")
def market_commands():
    return LazyCommand("market").load().commands


@pytest.mark.parametrize(
    ("line", "old"),
    [
        ("assign town 3fa85f64 17", "--book"),
        ("deposit town ann 20 --reference one", "--book"),
        ("join-accounts town ann bob", "--book"),
        ("mark-paid town 17 --note cash", "--book"),
        ("set-aside town 3fa85f64", "--book"),
        ("statement town may.zip", "--book"),
        ("write-off town 17 --note insolvent", "--book"),
        ("change-tariff town new.yaml", "--apply"),
        ("customer town ann", "--apply"),
        ("import-homes town homes.csv", "--apply"),
        ("invite-homes town", "--apply"),
    ],
)
def test_a_command_is_confirmed_by_write_and_by_its_old_flag(market_commands, line, old):
    name, *words = line.split()
    for flags in ([], ["--write"], [old]):
        assert market_commands[name].make_context(name, [*words, *flags]).params["write"] is bool(flags)


def test_no_help_of_a_market_command_shows_an_old_flag_to_confirm(market_commands):
    shown = [each for command in market_commands.values() for each in command.params if not each.hidden]
    assert [each.opts for each in shown if re.search("--book|--apply", f"{each.opts} {each.help}")] == []


def test_old_and_new_flag_together_are_refused(run):
    done = run("meter status meter --epoch 1 --counter a --anchor b")
    assert done.exit_code == 2
    assert "--anchor is the old name of --counter" in flowed(done.stderr)


def test_an_old_value_is_the_new_one(capsys):
    context = LazyCommand("simulate auction").make_context("auction", ["--only", "ways", "--only", "users"])
    assert list(context.params["only"]) == ["designs", "users"]
    assert "--only ways is now called --only designs" in capsys.readouterr().err


def test_an_old_command_is_the_new_one(run):
    done = run("simulate linking --villages 0")
    assert "is now called `wattloom simulate linkability`" in done.stderr
    assert "Invalid value for '--villages'" in flowed(done.stderr)


@pytest.mark.parametrize(
    ("command", "word"),
    [("simulate", "linking"), ("simulate auction", "ways"), ("meter collect", "--spool|--anchor")],
)
def test_the_help_shows_no_old_name(run, command, word):
    done = run(f"{command} --help")
    assert done.exit_code == 0
    assert re.search(word, done.output) is None


def test_a_receipt_without_its_time_is_refused_with_the_reason(run):
    done = run("meter receipt meter --epoch 1 --subject 00 --energy-wh 5")
    assert done.exit_code == 2
    assert "it signs for energy that its readings show" in flowed(done.stderr)


def test_each_old_contract_function_is_gone_and_names_successors_that_exist():
    known = {f"{contract.name}:{name}" for contract in CONTRACTS.values() for name in contract.functions}
    for old, told in (MOVED_FUNCTIONS | REMOVED_FUNCTIONS).items():
        successors = set(re.findall(r"\w+:\w+", told))
        assert old not in known
        assert successors
        assert successors <= known


@pytest.fixture
def admin(tmp_path):
    """The client of a ledger's only administrator, and the options that name both."""
    start_s = int(time.time()) - 3_600
    north = Authority.create("north CA", organisation="north", not_before_s=start_s)
    identity = north.issue_client("admin", role="consortium-admin", not_before_s=start_s)
    identity.save(tmp_path / "admin")
    folder = create_ledger(tmp_path / "ledger", chain_id="valley", organisations=[north])
    tls = TlsIdentity.load(folder.tls_path)
    with (
        SoloEngine(folder) as engine,
        GatewayThread(engine, tls=tls) as gateway,
        connect([gateway.address], ca_certificate=tls.ca_pem, identity=identity) as client,
    ):
        yield client, f"--ledger {gateway.address} --as {tmp_path / 'admin'}"


def test_the_client_calls_the_successor_and_warns_the_calling_line(admin):
    client, _ = admin
    south = Authority.create("south CA", organisation="south", not_before_s=int(time.time()) - 3_600)
    joins = Organisation(organisation="south", ca_certificate=south.certificate)
    with pytest.warns(DeprecationWarning, match="has moved to governance:add_organisation") as warned:
        height = client.submit("registry:add_organisation", joins).height
    assert [each.filename for each in warned] == [__file__]
    assert b"south" in next(client.events(height)).payload


def test_the_client_asks_the_successor_of_a_query(admin):
    client, _ = admin
    with pytest.warns(DeprecationWarning, match="list_residuals"), pytest.raises(Refused) as refusal:
        client.evaluate("transactive:residuals", {"session_id": "none"}, dict)
    assert refusal.value.code != "UNKNOWN_FUNCTION"


def test_the_client_names_the_successor_of_a_removed_function(admin):
    client, _ = admin
    with pytest.raises(Refused, match=r"was removed: .* metering:commit_readings") as refusal:
        client.submit("metering:report", {})
    assert refusal.value.code == "UNKNOWN_FUNCTION"


def test_commands_forward_and_refuse_old_functions_too(admin, run):
    _, options = admin
    moved = run(f"query transactive:residuals {options}", '{"session_id": "none"}')
    assert "transactive:residuals is now called transactive:list_residuals" in moved.stderr
    assert "has no function" not in moved.stderr
    removed = run(f"submit registry:register_meter {options}", "{}")
    assert removed.exit_code == 2
    assert "use registry:enrol_meters" in removed.stderr
