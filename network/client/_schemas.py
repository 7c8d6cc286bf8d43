"""Finds the private values that a sender has forgotten to wrap in an argument that is no typed record."""

from collections.abc import Iterator, Mapping
from typing import Any

import msgspec

_FIELD_NAMES = {"hash", "payload_id", "readers"}


def require_sealed_by_schema(contract: Mapping[str, Any], function: str, data: bytes) -> None:
    """Raise `ValueError` if an argument has a plain value where the contract's metadata has a private one."""
    schemas = {described["name"]: described["argument"] for described in contract["functions"]}
    for path in _unsealed(msgspec.json.decode(data), schemas.get(function), contract["$defs"], "$"):
        raise ValueError(f"nothing was sent, because {path} is a private field: wrap its value in Private.of")


def _unsealed(value: object, schema: object, definitions: Mapping[str, Any], path: str) -> Iterator[str]:
    """Yield the path of each private field that holds something other than a hash."""
    match schema, value:
        case {"$ref": str(reference)}, _:
            yield from _unsealed(value, definitions.get(reference.rpartition("/")[2]), definitions, path)
        case {"discriminator": {"propertyName": str(tag), "mapping": dict(references)}}, dict(members):
            yield from _unsealed(value, {"$ref": references.get(str(members.get(tag)))}, definitions, path)
        case {"anyOf": list(options)}, _ if value is not None:
            for option in _options_for(value, options):
                yield from _unsealed(value, option, definitions, path)
        case {"properties": dict(properties)}, _ if properties.keys() == _FIELD_NAMES:
            if not isinstance(value, dict) or value.keys() != _FIELD_NAMES:
                yield path
        case dict(rules), dict(members):
            for name, member in members.items():
                inner = rules.get("properties", {}).get(name, rules.get("additionalProperties"))
                yield from _unsealed(member, inner, definitions, f"{path}.{name}")
        case dict(rules), list(items):
            by_position = dict(enumerate(rules.get("prefixItems", ())))
            for number, item in enumerate(items):
                inner = by_position.get(number, rules.get("items"))
                yield from _unsealed(item, inner, definitions, f"{path}[{number}]")


def _options_for(value: object, options: list[dict[str, Any]]) -> list[dict[str, Any]]:
    """Return the members of a union that a value can stand for. A union has at most one of each JSON type."""
    if isinstance(value, dict):
        return options
    others = [option for option in options if option.get("type", "null") != "null" or "enum" in option]
    references = [option for option in options if "$ref" in option]
    return others or (references if len(references) == 1 else [])  # a second reference is an enum
