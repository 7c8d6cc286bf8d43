"""A tutorial's reader, who works in one terminal and in browsers, while a test does things in between."""

import os
import re
import signal
import subprocess
import sys
from contextlib import contextmanager, suppress
from urllib.parse import urljoin

from tests.docs.clerk import WORD
from tests.docs.command_server import forking_commands
from tests.docs.walkthrough import logs_of, require_lines
from tests.network.waiting import TIMEOUT_S, wait_for

PART = re.compile(
    r"^```(?P<language>\w+)(?: file=(?P<file>\S+))?\n(?P<block>.*?)^```$"
    r"|^\d+\. As (?P<family>\w+), (?P<step>[^\n]+)",
    re.MULTILINE | re.DOTALL,
)
INVITATION = re.compile(r"http://\S+/welcome/\S+")
ANYWAY = "Send it anyway"


class Terminal:
    """A shell that keeps its variables and background jobs, and ends at the first failure."""

    def __init__(self, shell, folder):
        self._shell, self.folder = shell, folder

    def run(self, commands):
        """Return what the commands print."""
        script, output, done = (self.folder / f"terminal.{name}" for name in ("sh", "out", "done"))
        for file in (output, done):
            file.unlink(missing_ok=True)
        script.write_text(commands)
        print(f". ./{script.name} < /dev/null > {output.name} 2>&1; : > {done.name}", file=self._shell.stdin)
        self._shell.stdin.flush()
        wait_for(lambda: done.exists() or self._shell.poll() is not None, commands, patience_s=2 * TIMEOUT_S)
        said = output.read_text("utf-8")
        assert done.exists(), f"{commands}\n{said}"
        return said


@contextmanager
def open_terminal(folder, environment):
    """Yield a terminal. At the end, kill what it has started, and print the logs for a failure's report."""
    with (
        forking_commands(environment) as forking,
        subprocess.Popen(
            ["bash"], cwd=folder, env=forking, stdin=subprocess.PIPE, text=True, start_new_session=True
        ) as shell,
    ):
        try:
            terminal = Terminal(shell, folder)
            terminal.run("set -euo pipefail; trap 'kill $(jobs -p) 2> /dev/null || true' EXIT")
            yield terminal
        finally:
            with suppress(ProcessLookupError):
                os.killpg(shell.pid, signal.SIGKILL)
            sys.stderr.write(logs_of(folder))


class Reader:
    """Runs a page's blocks, and does its numbered steps in the browser tab of the family that each names.

    As for a `Clerk`, a verb says what to do with each bold word, and the page must show what is in italics.
    A bold word may be a part of its label.
    """

    def __init__(self, terminal, tabs=None):
        self.terminal, self._tabs = terminal, tabs
        self._said, self._links = "", []
        self.delivery_start_s = None

    def follow(self, text):
        for part in PART.finditer(text):
            if part["step"]:
                self._do(self._tabs[part["family"]], part["step"])
            elif part["language"] == "output":
                require_lines(part["block"], self._said)
            elif part["file"]:
                (self.terminal.folder / part["file"]).write_text(part["block"])
            elif part["language"] == "python":
                self._said = self.terminal.run(f"python - <<'END'\n{part['block']}END\n")
            else:
                self._said = self.terminal.run(part["block"])
                self._links += INVITATION.findall(self._said)

    def _do(self, tab, step):
        verb, typed = "", ""
        for word in WORD.finditer(step):
            verb = (word["verb"] or verb).lower()
            typed = word["typed"] or typed
            if word["verb"] and verb == "follow":
                tab.goto(self._links.pop(0))
            elif word["typed"] and verb == "go to":
                tab.goto(typed)
            elif word["bold"]:
                self._use(tab, verb, word["bold"], typed)
            elif word["shown"]:
                _reload_until(tab, word["shown"])
        if (link := tab.locator("#code p.copy.small")).count() and "Get a code" in step:
            self._links.append(link.inner_text())

    def _use(self, tab, verb, name, typed):
        main = tab.locator("main")
        if verb == "open":
            tab.goto(urljoin(tab.url, main.get_by_role("link", name=name).get_attribute("href")))
        elif verb == "press":
            _press(tab, name)
            if name == "Send the proposal" and main.get_by_role("button", name=ANYWAY).count():
                _press(tab, ANYWAY)
        elif verb == "tick":
            main.get_by_label(name).check()
        elif verb == "select":
            main.get_by_label(name).select_option(label=typed)
            self.delivery_start_s = int(main.locator("select[name=start]").input_value())
        else:
            assert verb == "enter", f"the page does not say what to do with {name!r}"
            main.get_by_label(re.compile(rf"^\s*{name}")).fill(typed)


def _press(tab, name):
    with tab.expect_navigation():
        tab.locator("main").get_by_role("button", name=name, exact=True).click()


def _reload_until(tab, text):
    def is_shown():
        shown = " ".join(tab.locator("main").inner_text().split())
        if text not in shown:
            tab.reload()
        return text in shown

    wait_for(is_shown, f"{tab.url} shows {text!r}", every_s=2)
