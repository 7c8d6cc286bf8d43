"""A backup that is encrypted to a public key shows nothing, and opens only with its private key."""

import errno
import io
import shutil
import signal
import stat
import tempfile

import pytest

from identity.backups.encryption import BackupKeyError, encrypt
from identity.backups.terminal import entered_keys
from market.backup import encryption, verifying
from market.backup.taking import back_up
from market.commands.market.backup import verify_backup
from tests.market.backup.towns import june_town
from tests.releases.shell import ask, attempt, run


@pytest.fixture(scope="module")
def sealed(tmp_path_factory):
    """A market, and a folder with its backup, which is encrypted to the keys `ann` and `bob`."""
    folder = tmp_path_factory.mktemp("sealed")
    town = june_town(folder / "town")
    ann, bob, _ = (run("market backup-key", folder / name).strip() for name in ("ann", "bob", "eve"))
    (folder / "backups").mkdir()
    told = ask(
        "market backup", town.path, "--to", folder / "backups", "--encrypt-to", ann, "--encrypt-to", bob
    )
    return town, folder, folder / told["file"]


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGHUP])
def test_a_verification_that_is_stopped_leaves_nothing_plain(sealed, tmp_path, monkeypatch, number):
    _, folder, file = sealed
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    monkeypatch.setattr(verifying, "problems_of", lambda *_, **__: signal.raise_signal(number))
    before = signal.signal(number, lambda *_: pytest.fail("the process would end at once"))
    try:
        with pytest.raises(SystemExit) as ended:
            verify_backup(file, key=folder / "ann")
    finally:
        signal.signal(number, before)
    assert ended.value.code == 128 + number
    assert list(tmp_path.iterdir()) == []


def test_either_private_key_opens_it_and_the_market_comes_back(sealed, tmp_path):
    town, folder, file = sealed
    assert file.read_bytes().startswith(b"age-encryption.org/v1\n-> X25519 ")
    assert {stat.S_IMODE(each.stat().st_mode) for each in (file, folder / "ann")} == {0o600}
    assert ask("market verify-backup", file, "--key", folder / "ann")["homes"] == 2
    restore = ("market restore", file, tmp_path / "town", "--key", folder / "bob")
    assert "add --take-over" in attempt(*restore).output
    run(*restore, "--take-over")
    assert (tmp_path / "town/keys/ca/ca.key").read_bytes() == (town.keys / "ca/ca.key").read_bytes()
    assert not [*tmp_path.rglob("backup.new"), *town.path.glob("backup.new")]


@pytest.mark.parametrize(
    ("key", "told"),
    [(None, "is encrypted"), ("eve", "does not open"), ("town/keys/salt.key", "has no private")],
)
def test_without_its_key_nothing_is_restored_and_it_is_not_called_damaged(sealed, tmp_path, key, told):
    _, folder, file = sealed
    (tmp_path / "stick").mkdir()
    copy = shutil.copy(file, tmp_path / "stick")
    done = attempt(
        "market restore --take-over", copy, tmp_path / "town", *(("--key", folder / key) if key else ())
    )
    assert done.exit_code == 2
    assert told in done.output
    assert not (tmp_path / "town").exists()


@pytest.mark.parametrize(
    "damage",
    [
        lambda data: data[:30],
        lambda data: data[:-1],
        lambda data: data[:-99] + bytes(99),
        lambda data: data + b"x",
    ],
)
def test_a_damaged_one_is_refused(sealed, tmp_path, damage):
    _, folder, file = sealed
    (tmp_path / file.name).write_bytes(damage(file.read_bytes()))
    done = attempt("market verify-backup", tmp_path / file.name, "--key", folder / "ann")
    assert done.exit_code == 1
    assert "is not a whole backup" in done.output


