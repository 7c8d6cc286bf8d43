"""Migrate a `market.toml` of format 1, which releases up to 0.10.0 wrote, to format 2.

In format 1, a missing line meant the behaviour from before its setting existed. In format 2 it means the
default, which is what a new market has.
"""

import json
import os
from datetime import date
from pathlib import Path
from typing import Any, Final

from market.billing.invoicing.months import months_later
from wattloom.atomic_files import replacing
from wattloom.errors import WattloomError
from wattloom.form import as_text
from wattloom.logs import log

RETIRED: Final[dict[tuple[str, str], str]] = {
    # Keep these rows sorted.
    ("accounts", "second_person"): "with two staff accounts, a new IBAN always needs a second person",
    ("day", "correct_spot_prices"): "invoices always use the real spot prices once these arrive",
    ("day", "open_late"): "missed days are always opened when their readings arrive",
    ("ledger", "closed_to_homes"): "a home can read only its own records and the public ones",
    ("trading", "batch_orders"): "a peer-to-peer market always sends its hosted homes' orders in batches",
    ("trading", "cap_gains"): "every market that can trade caps the gains from trades",
    ("trading", "settlement"): "sessions only plan; if they made firm trades, later days have other bills",
}
"""The section and name of each setting that no longer exists, and what every market does in its place."""

CHOICES: Final = (
    ("accounts", "printed_reference"),
    ("accounts", "set_off"),
    ("readings", "wait_for_final"),
    ("trading", "ask_live_balance"),
    ("trading", "mask_in_circles"),
    ("trading", "stand_ins"),
)
"""The settings that were off if a file of format 1 left them out, and that stay as the market had them."""


class SettingsNotMigrated(WattloomError):
    """The migrated settings cannot be written; the old ones are unchanged."""


def migrate_settings(file: Path) -> None:
    """Rewrite a valid file of format 1, keep a copy, and log each change. It is safe to repeat.

    Raises
    ------
    SettingsNotMigrated : the file or its folder is read-only
    """
    import tomlkit  # every command of a market imports this module, and hardly any migrates

    stored = file.read_bytes()
    document = tomlkit.parse(as_text(stored))
    changes = [
        *_keep_invoiced_substitutes(document, file.parent),
        *_remove_retired(document),
        *_state_choices(document),
    ]
    if not changes:
        return
    copy = file.with_name(f"{file.name}.format-1")
    try:
        _write(copy, stored, like=file)
        _write(file.resolve(), tomlkit.dumps(document).encode(), like=file)
    except OSError as error:
        raise SettingsNotMigrated(
            f"{file}: is from an earlier release, and cannot be migrated ({error.strerror}); "
            f"make the file and its folder writable, and run `wattloom market status {file.parent}` once"
        ) from error
    for change in changes:
        log.warning("%s: %s", file, change)
    log.warning("%s was migrated from format 1 to 2; the old settings are kept in %s", file, copy)


def _keep_invoiced_substitutes(document: Any, folder: Path) -> list[str]:  # noqa: ANN401 - as below
    """Keep the substitute spot prices of invoiced months, if these were final when they were invoiced."""
    day = document.get("day", {})
    if (
        day.get("correct_spot_prices")
        or "late_spot_prices_from" in day
        or not (folder / "tariffs/spot").is_dir()
    ):
        return []
    try:
        last_month = date.fromisoformat(
            json.loads((folder / "invoices/last-run.json").read_bytes())["through"]
        )
    except (FileNotFoundError, ValueError, KeyError, TypeError):  # an invoice run reports a damaged file
        return []
    first = months_later(last_month, 1)
    _add(document, "day", "late_spot_prices_from", first)
    return [f"day.late_spot_prices_from = {first} is added, so that issued invoices keep their spot prices"]


def _remove_retired(document: Any) -> list[str]:  # noqa: ANN401 - tomlkit's tables have no common type
    changes = []
    for (section, name), successor in RETIRED.items():
        if name in document.get(section, {}):
            del document[section][name]
            changes.append(f"{section}.{name} is removed, because {successor}")
    return changes


def _state_choices(document: Any) -> list[str]:  # noqa: ANN401 - as above
    changes = []
    for section, name in CHOICES:
        if name not in document.get(section, {}):
            _add(document, section, name, value=False)
            changes.append(f"{section}.{name} = false is added, so that the market keeps its choice")
    return changes


def _add(document: Any, section: str, name: str, value: object) -> None:  # noqa: ANN401 - as above
    """Add a setting below its section's last one.

    The comments that end a section hold further sections, such as `# [mail]`. A line below them would become
    part of such a section as soon as the operator turns it on.
    """
    from tomlkit.items import Table

    if section not in document:
        document[section] = {}
    table = document[section]
    lines = table.value.body if isinstance(table, Table) else []
    end = max((number for number, (key, _) in enumerate(lines, 1) if key is not None), default=0)
    comments = lines[end:]
    del lines[end:]
    table[name] = value
    lines.extend(comments)


def _write(path: Path, content: bytes, *, like: Path) -> None:
    """Write a file with another's mode and owner, so that a command run by root locks no service out."""
    status = like.stat()
    with replacing(path, draft_name=f"{path.name}.new") as draft:
        draft.write(content)
        os.fchmod(draft.fileno(), status.st_mode)
        if os.geteuid() == 0:
            os.fchown(draft.fileno(), status.st_uid, status.st_gid)
