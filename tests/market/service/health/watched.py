"""A town whose service and portal run as processes, seen as operators see it: status, console and alerts."""

import json
import shutil
import subprocess
import sys
import time
from contextlib import ExitStack, closing, contextmanager, suppress
from http.client import HTTPConnection
from pathlib import Path
from urllib.parse import urlencode

import yaml
from prometheus_client.parser import text_string_to_metric_families

from market.storage.agenda import Duty
from market.users.user_accounts import Accounts, Role
from tests.market.commands.market.support import COMMANDS
from tests.network.waiting import wait_for
from tests.support.needs import missing
from wattloom.ports import free_ports

RULES = Path(__file__).parents[4] / "deploy/prometheus"
STAFF = {"name": "staff", "password": "three plain words"}
ALERTS = {"ok": [], "warning": ["Warning"], "failing": ["Failing", "Warning"]}

STATUS = """
import json, sys
from typer.testing import CliRunner
from wattloom.cli import app
for _ in sys.stdin:
    done = CliRunner().invoke(app, ["market", "status", sys.argv[1], "--json"], catch_exceptions=False)
    print(json.dumps([done.exit_code, json.loads(done.stdout)]), flush=True)
"""
"""Runs `market status` for each line of its input, by the town's clock, and loads the program only once."""


