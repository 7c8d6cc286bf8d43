"""Every backup is encrypted to the market's recovery code, and nobody is locked out of one."""

import io
import re
import shutil

import pyrage
import pytest
from typer.testing import CliRunner

from identity import files
from identity.backups.encryption import BackupKeyError, keys_in, new_key
from identity.backups.recovery_code import RecoveryCode, stored_keys, typed_code
from identity.backups.terminal import show_or_confirm
from market.backup import tar_file
from market.backup.encryption import make_key
from market.backup.taking import back_up
from market.backup.verifying import verify
from market.storage.folder import Town
from market.storage.last_backup import check_backup
from tests.market.backup.support import decrypted
from tests.market.service.town import make_town
from tests.releases.shell import attempt, run
from wattloom.cli import app

NEEDS_CODE = "cannot be restored without the"


@pytest.fixture
def backups(tmp_path):
    (tmp_path / "stick" / "backups").mkdir(parents=True)
    return tmp_path / "stick" / "backups"


@pytest.fixture
def new(tmp_path):
    """A market from `market init`, and the code that the command has shown."""
    said = run("market init", tmp_path / "town")
    return Town(tmp_path / "town"), re.search(r"recovery code: (\S+)", said)[1]


@pytest.fixture
def upgraded(tmp_path):
    """A market without a code, as release 0.10.0 has left it."""
    return make_town(tmp_path / "town")


def typing(text, *words):
    return CliRunner().invoke(app, ["market", *map(str, words)], input=f"{text}\n", catch_exceptions=False)


def state_of(town):
    return next(check_backup(town, now_s=0)).state


def test_a_new_market_fails_a_check_and_warns_at_each_backup_until_its_code_is_typed_back(new, backups):
    town, code = new
    assert run("market recovery-code", town.path) == f"{code}\n"
    assert state_of(town) == "failing"
    for _ in range(2):
        assert NEEDS_CODE in attempt("market backup --to", backups, town.path).stderr
    assert [file.suffix for file in backups.iterdir()] == [".age", ".age"]
    for wrong, told in (
        (new_key(), "another recovery code"),
        (code[:-1], "typing mistake"),
        ("", "no recovery"),
    ):
        assert told in typing(wrong, "recovery-code", town.path, "--confirm").stderr
    assert state_of(town) == "failing"
    assert typing(code, "recovery-code", town.path, "--confirm").exit_code == 0
    assert state_of(town) == "ok"
    assert "warning" not in attempt("market backup --to", backups, town.path).stderr


def test_the_file_and_the_typed_code_restore_a_market_on_a_new_computer(new, backups, tmp_path):
    town, code = new
    file = back_up(town, backups).file
    assert "keys/backup.key" not in tar_file.read_manifest(file, keys=[code]).files
    shutil.rmtree(town.path)
    restore = ("restore", file, tmp_path / "new", "--take-over")
    assert "does not open" in typing(new_key(), *restore).stderr
    assert typing(code.lower(), *restore).exit_code == 0
    assert run("market recovery-code", tmp_path / "new") == f"{code}\n"
    assert state_of(Town(tmp_path / "new")) == "ok"


def test_a_code_is_read_as_people_copy_it_and_each_wrong_letter_is_noticed():
    code = next(key for key in iter(new_key, None) if set("0L8") <= set(key[16:]))
    letters = code[16:]
    groups = " ".join(re.findall(".{1,5}", letters))
    mistaken = letters.replace("0", "o").replace("L", "1").replace("8", "B")
    for typed in (f" age-secret-key-1 {groups.lower()}\r\n", groups, f"AGE-SECRET-KEY-l\n{mistaken}"):
        assert typed_code(typed) == code
    for at, letter in enumerate(letters):
        assert keys_in(letters[:at] + ("Q" if letter != "Q" else "P") + letters[at + 1 :]) == []


def test_an_upgraded_market_keeps_a_temporary_key_beside_its_backups_until_the_confirmation(
    upgraded, backups
):
    assert state_of(upgraded) == "ok"
    assert NEEDS_CODE in attempt("market backup --to", backups, upgraded.path).stderr
    early = back_up(upgraded, backups)
    assert [early.temporary_key] == list(backups.glob("*.txt"))
    assert verify(early.file).organisation == "town"
    assert state_of(upgraded) == "failing"

    copied = stored_keys(early.temporary_key)
    code = run("market recovery-code", upgraded.path).strip()
    RecoveryCode(upgraded.keys).confirm(code)
    assert list(backups.glob("*.txt")) == []
    later = back_up(upgraded, backups)
    assert later.temporary_key is None
    assert verify(early.file, keys=[code]).organisation == "town"
    with pytest.raises(BackupKeyError):
        verify(later.file, keys=copied)


