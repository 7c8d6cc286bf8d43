import os
import shutil
import subprocess

import pytest

from tests.deploy.containers import CACHE
from tests.support.needs import missing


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


@pytest.fixture(scope="session")
def containers():
    """End a test that needs `containers.py` on a machine that is not prepared for it."""
    has_programs = shutil.which("systemd-nspawn") and shutil.which("buildah")
    if os.geteuid() or not has_programs or not (CACHE / "wheels.sha256").exists():
        missing("containers need root, and what `tools/install_containers.sh` installs; `make soak` runs it")
    (CACHE / "go").mkdir(exist_ok=True)
