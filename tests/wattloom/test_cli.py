import io
import os
import re
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest
import typer
from typer.testing import CliRunner

from chaincode.installed import RULES
from tests.market.service.town import make_town
from tests.network.waiting import wait_for
from wattloom.cli import COMMANDS, SUMMARIES, LazyCommand, app
from wattloom.processes import STARTERS
from wattloom.terminal import EXTRAS, print_errors, show_facts, show_progress, show_table, warn

ROOT = Path(__file__).parents[2]
RUN = CliRunner()
HEAVY = {"cvxpy", "matplotlib", "numba", "scipy", "sqlalchemy"}


@pytest.mark.parametrize("word", ["serve", "portal"])
def test_a_command_of_the_market_without_its_group_names_the_whole_command(word):
    result = RUN.invoke(app, [word, "town"], env={"COLUMNS": "200"})
    assert result.exit_code == 2
    assert f"`wattloom market {word}`" in result.stderr


def test_a_long_step_is_printed_once_and_then_its_time_if_the_output_is_no_terminal(monkeypatch):
    output = io.StringIO()
    monkeypatch.setattr("sys.stderr", output)
    with show_progress() as shown:
        shown.begin("loading")
        with shown.repeating(0.01):
            shown.show("compiling")
            wait_for(lambda: "compiling\nstill working after" in output.getvalue(), "the time is printed")
    steps = [line for line in output.getvalue().splitlines() if not line.startswith("still working")]
    assert steps == ["loading", "compiling"]


def test_help_names_every_command():
    for group in ((), ("simulate",)):
        result = RUN.invoke(app, [*group, "--help"])
        assert result.exit_code == 0
        names = [name.split() for name in COMMANDS if name.split()[:-1] == list(group)]
        assert all(words[-1] in result.output for words in names)


@pytest.mark.parametrize("name", COMMANDS)
def test_every_command_can_be_loaded_and_helps(name):
    assert RUN.invoke(app, [*name.split(), "--help"]).exit_code == 0


@pytest.mark.parametrize("name", COMMANDS)
def test_the_list_of_commands_says_what_the_command_says(name):
    summary = " ".join(LazyCommand(name).load().help.partition("\n\n")[0].split())
    assert SUMMARIES[name] == summary


def test_the_list_of_commands_waits_for_no_solver_and_no_database():
    script = (
        "import sys; from wattloom.cli import app; app(standalone_mode=False);"
        f"print({HEAVY} & set(sys.modules))"
    )
    done = subprocess.run(
        [sys.executable, "-c", script, "--help"], capture_output=True, text=True, check=True
    )
    assert done.stdout.splitlines()[-1] == "set()"


def test_the_version_is_that_of_the_package_and_of_the_rules():
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    told = RUN.invoke(app, ["--version"])
    assert (told.exit_code, told.output) == (0, f"wattloom {project['version']}, rules {max(RULES)}\n")


def test_a_broken_list_of_starters_is_named():
    command = [sys.executable, "-m", "wattloom", "--version"]
    environment = {**os.environ, STARTERS: "?"}
    done = subprocess.run(command, capture_output=True, text=True, env=environment)
    assert done.returncode == 1
    assert done.stderr.startswith(f"wattloom: the environment variable {STARTERS} is not a list of processes")
    assert "Traceback" not in done.stderr


def test_an_unknown_command_exits_two_and_is_guessed():
    result = RUN.invoke(app, ["leger"])
    assert result.exit_code == 2
    assert "Did you mean 'ledger'" in result.output


def test_a_foreign_package_in_the_way_is_named(tmp_path):
    (tmp_path / "identity").mkdir()
    (tmp_path / "identity/__init__.py").write_text("")
    done = subprocess.run(
        [sys.executable, "-m", "wattloom", "--help"], capture_output=True, text=True, cwd=tmp_path
    )
    assert done.returncode == 1
    assert done.stderr.startswith(f"wattloom: {tmp_path}/identity/__init__.py takes the place")
    assert "Traceback" not in done.stderr


def test_on_windows_a_command_ends_with_one_sentence_about_wsl():
    script = (
        "import signal, sys; sys.modules.update(fcntl=None, resource=None); del signal.SIGHUP; "
        "from wattloom.cli import main; sys.platform = 'win32'; main()"
    )
    command = [sys.executable, "-c", script, "market", "init", "town"]
    done = subprocess.run(command, capture_output=True, text=True)
    assert done.returncode == 1
    assert done.stderr.count("\n") == 1
    assert "(WSL)" in done.stderr


@pytest.mark.parametrize(("command", "package"), [("demo", "numpy"), ("identity serve", "sqlalchemy")])
def test_a_command_without_its_packages_says_what_to_install(command, package, tmp_path):
    script = f"import sys; sys.modules[{package!r}] = None; from wattloom.cli import main; main()"
    arguments = ["folder"] if " " in command else []
    done = subprocess.run(
        [sys.executable, "-c", script, *command.split(), *arguments],
        capture_output=True,
        text=True,
        cwd=tmp_path,
    )
    assert done.returncode == 2
    assert done.stderr.startswith(f"error: {package} is not installed")
    assert f"pip install 'wattloom[{EXTRAS[package]}]'" in done.stderr


def test_extras_name_the_packages_that_commands_may_lack():
    declared = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["optional-dependencies"]
    for package, extra in EXTRAS.items():
        pattern = rf"(python-)?{package.replace('_', '-')}(2|istogram)?\b"
        assert any(re.match(pattern, needed, re.IGNORECASE) for needed in declared[extra]), package


