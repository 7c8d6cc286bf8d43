"""A joint community plans and shares as well as one utility with all its homes would."""

import json

import pytest

from benchmarks import joint_savings
from market.simulation.replay.generated import FIRST, write_generated


@pytest.mark.long
def test_two_utilities_save_as_much_as_one(tmp_path, capsys):
    write_generated(tmp_path / "homes.csv", homes=6, first=FIRST, days=13, slot_s=3_600)
    joint_savings.main(tmp_path / "homes.csv", days=4, homes=6)
    lines = [json.loads(each) for each in capsys.readouterr().out.splitlines() if each.startswith('{"way"')]
    alone, one, separate, joint = (each["cost_with_wear"] for each in lines)
    assert joint < separate <= alone
    assert alone - joint > 0.9 * (alone - one)
    assert lines[-1]["not_converged"] == 0
