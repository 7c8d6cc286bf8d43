"""The operator backs the market up, and restores it."""

import shutil
from collections import Counter
from contextlib import suppress
from copy import deepcopy
from datetime import date
from pathlib import Path
from typing import NamedTuple

from tests.lives.actions import action, is_running
from tests.lives.actions.days import MAX_STOP_DAYS, start_service
from tests.lives.actions.purses import book_deposit
from tests.lives.model.street import DAY, Street, days_from
from tests.lives.model.world import FIRST_DAY
from tests.lives.outcomes import Refused, only_if, require
from tests.lives.rig.commands import run_command


class Backup(NamedTuple):
    """A backup's file, and what the model knew when it was made."""

    file: Path
    folder: Path
    street: Street
    last_morning: date
    documents: int
    message_ids: set


@action(4, writes=30)
def back_up(life):
    # One process cannot open the ledger's store twice, so the service pauses.
    was_running = is_running(life)
    life.market.stop()
    folder = life.files / "backups"
    folder.mkdir(exist_ok=True)
    life.clerk.write("backup", "--to", folder, "--keep", 2, preview=None)
    message_ids = {each.message_id for each in life.bank.payments if not each.is_file_lost}
    file = max(folder.glob("*.age"))
    life.backup = Backup(
        file, life.market.folder, deepcopy(life.street), life.last_morning, len(life.documents), message_ids
    )
    life.has_ordered_by_hand = False
    if was_running:
        start_service(life)


def _can_restore(life):
    """Tell whether a backup is young, and knows the homes and days of all invoices.

    The model does not follow a month that stays as it was invoiced, because the restored ledger lacks days.
    """
    backup = life.backup
    if backup is None or life.today - backup.last_morning > MAX_STOP_DAYS * DAY:
        return False
    if len(life.documents) == backup.documents:
        return True
    knows_homes = {each.home for each in life.documents.values()} <= backup.street.homes.keys()
    invoiced_days = days_from(FIRST_DAY, life.today.replace(day=1) - DAY)
    return knows_homes and backup.street.opened.keys() >= set(invoiced_days)


@action(
    4,
    when=_can_restore,
    writes=90,
    machine=("same", "empty"),
    code=("in one line", "in two lines"),
)
def restore(life, machine, code="in one line"):
    """Restore the newest backup, and do what the manual asks. Changes of homes and prices stay lost."""
    only_if(_can_restore(life))
    market, backup = life.market, life.backup
    market.stop()
    key = _write_code(life, code)
    copy = None
    if len(life.documents) > backup.documents or life.has_ordered_by_hand:
        copy = shutil.copytree(market.folder / "invoices", life.files / f"invoices-{len(life.story)}")
    meters = life.files / f"meters-{len(life.story)}"
    if life.has_private_trades:  # they are in the homes, and only a simulation keeps them in the market
        shutil.copytree(market.folder / "meters", meters)
    node_key = _node_key(life)
    if machine == "empty":
        shutil.rmtree(market.folder)
    old_folder, market.folder = market.folder, life.files / f"restored-{len(life.story)}"

    last_invoice = ("--last-invoice", len(life.documents))
    words = (backup.file, market.folder, "--take-over", "--key", key, *(() if copy else last_invoice))
    printed = life.clerk.run_until_killed(lambda: run_command("restore", *words))
    if printed is None and not (market.folder / "market.toml").exists():
        printed = run_command("restore", *words)
    require(printed is None or not printed.exit_code, "restore", printed)
    if life.has_private_trades:
        shutil.rmtree(market.folder / "meters")
        meters.rename(market.folder / "meters")
        has_survived = machine == "same" and backup.folder == old_folder
        require(not has_survived or _node_key(life) == node_key, "hold node", "the node has lost its key")
    if copy:
        life.clerk.write("resume-invoices", *last_invoice, "--copy", copy, preview=None)

    _take_model_back(life, backup, machine, has_bank_files=copy is not None)
    start_service(life)
    if life.statements:
        life.clerk.write("statement", *life.statements, "--write")
    for number in range(len(life.deposits)):
        with suppress(Refused):  # the backup has it
            book_deposit(life, number, may_be_refused=True)


def _node_key(life):
    return life.has_private_trades and (life.market.folder / "servers/hold-node/hold.key").read_bytes()


def _write_code(life, code):
    """Write the recovery code into a file, as its owner copies it from paper."""
    text = life.recovery_code
    file = life.save("printed.key", f"{text[:46]}\n{text[46:]}\n" if code == "in two lines" else text)
    file.chmod(0o600)
    return file


def _take_model_back(life, backup, machine, *, has_bank_files):
    life.street = deepcopy(backup.street)
    life.last_morning = backup.last_morning
    life.awaits_morning = life.was_restored = True
    life.lacks_invoiced_bills |= has_bank_files
    if machine == "empty":  # nothing tells the market that a home's only resident was removed
        sizes = Counter(life.street.residents.values())
        life.removed_residents -= {name for name, home in life.street.residents.items() if sizes[home] == 1}
    for name in life.removed_residents:
        life.street.residents.pop(name, None)
    if not has_bank_files:
        lost = [each for each in life.bank.payments if each.message_id not in {"", *backup.message_ids}]
        for payment in lost:
            payment.is_file_lost = True
        life.bank.payments = [
            each for each in life.bank.payments if each.is_with_bank or not each.is_file_lost
        ]
