"""A lock excludes other holders until it is released."""

import pytest

from wattloom.file_locks import is_locked, lock_file, locked


def test_a_lock_file_has_one_holder_until_it_is_closed(tmp_path):
    path = tmp_path / "run.lock"
    assert not is_locked(path)
    with lock_file(path):
        assert is_locked(path)
        with pytest.raises(BlockingIOError):
            lock_file(path)
    assert not is_locked(path)


def test_a_folder_is_locked_without_a_file_in_it(tmp_path):
    with locked(tmp_path):
        assert is_locked(tmp_path)
        with pytest.raises(BlockingIOError), locked(tmp_path, wait=False):
            pass
    assert not is_locked(tmp_path)
    assert list(tmp_path.iterdir()) == []
