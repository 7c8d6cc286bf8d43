"""The page of the routes for programs, from the views of the portal and of the agent at home."""

import inspect
import re
from collections.abc import Iterable, Iterator
from typing import Final

from flask import Blueprint, Flask

from market.home_app.page import app as agent_page
from market.portal.app import PAGES
from reference.markdown import code, header, page, table

INTRODUCTION: Final = """\
These routes are for programs that read data from [the portal](../../how-to/utility/portal.md), or from
[an agent at home](#an-agent-at-home). Energy is in Wh, power in W, and money in 1e-9 of the currency, unless
a field's name has another unit. A bill's amount is positive if the home pays it. A balance or a payment is
positive if it is in the account's favour.

A utility's own systems use [the API with tokens](../../how-to/utility/api.md). Python programs can also query
[the read model](../../market-internals.md#the-read-model)."""

PORTAL: Final = """\
Each page's data is also available as JSON, under the page's path plus `.json`. `/openapi.json` describes the
fields (OpenAPI 3.1). Parameters go into the query, as in `/today.json?period=week`. Days are written as
`2026-05-04`, and months as `2026-05`. A chart's `week` has 7 days, and its `month` has 30."""

AGENT: Final = """\
Programs send the access code of [the agent's page](../homes/agent-at-home.md#the-page) in the header
`Authorization: Bearer CODE`. A `POST` takes a form. Its answer is 303 on success, and 422 for a wrong
field."""

FILE_TYPE: Final = re.compile(r"\.[a-z]+$")
PORTAL_DOWNLOADS: Final = ("/money/proof/<period>", "/money/day/<day>/statement")
"""The downloads whose paths do not end in a file type."""
STAFF: Final = ("/console", "/homes", "/office")

COLUMNS: Final = ("route", "what it does")


def routes_page() -> str:
    """Return the page of the portal's JSON routes and downloads, and of the agent's routes."""
    homes: list[tuple[str, str]] = []
    staff: list[tuple[str, str]] = []
    for method, path, text in _routes(PAGES):
        if (FILE_TYPE.search(path) or path in PORTAL_DOWNLOADS) and not path.startswith("/api/"):
            (staff if path.startswith(STAFF) else homes).append((_name(method, path), text))
    agent = [
        (_name(method, path), text)
        for method, path, text in _routes((agent_page.bp, agent_page.private))
        if method == "POST" or FILE_TYPE.search(path) or path.startswith("/evcc/")
    ]
    return page(
        [
            *header("Portal API", INTRODUCTION, source="the routes and their docstrings"),
            *("## JSON and downloads", "", PORTAL, ""),
            *("### A home's pages", "", *table(COLUMNS, homes)),
            *("### The console", "", *table(COLUMNS, staff)),
            *("## An agent at home", "", AGENT, "", *table(COLUMNS, agent)),
        ]
    )


def _routes(blueprints: Iterable[Blueprint]) -> Iterator[tuple[str, str, str]]:
    """Yield the method, the path and the view's docstring of each route, in the order of the paths."""
    app = Flask(__name__, static_folder=None)
    for blueprint in blueprints:
        app.register_blueprint(blueprint)
    for rule in sorted(app.url_map.iter_rules(), key=lambda rule: rule.rule):
        docstring = inspect.getdoc(app.view_functions[rule.endpoint]) or ""
        for method in sorted(set(rule.methods or ()) - {"HEAD", "OPTIONS"}):
            yield method, rule.rule, " ".join(docstring.split())


def _name(method: str, path: str) -> str:
    """Write a route with its variables in capitals, and once for each choice of a variable."""
    if choice := re.search(r"<any\((.*?)\):\w+>", path):
        return ", ".join(_name(method, path.replace(choice[0], word)) for word in choice[1].split(", "))
    shown = re.sub(r"<(?:\w+:)?(\w+)>", lambda variable: variable[1].upper(), path)
    return code(f"{method} {shown}")
