"""The OpenAPI 3.1 description of the portal's JSON pages, derived from the views and their records."""

import inspect
import re
from collections.abc import Callable, Iterable, Iterator
from importlib.metadata import version
from typing import Any, Final, get_args, get_origin

import msgspec
from flask import Blueprint, Flask, Response, current_app, jsonify
from werkzeug.routing import Rule

from market.portal.people.access import public
from market.portal.responses import PageResponse

bp = Blueprint("description", __name__)

REFUSAL: Final = {"$ref": "#/components/responses/refusal"}


@bp.get("/openapi.json")
@public
def openapi() -> Response:
    """Return the OpenAPI description of all JSON routes."""
    return jsonify(describe(current_app))


def describe(app: Flask) -> dict[str, Any]:
    """Build the OpenAPI 3.1 document of the application's JSON routes."""
    rules = list(_rules_with_figures(app))
    schemas, shared = schemas_of([record for _, _, record in rules])
    return {
        "openapi": "3.1.0",
        "info": {"title": "Wattloom portal", "version": version("wattloom")},
        "security": [{"session": []}],
        "paths": {
            path_of(rule): {"get": _operation(rule, view, schema)}
            for (rule, view, _), schema in zip(rules, schemas, strict=True)
        },
        "components": {
            "schemas": shared,
            "responses": {
                "refusal": {
                    "description": "What is wrong.",
                    "content": _json({"type": "object", "properties": {"error": {"type": "string"}}}),
                }
            },
            "securitySchemes": {
                "session": {"type": "apiKey", "in": "cookie", "name": app.config["SESSION_COOKIE_NAME"]}
            },
        },
    }


def schemas_of(records: Iterable[type]) -> tuple[tuple[dict[str, Any], ...], dict[str, Any]]:
    """Return a reference to each record's schema, and the components to which they refer."""
    schemas, shared = msgspec.json.schema_components(records, ref_template="#/components/schemas/{name}")
    for schema in shared.values():
        if "description" in schema:
            schema["description"] = inspect.cleandoc(schema["description"])
    return schemas, shared


def path_of(rule: Rule) -> str:
    """Return a route's path in OpenAPI's notation."""
    return re.sub(r"<(?:\w+:)?(\w+)>", r"{\1}", rule.rule)


def _rules_with_figures(app: Flask) -> Iterator[tuple[Rule, Callable[..., Any], type[msgspec.Struct]]]:
    """Yield the JSON routes of the views that declare their record type."""
    for rule in app.url_map.iter_rules():
        view = app.view_functions[rule.endpoint]
        shown = inspect.signature(view).return_annotation
        if get_origin(shown) is PageResponse and rule.rule.endswith(".json"):
            yield rule, view, get_args(shown)[0]


def _operation(rule: Rule, view: Callable[..., Any], schema: dict[str, Any]) -> dict[str, Any]:
    return {
        "operationId": rule.endpoint,
        "description": inspect.getdoc(view),
        "parameters": [
            {"name": name, "in": "path", "required": True, "schema": {"type": "string"}}
            for name in sorted(rule.arguments)
        ],
        "responses": {"200": {"description": "The figures.", "content": _json(schema)}, "default": REFUSAL},
    }


def _json(schema: dict[str, Any]) -> dict[str, Any]:
    return {"application/json": {"schema": schema}}
