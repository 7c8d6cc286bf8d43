"""Locust as a process of its own: it changes how Python's threads and sockets wait."""

import json
import os
import re
import signal
import subprocess
import sys
import time
from collections import Counter
from contextlib import suppress
from pathlib import Path
from types import SimpleNamespace

import pytest

from chaincode.api.execution import Status
from identity.certificates import BACKDATE_S, Authority
from loadtest.generator.process import Load, RunFailed, running_locust
from loadtest.testbed.servers import Servers, serving
from loadtest.testbed.staging import read_roots
from network.chain.block import Block
from network.client import Client
from network.solo.start import create_ledger
from network.transactions import decode
from tests.loadtest.votes import vote_for
from wattloom import DAY_S
from wattloom.ports import free_address

USERS = Path(__file__).parents[2] / "loadtest" / "users"
LOCUSTFILE = f"{USERS / 'transfers.py'},{USERS / 'orders.py'}"
UNLUCKY = Path(__file__).with_name("unlucky.py")
ROW = re.compile(r"(ledger|refused) +(\S.*?) +(\d+) +(\d+)\(")
"""Of the table that Locust prints every few seconds: type, name, requests, failures."""


@pytest.fixture(scope="module")
def servers():
    with Servers() as running:
        running.start_ledger(1)
        yield running


def locust(servers, locustfile, *options):
    port = free_address().rpartition(":")[2]
    link = ["--master-bind-host=127.0.0.1", f"--master-bind-port={port}", f"--master-port={port}"]
    return [
        sys.executable,
        "-m",
        "locust",
        "-f",
        locustfile,
        "--headless",
        *link,
        *servers.locust_options,
        *options,
    ]


def count_executed(servers):
    """Count the ledger's transactions by function and status."""
    client = servers.gateways[0]
    return Counter(
        (decode(raw).function, result.status)
        for block in client.blocks(1, to_height=max(1, client.describe().height))
        for raw, result in zip(Block.decode(block.block).txs, block.results, strict=True)
    )


def run_until(rows, command):
    """End Locust once its table has these rows (type, name, has failed); return its exit code and output."""
    missing, lines = set(rows), []
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
        for line in process.stdout:
            lines.append(line)
            row = ROW.match(line)
            if row and missing:
                missing.discard((row[1], row[2], row[4] != "0"))
                if not missing:
                    process.terminate()
    assert not missing, "".join(lines)
    return process.returncode, "".join(lines)


def run_refused(command):
    """Return the exit code and output of a Locust that ends by itself, and check that it leaves no worker."""
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True, start_new_session=True) as master:
        try:
            master.wait()
            _, output = master.communicate(timeout=30)  # a worker that is left keeps the pipe open
        finally:
            with suppress(ProcessLookupError):
                os.killpg(master.pid, signal.SIGKILL)
    return master.returncode, output


def test_locust_counts_what_the_ledger_executes(servers, tmp_path):
    before = count_executed(servers)
    rows = [("ledger", "accounts:transfer", False), ("ledger", "auction:place_order", False)]
    command = locust(servers, LOCUSTFILE, "--users=4", "--spawn-rate=4", f"--json-file={tmp_path}/found")
    code, output = run_until(rows, command)
    assert code == 0, output
    found = {row["name"]: row for row in json.loads((tmp_path / "found.json").read_text())}
    executed = count_executed(servers) - before
    for function in ("accounts:transfer", "auction:place_order"):
        assert found[function]["num_requests"] == executed[function, Status.OK] > 0
        assert re.search(rf"(?m)^{function} +{executed[function, Status.OK]} ", output)
    assert sum(row["num_failures"] for row in found.values()) == 0


@pytest.mark.long
def test_the_scenarios_keep_to_the_rules_that_members_have_voted_for():
    files = ",".join(str(USERS / f"{name}.py") for name in ("orders", "batches", "sessions"))
    functions = ("auction:place_order", "auction:place_batch", "transactive:submit_decision")
    with Servers() as voted:
        voted.start_ledger(1)
        vote_for(voted, gate_closure_s=3_600, horizon_s=DAY_S, highest_price_cap_nano_per_wh=50_000)
        command = locust(voted, files, "--users=3", "--spawn-rate=3")
        code, output = run_until([("ledger", function, False) for function in functions], command)
    assert code == 0, output
    assert "refusals: 0," in output


def test_a_user_that_is_stopped_at_any_moment_finishes_its_task_and_counts_every_request():
    output = subprocess.check_output([sys.executable, UNLUCKY.with_name("stopping.py")])
    sent, counted = zip(*json.loads(output), strict=True)
    assert counted == sent
    assert all(count % 2 == 0 for count in sent), "each task sends two requests"
    assert min(sent) < max(sent), "the moments include the pause between two tasks"


