"""Fixtures for a portal beside a market that keeps running."""

from datetime import date

import pytest

from tests.market.portal.living import living_town

SUNDAY = date(2024, 6, 9)


@pytest.fixture
def living(tmp_path):
    with living_town(tmp_path) as living:
        yield living


@pytest.fixture
def portal(living):
    return living[0]


@pytest.fixture
def go_on(living):
    return living[1]
