"""A town into which tests import lists of customers."""

from contextlib import closing

import pytest

from market.office.customers.home_table import read_home_table
from market.office.homes.importing import import_homes
from market.service.schedule import events_of
from tests.market.service.town import OPENS, make_town, start_s

IBAN, OTHER_IBAN = "AT611904300234573201", "DE89370400440532013000"
UTILITY = f"utility: {{name: Grid, address: [], iban: {IBAN}, creditor_id: AT61ZZZ01234567890}}\n"


@pytest.fixture
def town(tmp_path):
    made = make_town(tmp_path / "town")
    (made.path / "customers.yaml").write_text(UTILITY)
    return made


@pytest.fixture
def records(town):
    with closing(town.records()) as opened:
        opened.note(next(iter(events_of(town.settings, OPENS))), "done")
        yield opened


@pytest.fixture
def take(town, records, tmp_path):
    def take(content, *, today=OPENS, **options):
        (file := tmp_path / "homes.csv").write_bytes(
            content.encode() if isinstance(content, str) else content
        )
        table = read_home_table(file)
        return import_homes(town, records, table, today=today, now_s=start_s(OPENS), **options)

    return take


def said(remarks):
    return [f"{each.line} {each.column}: {each.sentence}" for each in remarks]
