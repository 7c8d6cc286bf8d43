import json
import os
import signal
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from datetime import date, timedelta
from pathlib import Path

import pytest
from typer.testing import CliRunner

from market.commands.market.main import app
from market.households.household import Household
from market.households.readings import Reading, Source
from market.meter_files import reader_process
from market.meter_files.curves.quality import Quality
from market.meter_files.tables.table import DataError
from market.readings import file_import
from market.readings.day_readings import readings_of
from market.readings.file_import import take_file
from market.readings.inbox import file_notes, import_inbox
from market.storage.agenda import Duty, Event
from market.storage.folder import SIMULATED, Town
from market.storage.settings import SettingsError
from tests.market.service.town import FIRST, make_town, start_s, write_readings

NEXT = FIRST + timedelta(days=1)


@pytest.fixture
def town(tmp_path):
    return make_town(tmp_path / "town")


@pytest.fixture
def records(town):
    records = town.records()
    yield records
    records.close()


def test_files_are_moved_with_what_is_wrong_and_one_bad_file_or_home_stops_no_other(town, records):
    inbox = town.path / "readings"
    write_readings(inbox / "good.csv", meters=["AT1"])
    broken = write_readings(inbox / "half.csv", NEXT, meters=["AT1", "AT2", "AT9"])
    broken.write_text(broken.read_text().replace("AT2,0.5", "AT2,many", 1))
    (inbox / "bad.csv").write_text("hello\n")
    (inbox / "coming.csv.part").write_text("slot_start")
    notes = list(map(str, import_inbox(town, records)))
    assert sorted(notes) == ["bad.csv is refused", "half.csv is used in part"]
    assert [each.name for each in inbox.iterdir() if each.is_file()] == ["coming.csv.part"]
    note = (inbox / "done" / "half.csv.txt").read_text()
    assert f"{inbox}/done/half.csv, line 26, column load_kwh: 'many' is " in note
    assert "; write a plain decimal" in note
    assert "no home has the meter AT9; add its home" in note
    assert "bad.csv" in (inbox / "refused" / "bad.csv.txt").read_text()
    for day in (FIRST, NEXT):
        found = readings_of(town, records, day)
        assert list(found.known) == ["ann"]
        assert [home.home for home in found.missing] == ["bob"]


def test_a_note_quotes_no_long_cell_in_full(town, records):
    file = write_readings(town.inbox / "long.csv", meters=["AT1"])
    file.write_text(file.read_text().replace("AT1,0.5", f"AT1,{'x' * 50_000}", 1))
    import_inbox(town, records)
    [note] = town.inbox.glob("*/long.csv.txt")
    assert "x…x" in note.read_text()
    assert "; write a plain decimal" in note.read_text()
    assert note.stat().st_size < 10_000


def test_a_meter_id_puts_no_control_character_into_a_note(town, records):
    write_readings(town.inbox / "odd.csv", meters=["AT\x1b[2J"])
    import_inbox(town, records)
    assert "AT\N{REPLACEMENT CHARACTER}[2J" in (town.inbox / "refused" / "odd.csv.txt").read_text()


def test_what_a_home_says_itself_counts_for_it_alone_and_until_the_grid_operator_tells(town, records):
    inbox = town.path / "readings"
    own = inbox / "homes" / "ann" / "own.csv"
    own.parent.mkdir(parents=True)
    write_readings(own, kwh="0.1")
    assert list(map(str, import_inbox(town, records))) == ["own.csv is used in part"]
    assert "ann has no meter AT2" in (inbox / "done" / "own.csv.txt").read_text()
    [(home, reading)] = readings_of(town, records, FIRST).known.items()
    assert home == "ann"
    assert set(reading.net_wh) == {100}
    assert set(reading.quality) == {Quality.ESTIMATED}
    write_readings(inbox / "grid.csv")
    import_inbox(town, records)
    write_readings(own, kwh="0.1")
    import_inbox(town, records)
    assert set(readings_of(town, records, FIRST).known["ann"].net_wh) == {500}


@pytest.mark.parametrize("name", [b"z\xe4hler.csv", b"a" * 251 + b".csv"])
def test_no_name_of_a_file_stops_the_service(town, records, name):
    inbox = town.path / "readings"
    (inbox / os.fsdecode(name)).write_text("hello\n")
    write_readings(inbox / "good.csv")
    [note] = map(str, import_inbox(town, records))
    assert note.encode().endswith(b" is refused")
    assert len(list((inbox / "refused").iterdir())) == 3, "the file, and its note as text and as data"
    assert (inbox / "done" / "good.csv").exists()


