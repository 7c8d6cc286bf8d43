"""A file is replaced completely or not at all."""

import pytest

from wattloom.atomic_files import replacing


@pytest.fixture
def path(tmp_path):
    (tmp_path / "note").write_bytes(b"old")
    return tmp_path / "note"


def test_the_draft_is_complete_on_disk_before_it_replaces_the_file(path, monkeypatch):
    draft = path.with_name("draft")
    draft.write_bytes(b"left by a crash")
    synced = []
    monkeypatch.setattr("os.fsync", lambda _: synced.append((path.read_bytes(), draft.read_bytes())))
    with replacing(path, draft_name="draft") as file:
        file.write(b"new")
    assert synced == [(b"old", b"new")]
    assert path.read_bytes() == b"new"


def test_an_interrupted_write_keeps_the_old_file_and_leaves_no_draft(path):
    with pytest.raises(KeyboardInterrupt), replacing(path, draft_name="draft"):
        raise KeyboardInterrupt
    assert path.read_bytes() == b"old"
    assert list(path.parent.iterdir()) == [path]
