"""The source files that build messages."""

from functools import cache
from pathlib import Path

import market

ROOT = Path(market.__file__).parents[1]


@cache
def modules_with_messages():
    folders = ("identity", "market", "network", "wattloom")
    files = (file for folder in folders for file in (ROOT / folder).rglob("*.py"))
    importers = [file for file in files if "from wattloom.messages import" in file.read_text("utf-8")]
    return [ROOT / "wattloom" / "messages.py", *importers]
