"""A Debian server with a real systemd, in a container of `systemd-nspawn`."""

import shutil
import signal
import subprocess
from contextlib import suppress

import psutil

from tests.deploy.containers import (
    CACHE,
    INSTALLERS,
    MOUNTS,
    NSPAWN,
    PATH,
    TIMEOUT_S,
    copy_checkout,
    run,
    until,
)
from tests.docs.pages import ROOT, Page
from wattloom.processes import tied_to_this_thread

GUIDE = ROOT / "docs/how-to/operator/production.md"

WATCHFUL_SLEEP = """
sleep() {
  if systemctl list-units --no-legend --state=failed 'wattloom-*' | grep .; then exit 1; fi
  if systemctl show --property NRestarts 'wattloom-*' | grep -E '=[1-9][0-9]'; then exit 1; fi
  command sleep "$@"
}
"""
"""Scripts sleep only to wait for a service. This ends the wait if a service has failed or keeps failing."""


def block_with(words):
    """Return the guide's one `bash` block that has these words."""
    [text] = [each.text for each in Page(GUIDE).blocks() if each.language == "bash" and words in each.text]
    return text


def root_shell():
    """Return the lines with which the guide begins each shell."""
    return block_with("UNITS=") + WATCHFUL_SLEEP


def install(root):
    """Make a server by the guide's first step. It has this machine's network, so it is not booted yet."""
    run("cp", "-a", CACHE / "server", root)
    copy_checkout(root / "usr/src/wattloom")
    # Debian's installer writes these two files, and debootstrap does not.
    (root / "etc/hostname").write_text("server\n")
    (root / "etc/hosts").write_text("127.0.0.1 localhost\n127.0.1.1 server\n")
    (root / "etc/sudoers.d").mkdir(exist_ok=True)
    (root / "etc/sudoers.d/installers").write_text(f'Defaults env_keep += "{" ".join(INSTALLERS)}"\n')
    script = (
        block_with("useradd")
        + "chown -R wattloom /var/cache/go\n"
        + root_shell()
        + block_with("install-engine")
    )
    run(
        *NSPAWN,
        *(f"--bind={source}:{target}" for source, target in MOUNTS.items()),
        *(f"--setenv={name}={value}" for name, value in INSTALLERS.items()),
        "--setenv=DEBIAN_FRONTEND=noninteractive",
        "--resolv-conf=replace-host",
        "--console=pipe",
        f"--directory={root}",
        "--chdir=/usr/src/wattloom",
        *("bash", "-euo", "pipefail", "-c", script),
    )
    (root / "etc/sudoers.d/installers").unlink()


class Machine:
    """A server with only loopback. It starts from an installed root, and keeps its changes in `folder`."""

    def __init__(self, installed, folder):
        self._installed, self._folder, self._nspawn = installed, folder, None
        for name in ("changes", "work", "root"):
            (folder / name).mkdir()

    def boot(self):
        """Start systemd, and wait until it has started the enabled units."""
        layers = f"lowerdir={self._installed},upperdir=changes,workdir=work"
        # The overlay is mounted in a namespace of its own, so that it ends with the container.
        mount = ("--mount", "sh", "-c", 'mount -t overlay -o "$0" overlay root && exec "$@"', layers)
        boot = (*NSPAWN, "--directory=root", "--boot", "--private-network", "--console=passive")
        self._nspawn = subprocess.Popen(
            tied_to_this_thread(shutil.which("unshare"), *mount, *boot),
            cwd=self._folder,
            stdout=subprocess.DEVNULL,
        )
        self._systemd = until(self._find_systemd, "systemd")
        self.shell = (
            "nsenter",
            f"--target={self._systemd.pid}",
            "-m",
            "-u",
            "-i",
            "-n",
            "-p",
            "-C",
            "-r",
            "-w",
        )
        self.shell += ("env", "-i", f"PATH={PATH}", "HOME=/root", "LANG=C.UTF-8", "bash")
        self.run("until systemctl is-active --quiet multi-user.target; do sleep 1; done")

    def _find_systemd(self):
        assert self._nspawn.poll() is None, "systemd-nspawn has ended"
        with suppress(psutil.NoSuchProcess):
            return next(
                (it for it in psutil.Process(self._nspawn.pid).children() if it.name() == "systemd"), None
            )

    def power_off(self):
        """Shut down in order, as the power button does."""
        if self._nspawn.poll() is None:
            self._nspawn.send_signal(signal.SIGTERM)
        try:
            self._nspawn.wait(TIMEOUT_S)
        except subprocess.TimeoutExpired:
            self._systemd.kill()
            raise

    def run(self, script):
        """Run a script in the guide's root shell, and return its standard output."""
        return run(*self.shell, "-euo", "pipefail", "-c", root_shell() + script, timeout=TIMEOUT_S)

    def wait_for(self, command):
        """Repeat a command until it succeeds, and return what it printed then."""
        return self.run(f'until said=$({command}); do sleep 1; done; echo "$said"')

    def show(self, unit, name):
        """Return a property of a unit."""
        return self.run(f"systemctl show --value --property {name} {unit}").strip()

    def journal(self, boot="all"):
        """Return what our units have logged, and what systemd has said of them."""
        return self.run(f"journalctl --no-pager --boot={boot} --unit 'wattloom-*'")
