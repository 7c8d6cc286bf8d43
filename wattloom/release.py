"""Identify the code that this process runs."""

import hashlib
import sys
from functools import cache
from importlib.metadata import version
from importlib.resources import files
from pathlib import Path
from typing import Final

PACKAGES: Final = ("chaincode", "identity", "market", "network", "wattloom")


@cache
def release() -> str:
    """Name the release and Python's version. Checkouts share a version number, so the sources count too."""
    digest = hashlib.sha256()
    for package in PACKAGES:
        for source in sorted(Path(str(files(package))).rglob("*.py")):
            digest.update(source.read_bytes())
    python = f"{sys.version_info.major}.{sys.version_info.minor}"
    return f"Wattloom {version('wattloom')} ({digest.hexdigest()[:8]}) on Python {python}"