@pytest.mark.parametrize(
    "module",
    [
        "chaincode.testing",
        "market.commands.meter.online",
        "network.client",
        "network.solo",
        "network.identity_commands",
    ],
)
def test_what_clients_meters_and_contract_authors_use_needs_no_extra(module):
    script = f"import sys, {module}; print({set(EXTRAS)} & set(sys.modules))"
    done = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, check=True)
    assert done.stdout == "set()\n"


@pytest.mark.parametrize(
    ("words", "sentence"),
    [
        (["ledger", "status", "file"], "error: file/genesis.json: Not a directory"),
        (["simulate", "homes", "--homes", "few"], "Invalid value for --homes: few"),
        (["simulate", "auction", "--shares", "10,,20"], "Invalid value for --shares: 10,,20"),
        (["meter", "prepare", "meter", "--chain-id", ""], "--chain-id: is empty"),
        (["meter", "prepare", "meter", "--chain-id", "a b"], "chain id 'a b': write 1 to 50 letters"),
        (["ledger", "init", "new", "--organisation", "org", "--chain-id", "a/b"], "chain id 'a/b': write"),
        (["ledger", "blocks", "file", "--from", "9", "--to", "3"], "--to 3: is below the first height, 9"),
        (["ledger", "verify", "file", "--node", "north-1"], "--node north-1: file is not a network's folder"),
        (["ledger", "status", ""], "an argument: is empty"),
        (["network", "add-observer", "net", "--organisation", "north", "--host="], "--host: is empty"),
        (["network", "add-observer", "net", "--organisation", "o", "--first-port", "0"], "'--first-port': 0"),
        (["meter", "ask", "m", "--ledger", "gateway", "--ledger-ca", "ca.pem"], "write host:port"),
        (["lint-chaincode", "empty"], "empty: holds no Python file"),
        (["demo", "--report", "empty"], "--report empty: cannot be written (Is a directory)"),
        (["demo", "--figures", "file/x"], "--figures file/x: cannot be written"),
        (["demo", "--keep", "."], "--keep .: is not empty; name a new folder"),
        (["auction", "--report", "empty"], "--report empty: cannot be written (Is a directory)"),
        (["compare", "--out", "file"], "--out file: cannot hold files"),
        (["simulate", "linkability", "--figures", "empty"], "--figures empty: cannot be written"),
        (["meter", "status", "meter", "--epoch", str(2**64)], "Invalid value for '--epoch'"),
        (
            ["meter", "reading", "meter", "--slot-start-s", "0", "--net-wh", str(-(2**64))],
            "Invalid value for '--net-wh'",
        ),
    ],
)
def test_a_mistake_is_named_with_its_field(words, sentence, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("file").touch()
    Path("empty").mkdir()
    told = CliRunner().invoke(app, words)
    assert told.exit_code == 2
    assert sentence in " ".join(told.output.replace("│", " ").split())


def test_a_table_aligns_numbers_to_the_right(capsys):
    show_table(("home", "kWh"), [("ann", 7.5), ("bob", -11.25), ("eve", "-")])
    lines = [line.rstrip() for line in capsys.readouterr().out.splitlines() if line.strip()]
    assert {len(line) for line in lines if "─" not in line} == {len("  ann       7.5")}


def test_a_table_that_is_piped_cuts_no_name(capsys):
    long = "stadtwerke-sonnenberg-am-see-observer-17"
    show_table(("node", "reason"), [(long, "x " * 200)])
    assert f"{long}   {'x ' * 200}" in capsys.readouterr().out


@pytest.mark.parametrize(
    "line",
    [
        "market add-home {} cid --since 9999-12-31",
        "market proof {0} --home ann --period 9999-12-31 --to {0}/proof",
        "tariff show {}/tariff.yaml --at 0001-01-01",
    ],
)
def test_a_day_at_the_edge_of_the_calendar_is_refused_in_one_line(tmp_path, line):
    result = CliRunner().invoke(app, line.format(make_town(tmp_path / "town").path))
    assert result.exit_code == 2
    assert "check the year" in result.output


def test_no_text_of_a_user_steers_the_terminal(capsys):
    name = "new\x1b[8m\x9b2K\0 prices"
    show_facts({"tariff": name}, as_json=False)
    show_table(["what"], [[name]])
    warn(name)
    shown = capsys.readouterr()
    assert (shown.out + shown.err).count("new?[8m?2K? prices") == 3


def test_a_letter_that_the_terminal_cannot_show_is_named_with_the_remedy(capsys, monkeypatch):
    monkeypatch.setattr(sys, "stdout", io.TextIOWrapper(io.BytesIO(), encoding="ascii"))
    with pytest.raises(typer.Exit) as ended, print_errors():
        show_table(["area"], [["Süd"]])
    assert ended.value.exit_code == 1
    assert "has no '\\xfc'; set PYTHONIOENCODING=utf-8" in capsys.readouterr().err


def test_a_terminal_with_utf_8_is_not_blamed_for_another_encoding_error(monkeypatch):
    monkeypatch.setattr(sys, "stdout", io.TextIOWrapper(io.BytesIO(), encoding="utf-8"))
    with pytest.raises(UnicodeEncodeError), print_errors():
        "Süd".encode("ascii")
