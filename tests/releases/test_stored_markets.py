"""What releases from 0.2.0 on stored of a market's later life opens whole, and goes on."""

import json
from pathlib import Path

import pytest

from market.at_home.store import HOME_STORE
from tests.releases import looks
from tests.releases.shell import RELEASES, unpack

pytestmark = pytest.mark.parametrize("release", [each for each in RELEASES if each != "861bf0a"])


@pytest.fixture
def opened(release, tmp_path, monkeypatch):
    """Unpack a part, go into its folder, and return what its release saw of it."""

    def open_part(name):
        monkeypatch.chdir(unpack(f"{release}/stored.tar.xz", tmp_path, name) / name)
        return json.loads(Path("seen.json").read_text())

    return open_part


@pytest.mark.long
def test_invoices_bank_journal_proof_and_backup_show_the_same(opened):
    seen = opened("office")
    assert list(looks.differences(seen, looks.office())) == []
    assert seen["restored"]["documents"].keys() >= {"bank/booked-1.json", "issued/11.json"}


def test_a_checkpoint_is_taken_up_and_a_proof_of_archived_days_checks(opened):
    seen = opened("dropped")
    assert list(looks.differences(seen, looks.dropped())) == []
    assert 0 < seen["verify"]["checked_before"] < seen["verify"]["height"]


def test_an_agent_at_home_finds_its_settings_key_readings_plan_and_bills(opened):
    seen = opened("home")
    assert list(looks.differences(seen, looks.home())) == []
    assert all(seen[each] for each in ("plans", "bills"))
    stored, new = (looks.columns(HOME_STORE.open(Path(file))) for file in ("home/home.db", "new.db"))
    assert stored == new != []
