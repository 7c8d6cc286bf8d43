"""Install a part of `requirements.lock` and this checkout into a virtual environment, for `make`.

Usage: install_packages.py FOLDER NAME..., where each name is an extra or a dependency group.

uv does the work, because it is several times faster than pip. It ignores pip's configuration, so this script
translates the usual settings. If another setting is present, or if uv fails, pip installs the packages.
"""

from __future__ import annotations  # an unsupported Python must reach the message about its version

import ast
import os
import re
import subprocess
import sys
import time
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

ROOT = Path(__file__).parent.parent
OLDEST_PYTHON = (3, 11)
NEWEST_PYTHON = (3, 14)
PROGRESS_INTERVAL_S = 15
PACKAGES = ("chaincode", "identity", "market", "network", "wattloom")

UV_VARIABLES = {
    "cert": "SSL_CERT_FILE",
    "client-cert": "SSL_CLIENT_CERT",
    "default-timeout": "UV_HTTP_TIMEOUT",
    "extra-index-url": "UV_INDEX",
    "find-links": "UV_FIND_LINKS",
    "index-url": "UV_DEFAULT_INDEX",
    "no-cache-dir": "UV_NO_CACHE",
    "retries": "UV_HTTP_RETRIES",
    "timeout": "UV_HTTP_TIMEOUT",
    "trusted-host": "UV_INSECURE_HOST",
}
"""The environment variable of uv for each setting of pip."""

IRRELEVANT_SETTINGS = {
    "break-system-packages",
    "config-file",
    "disable-pip-version-check",
    "no-color",
    "no-input",
    "progress-bar",
    "quiet",
    "require-virtualenv",
    "root-user-action",
}


class LockedPackage(NamedTuple):
    """An entry of the lock file; `text` includes its version, markers and hashes."""

    name: str
    required_by: set[str]
    text: str


def read_lock() -> list[LockedPackage]:
    """Return the locked packages. The `# via` comment of each one names the packages that require it."""
    lock = (ROOT / "requirements.lock").read_text("utf-8")
    packages = []
    for entry in re.finditer(r"^([\w.-]+)==.*\n(?: .*\n)*", lock, re.MULTILINE):
        required_by = re.findall(r"#(?: via|  ) ([\w.-]+)", entry[0])
        packages.append(LockedPackage(entry[1], set(required_by), entry[0]))
    return packages


def direct_dependencies(parts: Iterable[str]) -> set[str]:
    """Return the names of the project's dependencies, and of those of some extras and dependency groups."""
    import tomllib  # unsupported Pythons lack it

    pyproject = tomllib.loads((ROOT / "pyproject.toml").read_text("utf-8"))
    lists = pyproject["project"]["optional-dependencies"] | pyproject["dependency-groups"]
    requirements = pyproject["project"]["dependencies"] + pyproject["build-system"]["requires"]
    for part in parts:
        requirements += lists[part]
    names = set()
    for requirement in requirements:
        if isinstance(requirement, dict):
            names |= direct_dependencies([requirement["include-group"]])
        elif extras := re.fullmatch(r"wattloom\[(.*)]", requirement):
            names |= direct_dependencies(extras[1].split(","))
        else:
            names.add(re.split(r"[^\w.-]", requirement)[0])
    return names


def select_packages(names: set[str]) -> list[LockedPackage]:
    """Return the named packages and all that they require."""
    locked = read_lock()
    unknown = names - {package.name for package in locked}
    if unknown:
        sys.exit(f"requirements.lock lacks {', '.join(sorted(unknown))}. Run `make lock`.")
    while added := {package.name for package in locked if package.required_by & names} - names:
        names = names | added
    return [package for package in locked if package.name in names]


def read_pip_settings(python: Path) -> dict[str, str]:
    """Return the settings of `pip install`, from pip's files and environment variables."""
    command = [python, "-m", "pip", "config", "list"]
    environment = os.environ | {"PIP_QUIET": "0"}  # a quiet pip lists nothing
    listing = subprocess.run(command, env=environment, stdout=subprocess.PIPE, text=True)
    if listing.returncode:
        sys.exit(f"pip cannot read its configuration. {listing.stdout.strip()}")
    settings = {}
    for section in ("global", "install", ":env:"):  # later ones take precedence
        for name, quoted in re.findall(rf"^{section}\.([\w-]+)=(.*)", listing.stdout, re.MULTILINE):
            if value := ast.literal_eval(quoted):
                settings[name] = value
    return settings


