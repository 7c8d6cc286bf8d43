"""Responses: each page's data is one record, rendered as HTML, or as JSON if the URL ends with .json."""

from typing import Generic, TypeVar

import msgspec
from flask import Response, render_template, request

Figures = TypeVar("Figures", bound=msgspec.Struct)


class PageResponse(Response, Generic[Figures]):
    """A response built from a record. `/openapi.json` takes the record's type from the view's signature."""


def show(template: str, figures: Figures, **words: object) -> PageResponse[Figures]:
    """Render a template with `figures`, or return them as JSON.

    The template gets `figures`, and `words` as further variables.
    """
    if request.path.endswith(".json"):
        return PageResponse(msgspec.json.encode(figures), mimetype="application/json")
    return PageResponse(render_template(template, figures=figures, **words))


def download(data: bytes, name: str, kind: str) -> Response:
    """Return a file as a download."""
    return Response(data, mimetype=kind, headers={"Content-Disposition": f'attachment; filename="{name}"'})
