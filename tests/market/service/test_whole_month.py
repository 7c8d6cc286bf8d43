"""The benchmark of a whole month, with a few homes and days."""

import json
from unittest.mock import Mock

import pytest

from benchmarks import whole_month, whole_month_homes
from market.office.invoice_runs.process import Invoicing

pytestmark = pytest.mark.long


def test_a_month_that_is_stopped_during_its_invoices_goes_on_and_adds_up(tmp_path, monkeypatch):
    with monkeypatch.context() as stopping:
        stopping.setattr(Invoicing, "write_run", Mock(side_effect=OSError("the disk is full")))
        with pytest.raises(SystemExit, match="the disk is full"):
            whole_month.run(tmp_path, 6, days=2)
    outcome = whole_month.run(tmp_path, 6, days=2)
    assert outcome["invoices"] == 6
    assert outcome["corrections"] >= 1
    assert outcome["payouts"] >= 1
    steps = [json.loads(line) for line in (tmp_path / "figures.jsonl").read_text().splitlines()]
    assert len({each["step"] for each in steps}) == len(steps)
    assert [each["step"] for each in steps if "lacks_work_before_a_stop" in each] == ["invoices"]
    assert steps[-1]["backup_mb"] > 0

    monkeypatch.setattr(whole_month_homes, "CORRECTED_WH", 490)
    with pytest.raises(SystemExit, match="is not for"):
        whole_month.run(tmp_path, 6, days=2)
