"""What tests need of the machine: its absence skips them with the remedy, and fails them in CI."""

import os
import shutil
from typing import NoReturn

import pytest


def missing(what: str) -> NoReturn:
    """End a test that lacks a program; `what` names the program and the command that installs it."""
    if os.environ.get("CI"):
        pytest.fail(what)
    pytest.skip(what)


def poppler(program: str) -> str:
    """Return the path of one of Poppler's programs, which read PDF files."""
    return shutil.which(program) or missing(f"Poppler's {program} is missing: `make services` installs it")
