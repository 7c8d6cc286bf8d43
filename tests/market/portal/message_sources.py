"""The source files that build messages."""

from functools import cache
from pathlib import Path

import market

ROOT = Path(market.__file__).parents[1]


@cache
def modules_with_messages():
    files = (file for folder in ("market", "network", "wattloom") for file in (ROOT / folder).rglob("*.py"))
    return [file for file in files if "from wattloom.messages import" in file.read_text("utf-8")]
