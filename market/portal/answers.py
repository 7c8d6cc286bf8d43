"""Answers: each page's figures are one record, shown as HTML, or as JSON if the address ends with .json."""

from typing import Generic, TypeVar

import msgspec
from flask import Response, render_template, request

Figures = TypeVar("Figures", bound=msgspec.Struct)


class Answer(Response, Generic[Figures]):
    """A page made of a record. The view's signature names it, and `/openapi.json` has it from there."""


def show(template: str, figures: Figures, **words: object) -> Answer[Figures]:
    """Return a page made of `figures`, or the figures themselves.

    Its template sees them under this name, and `words`: what else it needs to show them to people.
    """
    if request.path.endswith(".json"):
        return Answer(msgspec.json.encode(figures), mimetype="application/json")
    return Answer(render_template(template, figures=figures, **words))


def download(data: bytes, name: str, kind: str) -> Response:
    """Return a file to keep."""
    return Response(data, mimetype=kind, headers={"Content-Disposition": f'attachment; filename="{name}"'})
