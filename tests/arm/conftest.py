"""An installation of the extra `home` for 64-bit ARM, which runs this checkout under qemu-user."""

import os
import shutil
import subprocess
import sys
from importlib.metadata import version
from pathlib import Path
from shlex import quote

import pytest

from tests.support.needs import missing
from tests.support.pythons import python_for_releases
from tools.install_packages import (
    ROOT,
    direct_dependencies,
    read_pip_settings,
    select_packages,
    translate_for_uv,
)

CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache")
ARM_ROOT = CACHE / "wattloom/services/arm-python"

SMALL_MAPS = """
import lmdb

usual = lmdb.open
lmdb.open = lambda *given, map_size=1 << 20, **more: usual(*given, map_size=min(map_size, 1 << 30), **more)
"""
"""QEMU 7.2 cannot map the 64 GiB of addresses that a ledger's store reserves."""


def install_wheels(packages):
    """Install the locked wheels for ARM. This machine compiles their bytecode, which suits any processor."""
    locked = packages.parent / "requirements.txt"
    locked.write_text("".join(each.text for each in select_packages(direct_dependencies(["home"]))))
    platform = ("--python", python_for_releases(), "--python-platform", "aarch64-manylinux_2_36")
    options = ("--quiet", "--no-deps", "--only-binary", ":all:", "--require-hashes", "--compile-bytecode")
    command = [sys.executable, "-m", "uv", "pip", "install", *platform, *options, "--target", packages]
    variables = translate_for_uv(read_pip_settings(Path(sys.executable))) or {}
    subprocess.run([*command, "--requirement", locked], env=variables | dict(os.environ), check=True)


@pytest.fixture(scope="package")
def arm_python(tmp_path_factory):
    """Return a program that runs Python on a Cortex-A53, the processor of a Raspberry Pi 3."""
    qemu = shutil.which("qemu-aarch64-static")
    if qemu is None or not ARM_ROOT.exists():
        missing("QEMU or Python for ARM is missing: on Debian 12, `make services` installs both")
    environment = tmp_path_factory.mktemp("arm")
    packages = environment / "lib/python3.11/site-packages"
    packages.mkdir(parents=True)
    install_wheels(packages)
    (packages / "small_maps.py").write_text(SMALL_MAPS)
    (packages / "checkout.pth").write_text(f"{ROOT}\nimport small_maps\n")
    (packages / "wattloom.dist-info").mkdir()
    (packages / "wattloom.dist-info/METADATA").write_text(f"Name: wattloom\nVersion: {version('wattloom')}\n")
    (environment / "pyvenv.cfg").write_text(f"home = {ARM_ROOT}/usr/bin\n")
    # With its own path as argv[0], the script becomes `sys.executable`, so child processes are emulated too.
    python = environment / "bin/python"
    emulated = [qemu, "-cpu", "cortex-a53", "-L", ARM_ROOT, "-0", python, ARM_ROOT / "usr/bin/python3.11"]
    python.parent.mkdir()
    python.write_text(f'#!/bin/sh\nexec {" ".join(quote(str(word)) for word in emulated)} "$@"\n')
    python.chmod(0o755)
    machine = subprocess.check_output([python, "-c", "import platform; print(platform.machine())"], text=True)
    assert machine.strip() == "aarch64"
    return python
