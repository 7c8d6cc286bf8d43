"""What the tests of systemd and of the images share. `tools/install_containers.sh` fills `CACHE`."""

import os
import shutil
import subprocess
import time

from tests.docs.pages import ROOT
from wattloom.processes import cache_folder

CACHE = cache_folder() / "containers"
PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
TIMEOUT_S = 600
NSPAWN = (
    "systemd-nspawn",
    "--quiet",
    "--register=no",
    "--keep-unit",
    "--link-journal=no",
    "--hostname=server",
)

MOUNTS = {CACHE / "wheels": "/var/cache/wheels", CACHE / "go": "/var/cache/go"}
"""Folders that an installation sees, so that wheels are downloaded once and the engine is compiled once."""

INSTALLERS = {
    "PIP_NO_INDEX": "1",
    "PIP_FIND_LINKS": "/var/cache/wheels",
    "UV_OFFLINE": "1",
    "UV_FIND_LINKS": "/var/cache/wheels",
    "GOCACHE": "/var/cache/go/build",
    "GOMODCACHE": "/var/cache/go/modules",
} | {
    name: value
    for name, value in os.environ.items()
    if name.upper() in ("GOPROXY", "GOSUMDB", "HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY")
}
"""The environment of an installation: it names `MOUNTS`, and this machine's way to Go modules."""

LEDGER = "--chain-id valley --gateway {gateway} --gateway-ca ledger/tls/tls-ca.pem"
THREE_SERVICES = (
    "identity create-organisation ca --name north",
    "identity issue-client ca --name admin --role consortium-admin --out admin",
    "identity issue-client ca --name office --role registrar --out office",
    "identity issue-client ca --name bank --role settlement-agent --out bank",
    "identity create-manufacturer acme --name acme",
    "identity issue-meter acme --serial m-1 --out meter",
    "ledger init ledger --chain-id valley --organisation ca",
    f"identity init identity --organisation ca --manufacturer acme/ca.pem --registrar office {LEDGER}",
    f"hold init hold --as bank --address {{holds}} --amount-nano 1000000000 {LEDGER}",
)
"""Commands that make the folders `ledger`, `identity` and `hold`; fill in the two addresses."""

PAIRING_CODE = r"""
login="name=ann&password=three+plain+words"
cookies=$(curl -fsS --cookie-jar - --output /dev/null --data "$login" "$LINK")
curl -fsS --cookie - --data "$login" http://localhost:8470/home/agent-code <<< "$cookies" |
  sed -n 's/.*id="pairing-code">\([^<]*\)<.*/\1/p'
"""
"""A script that accepts the invitation `$LINK` as a family does, and prints a code to pair its agent."""


def run(*command, **options):
    """Run a command that must succeed, and return its standard output."""
    done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, **options)
    assert done.returncode == 0, f"{command[-1]}\n{done.stdout[-5_000:]}{done.stderr[-5_000:]}"
    return done.stdout


def until(find, what):
    """Return what `find` returns, as soon as that is true."""
    end_s = time.monotonic() + TIMEOUT_S
    while not (found := find()):
        assert time.monotonic() < end_s, f"waited {TIMEOUT_S} s for {what}"
        time.sleep(1)
    return found


def copy_checkout(folder):
    """Copy the files of the checkout that git does not ignore."""
    for name in run("git", "ls-files", "-z", "--cached", "--others", "--exclude-standard", cwd=ROOT).split(
        "\0"
    ):
        if (ROOT / name).is_file():
            (folder / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / name, folder / name)
