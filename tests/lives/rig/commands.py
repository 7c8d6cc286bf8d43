"""Runs the commands of `wattloom market` in this process."""

import io
import json
from contextlib import redirect_stderr, redirect_stdout
from functools import cache
from typing import NamedTuple

from typer.main import get_command

from market.commands.market.group import group_of


class Printed(NamedTuple):
    exit_code: int
    stdout: str
    stderr: str

    @property
    def json(self):
        return json.loads(self.stdout)

    def __str__(self):
        return f"exit code {self.exit_code}\n{self.stdout}{self.stderr}"


@cache
def _command(name):
    return get_command(group_of([name]))


def run_command(name, *words):
    """Run a command. An exception that would show its user a traceback is raised."""
    with redirect_stdout(io.StringIO()) as stdout, redirect_stderr(io.StringIO()) as stderr:
        try:
            _command(name).main([name, *map(str, words)], prog_name="wattloom market")
        except SystemExit as end:
            exit_code = end.code or 0
    return Printed(exit_code, stdout.getvalue(), stderr.getvalue())
