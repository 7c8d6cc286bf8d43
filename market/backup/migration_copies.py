"""Delete the copies that migrations have left of a market's databases, because they keep erased homes."""

import re
from contextlib import closing
from typing import Final

from sqlalchemy import inspect, text
from sqlalchemy.exc import SQLAlchemyError
from sqlalchemy.schema import DropSchema

from market.backup import databases
from market.backup.part_store import Tell
from market.storage.folder import SETTINGS, Town
from wattloom import DAY_S
from wattloom.databases import Database
from wattloom.health import reason_of

KEPT_S: Final = 30 * DAY_S
"""How long a copy is kept, in case its migration turns out to be wrong, s."""

FOLDERS: Final = ("", "identity/", "meters/*/", "private/**/")
"""Where a market has its SQLite databases."""

FIRST_SEEN: Final = "first seen by a backup at "
_COMMENT: Final = text("SELECT obj_description(oid, 'pg_namespace') FROM pg_namespace WHERE nspname = :name")


def delete_old_copies(town: Town, *, backup_at_s: int, warn: Tell) -> None:
    """Delete the copies that are 30 days older than a backup which has been verified."""
    copies = [file for folder in FOLDERS for file in town.path.glob(f"{folder}*.db.format-*")]
    copies += town.path.glob(f"{SETTINGS}.format-*")
    for name, url in databases.urls_of(town).items():
        if file := databases.file_of(url):
            copies += [each for each in file.parent.glob("*.format-*") if each.stem == file.name]
            continue
        try:
            with closing(Database(url, migrations=databases.MIGRATIONS[name])) as database:
                _drop_old_schemas(database, backup_at_s)
        except SQLAlchemyError as error:
            warn(f"a migration's copy of the {name} is not deleted, because {reason_of(error)}")
    for file in copies:
        try:
            if file.exists() and backup_at_s - file.stat().st_mtime >= KEPT_S:
                file.unlink()
        except OSError as error:
            warn(f"{file}: cannot be deleted ({error.strerror}); delete it, because it has personal data")


def _drop_old_schemas(database: Database, now_s: int) -> None:
    """PostgreSQL does not know a schema's age, so the first backup that sees one writes down the time."""
    with database.reading() as connection:
        of_copies = re.compile(rf"{re.escape(connection.dialect.default_schema_name or '')}_format_\d+")
        schemas = list(filter(of_copies.fullmatch, inspect(connection).get_schema_names()))
    for schema in schemas:
        with database.writing() as connection:
            comment = connection.scalar(_COMMENT, {"name": schema}) or ""
            if not (seen := re.fullmatch(rf"{FIRST_SEEN}(\d+)", comment)):
                quoted = connection.dialect.identifier_preparer.quote(schema)
                connection.exec_driver_sql(f"COMMENT ON SCHEMA {quoted} IS '{FIRST_SEEN}{now_s}'")
            elif now_s - int(seen[1]) >= KEPT_S:
                connection.execute(DropSchema(schema, cascade=True))
