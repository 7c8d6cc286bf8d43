"""Load tests with Locust workers, and on a network that was founded in separate folders."""

import json
import re
import signal
import socket
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

import pytest
from typer.testing import CliRunner

from loadtest.commands import app
from loadtest.commands.runs import worker_command
from loadtest.generator.arrivals import LoadError
from loadtest.generator.process import Load, Master
from loadtest.report.records import Kind, read_report
from network.consortium import processes
from network.consortium.governance import administrator_client
from network.consortium.layout import NetworkFolder
from tests.network.consortium.shell import assert_mistake, run
from tests.network.waiting import TIMEOUT_S
from wattloom.ports import free_address, reserve_hundred

MEMBERS = ("north", "east")
SPIED = Path(__file__).with_name("spied.py")
TROUBLED = Path(__file__).with_name("troubled.py")


@pytest.fixture(scope="module")
def staging(engine_program, tmp_path_factory):
    """The parent of the members' folders, whose nodes run."""
    path = tmp_path_factory.mktemp("staging")
    spec = path / "consortium.yaml"
    founding = path / "founding.json"
    spec.write_text(
        json.dumps(
            {"chain_id": "loadtest-north", "organisations": MEMBERS, "base_port": reserve_hundred()[10]}
        )
    )
    for name in MEMBERS:
        run("prepare", path / name, "--spec", spec, "--organisation", name)
    genesis_hash = run("assemble", *path.glob("*/*.part.json"), "--out", founding).stdout.split()[-1]
    for name in MEMBERS:
        assert run("confirm", path / name, founding, "--genesis-hash", genesis_hash).exit_code == 0
    nodes = [NetworkFolder(path / name).node(f"{name}-1") for name in MEMBERS]
    try:
        processes.start(nodes, ready_s=TIMEOUT_S)
        yield path
    finally:
        processes.stop(nodes)


@pytest.fixture
def start(tmp_path, monkeypatch):
    """Start a Python module as a master or a worker; all that a test starts meet at one port."""
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    port = free_address().rpartition(":")[2]
    with ExitStack() as stack:

        def start(words, *more):
            link = f"--master-port={port}" if "--worker" in words else f"--master-bind-port={port}"
            command = [sys.executable, "-m", *words.split(), *more, link]
            process = subprocess.Popen(
                command,
                cwd=tmp_path,
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                text=True,
            )
            stack.enter_context(process)
            stack.callback(process.kill)
            return process

        yield start


def output_of(process, *, code):
    output = process.communicate()[0]
    assert process.returncode == code, output
    assert "Traceback" not in output
    return output


def next_interval(worker):
    return next(line.split()[1] for line in worker.stdout if line.startswith("interval"))


def test_workers_get_every_due_time_once_and_no_more_users_than_they_have():
    parts = Load(users=3, seconds=1, due_s=[0.1, 0.2, 0.3]).divide([1, 0, 2])
    assert [(part.users, part.due_s) for part in parts] == [(1, [0.1, 0.3]), (0, None), (2, [0.2])]
    scripted = Load(users=2, seconds=1, due_s=[0.1, 0.2, 0.3], script=["a", "b", "c"], goes_on=True)
    assert [(part.script, part.goes_on) for part in scripted.divide([1, 1])] == [
        (["a", "c"], True),
        (["b"], True),
    ]
    assert [part.users for part in Load(users=1, seconds=1).divide([2, 2])] == [1, 0]


@pytest.mark.parametrize(
    ("scenario", "file"),
    [("orders", '"$(wattloom loadtest locustfile orders)"'), ("mine/my saver.py", "'my saver.py'")],
)
def test_the_suggested_worker_runs_its_own_file_and_no_code_from_the_network(scenario, file):
    assert worker_command(scenario, "127.0.0.1", 5557).startswith(f"locust -f {file} --worker ")


def test_a_master_port_that_is_in_use_is_named():
    with socket.create_server(("127.0.0.1", 0)) as taken, pytest.raises(LoadError, match="a free port"):
        Master(2, *taken.getsockname()).check_address()


