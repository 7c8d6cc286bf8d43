"""The settings choose a billing mode, and the mode chooses the months to invoice."""

from datetime import date

import pytest

from market.office.invoice_runs.report import RunReport
from market.storage.countries import ON_DEMAND_TEMPLATE
from market.storage.folder import SETTINGS, Town
from market.storage.modes import OfficialSplit, OnDemand, Scheduled
from market.storage.on_demand import BillingRound, BillingRounds, keep_rounds
from market.storage.settings import OFFICIAL_TEMPLATE, TEMPLATE

NAMES = {"organisation": "town", "chain_id": "town", "tariff": "tariff.yaml", "address": "127.0.0.1:0"}
JANUARY, MARCH, APRIL, JUNE = (date(2025, month, 1) for month in (1, 3, 4, 6))


def town_of(path, template):
    (path / SETTINGS).write_text(template.substitute(**NAMES, time_zone="Europe/Vienna", slot_minutes=15))
    return Town(path)


@pytest.mark.parametrize(
    ("template", "mode", "released_flags"),
    [
        (TEMPLATE, Scheduled, (True, False, False)),
        (ON_DEMAND_TEMPLATE, OnDemand, (False, True, False)),
        (OFFICIAL_TEMPLATE, OfficialSplit, (False, False, True)),
    ],
)
def test_the_settings_choose_the_mode_and_keep_their_released_flags(tmp_path, template, mode, released_flags):
    town = town_of(tmp_path, template)
    assert type(town.mode) is mode
    assert (
        town.settings.has_agenda,
        town.settings.day.on_demand,
        town.settings.is_official,
    ) == released_flags


@pytest.mark.parametrize(
    ("template", "expected"), [(TEMPLATE, [MARCH, APRIL, JUNE]), (ON_DEMAND_TEMPLATE, [JANUARY, JUNE])]
)
def test_a_later_run_adds_the_months_that_may_have_changed(tmp_path, template, expected):
    town, last = town_of(tmp_path, template), RunReport(today=date(2025, 5, 2), through=APRIL)
    billed = BillingRound(on=last.today, first=JANUARY, last=date(2025, 4, 30))
    keep_rounds(tmp_path, BillingRounds(rounds=[billed], corrected=[JANUARY]))
    assert town.mode.months_to_invoice(town, None, JUNE, [JUNE], None) == [JUNE]
    assert town.mode.months_to_invoice(town, None, JUNE, [JUNE], last) == expected
