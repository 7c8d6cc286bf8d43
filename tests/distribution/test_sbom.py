"""`make sbom` lists what users install, with the locked versions."""

import json
import re
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

ROOT = Path(__file__).parents[2]


@pytest.mark.long  # it asks the package index
def test_the_bill_of_materials_has_each_dependency_of_all_extras_in_its_locked_version():
    written = ROOT / "build" / "wattloom.cdx.json"
    written.unlink(missing_ok=True)
    # `--old-file` keeps make from reinstalling the environment while other tests use it.
    command = ["make", f"VENV={sys.prefix}", f"--old-file={sys.prefix}/.locked", "sbom"]
    subprocess.run(command, cwd=ROOT, check=True)
    bill = json.loads(written.read_text("utf-8"))
    listed = {(canonicalize_name(each["name"]), each["version"]) for each in bill["components"]}
    locked = re.findall(r"^([\w.-]+)==(\S+)", (ROOT / "requirements.lock").read_text("utf-8"), re.MULTILINE)
    project = tomllib.loads((ROOT / "pyproject.toml").read_text("utf-8"))["project"]
    groups = [project["dependencies"], *project["optional-dependencies"].values()]
    needed = {canonicalize_name(Requirement(each).name) for group in groups for each in group} - {"wattloom"}

    assert (bill["bomFormat"], bill["metadata"]["component"]["version"]) == ("CycloneDX", project["version"])
    assert listed <= set(locked)
    assert needed <= {name for name, _ in listed}
    assert "mypy" not in dict(listed)  # tools for development are left out