def test_a_file_of_the_same_name_replaces_no_earlier_one(town, records):
    inbox = town.path / "readings"
    for kwh in ("0.5", "0.6"):
        write_readings(inbox / "june.csv", kwh=kwh)
        import_inbox(town, records)
    assert sorted(each.name for each in (inbox / "done").iterdir()) == ["june-2.csv", "june.csv"]


def test_a_worse_reading_never_replaces_a_better_one_and_an_equal_one_does(town, records, tmp_path):
    def imported(kwh, status):
        taken = take_file(town, records, write_readings(tmp_path / "new.csv", kwh=kwh, status=status))
        reading = readings_of(town, records, FIRST).known["ann"]
        return len(taken.days), reading.net_wh[0], reading.quality[0]

    assert imported("0.1", "L3") == (1, 100, Quality.ESTIMATED)
    assert imported("0.2", "L2") == (1, 200, Quality.PROVISIONAL)
    assert imported("0.3", "L3") == (0, 200, Quality.PROVISIONAL)
    assert imported("0.4", "L1") == (1, 400, Quality.MEASURED)
    assert imported("0.4", "L1") == (0, 400, Quality.MEASURED)
    assert imported("0.5", "") == (1, 500, Quality.MEASURED)


def test_two_files_that_have_a_part_of_a_day_each_make_it_whole():
    first = Reading(net_wh=[1, 0, 0], quality=[3, 0, 0])
    second = Reading(net_wh=[0, 2, 3], quality=[0, 3, 1])
    assert (
        first.improved_by(second) == second.improved_by(first) == Reading(net_wh=[1, 2, 3], quality=[3, 3, 1])
    )


def test_what_files_leave_open_is_said_once_in_the_settings(town, records, tmp_path):
    file = write_readings(tmp_path / "local.csv")
    file.write_text(file.read_text().replace("+01:00", ""))
    with pytest.raises(
        DataError, match=r"--time-zone .*; or say it for all files in .*market.toml, \[readings\]"
    ):
        take_file(town, records, file)
    settings = town.path / "market.toml"
    settings.write_text(settings.read_text().replace('# time_zone = "+01:00"', 'time_zone = "+01:00"'))
    assert take_file(Town(town.path), records, file).homes == {"ann", "bob"}


def test_a_file_of_strangers_is_refused(town, records, tmp_path):
    with pytest.raises(DataError, match="no home has the meter AT8, AT9; add its home"):
        take_file(town, records, write_readings(tmp_path / "other.csv", meters=["AT8", "AT9"]))


def test_a_file_that_names_no_meter_is_called_as_its_home_has_it(town, records, tmp_path):
    rows = [f"{FIRST}T{hour:02d}:00+01:00,0.5" for hour in range(24)]
    text = "\n".join(["slot_start,load_kwh", *rows])
    for name in ("june.csv", "AT1.csv"):
        (tmp_path / name).write_text(text)
    with pytest.raises(
        DataError, match="no home has the meter june; the file names none: call it as the meter"
    ):
        take_file(town, records, tmp_path / "june.csv")
    assert take_file(town, records, tmp_path / "AT1.csv").homes == {"ann"}


def test_a_meter_counts_for_the_household_that_lives_there_on_the_day(town, records, tmp_path):
    today = FIRST - timedelta(days=1)
    new = Household(home="cleo", meter="AT1", since=NEXT)
    with pytest.raises(SettingsError, match="cleo: ann has the meter AT1 until further notice"):
        town.add_homes([new], now_s=start_s(FIRST))
    town.change_home(records, "ann", until=FIRST, meter=None, today=today)
    town.add_homes([new], now_s=start_s(FIRST))
    for day, home in ((FIRST, "ann"), (NEXT, "cleo")):
        take_file(town, records, write_readings(tmp_path / "day.csv", day))
        assert sorted(readings_of(town, records, day).known) == sorted(["bob", home])


def test_the_command_reads_a_file_and_names_the_meters_that_are_missing(town, records, tmp_path):
    morning = Event(start_s(NEXT), Duty.BILL, start_s(FIRST), start_s(NEXT))
    records.note(morning, "done")
    file = write_readings(tmp_path / "june.csv", meters=["AT1"])
    done = CliRunner().invoke(app, ["readings", str(town.path), str(file), "--days", "1", "--json"])
    assert done.exit_code == 0, done.output
    assert json.loads(done.stdout)["days"] == [
        {"day": str(FIRST), "measured": 1, "estimated": 0, "missing": 1, "awaited": ["AT2"]}
    ]
    assert "1 homes, new readings on 1 days" in done.stderr


