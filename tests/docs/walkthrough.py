"""Runs a tutorial as its reader would: all of its blocks, in order, in one shell and one folder."""

import os
import re
import shlex
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import nullcontext
from pathlib import Path

from network.consortium import processes
from network.consortium.layout import NetworkFolder
from tests.docs.command_server import forking_commands
from tests.docs.pages import Block, Page
from wattloom.ports import free_ports, reserve_hundred

PORTS = ("7460", "9460", "7470", "9470", "8470", "8471", "8380", "9480", "9481", "7480", "7490", "1884")
"""The ports of gateways, metrics, pages and a broker; each run takes free ones in their place."""

NETWORK_PORTS = re.compile(r"\b75(\d\d)\b")
"""The ports of a network's nodes, from its base port on; each run takes a free hundred in their place."""

NEW_MARKET = re.compile(r"^wattloom market init (\S+).*$", re.MULTILINE)
"""A new market has the usual port in its settings, where each run puts its free one."""

MARKET_ON_NETWORK = re.compile(r"^wattloom market init (\S+) --network.*$", re.MULTILINE)
"""The operators' guides tell their reader in prose to enter prices of their own, so each run changes one."""

NODE_HOSTS = re.compile(r"\bnode\.[a-z]+\.example\b")
"""The hosts of a network's nodes, which are all this machine here."""

LOGS = ("*.log", "meters/*.log", "*/nodes/*/run/node.log")

LIMIT_S = 840
"""For a whole page; a busy machine takes minutes for the longest."""

MARK = "--- block"
PRELUDE = """\
set -euo pipefail
trap 'kill $(jobs -p) 2> /dev/null || true' EXIT
exec 2>&1
export WATTLOOM_LEDGER=127.0.0.1:7460
"""
"""The last line names the usual address, because its port is another here."""


def walk(
    page: Page, folder: Path, prelude: str = "", shell: Sequence[str] = ("bash",), limit_s: int = LIMIT_S
) -> list[tuple[Block, str]]:
    """Run a page's blocks and return what is to be compared: each `output` block and what was really said."""
    blocks = page.blocks()
    script = with_free_ports(PRELUDE + prelude + "".join(_steps(blocks)))
    packages = folder / "packages"
    environment = {
        **os.environ,
        "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
        "PIP_TARGET": str(packages),  # what a page installs stays its own
        "PIP_NO_BUILD_ISOLATION": "0",  # pip reads this as "isolation: no", and then needs no index
        "PYTHONPATH": os.pathsep.join(filter(None, [str(packages), os.environ.get("PYTHONPATH")])),
    }
    environment.pop("VIRTUAL_ENV", None)
    is_this_machine = tuple(shell) == ("bash",)
    try:
        with forking_commands(environment) if is_this_machine else nullcontext(environment) as environment:
            done = subprocess.run(
                [*shell, "-c", script],
                cwd=folder,
                env=environment,
                capture_output=True,
                text=True,
                timeout=limit_s,
            )
    finally:
        for genesis in folder.glob("*/genesis.json"):
            processes.stop(NetworkFolder(genesis.parent).nodes())
    said = done.stdout.split(MARK)
    assert done.returncode == 0, (
        f"{page.name}, in this block:\n{MARK}{said[-1]}{done.stderr}{logs_of(folder)}"
    )
    return list(_expected(blocks, [part.partition("\n")[2] for part in said]))


def logs_of(folder: Path) -> str:
    return "".join(log.read_text("utf-8") for place in LOGS for log in folder.glob(place))


def _steps(blocks: list[Block]) -> Iterator[str]:
    for number, block in enumerate(blocks):
        yield f"echo '{MARK} {number}'\n"
        if block.language == "sh":
            yield block.text
        elif block.language == "python" or block.file:
            file = block.file or f"block{number}.py"
            yield f"printf %s {shlex.quote(block.text)} > {file}\n"
            if not block.file:
                yield f"python {file}\n"


def _expected(blocks: list[Block], said: list[str]) -> Iterator[tuple[Block, str]]:
    """Pair each `output` block with what the run block before it printed."""
    last = ""
    for number, block in enumerate(blocks):
        if block.language in ("sh", "python") and not block.file:
            last = said[number + 1]
        elif block.language == "output":
            yield block, last


def with_free_ports(script: str) -> str:
    script = NEW_MARKET.sub(r"""\g<0>; sed -i '/^address =/s/:[0-9]*"/:7460"/' \1/market.toml""", script)
    for port in ("7470", "7480", "7490"):  # the pattern keeps the usual port out of the replacements below
        usual = f"{port[:3]}[0]"
        script = NEW_MARKET.sub(rf"\g<0>; sed -i 's/_port = {usual}$/_port = {port}/' \1/market.toml", script)
    script = MARKET_ON_NETWORK.sub(
        r"\g<0>; sed -i 's/cents_per_kwh: 24/cents_per_kwh: 25/' \1/tariff.yaml", script
    )
    for port, free in zip(PORTS, free_ports(len(PORTS)), strict=True):
        script = re.sub(rf"\b{port}\b", str(free), script)
    base, script = reserve_hundred().start, NODE_HOSTS.sub("127.0.0.1", script)
    return NETWORK_PORTS.sub(lambda port: str(base + int(port[1])), script)


def run_as_written(path, folder, prelude="", shell=("bash",), limit_s=LIMIT_S):
    for block, said in walk(Page(path), folder, prelude, shell, limit_s):
        require_lines(block.text, said)


def require_lines(expected: str, said: str) -> None:
    position = 0
    for line in expected.splitlines():
        position = said.find(line, position)
        assert position >= 0, f"{line!r} was not printed (in this order); instead:\n{said}"
        position += len(line)
