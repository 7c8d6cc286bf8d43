"""Packages that bring contracts, installed as pip leaves them: modules beside a `.dist-info` folder."""

import importlib
import os
import subprocess
import sys
from pathlib import Path

REPOSITORY = Path(__file__).parents[2]
BOARD = """
from chaincode.api import Context, Contract, Record

board = Contract("{name}", summary="Words, for tests.", version={version})


class Word(Record, frozen=True, kw_only=True):
    word: str


@board.transaction()
def say(ctx: Context, request: Word) -> Word:
    said = Word(word=request.word + "{ending}")
    ctx.state.put("word", said)
    return said
"""


def contract(name: str = "board", *, version: int = 1, ending: str = "") -> str:
    """Return the source of a contract whose one function adds an ending to a word."""
    return BOARD.format(name=name, version=version, ending=ending)


def install(site: Path, package: str, **modules: str) -> None:
    """Install a package whose modules each bring a contract called `board`; `site` is to be on `sys.path`."""
    about = site / f"{package}-1.0.dist-info"
    about.mkdir(parents=True)
    (about / "METADATA").write_text(f"Metadata-Version: 2.1\nName: {package}\nVersion: 1.0\n")
    entries = "".join(f"{module} = {module}:board\n" for module in modules)
    (about / "entry_points.txt").write_text(f"[wattloom.contracts]\n{entries}")
    for module, source in modules.items():
        (site / f"{module}.py").write_text(source)
        sys.modules.pop(module, None)
    importlib.invalidate_caches()


def with_plugin(site, *arguments):
    """Run a command in a process that finds the packages of `site`, and return its output."""
    command = [sys.executable, "-m", "wattloom", *map(str, arguments)]
    environment = os.environ | {"PYTHONPATH": str(site)}
    done = subprocess.run(command, env=environment, cwd=REPOSITORY, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout
