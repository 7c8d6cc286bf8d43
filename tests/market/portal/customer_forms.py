"""A town with customers, and the form that confirms a change to one."""

import html

import pytest

from market.service.schedule import events_of
from tests.market.portal.conftest import hidden_fields
from tests.market.service.town import OPENS, make_town


@pytest.fixture
def town(tmp_path):
    made = make_town(tmp_path / "town")
    records = made.records()
    records.note(next(iter(events_of(made.settings, OPENS))), "done")
    records.close()
    return made


def confirm(browser, shown, **more):
    fields = {name: html.unescape(value) for name, value in hidden_fields(shown).items()}
    return browser.post(shown.request.path, data=fields | more)