def test_two_workers_produce_a_report_on_a_founded_network(staging, start, tmp_path):
    master = start(
        "wattloom loadtest run transfers --chain-id loadtest-north --expect-workers 2 --users 4 --seconds 1",
        f"--network={staging}/north",
    )
    file = CliRunner().invoke(app, ["locustfile", "transfers"]).stdout.strip()
    east = [f"--ledger={staging}/east", f"--organisation={staging}/east/organisations/east"]
    workers = [start("locust --worker -f -"), start("locust --worker -f", file, *east)]
    output = output_of(master, code=0)
    for worker in workers:
        output_of(worker, code=0)

    [measured] = read_report(tmp_path / "loadtest.json").runs
    for step in measured.steps:
        assert step.counts.actions.count == step.usage.transactions > 0
    assert [process.kind for process in measured.full.usage.processes] == [Kind.GENERATOR] * 2
    for text in (output, (tmp_path / "loadtest.html").read_text()):
        assert "transfers on loadtest-north (2 validators) sustained" in text
        assert "memory, MB" not in text
    with administrator_client(NetworkFolder(staging / "north"), "north") as client:
        issuers = client.evaluate("accounts:list_issuers", {}, dict)["items"]
    issued = {issuer["organisation"]: issuer["liable_nano"] for issuer in issuers}
    assert issued == dict.fromkeys(MEMBERS, 2 * 10**11)  # each worker's two homes, with its own CA


def test_a_ledger_with_another_chain_id_is_refused(staging, tmp_path):
    options = [f"--network={staging}/north", "--chain-id=valley", f"--out={tmp_path}/report.html"]
    assert_mistake(
        CliRunner().invoke(app, ["run", "transfers", *options]), "serves the ledger loadtest-north"
    )


def test_a_worker_that_cannot_begin_ends_the_run_with_its_reason(staging, start, tmp_path):
    master = start(
        "wattloom loadtest run transfers --chain-id loadtest-north --expect-workers 1",
        f"--network={staging}/north",
    )
    start("locust --worker -f - --organisation nowhere")
    assert "nowhere/ca." in output_of(master, code=1)
    [check] = read_report(tmp_path / "loadtest.json").checks
    assert not check.holds
    assert "nowhere/ca." in check.detail


@pytest.mark.long
def test_a_late_worker_halves_the_rate_of_the_first_and_a_run_without_requests_fails(start):
    master = start(
        "locust --master --master-bind-host 127.0.0.1 --headless --only-summary -u 2 -r 2",
        "--rate=10",
        "--arrivals=constant",
        f"--locustfile={SPIED}",
    )
    first = start("locust --worker -f", SPIED)
    assert next_interval(first) == "0.1"
    second = start("locust --worker -f", SPIED)
    assert next_interval(second) == "0.2"
    assert next_interval(first) == "0.2"
    master.terminate()
    assert "no request was made" in output_of(master, code=1)


def start_test_of_two_workers(start, user, *options):
    """Return a master and its workers, once each of these has begun a call."""
    words = (
        "locust --master --master-bind-host 127.0.0.1 --expect-workers 2 --headless --only-summary -u 2 -r 2"
    )
    master = start(words, f"--locustfile={TROUBLED}", *options, user)
    workers = [start("locust --worker -f", TROUBLED) for _ in range(2)]
    for worker in workers:
        assert any(line.startswith("calling") for line in worker.stdout)
    return master, workers


def test_a_master_waits_for_the_last_calls_of_its_workers(start):
    master, _ = start_test_of_two_workers(start, "AnsweredAfterStop")
    master.terminate()
    output = output_of(master, code=0)
    assert re.search(r"(?m)^answer +2 ", output)
    assert "unfinished calls: 0, lost workers: 0" in output


@pytest.mark.parametrize("is_killed", [False, True])
def test_a_lost_worker_fails_the_test(start, is_killed):
    master, workers = start_test_of_two_workers(start, "AnsweredAfterStop", *["--impatient"] * is_killed)
    workers[0].send_signal(signal.SIGKILL if is_killed else signal.SIGTERM)
    workers[0].wait()
    if not is_killed:
        assert any("quit." in line for line in master.stdout)
    master.terminate()
    assert re.search("lost workers: [12];", output_of(master, code=1))
