"""The real `wattloom market serve`, while libfaketime lets its clock leap past the day of the invoices."""

import json
import subprocess
import sys
from contextlib import closing, contextmanager
from datetime import datetime

from market.storage.agenda import Duty
from tests.market.commands.market.support import COMMANDS, DAY, FakeClock, date_back
from tests.market.service.duties.invoiced_month import CUSTOMERS
from tests.market.service.town import OPENS, ZONE, make_town, start_s
from tests.network.waiting import wait_for
from wattloom.ports import free_ports


def test_a_leap_writes_nothing_outlasts_a_restart_and_ends_with_a_confirmation(tmp_path):
    town = make_town(tmp_path / "town")
    settings = town.path / "market.toml"
    settings.write_text(settings.read_text().replace("127.0.0.1:0", f"127.0.0.1:{free_ports(1)[0]}"))
    (town.path / "customers.yaml").write_text(CUSTOMERS)
    date_back(town.ledger().tls_path, start_s(OPENS))
    clock = FakeClock(tmp_path / "clock", is_leaping=True)
    began = datetime.fromtimestamp(start_s(OPENS) + 3_660, ZONE)
    log = tmp_path / "log"

    def command(name, options=""):
        return [sys.executable, "-m", "wattloom", "market", name, town.path, *options.split()]

    def run(name, options=""):
        return subprocess.run(
            command(name, options), env=clock.environment, capture_output=True, text=True, check=False
        )

    @contextmanager
    def serving():
        words = [sys.executable, "-c", COMMANDS, f"market serve '{town.path}'"]
        with log.open("w") as said, subprocess.Popen(words, env=clock.environment, stderr=said) as server:

            def until(condition):
                def is_met():
                    assert server.poll() is None, log.read_text()
                    return condition()

                wait_for(is_met, f"the service, whose log is {log}")

            try:
                yield until
            finally:
                server.terminate()

    with closing(town.records()) as records:
        clock.set(began)
        with serving() as until:
            until(lambda: "duties begin" in log.read_text())
            clock.set(began + 40 * DAY)
            until(lambda: "the clock has leapt" in log.read_text())
            refused = run("invoices", "--write")
            assert refused.returncode != 0
            assert "confirm-clock" in refused.stderr
        with serving() as until:
            until(lambda: "runs; its ledger" in log.read_text())
            checks = json.loads(run("status", "--json").stdout)["checks"]
            assert [check["state"] for check in checks if check["name"] == "clock"] == ["failing"]
            assert "duties begin" not in log.read_text()
            assert records.last_entry() is None
            assert not list(town.invoices.rglob("*.pdf"))

            later = began + DAY / 8
            clock.set(later)
            assert "is accepted" in run("confirm-clock").stdout
            until(lambda: records.last_of(Duty.SLOT) is not None)
            assert records.last_entry().at_s <= later.timestamp() + 3_600