def test_a_wrong_public_key_is_refused_and_a_private_one_is_not_repeated(sealed, tmp_path):
    town, folder, _ = sealed
    *_, public, private = (folder / "ann").read_text().split()
    for key, told in (
        (public[:-1], "is no public key"),
        ("ann", "is no public key"),
        (private, "is a private key"),
    ):
        done = attempt("market backup", town.path, "--to", tmp_path, "--encrypt-to", key)
        assert done.exit_code == 2
        assert told in done.output
        assert private not in done.output
        unit = attempt(
            "unit --to", tmp_path, "market", "backup", town.path, "--to", tmp_path, "--encrypt-to", key
        )
        assert unit.exit_code == 2
        assert told in unit.output
    assert list(tmp_path.iterdir()) == []
    assert attempt("market backup-key", folder / "ann").exit_code == 2


def test_the_target_never_holds_anything_plain_and_old_ones_go_without_a_private_key(sealed, tmp_path):
    town, folder, file = sealed
    public, seen = (folder / "ann").read_text().split()[-2], set()
    back_up(
        town,
        tmp_path,
        encrypt_to=[public],
        tell=lambda _: seen.update(filter(lambda it: it.is_file(), tmp_path.rglob("*"))),
    )
    assert seen == set()
    (stranger := tmp_path / "town-20200101T000000Z-00000000.tar.gz.age").write_bytes(file.read_bytes())
    back_up(town, tmp_path)
    told = ask("market backup --keep 1", town.path, "--to", tmp_path, "--encrypt-to", public)
    assert told["deleted"] == 2
    assert set(tmp_path.iterdir()) == {stranger, tmp_path / told["file"]}


def test_a_disk_that_is_full_at_the_last_write_is_noticed(sealed):
    class Full(io.BytesIO):
        def write(self, data):
            raise OSError(errno.ENOSPC, "No space left on device")

    with pytest.raises(OSError, match="No space"):
        encrypt(io.BytesIO(b"short"), Full(), [(sealed[1] / "ann").read_text().split()[-2]])


POST_QUANTUM_KEY = f"AGE-SECRET-KEY-PQ-1{'Q' * 58}"


@pytest.mark.parametrize(
    ("key", "told"),
    [
        (f" age1pq1{'q' * 1_952}\n", "is a post-quantum key.*-pq=false"),
        (f"age1tagpq1{'q' * 2_000}", "is a post-quantum key"),
        (f"age1yubikey1{'q' * 59}", "is a key of an age plugin"),
        ("ssh-ed25519 AAAA ann@example.org", "is an SSH key"),
        (POST_QUANTUM_KEY, "^--encrypt-to: is a private key"),
        (f"AGE-PLUGIN-YUBIKEY-1{'Q' * 30}", "^--encrypt-to: is a private key"),
    ],
    ids=range(6),
)
def test_a_kind_of_key_that_is_not_supported_is_refused_by_name(key, told):
    with pytest.raises(BackupKeyError, match=told):
        encryption.require_public_keys([key])


def test_unknown_keys_in_a_key_file_are_skipped_and_named_if_no_other_fits(tmp_path):
    file, keys = tmp_path / "backup.age", tmp_path / "keys"
    with file.open("wb") as target:
        encrypt(io.BytesIO(b"homes"), target, [encryption.make_key(keys)])
    encryption.make_key(tmp_path / "other")
    unknown = f"{POST_QUANTUM_KEY}\r\nAGE-PLUGIN-YUBIKEY-1QQQ\r\nAGE-SECRET-KEY-1CUT\r\n"
    known = keys.read_text().split()[-1]
    keys.write_text(unknown + keys.read_text())
    assert entered_keys(file, keys, []) == [known]
    for rest, told in (("", "has no private key"), ((tmp_path / "other").read_text(), "does not open")):
        keys.write_text(unknown + rest)
        with pytest.raises(BackupKeyError, match=f"{told}.*post-quantum.*age -d") as refusal:
            entered_keys(file, keys, [])
        assert "QQQ" not in str(refusal.value)
