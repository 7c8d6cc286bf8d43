"""An old meter file cannot undo its correction, and no file brings readings of the future."""

import gzip
import html
import io
import re
from contextlib import closing

import pytest

from market.households.household import Household
from market.households.readings import Source
from market.office.invoice_runs.run import write_run
from market.readings.day_readings import readings_of
from market.readings.file_import import take_file
from market.readings.inbox import import_inbox
from market.readings.replacing import ClerksWord
from market.storage.records.tables import file_imports
from market.users.user_accounts import Role
from tests.market.office.invoice_runs.support import JULY_5, office_of
from tests.market.portal.conftest import hidden_fields
from tests.market.service.duties.support import bill, june, town_of
from tests.market.service.town import FIRST, make_town, opened, start_s, write_readings
from tests.market.service.two_markets import signed_in
from tests.releases.shell import attempt


@pytest.fixture
def town(tmp_path):
    return make_town(tmp_path / "town")


@pytest.fixture
def records(town):
    with closing(town.records()) as opened_records:
        yield opened_records


def day_wh(town, records, home="ann"):
    return sum(readings_of(town, records, FIRST)[0][home].net_wh)


def test_a_file_that_comes_again_fills_gaps_and_replaces_only_on_a_clerks_word(town, records, tmp_path):
    first = write_readings(tmp_path / "first.csv")
    corrected = write_readings(tmp_path / "corrected.csv", meters=["AT1"], kwh="0.25")
    for file in (first, corrected):
        assert take_file(town, records, file).warnings == []
    (packed := tmp_path / "packed.csv.gz").write_bytes(gzip.compress(first.read_bytes().replace(b",", b";")))
    for file in (first, packed):
        [warning] = take_file(town, records, file).warnings
        assert "was imported before" in str(warning)
        assert day_wh(town, records) == 6_000
    assert attempt("market readings --replace", town.path, first).exit_code == 0
    assert day_wh(town, records) == 12_000
    assert take_file(town, records, corrected).is_outdated
    take_file(town, records, corrected, word=ClerksWord(replaces_later=True))
    assert day_wh(town, records) == 6_000


def test_a_file_that_comes_again_fills_the_readings_of_a_new_home(town, records, tmp_path):
    first = write_readings(tmp_path / "first.csv", meters=["AT1", "AT3"])
    take_file(town, records, first)
    take_file(town, records, write_readings(tmp_path / "corrected.csv", meters=["AT1"], kwh="0.25"))
    town.add_homes([Household(home="cleo", meter="AT3")], now_s=start_s(FIRST))
    take_file(town, records, first)
    assert (day_wh(town, records), day_wh(town, records, "cleo")) == (6_000, 12_000)


def test_the_inbox_knows_the_files_that_an_earlier_release_has_imported(town, records):
    for name, kwh in (("a.csv", "0.5"), ("b.csv", "0.25")):
        write_readings(town.inbox / name, kwh=kwh)
        import_inbox(town, records)
    with records._database.writing() as connection:
        connection.execute(file_imports.delete())
    write_readings(town.inbox / "again.csv")
    assert [str(note) for note in import_inbox(town, records)] == ["again.csv has warnings"]
    assert day_wh(town, records) == 6_000


def test_hours_that_have_not_come_are_left_out_until_they_have(town, records, tmp_path, monkeypatch):
    file = write_readings(tmp_path / "today.csv")
    for hours in (9, 24):
        now_s = start_s(FIRST) + hours * 3_600
        monkeypatch.setattr("market.readings.file_import._market_s", lambda *_, now_s=now_s: now_s)
        left_out = take_file(town, records, file).left_out
        assert ["from 2024-06-02 09:00 on are left out" in str(each) for each in left_out] == [True] * (
            hours < 24
        )
        stored = records.readings(start_s(FIRST), now_s, source=Source.METER)[start_s(FIRST)]["ann"]
        assert sum(stored.net_wh) == 500 * hours


@pytest.mark.long
async def test_the_console_shows_what_a_file_would_change_in_an_invoiced_month(tmp_path):
    async with opened(town_of(tmp_path, last=june(3))) as market:
        town, records = market.town, market.records
        await bill(market, 2, 3)
        await market.clock.wait_until(start_s(JULY_5))
        await write_run(office_of(market))
        with signed_in(market, Role.STAFF, "") as staff:

            def upload(file):
                return staff.post(
                    "/office/readings", data={"file": (io.BytesIO(file.read_bytes()), file.name)}
                )

            def answer(page, form):
                action = re.search(rf'id="{form}"[^>]* action="([^"]+)"', page.text)[1]
                return staff.post(html.unescape(action), data=hidden_fields(page))

            asked = upload(write_readings(tmp_path / "corrected.csv", kwh="0.25"))
            assert re.search(r"12[.0]*\s*kWh.*6[.0]*\s*kWh", asked.text, re.DOTALL)
            assert (day_wh(town, records), records.due_days()) == (12_000, {})
            assert "is imported" in answer(asked, "invoiced").text
            assert day_wh(town, records) == 6_000
            again = upload(write_readings(tmp_path / "first.csv"))
            asked = answer(again, "replace")
            assert day_wh(town, records) == 6_000
            answer(asked, "invoiced")
            assert day_wh(town, records) == 12_000
