"""What the API's views share. A view's signature states its arguments, for both Flask and OpenAPI."""

from collections.abc import Callable, Sequence
from functools import wraps
from http import HTTPStatus
from typing import Annotated, Any, Final, NamedTuple, TypeVar, get_type_hints

import msgspec
from flask import Blueprint, Response, request
from msgspec import Meta

from market.portal.people.access import public

View = TypeVar("View", bound=Callable[..., Any])

PREFIX: Final = "/api/v1"
MAX_ITEMS: Final = 500
PageSize = Annotated[int, Meta(ge=1, le=MAX_ITEMS, description="The most items to return.")]


class FieldProblem(msgspec.Struct, frozen=True):
    """A remark on one field of a request; `field` is empty if it concerns the whole request or file."""

    field: str
    message: str


class Problem(msgspec.Struct, frozen=True, kw_only=True):
    """The body of every error. `status` repeats the HTTP status, and `error` is a sentence for people."""

    status: int
    error: str
    fields: Sequence[FieldProblem] = ()


class ApiError(Exception):
    """A request is refused, and has changed nothing."""

    def __init__(self, status: int, sentence: str, fields: Sequence[FieldProblem] = ()) -> None:
        super().__init__(sentence)
        self.problem = Problem(status=status, error=sentence, fields=fields)


class Operation(NamedTuple):
    """How a view is called.

    Fields
    ------
    query, body : the types of these parameters; None if the view lacks one. A body of `bytes` is a file.
    result : a record, or the media type of a file
    """

    query: type[msgspec.Struct] | None
    body: type | None
    result: type[msgspec.Struct] | str
    statuses: Sequence[int]


def operation(
    bp: Blueprint,
    method: str,
    path: str,
    result: type[msgspec.Struct] | str,
    statuses: Sequence[int] = (HTTPStatus.OK,),
) -> Callable[[View], View]:
    """Register a view. Its parameters `query` and `body` are decoded and checked by their annotations."""

    def register(view: View) -> View:
        hints = get_type_hints(view)
        stated = Operation(hints.get("query"), hints.get("body"), result, statuses)

        @public  # a token takes the place of the session
        @wraps(view)
        def call(**values: object) -> Response:
            answer: Response = view(**values, **_arguments(stated))
            return answer

        call.operation = stated  # type: ignore[attr-defined]
        bp.add_url_rule(path, view_func=call, methods=[method])
        return view

    return register


def as_json(record: msgspec.Struct, status: int = HTTPStatus.OK) -> Response:
    """Return a record as the response."""
    return Response(msgspec.json.encode(record), status, mimetype="application/json")


def _arguments(stated: Operation) -> dict[str, object]:
    found: dict[str, object] = {}
    try:
        if stated.query is not None:
            found["query"] = msgspec.convert(request.args.to_dict(), stated.query, strict=False)
        if stated.body is bytes:
            found["body"] = request.get_data()
        elif stated.body is not None:
            found["body"] = msgspec.json.decode(request.get_data(), type=stated.body)
    except (msgspec.DecodeError, UnicodeError) as error:
        raise ApiError(HTTPStatus.BAD_REQUEST, str(error)[:500]) from None
    return found