def translate_for_uv(settings: Mapping[str, str]) -> dict[str, str] | None:
    """Return the environment variables that give uv pip's settings, or None if it cannot follow them all."""
    variables = {"UV_INDEX_STRATEGY": "unsafe-first-match"}  # try all indexes; the hashes make that safe
    for name, value in settings.items():
        if name in UV_VARIABLES:
            separator = "," if name == "find-links" else " "
            variables[UV_VARIABLES[name]] = separator.join(value.split())
        elif name not in IRRELEVANT_SETTINGS:
            return None
    return variables


def run_step(title: str, command: Sequence[str | Path], variables: Mapping[str, str] | None = None) -> bool:
    """Run a command, report regularly that it is still running, and return whether it succeeded."""
    print(f"{title} ...", flush=True)
    began_s = time.monotonic()
    with subprocess.Popen(command, env={**os.environ, **(variables or {})}) as process:
        while True:
            try:
                return process.wait(PROGRESS_INTERVAL_S) == 0
            except subprocess.TimeoutExpired:
                print(f"  still working after {time.monotonic() - began_s:.0f} s", flush=True)


def install(folder: Path, title: str, arguments: Sequence[str | Path], uv: Mapping[str, str] | None) -> None:
    """Install with uv if its variables are given, and otherwise with pip. Exit if that fails."""
    python = folder / "bin" / "python"
    common = ["install", "--quiet", "--no-deps", *arguments]
    if uv is not None:
        if run_step(title, [folder / "bin" / "uv", "pip", *common, "--python", python], uv):
            return
        title = "uv has failed. Trying again with pip"
    # Python compiles the modules that are used, which are a small part of those that are installed.
    if not run_step(title, [python, "-m", "pip", *common, "--no-compile", "--disable-pip-version-check"]):
        sys.exit("The installation has failed. Check the network and `pip config list`, and run make again.")


def install_locked(
    folder: Path, title: str, packages: Iterable[LockedPackage], uv: Mapping[str, str] | None
) -> None:
    """Install packages of the lock file, and verify their hashes."""
    file = folder / "requirements.txt"
    file.write_text("".join(package.text for package in packages), "utf-8")
    install(folder, title, ["--require-hashes", "--requirement", file], uv)


def main(folder: Path, parts: Sequence[str]) -> None:
    """Create the environment if necessary, and add the packages. Without any parts, install only uv."""
    python = folder / "bin" / "python"
    if not (python.exists() and (folder / "bin" / "pip").exists()):
        create_environment(folder)
    if Path(sys.prefix).resolve() != folder.resolve():  # an earlier run may have chosen another Python
        os.execv(python, [python, *sys.argv])  # noqa: S606 - this script again
    uv = translate_for_uv(read_pip_settings(python))
    # The downloads leave a core idle, and the first command would otherwise compile these modules itself.
    sources = [ROOT / package for package in PACKAGES]
    with subprocess.Popen([python, "-m", "compileall", "-qq", *sources]):
        if not (folder / "bin" / "uv").exists():
            install_locked(folder, "Installing uv", select_packages({"uv"}), None)
        if parts:
            packages = select_packages(direct_dependencies(parts))
            install_locked(folder, f"Installing the packages for: {', '.join(parts)}", packages, uv)
            install(folder, "Installing Wattloom", ["--no-build-isolation", "--editable", ROOT], uv)


def create_environment(folder: Path) -> None:
    """Create a virtual environment with this Python, or exit with the remedy."""
    version = sys.version.split()[0]
    if not OLDEST_PYTHON <= sys.version_info[:2] <= NEWEST_PYTHON:
        sys.exit(
            f"Wattloom needs Python 3.11 to 3.14, but this is {version}. "
            "Choose another one, as in: make serve PYTHON=python3.12"
        )
    for link in folder.glob("bin/python*"):  # venv would keep the links of a failed attempt
        link.unlink()
    if not run_step(f"Creating {folder} with Python {version}", [sys.executable, "-m", "venv", folder]):
        sys.exit(f"Cannot create {folder}. On Debian and Ubuntu, install the package python3-venv.")


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    try:
        main(Path(sys.argv[1]), sys.argv[2:])
    except KeyboardInterrupt:
        sys.exit("Interrupted. Run make again to continue the installation.")
