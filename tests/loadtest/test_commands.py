import json
import os
import subprocess
import sys
import threading
from socketserver import StreamRequestHandler, TCPServer

import pytest
from typer.testing import CliRunner

from benchmarks.capacity import size_tables
from benchmarks.page import markdown
from loadtest.commands import app
from loadtest.report.records import Kind, read_report
from loadtest.report.sizing import our_costs
from loadtest.runs.matrix import plan_matrix
from loadtest.runs.scenario import USERS
from loadtest.runs.trades import compare_trades
from tests.docs.pages import ROOT


def load(tmp_path, *arguments, code=0):
    """Return the run of a short load test, and what the command has printed."""
    command = [sys.executable, "-m", "wattloom", "loadtest", "run", "--seconds=1", "--users=4", *arguments]
    ended = subprocess.run(command, capture_output=True, text=True, cwd=tmp_path)
    assert ended.returncode == code, ended.stdout + ended.stderr
    assert "Traceback" not in ended.stderr, ended.stdout + ended.stderr
    (run,) = read_report(tmp_path / "loadtest.json").runs
    assert not any(step.counts.refusals or step.counts.failures for step in run.steps)
    return run, ended.stdout


def save_example(page, file):
    text = (ROOT / "docs" / page).read_text()
    file.write_text(text.split(f"```python file={file.name}\n")[1].split("```")[0])


@pytest.mark.parametrize(
    ("arguments", "sentence"),
    [
        ("run transfer", "choose one of transfers, orders"),
        ("run town --homes 20", "needs 3 agents at home, and this town has 2"),
        ("run town --homes 9999999", "a session takes at most"),
        ("run town --rate 5", "--rate: does not apply"),
        ("run orders --homes 50", "are for the scenario `town`"),
        ("size --views-a-day nan", "must be numbers"),
        ("check other.json other.json", "other.json: is not a report"),
        ("run transfers --validators 3", "choose 1 for a solo ledger"),
        ("run portal --validators 4", "leave out --validators"),
        ("run portal --own-calls", "--own-calls: does not apply"),
        ("run transfers --rate nan", "--rate nan: choose from"),
        ("run transfers --max-p95-ms 50", "also give --rate"),
        ("run transfers --arrivals day", "give both or neither"),
        ("run transfers --out report.json", "ends with .html"),
        ("run transfers --against loadtest.json", "would replace it"),
        ("run transfers --network north", "--chain-id: a load test registers homes and issues money"),
        ("run transfers --chain-id staging", "need --network or --gateway"),
        ("run transfers --expect-workers 2", "needs --rehearsal, --network or --gateway"),
        ("run transfers --master-bind-port 5000", "also give --expect-workers"),
        ("run town --network north", "needs a market; give a --rehearsal"),
        ("run town --rehearsal missing", "missing: is not a rehearsal"),
        ("run town --rehearsal missing --homes 50", "were fixed by `loadtest rehearse`"),
        ("run orders --rehearsal missing", "is for the scenarios `town` and `portal`"),
        ("run town --homes 4 --at-home-percent 75", "an order book needs 2 hosted homes"),
        ("serve missing", "missing: is not a rehearsal"),
        ("run orders --network north --validators 4", "do not apply to an existing ledger"),
        ("run orders --network north --users 1 --expect-workers 2", "each of the 2 workers needs a user"),
        ("run transfers --plugin pledges", "--plugin pledges: no such contract is installed"),
        ("run town --plugin pledges", "--plugin: does not apply"),
        ("locustfile village", "choose one of transfers"),
        ("matrix --against missing.json", "missing.json: No such file"),
        ("compare other.json other.json", "other.json: is not a report"),
    ],
)
def test_a_mistake_is_named_before_any_server_starts(arguments, sentence, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "other.json").write_text("{}")
    ended = CliRunner().invoke(app, arguments.split())
    assert (ended.exit_code, ended.output.count("\n")) == (2, 1)
    assert sentence in ended.output


