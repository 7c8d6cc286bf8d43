from network.consortium import housekeeping
from network.consortium.housekeeping import Housekeeping
from network.consortium.layout import NodeFolder


def test_closed_files_of_the_wal_go_once_a_later_file_has_the_end_of_a_block(tmp_path):
    wal, heights = tmp_path / "data" / "cs.wal", [7]
    wal.mkdir(parents=True)
    keeper = Housekeeping(NodeFolder(tmp_path), lambda: heights[-1])

    def left_at(height, *written):
        for name in written:
            (wal / name).touch()
        heights.append(height)
        keeper.tidy()
        return sorted(path.name for path in wal.iterdir())

    assert left_at(7, "wal", "wal.998", "wal.999") == ["wal", "wal.998", "wal.999"]
    assert left_at(7) == left_at(8) == ["wal", "wal.998", "wal.999"]
    assert left_at(9, "wal.1000") == left_at(10) == ["wal", "wal.1000", "wal.999"]
    assert left_at(11, "wal.CORRUPTED") == ["wal", "wal.1000", "wal.CORRUPTED"]


def test_a_long_log_is_rotated_under_its_writer(tmp_path, monkeypatch):
    monkeypatch.setattr(housekeeping, "LOG_BYTES", 10)
    node = NodeFolder(tmp_path)
    node.run_path.mkdir()
    with node.engine_log_path.open("ab", buffering=0) as log:
        for line in (b"the first line\n", b"two\n", b"and three\n", b"four\n"):
            log.write(line)
            Housekeeping(node, lambda: 0).tidy()
    assert {path.name: path.read_bytes() for path in node.run_path.iterdir()} == {
        "engine.log.old": b"two\nand three\n",
        "engine.log": b"four\n",
    }
