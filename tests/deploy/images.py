"""Build images with buildah, and run compose services from them, where no container engine runs."""

import json
import re
import shlex
import shutil
import subprocess

import psutil

from tests.deploy.containers import CACHE, INSTALLERS, MOUNTS, NSPAWN, PATH, TIMEOUT_S, run, until
from tests.docs.pages import ROOT
from wattloom.processes import tied_to_this_thread

BASE = "python:3.11-slim-bookworm"
"""The name of the base image, which the stand-in takes."""


class Images:
    """A store of images in `folder`.

    Its mounts, and the network of its containers, are in namespaces that end with `close`. That network has
    only loopback.
    """

    def __init__(self, folder):
        self._folder = folder
        script = "ip link set lo up && echo ready && exec cat"
        self._holder = subprocess.Popen(
            ["unshare", "--mount", "--net", "sh", "-c", script], stdin=subprocess.PIPE, stdout=subprocess.PIPE
        )
        assert self._holder.stdout.readline() == b"ready\n"
        self.on_loopback = (shutil.which("nsenter"), f"--target={self._holder.pid}", "--mount", "--net")

    def close(self):
        self._holder.communicate()

    def buildah(self, *, online=False):
        """Return the words with which a command of buildah begins."""
        store = (f"--root={self._folder}/store", f"--runroot={self._folder}/run", "--storage-driver=overlay")
        return (*(self.on_loopback[:-1] if online else self.on_loopback), "buildah", *store)

    def add_base(self):
        container = run(*self.buildah(), "from", "scratch").strip()
        root = run(*self.buildah(), "mount", container).strip()
        run(*self.on_loopback, "cp", "-aT", CACHE / "python", root)
        variables = (f"--env={name}={value}" for name, value in (INSTALLERS | {"PATH": PATH}).items())
        run(*self.buildah(), "config", *variables, container)
        run(*self.buildah(), "commit", "--rm", container, BASE)

    def build(self, file, name):
        mounts = (f"--volume={source}:{target}" for source, target in MOUNTS.items())
        options = ("--isolation=chroot", "--pull-never", f"--file={ROOT / file}", f"--tag={name}")
        run(*self.buildah(online=True), "build", *options, *mounts, ROOT)


class Service:
    """A service of a compose file. Each command gets a new container, as with `docker compose run`.

    `systemd-nspawn` runs the containers, because `buildah run` has no read-only root.
    """

    def __init__(self, images, settings, log):
        self._images, self._settings, self._log, self._process = images, settings, log, None
        image = json.loads(run(*images.buildah(), "inspect", "--type=image", settings["image"]))["OCIv1"][
            "config"
        ]
        self._default = settings.get("command") or image["Cmd"]
        hosts = log.with_suffix(".hosts")
        names = (each.split(":") for each in ("localhost:127.0.0.1", *settings.get("extra_hosts", ())))
        hosts.write_text("".join(f"{address} {name}\n" for name, address in names))
        self._options = [
            f"--user={settings.get('user', image.get('User', 'root')).partition(':')[0]}",
            f"--chdir={image.get('WorkingDir', '/')}",
            f"--bind-ro={hosts}:/etc/hosts",
            *(f"--setenv={each}" for each in (*image["Env"], *settings.get("environment", ()))),
            *(f"--bind={each}" for each in settings["volumes"]),
            *(f"--tmpfs={each}:mode=1777" for each in settings.get("tmpfs", ())),
            *(f"--drop-capability={each.lower()}" for each in settings.get("cap_drop", ())),
            *(["--read-only"] if settings.get("read_only") else []),
            f"--no-new-privileges={'no-new-privileges:true' in settings.get('security_opt', ())}".lower(),
        ]

    def _in_new_container(self, command):
        buildah = self._images.buildah()
        name = run(*buildah, "from", "--pull-never", self._settings["image"]).strip()
        root = run(*buildah, "mount", name).strip()
        targets = (root + each.partition(":")[2] for each in self._settings["volumes"])
        run(*self._images.on_loopback, "mkdir", "-p", *targets)
        if self._settings.get("pid") == "host":  # Docker then starts no init either
            nspawn = ("env", "SYSTEMD_NSPAWN_SHARE_NS_PID=1", *NSPAWN)
        else:
            nspawn = (*NSPAWN, "--as-pid2")
        place = (f"--directory={root}", f"--machine={name}", "--console=pipe", "--resolv-conf=off")
        words = shlex.split(command) or self._default
        return (*self._images.on_loopback, *nspawn, *place, *self._options, "--", *words)

    def run(self, command=""):
        """Run a command that must succeed, by default the service's, and return its standard output."""
        return run(*self._in_new_container(command), timeout=TIMEOUT_S)

    def attempt(self, command):
        words = self._in_new_container(command)
        return subprocess.run(
            words, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=TIMEOUT_S
        )

    def start(self):
        with self._log.open("a") as log:
            command = tied_to_this_thread(*self._in_new_container(""))
            self._process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def wait_for(self, command):
        """Repeat a command beside the running service until it succeeds, and return what it printed then."""

        def succeeded():
            assert self._process.poll() is None, self._log.read_text()
            done = self.attempt(command)
            return done.returncode == 0 and done

        return until(succeeded, f"{command}; see {self._log}").stdout

    def wait_until_healthy(self):
        self.wait_for(shlex.join(self._settings["healthcheck"]["test"][1:]))

    def stop(self):
        """Send SIGTERM to the service's program, as a container's init does; it must end in order."""
        processes = psutil.Process(self._process.pid).children(recursive=True)
        next(each for each in processes if each.name() == "wattloom").terminate()
        assert self._process.wait(TIMEOUT_S) == 0, self._log.read_text()
        assert not re.findall(".*(?:Traceback|Read-only file|Permission denied).*", self._log.read_text())

    def kill(self):
        if self._process:
            self._process.terminate()  # systemd-nspawn then kills its container
            self._process.wait(TIMEOUT_S)
