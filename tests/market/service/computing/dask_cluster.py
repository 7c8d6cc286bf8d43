"""A real Dask cluster on loopback, with the guide's certificates and the Compose file's commands."""

import os
import re
import shutil
import signal
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import yaml

from wattloom.ports import free_ports

ROOT = Path(__file__).parents[4]


def make_certificates(folder: Path) -> None:
    folder.mkdir(parents=True, exist_ok=True)
    guide = (ROOT / "docs/how-to/operator/cluster.md").read_text()
    commands = re.findall(r"```sh\n(.*?)```", guide, re.DOTALL)[0]
    subprocess.run(["sh", "-ec", commands], cwd=folder, check=True, capture_output=True)


class DaskCluster:
    def __init__(self, folder: Path) -> None:
        self.folder = folder
        [self.port] = free_ports(1)
        self.address = f"tls://127.0.0.1:{self.port}"
        self.processes: list[subprocess.Popen[bytes]] = []
        make_certificates(folder)
        shutil.copy(ROOT / "deploy/cluster/dask.yaml", folder)

    def start(self, service: str, options: str = "") -> "subprocess.Popen[bytes]":
        """Start the scheduler, or one worker."""
        compose = yaml.safe_load((ROOT / "deploy/cluster/compose.yaml").read_text())
        environment = os.environ | {
            "PATH": f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}",
            "DASK_CONFIG": compose["services"][service]["environment"]["DASK_CONFIG"],
            "SCHEDULER_HOST": "127.0.0.1",
            "SCHEDULER_PORT": str(self.port),
            "WORKERS": "1",
            "TMPDIR": str(self.folder),
        }
        command = ["sh", "-c", f"exec {compose['services'][service]['command']} {options}"]
        with (self.folder / f"{service}.log").open("a") as log:
            process = subprocess.Popen(
                command, cwd=self.folder, env=environment, stdout=log, stderr=log, process_group=0
            )
        self.processes.append(process)
        return process

    def connect(self, market: Path) -> None:
        """Give a market's folder the certificates and the setting."""
        for name in ("cluster-ca.pem", "cluster.pem", "cluster.key"):
            shutil.copy(self.folder / name, market / "keys")
        with (market / "market.toml").open("a") as settings:
            settings.write(f'\n[cluster]\nscheduler = "{self.address}"\n')

    def kill(self, process: "subprocess.Popen[bytes]") -> None:
        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()
        self.processes.remove(process)

    def close(self) -> None:
        for process in list(self.processes):
            self.kill(process)
