"""The guide to production, as it is written."""

import shlex
from pathlib import Path

import pytest

from tests.deploy import confined
from tests.docs.pages import ROOT
from tests.docs.walkthrough import LIMIT_S, run_as_written


@pytest.mark.long
@pytest.mark.timeout(LIMIT_S + 60)
def test_the_guide_founds_a_network_runs_a_town_loses_its_machine_and_restores_it(
    tmp_path, namespaces, engine_program
):
    stand_ins = Path(__file__).with_name("systemctl.sh").read_text()
    prelude = f"CONFINED={shlex.quote(confined.__file__)}\n{stand_ins}"
    run_as_written(ROOT / "docs/how-to/operator/production.md", tmp_path, prelude)
    assert [log.name for log in tmp_path.glob("*.log") if "Traceback" in log.read_text()] == []
