"""Divide a long list into pages. The macro `pager` in `paging.html` draws the links between them."""

from collections.abc import Sequence
from typing import Final, Generic, NamedTuple, TypeVar
from urllib.parse import quote, urlencode

from flask import request, url_for

T = TypeVar("T")

ROWS: Final = 200


class Page(NamedTuple, Generic[T]):
    """One page of a list; `parameter` is the query parameter with its number, which counts from 1."""

    rows: Sequence[T]
    number: int
    pages: int
    parameter: str


def page_of(rows: Sequence[T], parameter: str = "page", size: int | None = None) -> Page[T]:
    """Return the page that the request asks for, or the nearest one that exists."""
    size = size or ROWS
    pages = max(-(-len(rows) // size), 1)
    number = min(max(request.args.get(parameter, 1, type=int), 1), pages)
    return Page(rows[(number - 1) * size : number * size], number, pages, parameter)


def page_url(parameter: str, number: int, anchor: str, endpoint: str) -> str:
    """Return the address of another page of a list. It keeps the search, and the pages of other lists."""
    asked = request.args.to_dict(flat=False) | {parameter: [str(number)]}
    path = url_for(endpoint) if endpoint else request.script_root + quote(request.path)
    return f"{path}?{urlencode(asked, doseq=True)}" + (f"#{anchor}" if anchor else "")
