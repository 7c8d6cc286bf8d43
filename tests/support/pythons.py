"""A second Python version with all dependencies, which `WATTLOOM_OTHER_PYTHON` names. CI sets it."""

import os
import subprocess
import sys
from functools import cache

from tests.support.needs import missing


@cache
def python_for_releases():
    """Return a Python 3.11, the only version on which all programs of releases up to 0.5.0 work."""
    if sys.version_info[:2] == (3, 11):
        return sys.executable
    other = os.environ.get("WATTLOOM_OTHER_PYTHON")
    if not other or not subprocess.check_output([other, "--version"], text=True).startswith("Python 3.11."):
        missing("earlier releases need Python 3.11; set WATTLOOM_OTHER_PYTHON as CONTRIBUTING.md describes")
    return other