def promtool(*arguments):
    program = shutil.which("promtool") or missing("promtool; install it with `make services`")
    done = subprocess.run([program, *map(str, arguments)], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


class Watched:
    """`states` are by the checks' keys, such as `{"market.records": "failing"}`."""

    def __init__(self, town, clock, stack):
        self.town, self._clock, self._stack, self._servers = town, clock, stack, {}
        self._records = stack.enter_context(closing(town.records()))
        self._metrics_port, self._port = free_ports(2)
        self._cookie = ""
        with closing(Accounts(town.accounts_url)) as accounts:
            accounts.accept(accounts.invite(Role.STAFF, "", now_s=0), *STAFF.values(), now_s=0)
        self._status = self._start(STATUS, town.path, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self._serve("serve", f"--metrics-port {self._metrics_port}")
        self._serve("portal", f"--address 127.0.0.1:{self._port}")
        self.until(lambda: "duties begin" in self.log("serve") and self.page("/healthz"), "both have started")

    def _start(self, program, argument, **streams):
        command = [sys.executable, "-c", program, argument]
        process = self._stack.enter_context(
            subprocess.Popen(command, env=self._clock.environment, text=True, **streams)
        )
        self._stack.callback(process.kill)
        return process

    def _serve(self, name, options):
        said = self._stack.enter_context((self.town.path.parent / f"{name}.log").open("w"))
        line = f"market {name} '{self.town.path}' {options}"
        self._servers[name] = self._start(COMMANDS, line, stdout=said, stderr=said)

    def slots_done(self):
        """Return when the slots in the journal end, once no duty waits.

        None may be skipped but a session, whose half day a clock that is set has jumped over.
        """
        assert {each.duty for each in self._records.entries("skipped")} <= {Duty.SESSION}
        done = [each.at_s for each in self._records.entries("done") if each.duty is Duty.SLOT]
        return [] if self._records.entries("waits") else done

    def log(self, name):
        return (self.town.path.parent / f"{name}.log").read_text()

    def until(self, look, what):
        """Wait for something; no fault may end service or portal meanwhile."""

        def seen():
            for name, process in self._servers.items():
                assert process.poll() is None, (process.returncode, self.log(name))
            if not (found := look()):
                time.sleep(0.2)
            return found

        return wait_for(seen, what)

    def page(self, path, form=None, *, port=None):
        """Return status and text of a page of the portal; None if nobody listens."""
        headers = {"Cookie": self._cookie, "Content-Type": "application/x-www-form-urlencoded"}
        with (
            suppress(ConnectionRefusedError),
            closing(HTTPConnection("127.0.0.1", port or self._port)) as link,
        ):
            link.request("POST" if form else "GET", path, form and urlencode(form), headers)
            answer = link.getresponse()
            if form:  # a cookie jar would drop the session: by the test's own clock it has expired
                self._cookie = "; ".join(
                    each.partition(";")[0] for each in answer.headers.get_all("Set-Cookie")
                )
            return answer.status, answer.read().decode()
        return None

    def shows(self, states):
        """Wait until metrics, alerts, console, `/healthz` and `status` show states; return the checks."""
        self._alerts(self.until(lambda: self._scrape(states), f"metrics show {states}"), states)
        self.until(lambda: self._console(states), f"the console shows {states}")
        self.until(lambda: self._healthz(states), f"/healthz shows {states}")
        return self.until(lambda: self._told(states), f"status shows {states}")

    def _scrape(self, states):
        families = text_string_to_metric_families(self.page("/metrics", port=self._metrics_port)[1])
        samples = [each for family in families for each in family.samples]
        found = {
            f"{each.labels['part']}.{each.labels['check']}": list(ALERTS)[int(each.value)]
            for each in samples
            if each.name == "wattloom_check_state"
        }
        return states.items() <= found.items() and samples

    def _alerts(self, samples, states):
        """Let promtool judge the shipped rules, as if each scrape of twenty minutes had been this one."""
        series = [
            {"series": _series(each.name, each.labels), "values": f"{each.value:f}x20"} for each in samples
        ]
        expected = []
        for key, state in states.items():
            own = dict(zip(("part", "check"), key.split("."), strict=True))
            firing = _series("ALERTS", own | {"alertstate": "firing"})
            names = [{"alertname": f"WattloomCheck{each}"} for each in ALERTS[state]]
            expected.append(
                {
                    "expr": f"count by (alertname) ({firing})",
                    "eval_time": "20m",
                    "exp_samples": [{"labels": _series("", each), "value": 1} for each in names],
                }
            )
        test = {"interval": "1m", "input_series": series, "promql_expr_test": expected}
        file = self.town.path.parent / "scraped.test.yml"
        file.write_text(yaml.safe_dump({"rule_files": [str(RULES / "alerts.yml")], "tests": [test]}))
        promtool("test", "rules", file)

    def _console(self, states):
        (code, report), (_, shown) = self.page("/console.json"), self.page("/console")
        if code == 401:  # also when the clock was set back, which reaches the portal at any moment
            self.page("/sign-in", STAFF)
            return False
        assert code == 200, (code, self.log("portal"))
        checks = _by_key(json.loads(report)["checks"])
        cards = [f'{state}" id="{key}"' for key, state in states.items() if state != "ok"]
        return _has(checks, states) and all(each in shown for each in cards)

    def _healthz(self, states):
        code, text = self.page("/healthz")
        checks = _by_key(json.loads(text)["checks"])
        assert code == (503 if any(each["state"] == "failing" for each in checks.values()) else 200)
        assert {field for each in checks.values() for field in each} == {"part", "name", "state"}
        return _has(checks, states)

    def status(self):
        """Return exit code and JSON of `market status`."""
        print(file=self._status.stdin, flush=True)
        return json.loads(self._status.stdout.readline())

    def _told(self, states):
        exit_code, report = self.status()
        checks = _by_key(report["checks"])
        assert exit_code == any(each["state"] == "failing" for each in checks.values())
        for each in checks.values():
            assert each["since_s"]
            assert bool(each["affects"]) == bool(each["remedy"]) == (each["state"] != "ok")
        return _has(checks, states) and checks


def _series(name, labels):
    return name + "{" + ",".join(f"{label}={json.dumps(value)}" for label, value in labels.items()) + "}"


def _by_key(checks):
    return {f"{each['part']}.{each['name']}": each for each in checks}


def _has(checks, states):
    return states.items() <= {key: each["state"] for key, each in checks.items()}.items()


@contextmanager
def watching(town, clock):
    with ExitStack() as stack:
        yield Watched(town, clock, stack)


@contextmanager
def small_disk(folder):
    """Give a folder on a file system of 4 MB, which a process keeps in a mount namespace of its own."""
    folder.mkdir()
    script = 'mount -t tmpfs -o size=4m small "$0" && echo mounted && read _'
    command = [shutil.which("unshare") or missing("unshare of util-linux"), "-rm", "sh", "-c", script, folder]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        if not holder.stdout.readline():
            missing("user namespaces; allow them with `sysctl kernel.unprivileged_userns_clone=1`")
        yield Path(f"/proc/{holder.pid}/root{folder}")
