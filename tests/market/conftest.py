"""Compute once what every new market and portal of a test process would compute again.

Creating the databases and compiling routes and templates took longer than most tests themselves. Each
shortcut reuses the result of the real code. Programs that tests start in other processes get none of them.
"""

from functools import cache

import pytest
from alembic import command
from flask import Flask
from jinja2 import FileSystemBytecodeCache
from werkzeug.routing import Rule

ANY_TABLE = "SELECT 1 FROM sqlite_master"


class TemplateCache(FileSystemBytecodeCache):
    """Keeps apart the applications that share a template, but compile it with different options."""

    def get_bucket(self, environment, name, filename, source):
        options = (environment.finalize is None, environment.trim_blocks, environment.lstrip_blocks)
        return super().get_bucket(environment, f"{name} {options}", filename, source)


@pytest.fixture(scope="package", autouse=True)
def _shortcuts(tmp_path_factory):
    templates = TemplateCache(str(tmp_path_factory.mktemp("templates")))
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(command, "upgrade", _upgrade_from_dump(command.upgrade))
        patch.setattr(Rule, "_compile_builder", _compile_on_first_use(Rule._compile_builder))
        patch.setattr(Flask, "jinja_options", {"bytecode_cache": templates})
        yield


def _upgrade_from_dump(upgrade):
    """Migrate the first empty SQLite database of each kind, and fill later ones from its dump."""
    dumps = {}

    def upgrade_or_fill(config, revision):
        connection = config.attributes["connection"]
        kind = config.get_main_option("script_location"), revision
        if connection.dialect.name != "sqlite" or connection.exec_driver_sql(ANY_TABLE).first():
            upgrade(config, revision)
        elif kind in dumps:
            for statement in dumps[kind]:
                connection.exec_driver_sql(statement)
        else:
            upgrade(config, revision)
            dump = connection.connection.driver_connection.iterdump()
            dumps[kind] = [each for each in dump if each not in ("BEGIN TRANSACTION;", "COMMIT;")]

    return upgrade_or_fill


def _compile_on_first_use(compile_builder):
    """Werkzeug compiles two functions for each route, and a test builds the URLs of only a few routes."""

    def deferred(rule, append_unknown):
        compiled = cache(lambda: compile_builder(rule, append_unknown))
        return lambda self, /, **values: compiled()(self, **values)

    return deferred
