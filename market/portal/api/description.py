"""The OpenAPI 3.1 description of the API, derived from its views."""

import inspect
from collections.abc import Mapping
from http import HTTPStatus
from importlib.metadata import version
from typing import Any, TypeGuard

import msgspec
from flask import Blueprint, Response, current_app, jsonify
from werkzeug.routing import Rule

from market.portal.api.operations import Operation, Problem
from market.portal.description import path_of, schemas_of
from market.portal.people.access import public
from market.users.permissions import ALL_RIGHTS, need_of

bp = Blueprint("description", __name__)

Schemas = Mapping[type, dict[str, Any]]


@bp.get("/openapi.json")
@public
def openapi() -> Response:
    """Return the description; it needs no token."""
    views = current_app.view_functions
    rules = [each for each in current_app.url_map.iter_rules() if hasattr(views[each.endpoint], "operation")]
    stated: list[Operation] = [views[each.endpoint].operation for each in rules]  # type: ignore[union-attr]
    kinds: list[type] = [
        Problem,
        *(kind for each in stated for kind in (each.body, each.result) if _is_record(kind)),
    ]
    kinds += [field.type for each in stated for field in _query_fields(each)]
    references, shared = schemas_of(kinds)
    schemas = dict(zip(kinds, references, strict=True))
    paths = dict[str, dict[str, Any]]()
    for rule, each in zip(rules, stated, strict=True):
        [method] = (rule.methods or set()) - {"HEAD", "OPTIONS"}
        paths.setdefault(path_of(rule), {})[method.lower()] = _operation(rule, each, schemas)
    return jsonify(
        openapi="3.1.0",
        info={"title": "Wattloom API", "version": version("wattloom")},
        security=[{"token": []}],
        paths=paths,
        components={"schemas": shared, "securitySchemes": {"token": {"type": "http", "scheme": "bearer"}}},
    )


def _operation(rule: Rule, stated: Operation, schemas: Schemas) -> dict[str, Any]:
    view = current_app.view_functions[rule.endpoint]
    need = need_of(rule.endpoint) or ALL_RIGHTS
    types = inspect.signature(view).parameters
    in_path = [
        {"name": name, "in": "path", "required": True, "schema": msgspec.json.schema(types[name].annotation)}
        for name in sorted(rule.arguments)
    ]
    in_query = [
        {"name": each.name, "in": "query", "required": each.required, "schema": schemas[each.type]}
        for each in _query_fields(stated)
    ]
    content = _content(stated.result, schemas)
    responses = {
        str(int(e)): {"description": HTTPStatus(e).phrase, "content": content} for e in stated.statuses
    }
    described: dict[str, Any] = {
        "operationId": view.__name__,
        "description": f"{inspect.getdoc(view)}\n\nPermission: {' or '.join(need.permissions)}.",
        "parameters": in_path + in_query,
        "responses": responses
        | {"default": {"description": "An error.", "content": _content(Problem, schemas)}},
    }
    if stated.body is not None:
        body = "application/octet-stream" if stated.body is bytes else stated.body
        described["requestBody"] = {"required": True, "content": _content(body, schemas)}
    return described


def _query_fields(stated: Operation) -> tuple[msgspec.structs.FieldInfo, ...]:
    return msgspec.structs.fields(stated.query) if stated.query else ()


def _content(kind: type | str, schemas: Schemas) -> dict[str, Any]:
    if isinstance(kind, str):
        return {kind: {"schema": {"type": "string", "format": "binary"}}}
    return {"application/json": {"schema": schemas[kind]}}


def _is_record(kind: object) -> TypeGuard[type[msgspec.Struct]]:
    return isinstance(kind, type) and issubclass(kind, msgspec.Struct)
