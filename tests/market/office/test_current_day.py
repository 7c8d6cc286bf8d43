"""The day by which commands date bank files."""

from contextlib import closing
from datetime import timedelta

import pytest

from market.office.current_day import bank_today
from market.service.schedule import events_of
from market.storage.folder import SIMULATED
from tests.market.service.town import FIRST, make_town, start_s

LATER = FIRST + timedelta(days=10)


@pytest.mark.parametrize(("chain_id", "expected"), [("town", LATER), (SIMULATED, FIRST)])
def test_a_stopped_service_does_not_shorten_the_notice_of_a_debit(tmp_path, chain_id, expected):
    town = make_town(tmp_path / "town", (), chain_id=chain_id)
    with closing(town.records()) as records:
        records.note(next(iter(events_of(town.settings, FIRST))), "done", "")
        assert bank_today(town, records, lambda: start_s(LATER)) == expected