def test_a_missing_engine_is_named_before_a_town_is_made(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("WATTLOOM_ENGINE", str(tmp_path / "missing"))
    ended = CliRunner().invoke(app, ["run", "town", "--validators=4"])
    assert "WATTLOOM_ENGINE" in ended.output
    assert "homes get keys" not in ended.output


def test_the_guide_shows_what_the_calculator_says():
    guide = (ROOT / "docs/how-to/operator/capacity.md").read_text()
    assert all(markdown(*table) in guide for table in size_tables(our_costs()).values())


def test_fewer_homes_with_devices_let_one_market_hold_more_homes():
    def most_homes(options):
        printed = CliRunner().invoke(app, f"size 1000 --json --at-home-percent 0 {options}".split()).stdout
        return min(json.loads(printed)["limits"].values())

    by_share = [most_homes(f"--devices-percent {percent}") for percent in (100, 50, 10, 0)]
    assert by_share == sorted(set(by_share))
    assert most_homes("") == by_share[1]
    assert (
        f"One market holds {by_share[-1]:,} homes" in (ROOT / "docs/how-to/operator/capacity.md").read_text()
    )


def test_a_peer_to_peer_market_needs_more_disk_and_most_if_its_agents_run_at_home():
    def validator_gb(options):
        printed = CliRunner().invoke(app, f"size 1000 --json {options}".split()).stdout
        return json.loads(printed)["towns"][0]["servers"]["validator"]["disk_gb_a_year"]

    def more_gb(at_home_percent):
        town = f"--at-home-percent {at_home_percent}"
        return validator_gb(f"{town} --kind peer-to-peer") - validator_gb(town)

    more_bytes = our_costs().peer_to_peer.ledger_bytes - our_costs().hosted.ledger_bytes
    assert more_gb(0) == pytest.approx(1_000 * 365 * more_bytes / 1e9, abs=0.11)
    assert more_gb(10) > 2 * more_gb(0) > 0


def test_the_matrix_has_every_scenario_and_every_size():
    setups = plan_matrix([1, 5, 10])
    assert {each.scenario for each in setups} == set(USERS)
    assert {each.ledger for each in setups} == {"solo", "5 validators", "10 validators", "5 small validators"}
    assert [str(each) for each in setups if each.own_calls] == ["transfers on 5 validators, a call each"]


@pytest.mark.long
def test_a_run_counts_what_the_chain_holds_and_fails_by_a_missed_target(tmp_path):
    run, told = load(tmp_path, "orders", "--rate=5", "--arrivals=constant", "--min-rate=99999", code=1)
    assert "FAILS  --min-rate" in told
    assert all(step.counts.actions.count == step.usage.transactions for step in run.steps)
    assert run.asked.counts.actions.count >= 5
    assert run.quarter_hour.ordering.transactions == run.quarter_hour.homes == 16


def test_a_run_on_small_validators_measures_each_process(tmp_path, engine_program):
    run, told = load(tmp_path, "transfers", "--validators=4", "--small")
    assert run.at_median.median_ms == 250
    assert ("Derived: one validator" in told) == (run.validator_cpu is not None)
    used = run.full.usage
    assert [each.kind for each in used.processes] == [Kind.APPLICATION, Kind.ENGINE] * 4 + [Kind.GENERATOR]
    assert used.transactions == run.full.counts.actions.count
    assert used.chain_bytes > used.transaction_bytes > 0
    assert used.cpu_s(Kind.ENGINE) > 0


@pytest.mark.long
@pytest.mark.parametrize(
    ("scenario", "request_name"),
    [
        ("sessions", "transactive:submit_decision"),
        ("batches", "auction:place_batch"),
        ("readings", "metering:commit_readings"),
        ("holds", "hold certificate"),
        ("portal", "/today"),
    ],
)
def test_each_kind_of_user_is_served(scenario, request_name, tmp_path):
    run, _ = load(tmp_path, scenario)
    assert any(request_name in step.counts.requests for step in run.steps)


@pytest.mark.long
@pytest.mark.parametrize(("broken_connections", "printed"), [(1, "200\n"), (2, "")])
def test_a_visitor_repeats_a_request_once_if_its_connection_breaks(broken_connections, printed):
    program = (
        "import sys, locust; from loadtest.generator.browser import *; "  # Locust would patch this process
    )
    program += "print(get_page(new_browser(), sys.argv[1]).status_code)"
    answers = [b""] * broken_connections + [b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n"]

    class Portal(StreamRequestHandler):
        def handle(self):
            while self.rfile.readline().strip():
                continue
            self.wfile.write(answers.pop(0))

    with TCPServer(("127.0.0.1", 0), Portal) as server:
        threading.Thread(target=server.serve_forever).start()
        try:
            url = f"http://127.0.0.1:{server.server_address[1]}/today"
            ended = subprocess.run(
                [sys.executable, "-c", program, url], capture_output=True, text=True, check=False
            )
        finally:
            server.shutdown()
    assert ended.stdout == printed
    assert len(answers) == broken_connections - 1


@pytest.mark.long
def test_the_user_of_the_guide_loads_the_plug_in_of_the_guide(tmp_path, monkeypatch):
    info = tmp_path / "site/pledges-1.dist-info"
    info.mkdir(parents=True)
    (info / "METADATA").write_text("Metadata-Version: 2.1\nName: pledges\nVersion: 1\n")
    (info / "entry_points.txt").write_text("[wattloom.contracts]\npledges = pledges:pledges\n")
    save_example("how-to/contract-author/write-a-contract.md", info.parent / "pledges.py")
    monkeypatch.setenv("PYTHONPATH", str(info.parent), prepend=os.pathsep)
    save_example("reference/operation/load-tests.md", tmp_path / "pledger.py")
    run, _ = load(tmp_path, "pledger.py", "--plugin=pledges")
    assert list(run.full.counts.requests) == ["pledges:pledge"]


@pytest.mark.long
def test_a_negotiated_trade_takes_one_transaction_for_the_escrows_three():
    found = {row["way"]: round(row["txs"]) for row in compare_trades(50, 1)}
    assert (found["SPB"], found["baseline"]) == (1, 3)
