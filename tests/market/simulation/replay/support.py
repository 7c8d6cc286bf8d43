"""Helpers that several test files share."""

import json
import subprocess
import sys


def paid(folder):
    """Return what each home has paid, to the nano-unit."""
    command = [sys.executable, "-m", "wattloom", "market", "bills", folder, "--json"]
    return json.loads(subprocess.run(command, capture_output=True, check=True).stdout)


MORE_CHARGES = """
fixed:
  - {name: Metering, per_month: 2.40}
peak:
  - {name: Capacity, per_kw_month: 0.37, energy_from: utility}
"""
