"""Follows a tutorial whose steps are in a browser, as its reader would: by the page's own words.

A step is an item of a numbered list. In it a verb says what to do with each bold word, and the browser must
then show each text in italics.
"""

import re
import shlex
import subprocess
import sys
import time
from contextlib import ExitStack, chdir
from pathlib import Path

from playwright.sync_api import expect
from typer.testing import CliRunner

from tests.distribution.billing_install import install_billing, started
from wattloom.cli import app
from wattloom.ports import free_ports

PATIENCE_MS = 600_000

PART = re.compile(
    r"^```(?P<language>\w+)\n(?P<block>.*?)^```$|^\d+\. (?P<step>[^\n]+)", re.MULTILINE | re.DOTALL
)
GERMAN = {
    "folgen sie": "follow",
    "öffnen sie": "open",
    "drücken sie": "press",
    "geben sie": "enter",
    "wählen sie": "choose",
    "stellen sie": "select",
    "laden sie": "download",
}
WORD = re.compile(
    r"\*\*(?P<bold>.+?)\*\*|\*(?P<shown>.+?)\*|`(?P<typed>.+?)`"
    rf"|\b(?P<verb>go to|follow|open|press|enter|choose|select|tick|download|{'|'.join(GERMAN)})\b",
    re.IGNORECASE,
)


class Clerk:
    """A reader with a folder, two terminals and a browser's tab. `market start` runs by `clock`, if given."""

    def __init__(self, tab, folder, clock=None):
        self.tab, self.folder, self.clock, self.said = tab, folder, clock, ""
        self.log, self.server, self.link = folder / "practice.log", None, ""
        [self.port], self.stack, self.wattloom = free_ports(1), ExitStack(), None
        self.recovery_code = ""
        self.log.touch()
        tab.set_default_timeout(PATIENCE_MS)

    def follow(self, text):
        for part in PART.finditer(text):
            if part["step"]:
                self.do(part["step"])
            elif part["language"] == "sh":
                self.said = "".join(self.run(shlex.split(line)) for line in part["block"].splitlines())
            elif part["language"] == "output":
                self.read(part["block"].splitlines())

    def run(self, words):
        assert words[0] == "wattloom"
        if words[1:3] == ["market", "practice"]:
            return self.start([*words[1:], "--address", f"127.0.0.1:{self.port}"], "sign in as")
        if words[1:3] == ["market", "start"]:
            wattloom = install_billing(self.folder / "wattloom-env", self.clock)
            running = self.stack.enter_context(started(wattloom, self.folder / words[3], port=self.port))
            self.link, self.log, self.wattloom = running.link, running.log, wattloom
            return self.log.read_text("utf-8")
        if self.wattloom:  # a treasurer's further commands run in the small install too
            done = subprocess.run(
                [*self.wattloom, *words[1:]], cwd=self.folder, capture_output=True, text=True
            )
            assert done.returncode == 0, done.stderr
            return done.stdout
        with chdir(self.folder):  # a new process for each would load all libraries again
            result = CliRunner().invoke(app, words[1:], catch_exceptions=False)
        assert result.exit_code == 0, result.output + self.log.read_text("utf-8")
        if words[1:3] == ["market", "invite"]:
            self.link = result.output.strip()
        return result.output

    def start(self, words, ready):
        with self.log.open("w") as log:
            command = [Path(sys.executable).with_name("wattloom"), *words]
            self.server = subprocess.Popen(command, cwd=self.folder, stdout=log, stderr=subprocess.STDOUT)
        while ready not in (said := self.log.read_text("utf-8")):
            assert self.server.poll() is None, said
            time.sleep(0.1)
        return said

    def close(self):
        self.stack.close()
        if self.server is not None:
            self.server.terminate()
            self.server.wait()

    def read(self, lines):
        position = 0
        for line in lines:
            position = self.said.find(line, position)
            assert position >= 0, f"{line!r} was not printed (in this order); instead:\n{self.said}"

    def do(self, step):
        verb, typed = "", ""
        for word in WORD.finditer(step):
            verb, typed = (word["verb"] or verb).lower(), word["typed"] or typed
            verb = GERMAN.get(verb, verb)
            if word["verb"] and verb == "follow":
                self.tab.goto(self.link.replace(":8470/", f":{self.port}/"))
            elif word["typed"] and verb == "go to":
                self.tab.goto(typed.replace("8470", str(self.port)))
            elif word["bold"]:
                self.use(verb, word["bold"], typed)
            elif word["shown"]:
                self.see(word["shown"])

    def use(self, verb, name, typed):
        if verb in ("open", "press"):
            self.tab.get_by_role("link" if verb == "open" else "button", name=name, exact=True).first.click()
            self.tab.wait_for_load_state()
        elif verb == "download":
            with self.tab.expect_download() as coming:
                self.tab.get_by_role("link", name=name, exact=True).first.click()
            coming.value.save_as(self.folder / typed / coming.value.suggested_filename)
        elif verb == "tick":
            self.tab.get_by_label(name, exact=True).check()
        elif verb == "select":
            self.tab.get_by_label(name, exact=True).select_option(label=typed)
        elif verb == "choose":
            self.tab.get_by_label(name, exact=True).set_input_files(self.folder / typed)
        else:
            assert verb == "enter", f"the page does not say what to do with {name!r}"
            field = self.tab.get_by_label(name, exact=True)
            if field.get_attribute("id") == "of-code":
                typed = self.recovery_code
            field.fill(typed.replace(" ", "T") if field.get_attribute("type") == "datetime-local" else typed)

    def see(self, text):
        expect(self.tab.locator("main")).to_contain_text(text, use_inner_text=True, timeout=PATIENCE_MS)
        if (printout := self.tab.locator("#recovery-code")).count():
            self.recovery_code = " ".join(printout.locator("span").all_inner_texts())