def test_a_home_and_its_utility_may_change_it_at_the_same_time(town, records):
    with ThreadPoolExecutor(2) as both:
        away = both.submit(lambda: [records.change_household("ann", trades_from=FIRST) for _ in range(50)])
        leaves = both.submit(lambda: [records.change_household("ann", until=NEXT) for _ in range(50)])
    assert len(away.result()) == len(leaves.result())
    known = records.household("ann")
    assert (known.trades_from, known.until) == (FIRST, NEXT)


def write_days(file, days):
    rows = [f"{day}T{hour}:00+01:00,AT1,0.5" for day in days for hour in (10, 11)]
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text("\n".join(["slot_start,home_id,load_kwh", *rows]))
    return file


def stored_days(records):
    return sorted(records.readings(0, 2**40, source=Source.METER, home="ann"))


def test_days_far_ahead_are_left_out_unless_the_markets_own_clock_is_there(town, records, tmp_path):
    far = date(2099, 1, 1)
    for name in ("far.csv", "near.csv"):
        write_days(town.inbox / "homes" / "ann" / name, [far if name == "far.csv" else FIRST])
    assert list(map(str, import_inbox(town, records))) == ["far.csv is refused"]
    note = (town.inbox / "refused" / "far.csv.txt").read_text()
    assert "its days from 2099-01-01 on are left out, because they are in the future; check" in note
    assert stored_days(records) == [start_s(FIRST)]
    records.note(Event(start_s(far) - 1, Duty.BILL, 0, 0), "done")
    taken = take_file(town, records, write_days(tmp_path / "a.csv", [far - timedelta(days=1), far]))
    assert (taken.days, len(taken.left_out)) == ({start_s(far - timedelta(days=1))}, 1)


def test_a_file_brings_its_newest_days_and_another_file_the_rest(town, records, tmp_path, monkeypatch):
    monkeypatch.setattr("market.readings.file_import.MAX_DAYS", 3, raising=False)
    days = [FIRST + timedelta(days=number) for number in range(5)]
    [sentence] = take_file(town, records, write_days(tmp_path / "all.csv", days)).left_out
    assert f"its days before {days[2]} are left out, for a file may bring 3 days; if you need" in str(
        sentence
    )
    assert stored_days(records) == list(map(start_s, days[2:]))
    assert take_file(town, records, write_days(tmp_path / "old.csv", days[:3])).left_out == []
    assert stored_days(records) == list(map(start_s, days))


def test_a_folder_that_cannot_be_read_keeps_no_other_file_waiting(town, records, monkeypatch):
    closed, list_folder = write_days(town.inbox / "homes" / "bob" / "own.csv", [FIRST]).parent, Path.iterdir

    def iterdir(folder):  # file modes do not stop root, as whom tests may run
        if folder == closed:
            raise PermissionError(13, "Permission denied")
        return list_folder(folder)

    monkeypatch.setattr(Path, "iterdir", iterdir)
    write_days(town.inbox / "good.csv", [FIRST])
    assert list(map(str, import_inbox(town, records))) == ["homes/bob cannot be read (Permission denied)"]
    assert stored_days(records) == [start_s(FIRST)]


def test_the_files_of_a_home_that_has_used_its_time_wait_and_the_grid_operators_do_not(
    town, records, monkeypatch
):
    monkeypatch.setattr("market.readings.inbox.HOME_S", 0.0, raising=False)
    days = [FIRST + timedelta(days=number) for number in range(4)]
    for name, day in zip(("a.csv", "b.csv", "homes/ann/c.csv", "homes/ann/d.csv"), days, strict=True):
        write_days(town.inbox / name, [day])
    assert str(import_inbox(town, records)[-1]) == "d.csv stays in the inbox (the files of ann took too long)"
    assert stored_days(records) == list(map(start_s, days[:3]))
    import_inbox(town, records)
    assert stored_days(records) == list(map(start_s, days))


def test_a_home_that_has_used_its_time_has_no_further_file_opened_for_its_date(town, records, monkeypatch):
    opened = []
    monkeypatch.setattr("market.readings.inbox.HOME_S", 0.0)
    monkeypatch.setattr("market.readings.inbox._stated_date_s", lambda file: opened.append(file.name) or 0)
    for name in ("a.csv", "b.csv", "homes/ann/c.csv", "homes/ann/d.csv", "homes/ann/e.csv"):
        write_days(town.inbox / name, [FIRST])
    assert (
        str(import_inbox(town, records)[-1]) == "2 files stay in the inbox (the files of ann took too long)"
    )
    assert opened == ["a.csv", "b.csv", "c.csv"]


