import shutil
import subprocess

import pytest

from tests.needs import missing


@pytest.fixture(scope="session")
def analyze():
    """Return the program `systemd-analyze`."""
    return shutil.which("systemd-analyze") or missing(
        "systemd-analyze is missing: `make services` installs it"
    )


@pytest.fixture(scope="session")
def namespaces(analyze):
    """End a test that needs `confined.py` on a machine where that cannot work."""
    if subprocess.run(["unshare", "--user", "--map-root-user", "--mount", "true"], check=False).returncode:
        missing("this machine lets no user make namespaces, in which services are confined")
