"""An assessment of two years, and of many homes."""

import json

import pytest

from market.commands.market.assess import assess
from tests.market.assessment.monthly_files import write_town

pytestmark = pytest.mark.long


def assessed(folder, homes, days):
    write_town(folder, homes, days, slot_s=3_600)
    assess([folder], to=folder, jobs=1, time_zone="Europe/Berlin")
    return json.loads((folder / "assessment.json").read_bytes())


def test_a_town_is_assessed_for_two_years_from_monthly_files(tmp_path):
    report = assessed(tmp_path, 200, 8 + 730)
    sharing = report["cases"]["sharing"]
    assert set(report["days_by_home"].values()) == {730}
    assert (report["homes"], report["readings_used_percent"]) == (200, 100)
    assert len(sharing["months"]) == 24
    assert sharing["months"]["2026-06"]["saving"] > sharing["months"]["2026-12"]["saving"] > 0


def test_the_page_has_no_element_for_each_of_many_homes(tmp_path):
    report = assessed(tmp_path, 700, 9)
    assert report["homes"] == 700
    assert (tmp_path / "assessment.html").read_text("utf-8").count("<use") < 700
