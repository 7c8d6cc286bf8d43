"""The notes on meter files: their data beside the text, and the notes of earlier releases."""

import json
from contextlib import closing

import pytest

from market.readings import file_import, inbox
from market.readings.day_readings import readings_of
from market.readings.inbox import dismiss_note, file_notes, import_inbox, take_again
from tests.market.service.town import FIRST, make_town, write_readings

EARLIER_REMEDY = (
    "add its home (wattloom market add-home TOWN NAME --meter METER), or enter the change of meters "
    "(wattloom market change-meter TOWN NAME METER --at TIME)"
)


@pytest.fixture
def town(tmp_path):
    return make_town(tmp_path / "town")


@pytest.fixture
def records(town):
    with closing(town.records()) as records:
        import_inbox(town, records)  # the first run after an upgrade imports more files again
        yield records


def only_note(town):
    [note], _ = file_notes(town, 10)
    return note


def leave_earlier_note(town, meters, origin):
    """Leave a file of the meter AT1 as release 0.10.0 has refused it."""
    file = write_readings(town.inbox / "refused" / "old.csv", meters=["AT1"])
    sentences = [
        f"{file}: no home has the meter {meters}; {EARLIER_REMEDY}",
        f"When this is mended, put the file into {origin} again.",
    ]
    file.with_name("old.csv.txt").write_text("\n".join(sentences) + "\n")
    return sentences


def test_a_note_has_its_unknown_meters_as_data_and_names_no_folder_in_its_messages(town, records):
    write_readings(town.inbox / "new.csv", meters=["AT9"])
    import_inbox(town, records)
    note = only_note(town)
    assert note.content.unknown_meters == ["AT9"]
    assert not note.content.has_other_faults
    assert note.sentences[0].startswith(f"{town.inbox}/refused/new.csv: no home has the meter AT9; ")
    [message] = note.content.messages
    assert str(message).startswith("new.csv: no home has the meter AT9; ")
    assert [each.page for each in message.remedies()] == ["office.members.new", "homes.show"]


def test_a_file_with_more_unknown_meters_than_its_note_names_is_imported_again_for_any_new_meter(
    town, records, monkeypatch
):
    monkeypatch.setattr(file_import, "MAX_NAMED", 1)
    monkeypatch.setattr(inbox, "MAX_NAMED", 1)
    write_readings(town.inbox / "city.csv", meters=["AT8", "AT9"])
    import_inbox(town, records)
    assert take_again(town, records) == []
    assert take_again(town, records, has_new_meters=True) == ["city.csv"]


def test_a_file_that_waited_for_a_meter_before_the_upgrade_is_imported_again(town, records):
    sentences = leave_earlier_note(town, "AT9, AT1", town.inbox)
    assert list(map(str, only_note(town).content.messages)) == sentences
    assert take_again(town, records) == ["old.csv"]
    assert "ann" in readings_of(town, records, FIRST).known
    assert not any((town.inbox / "refused").iterdir())


def test_a_homes_file_from_before_the_upgrade_is_not_imported_again(town, records):
    leave_earlier_note(town, "AT1", town.inbox / "homes" / "bob")
    assert only_note(town).content.uploaded_by == "bob"
    assert take_again(town, records, has_new_meters=True) == []


def test_the_data_of_a_note_of_release_0_11_is_read_despite_its_hash(town, records):
    leave_earlier_note(town, "AT8", town.inbox)
    stored = {"text_sha256": "0" * 64, "content": {"unknown_meters": ["AT8"], "uploaded_by": "bob"}}
    (town.inbox / "refused" / ".old.csv.json").write_text(json.dumps(stored))
    assert only_note(town).content.uploaded_by == "bob"


def test_damaged_data_leaves_a_note_as_its_text_has_it(town, records):
    write_readings(town.inbox / "new.csv", meters=["AT9"])
    import_inbox(town, records)
    (town.inbox / "refused" / ".new.csv.json").write_text("{")
    assert only_note(town).content.unknown_meters == ["AT9"]


def test_no_data_stays_of_a_note_that_is_dismissed_or_deleted(town, records):
    refused = town.inbox / "refused"
    for name in ("a.csv", "b.csv"):
        write_readings(town.inbox / name, meters=["AT9"])
    import_inbox(town, records)
    assert dismiss_note(town, "a.csv", is_refused=True)
    assert not (refused / ".a.csv.json").exists()
    (refused / "b.csv.txt").unlink()
    import_inbox(town, records)
    assert sorted(each.name for each in refused.iterdir()) == ["a.csv", "b.csv"]