@pytest.mark.parametrize("is_lost", [False, True])
def test_a_later_code_seals_the_temporary_key_and_opens_its_backups(upgraded, backups, tmp_path, is_lost):
    early = back_up(upgraded, backups).file
    if is_lost:
        (upgraded.keys / "backup.key").unlink()
    code = RecoveryCode(upgraded.keys).create()
    RecoveryCode(upgraded.keys).confirm(code)
    assert stored_keys(*backups.iterdir()) == []
    shutil.rmtree(upgraded.path)
    assert typing(code, "restore", early, tmp_path / "new", "--take-over").exit_code == 0


def test_a_code_in_lines_after_its_label_opens_an_armoured_backup(new, backups, tmp_path):
    town, code = new
    plain = decrypted(back_up(town, backups).file, code).read()
    shutil.rmtree(town.path)
    recipient = pyrage.x25519.Identity.from_str(code).to_public()
    (file := tmp_path / "mailed.age").write_bytes(pyrage.encrypt(plain, [recipient], armored=True))
    typed = f"Ihr Wiederherstellungscode\n\nrecovery code: {code[:40]}\r\n  {code[40:].lower()}\nKeep it safe"
    files.write_new(tmp_path / "code.txt", typed.encode("utf-16"), mode=files.PRIVATE)
    assert typing(typed, "verify-backup", file).exit_code == 0
    run("market verify-backup --key", tmp_path / "code.txt", file)


def test_a_terminal_asks_for_the_rest_of_a_short_code_and_again_after_a_mistake(new, monkeypatch, capsys):
    town, code = new
    typed = io.StringIO(f"{code[:50]}\n{code[51:]}QQ\n{code[:30]}\n{code[30:]}\n")
    typed.isatty = lambda: True
    monkeypatch.setattr("sys.stdin", typed)
    show_or_confirm(RecoveryCode(town.keys), "recovery-code", confirm=True, new=False)
    said = capsys.readouterr().err
    assert (said.count("The rest of the code"), said.count("typing mistake")) == (2, 1)
    assert not RecoveryCode(town.keys).awaits_confirmation()


def test_a_market_that_is_restored_by_its_temporary_key_locks_nobody_out(upgraded, backups, tmp_path):
    early = back_up(upgraded, backups)
    shutil.rmtree(upgraded.path)
    run("market restore --take-over", early.file, tmp_path / "new")
    town = Town(tmp_path / "new")
    later = back_up(town, backups)
    assert verify(later.file).organisation == "town"
    RecoveryCode(town.keys).confirm(code := RecoveryCode(town.keys).show())
    assert stored_keys(*backups.iterdir()) == []
    for each in (early, later, back_up(town, backups)):
        assert verify(each.file, keys=[code]).organisation == "town"


def test_an_operator_with_an_own_key_gets_no_temporary_key_and_no_failing_check(upgraded, backups, tmp_path):
    public = make_key(tmp_path / "own.key")
    done = attempt("market backup --to", backups, upgraded.path, "--encrypt-to", public)
    assert "warning" not in done.stderr
    [file] = backups.iterdir()
    assert verify(file, keys=stored_keys(tmp_path / "own.key")).organisation == "town"
    assert state_of(upgraded) == "ok"
    assert back_up(upgraded, backups).temporary_key, "the own key does not open this one"
    assert state_of(upgraded) == "failing"


@pytest.mark.parametrize("lost", ["backup.key", "backup.json"])
def test_the_printed_code_opens_later_backups_although_one_of_its_files_is_damaged(new, backups, lost):
    town, code = new
    RecoveryCode(town.keys).confirm(code)
    (town.keys / lost).write_text("damaged")
    taken = back_up(town, backups)
    assert taken.temporary_key is None
    assert verify(taken.file, keys=[code]).organisation == "town"
    assert typing(code, "recovery-code", town.path, "--confirm").exit_code == 0
    assert run("market recovery-code", town.path) == f"{code}\n"


def test_a_replaced_code_opens_no_later_backup(new, backups):
    town, old = new
    RecoveryCode(town.keys).confirm(old)
    early = back_up(town, backups).file
    code = run("market recovery-code --new", town.path).strip()
    assert state_of(town) == "failing"
    later = back_up(town, backups).file
    assert verify(later, keys=[code]).organisation == "town"
    run("market verify-backup --key", town.keys / "backup.key", early)
    with pytest.raises(BackupKeyError):
        verify(later, keys=[old])
