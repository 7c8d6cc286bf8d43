import json
import tomllib
from datetime import date

import numpy as np
import pytest
from structlog.testing import capture_logs

from market.pricing.exchange_prices import days_to_correct
from market.storage import settings_migration
from market.storage.folder import SETTINGS, Town
from market.storage.settings import SettingsError
from market.storage.settings_migration import CHOICES, RETIRED, SettingsNotMigrated
from market.tariffs.stored_prices import DayPrices, Origin

TOP = 'organisation = "town"\nchain_id = "town"\ntime_zone = "UTC"\ntariff = "tariff.yaml"  # ours\n'


@pytest.fixture(autouse=True)
def retired_setting(monkeypatch):
    monkeypatch.setitem(RETIRED, ("trading", "old_switch"), "it is always on")


def old_folder(path, text, encoding="utf-8"):
    (path / SETTINGS).write_text(TOP + text, encoding=encoding)
    (path / "FORMAT").write_text('{"kind": "market", "format": 1}')
    return path


def choices_of(town):
    return {name: getattr(getattr(town.settings, section), name) for section, name in CHOICES}


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize(
    "text",
    [
        "[trading]\nstand_ins = true\nold_switch = false\n# [mail]\n[day]\ninvoices_on = 3\n",
        "trading.stand_ins = true\ntrading.old_switch = false\n",
        "trading = {stand_ins = true, old_switch = false}\n",
    ],
)
def test_a_market_keeps_its_choices_and_loses_the_retired_lines(tmp_path, text, encoding):
    stored = (old_folder(tmp_path, text, encoding) / SETTINGS).read_bytes()
    town = Town(tmp_path)
    assert choices_of(town) == {name: name == "stand_ins" for _, name in CHOICES}
    migrated = (tmp_path / SETTINGS).read_text()
    assert "old_switch" not in tomllib.loads(migrated)["trading"]
    assert "# ours" in migrated
    assert (tmp_path / "market.toml.format-1").read_bytes() == stored
    assert json.loads((tmp_path / "FORMAT").read_text())["format"] == 2


@pytest.mark.parametrize("last_setting", ["estimate = true\n", ""])
def test_a_section_can_be_turned_on_after_the_migration(tmp_path, last_setting):
    legal = '\n# [legal]\n# imprint = "https://example.org/imprint"\n'
    trading = "[trading]\nstand_ins = true\nold_switch = true\n\n# [staff]\n"
    Town(old_folder(tmp_path, f"{trading}[readings]\n{last_setting}{legal}"))
    (tmp_path / SETTINGS).write_text((tmp_path / SETTINGS).read_text().replace("\n# ", "\n"))
    town = Town(tmp_path)
    assert town.settings.legal.imprint == "https://example.org/imprint"
    assert choices_of(town) == {name: name == "stand_ins" for _, name in CHOICES}


def test_each_change_is_logged_once(tmp_path):
    old_folder(tmp_path, "[trading]\nold_switch = true\nstand_ins = false\n")
    with capture_logs() as logs:
        Town(tmp_path)
        Town(tmp_path)
    said = [each["event"].removeprefix(f"{tmp_path / SETTINGS}: ") for each in logs]
    assert said[0] == "trading.old_switch is removed, because it is always on"
    assert [each.split()[0] for each in said[1:-1]] == [".".join(each) for each in CHOICES[:-1]]


def test_after_the_migration_a_missing_line_means_the_default(tmp_path):
    Town(old_folder(tmp_path, ""))
    (tmp_path / SETTINGS).write_text(TOP)
    assert choices_of(Town(tmp_path)) == {name: name != "wait_for_final" for _, name in CHOICES}


def test_a_retired_line_that_comes_back_is_ignored_with_a_warning(tmp_path):
    Town(old_folder(tmp_path, ""))
    (tmp_path / SETTINGS).write_text(f"{TOP}[trading]\nold_switch = false\n")
    with capture_logs() as logs:
        Town(tmp_path)
    [warning] = logs
    assert "line 6, trading.old_switch: has no effect, because it is always on" in warning["event"]


def test_wrong_settings_are_refused_and_stay_unchanged(tmp_path):
    old_folder(tmp_path, "[trading]\nstand_in = true\n")
    before = {file: file.read_bytes() for file in tmp_path.iterdir()}
    with pytest.raises(SettingsError, match=r"line 6, trading\.stand_in"):
        Town(tmp_path)
    assert {file: file.read_bytes() for file in tmp_path.iterdir()} == before


def test_a_linked_file_stays_linked_and_keeps_its_mode(tmp_path):
    target = (old_folder(tmp_path, "") / SETTINGS).rename(tmp_path / "managed.toml")
    target.chmod(0o640)
    (tmp_path / SETTINGS).symlink_to(target)
    Town(tmp_path)
    assert (tmp_path / SETTINGS).is_symlink()
    assert "set_off = false" in target.read_text()
    assert target.stat().st_mode & 0o777 == 0o640


def test_a_migration_that_cannot_write_says_so_and_is_repeated_later(tmp_path, monkeypatch):
    def refuse(*_, **__):
        raise OSError(30, "Read-only file system")

    old_folder(tmp_path, "")
    with monkeypatch.context() as patch:
        patch.setattr(settings_migration, "replacing", refuse)
        with pytest.raises(SettingsNotMigrated, match=r"Read-only file system.*make the file and its folder"):
            Town(tmp_path)
    assert not Town(tmp_path).settings.accounts.set_off


@pytest.mark.parametrize(
    ("text", "first"), [("", date(2026, 7, 1)), ("[day]\ncorrect_spot_prices = true\n", None)]
)
def test_invoiced_months_keep_substitute_spot_prices_that_were_final(tmp_path, text, first):
    (tmp_path / "tariffs/spot").mkdir(parents=True)
    (tmp_path / "invoices").mkdir()
    (tmp_path / "invoices/last-run.json").write_text('{"today": "2026-07-05", "through": "2026-06-01"}')
    town = Town(old_folder(tmp_path, text))
    days = [date(2026, 6, 30), date(2026, 7, 1)]
    for day in days:
        town.spot_prices.finish(day, DayPrices(np.zeros(96, dtype=np.int64), Origin.FALLBACK))
    assert town.settings.day.late_spot_prices_from == first
    assert days_to_correct(town, date(2026, 7, 20)) == (days[1:] if first else days)
