"""Edit the database URLs and gateways in `market.toml`, leaving all other lines unchanged."""

from collections.abc import Mapping, Sequence
from pathlib import Path

import tomlkit

from identity import files
from market.storage.settings import DatabaseSettings, parse_settings
from wattloom.form import as_text


def set_databases(file: Path, urls: Mapping[str, str]) -> None:
    """Write database URLs into `market.toml`; others become local SQLite files. May raise `SettingsError`."""
    document = tomlkit.parse(as_text(file.read_bytes()))
    # Only the lines are removed, because the comments up to the next section belong to the table.
    for name in DatabaseSettings.__struct_fields__:
        document.get("databases", {}).pop(name, None)
    if urls:
        document.setdefault("databases", {}).update(urls)
    _write(file, document)


def set_gateways(file: Path, gateways: Sequence[str]) -> None:
    """Write a network's gateway addresses into `market.toml`. May raise `SettingsError`."""
    document = tomlkit.parse(as_text(file.read_bytes()))
    document.setdefault("ledger", {})["gateways"] = list(gateways)
    _write(file, document)


def _write(file: Path, document: tomlkit.TOMLDocument) -> None:
    content = tomlkit.dumps(document).encode()
    parse_settings(content, file)
    files.replace(file, content, mode=files.PRIVATE)