def test_a_homes_link_is_not_kept_so_that_the_home_can_change_no_note(town, records):
    (own := town.inbox / "homes" / "ann").mkdir(parents=True)
    (target := own / "x.part").write_text("hello")
    (own / "a.txt").symlink_to(target)
    write_readings(own / "good.part", meters=["AT1"])
    (own / "good.csv").symlink_to("good.part")
    assert list(map(str, import_inbox(town, records))) == ["a.txt is refused"]
    assert list(readings_of(town, records, FIRST).known) == ["ann"]
    assert not [each for each in town.inbox.glob("*/*") if each.is_symlink()]
    target.unlink()
    (own / "a").write_text("hello")
    assert list(map(str, import_inbox(town, records))) == ["a is refused"]
    assert not target.exists()


def test_a_kept_link_that_leads_nowhere_stops_no_morning(town, records, tmp_path):
    target = write_readings(tmp_path / "far.csv", meters=["AT1", "AT9"])
    (town.inbox / "far.csv").symlink_to(target)
    assert list(map(str, import_inbox(town, records))) == ["far.csv is used in part"]
    target.unlink()
    records.change_household("bob", meter="AT9")
    (town.inbox / "refused" / "a").touch()
    for name in ("a.txt", "b.txt"):
        (town.inbox / "refused" / name).symlink_to(target)
    (town.inbox / "b").write_text("hello")
    assert list(map(str, import_inbox(town, records))) == ["b is refused"]
    assert not target.exists()


def test_a_home_corrects_its_own_file_but_not_the_grid_operators_estimate(town, records):
    (own := town.inbox / "homes" / "ann").mkdir(parents=True)
    found = []
    for folder, kwh in ((own, 0.1), (own, 0.5), (town.inbox, 0.5), (own, 0.5), (own, 0.2)):
        hours = 24 if folder is own else 12
        write_readings(folder / "day.csv", meters=["AT1"], kwh=kwh, status="L3", hours=hours)
        import_inbox(town, records)
        found.append(readings_of(town, records, FIRST).known["ann"].net_wh[::23])
    assert found == [[100, 100], *[[500, 500]] * 3, [500, 200]]


@pytest.mark.long
def test_a_homes_file_that_is_never_read_is_refused_by_a_limit_of_its_own(town, records, monkeypatch):
    (own := town.inbox / "homes" / "ann").mkdir(parents=True)
    write_readings(own / "day.csv", meters=["AT1"])
    monkeypatch.setattr(file_import, "partial", lambda *_, **__: signal.pause)  # in the place of the reading
    monkeypatch.setattr(file_import, "HOME_FILE_S", 1)
    monkeypatch.setattr(reader_process, "WALL_PER_CPU", 10**6)
    with pytest.raises(DataError, match="too much memory or time"):
        take_file(town, records, own / "day.csv", uploaded_by="ann")


def test_one_homes_many_notes_hide_none_of_the_grid_operators(town, records):
    (town.inbox / "correction.csv").write_text("hello")
    write_readings(town.inbox / "partly.csv", meters=["AT1", "AT9"])
    (own := town.inbox / "homes" / "ann").mkdir(parents=True)
    for number in range(4):
        (own / f"photo-{number}.jpg").write_text("hello")
        rows = (f"{FIRST}T{hour:02d}:00+01:00,AT1,1" for hour in (*range(9), *range(10, 24)))
        (own / f"gap-{number}.csv").write_text("\n".join(["slot_start,home_id,load_kwh", *rows]))
    notes = list(map(str, import_inbox(town, records)))
    assert notes == ["correction.csv is refused", "partly.csv is used in part", "8 files of ann have notes"]
    shown, noted = file_notes(town, 4)
    assert noted == 10
    assert {"correction.csv", "partly.csv"} < {each.path.stem for each in shown}


def test_a_simulated_market_refuses_the_days_after_its_own_today(tmp_path):
    town = make_town(tmp_path / "practice", chain_id=SIMULATED)
    days = [FIRST + timedelta(days=later) for later in range(4)]
    with closing(town.records()) as records:
        records.note(Event(start_s(days[2]) - 1, Duty.BILL, 0, 0), "done")
        taken = take_file(town, records, write_days(tmp_path / "ahead.csv", days))
        assert f"its days from {days[2]} on are left out" in str(taken.left_out[0])
        assert stored_days(records) == list(map(start_s, days[:2]))
        write_days(town.inbox / "after-a-stop.csv", days)
        import_inbox(town, records, start_s(days[3] + timedelta(days=1)))
        assert stored_days(records) == list(map(start_s, days))