@pytest.mark.long
def test_refusals_stand_apart_from_failures_which_end_a_run_with_an_error(servers):
    rows = [("refused", "accounts:transfer INSUFFICIENT_FUNDS", False), ("ledger", "accounts:transfer", True)]
    code, output = run_until(
        rows, locust(servers, UNLUCKY, "--users=4", "--spawn-rate=4", "--processes=2", "--rate=20")
    )
    assert code == 1, output
    assert "a transfer has no result" in output
    assert "the ledger has let it pass" not in output


@pytest.mark.parametrize(
    ("mistake", "sentence"),
    [
        (["--arrivals", "gate"], "loadtest: --arrivals gate: also give --rate"),
        (["--ledger", "nowhere"], "loadtest: nowhere/tls/tls-ca.pem: cannot be read"),
        (["--chain-id", "valley"], "loadtest: --chain-id valley: the gateway at"),
        (["--host", "{closed}"], "loadtest: no gateway answers at {closed}, start it or set --host"),
    ],
)
def test_a_wrong_setting_ends_in_one_sentence(servers, mistake, sentence):
    closed = free_address()
    options = [word.format(closed=closed) for word in mistake]
    ended = subprocess.run(locust(servers, LOCUSTFILE, *options), capture_output=True, text=True)
    said = [line for line in ended.stderr.splitlines() if "Starting Locust" not in line]
    assert ended.returncode == 1
    assert len(said) == 1
    assert said[0].startswith(sentence.format(closed=closed))


def test_latency_counts_from_when_an_action_was_due_though_no_user_was_free(tmp_path):
    with running_locust(UNLUCKY.with_name("slow.py"), [], users=1, log=tmp_path / "log") as generator:
        counts = generator.play(Load(users=1, seconds=1, due_s=[0.0] * 10))
    assert counts.actions.count == 10
    assert counts.actions.max_ms == counts.requests["answer"].max_ms > 900  # the last waited for nine others
    assert counts.queued >= 9


def test_users_who_cannot_begin_end_the_run_with_the_reason(servers, tmp_path):
    starting = running_locust(USERS / "holds.py", servers.locust_options, users=1, log=tmp_path / "log")
    with pytest.raises(RunFailed, match="a HoldPayer cannot begin"), starting:
        pass


def test_a_process_that_exits_slowly_does_not_report_its_failed_users_as_ready(tmp_path):
    starting = running_locust(UNLUCKY.with_name("unprepared.py"), [], users=1, log=tmp_path / "log")
    with pytest.raises(RunFailed, match="cannot begin: ConnectionError: no server"), starting:
        pass


@pytest.mark.long
def test_a_run_fails_if_a_worker_has_no_user_for_its_share_of_the_rate(servers):
    command = locust(servers, USERS / "transfers.py", "--users=1", "--processes=2", "--rate=20")
    code, output = run_until([("ledger", "accounts:transfer", False)], command)
    assert code == 1
    assert "each worker needs a user" in output


@pytest.mark.parametrize("way", [[], ["--processes=2"], ["--chain-id=valley"]])
def test_locust_writes_nothing_to_a_ledger_that_was_not_made_for_load_tests(tmp_path, way):
    authority = Authority.create("North", organisation="north", not_before_s=int(time.time()) - BACKDATE_S)
    authority.save(tmp_path / "ca")
    folder = create_ledger(tmp_path / "ledger", chain_id="valley", organisations=[authority])
    with serving(folder) as (address, _process):
        options = [f"--host={address}", f"--ledger={folder.path}", f"--organisation={tmp_path}/ca"]
        command = locust(SimpleNamespace(locust_options=options), LOCUSTFILE, "--run-time=60s", *way)
        code, output = run_refused(command)
        auditor = authority.issue_client("audit", role="auditor", not_before_s=int(time.time()) - 60)
        with Client([address], ca_certificate=read_roots(folder.path), identity=auditor) as client:
            height = client.describe().height  # an idle ledger may have made empty blocks
            blocks = client.blocks(1, to_height=height) if height else ()
            assert not any(Block.decode(each.block).txs for each in blocks)
    assert code == 1
    assert f"the ledger valley at {address} was not made for load tests" in output


@pytest.mark.long
def test_a_wrong_setting_also_ends_the_forked_workers(servers):
    command = locust(servers, LOCUSTFILE, "--processes=2", "--arrivals=gate")
    code, output = run_refused(command)
    assert code == 1
    assert "--arrivals gate: also give --rate" in output
