"""Converts a parsed form to a record. Each value is read by its field's type, not by how it looks."""

import re
from collections.abc import Callable, Iterator, Sized
from contextlib import suppress
from datetime import date, datetime, time
from decimal import Decimal
from difflib import get_close_matches
from functools import cache, reduce
from typing import Any, Final, TypeVar

import msgspec
from msgspec import inspect as kinds

from wattloom.form import Place, WrongField, field_name
from wattloom.messages import Message, Text, join_messages, joined, message_of

RecordT = TypeVar("RecordT")

_WHOLE: Final = re.compile(r"[-+]?[0-9][0-9_]{0,39}")
_NUMBER: Final = re.compile(r"[-+]?([0-9][0-9_]{0,39}\.?[0-9]{0,40}|\.[0-9]{1,40})([eE][-+]?[0-9]{1,2})?")
_TRUTH: Final = {"true": True, "yes": True, "on": True, "false": False, "no": False, "off": False}
_LISTS: Final = (kinds.ListType, kinds.VarTupleType, kinds.SetType, kinds.FrozenSetType)
_MAPPINGS: Final = (kinds.StructType, kinds.DictType)
_EXACT: Final[dict[type, type]] = {
    kinds.BoolType: bool,
    kinds.DateType: date,
    kinds.TimeType: time,
    kinds.NoneType: type(None),
}
_WORDS: Final[dict[type, Message]] = {
    kinds.BoolType: Message("true or false"),
    kinds.DateType: Message("a day as year-month-day, such as 2026-01-31"),
    kinds.DateTimeType: Message("a time such as 2026-01-31T09:00:00+01:00"),
    kinds.TimeType: Message('a time of day such as "07:00"'),
    kinds.DecimalType: Message("a number such as 15.25, without a unit"),
    kinds.DictType: Message("a mapping of names to values"),
}
_COMMA: Final = Message("write decimals with a point, not with a comma, and no mark between thousands")

_kind_of: Callable[[type], kinds.Type] = cache(kinds.type_info)


def fill_record(tree: object, record: type[RecordT]) -> RecordT:
    """Convert a parsed form to a record; raise `WrongField` for the first mistake.

    A record's class may have `REFUSED_FIELDS`, which says why it lacks some fields that people expect.
    """
    kind = _kind_of(record)
    return msgspec.convert(_Filler(kind).value({} if tree is None else tree, kind, ()), record)


class _Filler:
    """Walks a form and the types of its record side by side."""

    def __init__(self, whole: kinds.Type) -> None:
        self._whole = whole

    def value(self, given: object, declared: kinds.Type, place: Place) -> object:
        """Return a value as the first of the field's types that it fits."""
        for kind in _choices(declared):
            if isinstance(kind, kinds.StructType) and isinstance(given, dict):
                return self._record(given, kind, place)
            if isinstance(kind, kinds.DictType) and isinstance(given, dict):
                _require_length(given, kind, place)
                return {
                    self.value(name, kind.key_type, place): self.value(
                        each, kind.value_type, (*place, str(name))
                    )
                    for name, each in given.items()
                }
            if isinstance(kind, _LISTS) and isinstance(given, list | tuple):
                _require_length(given, kind, place)
                return [self.value(each, kind.item_type, (*place, at)) for at, each in enumerate(given)]
            with suppress(ValueError, ArithmeticError):
                return _single(given, kind)
        raise WrongField(place, _refusal(given, declared))

    def _record(self, given: dict[Any, Any], kind: kinds.StructType, place: Place) -> object:
        fields = {field.encode_name: field for field in kind.fields}
        for name, each in given.items():
            if problem := getattr(kind.cls, "REFUSED_FIELDS", {}).get(name):
                raise WrongField((*place, name), problem)
            if name not in fields and kind.forbid_unknown_fields:
                raise self._unknown(name, each, list(fields), place)
        values = {
            name: self.value(each, fields[name].type, (*place, name))
            for name, each in given.items()
            if name in fields
        }
        for name, field in fields.items():
            if field.required and not given and not place:
                raise WrongField(place, "is empty; write %(wanted)s", wanted=_wanted(kind))
            if field.required and name not in given:
                what = Message(
                    "lacks %(name)s; add it, with %(wanted)s", name=name, wanted=_wanted(field.type)
                )
                raise WrongField(place, what)
        try:
            return msgspec.convert(values, kind.cls)
        except msgspec.ValidationError as error:
            if isinstance(error.__cause__, WrongField):
                raise error.__cause__.below(place) from error
            if error.__cause__ is not None:  # the record's own check
                raise WrongField(place, message_of(error.__cause__)) from error
            path = str(error).partition(" - at `$.")[2]
            inner = (path.removesuffix("`"),) if path else ()
            raise WrongField((*place, *inner), "is not valid; correct the value") from error

    def _unknown(self, name: object, given: object, known: list[str], place: Place) -> WrongField:
        """Return the error for an unknown field name, which may come from a stray comma in braces."""
        if given is None and re.match(r"[0-9]+\Z", str(name)):
            return WrongField(
                place, join_messages([Message("a comma stands before %(name)s", name=name), _COMMA])
            )
        if not isinstance(name, str):
            what = Message("each name must be a text, which %(name)s is not; put it in quotes", name=name)
            return WrongField(place, what)
        what = _with_guess(Message("is unknown; write one of %(names)s", names=joined(known)), name, known)
        homes = [home for home, fields in _records(self._whole, ()) if name in fields]
        if given is None and not homes:
            what = Message(
                "%(problem)s. If it belongs to the text before a comma, put that text in quotes", problem=what
            )
        elif homes and not _guess(name, known):
            what = Message("is unknown here; write it %(where)s", where=reduce(_either, map(_where, homes)))
        return WrongField((*place, name), what)


def _where(place: Place) -> Message:
    return Message("under %(field)s", field=field_name(place)) if place else Message("at the top level")


def _either(first: Message, second: Message) -> Message:
    return Message("%(first)s or %(second)s", first=first, second=second)


def _choices(kind: kinds.Type) -> list[kinds.Type]:
    """Return the types that a field takes; a text comes last, because everything can be read as one."""
    if isinstance(kind, kinds.Metadata):
        return _choices(kind.type)
    if isinstance(kind, kinds.UnionType):
        found = [choice for each in kind.types for choice in _choices(each)]
        return sorted(found, key=lambda choice: isinstance(choice, kinds.StrType))
    return [kind]


def _records(declared: kinds.Type, place: Place) -> Iterator[tuple[Place, list[str]]]:
    """Yield the path and field names of each record type nested in a form."""
    for kind in _choices(declared) if len(place) < 5 else ():  # a record may hold its own kind
        if isinstance(kind, kinds.StructType):
            yield place, [field.encode_name for field in kind.fields]
            for field in kind.fields:
                yield from _records(field.type, (*place, field.encode_name))
        elif isinstance(kind, kinds.DictType):
            yield from _records(kind.value_type, (*place, "NAME"))
        elif isinstance(kind, _LISTS):
            yield from _records(kind.item_type, place)


def _single(given: object, kind: kinds.Type) -> object:
    """Convert a scalar value to a type; raise `ValueError` if it does not fit."""
    value = _from_text(given.strip(), kind) if isinstance(given, str) else None
    value = given if value is None else value
    if isinstance(kind, kinds.EnumType | kinds.LiteralType):
        fits = any(value == word and isinstance(value, type(word)) for word in _words(kind))
    elif isinstance(kind, kinds.StrType):
        fits = (
            isinstance(value, str)
            and (kind.min_length or 0) <= len(value) <= (kind.max_length or len(value))
            and re.search(kind.pattern or "", value) is not None
        )
    elif isinstance(kind, kinds.IntType):
        fits = type(value) is int and _in_range(value, kind)
    elif isinstance(kind, kinds.FloatType):
        fits = isinstance(value, int | float) and not isinstance(value, bool) and _in_range(value, kind)
    elif isinstance(kind, kinds.DecimalType):
        fits = type(value) in (int, float, Decimal)
    elif isinstance(kind, kinds.DateTimeType):
        fits = isinstance(value, datetime) and kind.tz in (None, value.tzinfo is not None)
    elif type(kind) in _EXACT:
        fits = type(value) is _EXACT[type(kind)]
    else:
        fits = not isinstance(kind, (*_LISTS, *_MAPPINGS))  # rare types are left to msgspec
    if not fits:
        raise ValueError(value)
    return value


def _from_text(text: str, kind: kinds.Type) -> object:
    """Return what a text means as a type, or None. Digits are decimal, also after a leading zero."""
    if isinstance(kind, kinds.IntType) and _WHOLE.fullmatch(text):
        return int(text)
    if isinstance(kind, kinds.FloatType) and _NUMBER.fullmatch(text):
        return float(text)
    if isinstance(kind, kinds.DecimalType) and _NUMBER.fullmatch(text):
        exact = Decimal(text)
        short = Decimal(repr(float(exact))) if "." in text else exact  # invoices show 0.9640 as 0.964
        return short if short == exact else exact
    if isinstance(kind, kinds.DateType) and re.fullmatch(r"[0-9]{4}-[0-9]{2}-[0-9]{2}", text):
        return date.fromisoformat(text)
    if isinstance(kind, kinds.DateTimeType):
        return datetime.fromisoformat(text)
    if isinstance(kind, kinds.TimeType) and re.fullmatch(r"[0-9]?[0-9](:[0-9]{2}){1,2}", text):
        return time.fromisoformat(text if text[2] == ":" else f"0{text}")
    if isinstance(kind, kinds.BoolType):
        return _TRUTH.get(text.lower())
    if isinstance(kind, kinds.EnumType | kinds.LiteralType):
        alike = [word for word in _words(kind) if str(word).lower() == text.lower()]
        return alike[0] if len(alike) == 1 else None
    return None


def _words(kind: kinds.EnumType | kinds.LiteralType) -> list[Any]:
    return [each.value for each in kind.cls] if isinstance(kind, kinds.EnumType) else list(kind.values)


def _in_range(value: float, kind: kinds.IntType | kinds.FloatType) -> bool:
    return (
        (kind.ge is None or value >= kind.ge)
        and (kind.gt is None or value > kind.gt)
        and (kind.le is None or value <= kind.le)
        and (kind.lt is None or value < kind.lt)
    )


def _require_length(given: Sized, kind: kinds.CollectionType | kinds.DictType, place: Place) -> None:
    if len(given) < (kind.min_length or 0):
        what = Message(
            "has %(count)s entries; write at least %(least)s", count=len(given), least=kind.min_length
        )
        raise WrongField(place, what)
    if kind.max_length is not None and len(given) > kind.max_length:
        what = Message(
            "has %(count)s entries; write at most %(most)s", count=len(given), most=kind.max_length
        )
        raise WrongField(place, what)


def _refusal(given: object, declared: kinds.Type) -> Text:
    """Return an error message that says what a field contains, and what to write instead."""
    choices = _choices(declared)
    wanted = _wanted(declared)
    if given is None or given == "":
        return Message("is empty; write %(wanted)s", wanted=wanted)
    shown = _shown(given)
    refusal = Message("is %(shown)s; write %(wanted)s", shown=shown, wanted=wanted)
    is_single = not isinstance(given, dict | list | tuple)
    for kind in choices:
        if isinstance(kind, kinds.EnumType | kinds.LiteralType) and is_single:
            unknown = Message("%(shown)s is unknown; write %(wanted)s", shown=shown, wanted=wanted)
            return _with_guess(unknown, str(given), list(map(str, _words(kind))))
        if isinstance(kind, kinds.StrType) and not isinstance(given, str):
            return join_messages([refusal, Message("a text stands in quotes")])
        if (
            isinstance(kind, kinds.DecimalType | kinds.FloatType)
            and is_single
            and re.search(r"\d,\d", str(given))
        ):
            return join_messages([Message("is %(shown)s", shown=shown), _COMMA])
        if isinstance(kind, kinds.DateType) and is_single and re.fullmatch(r"\d{4}-\d\d-\d\d", str(given)):
            return Message(
                "is %(shown)s, which the calendar lacks; write %(wanted)s", shown=shown, wanted=wanted
            )
    return refusal


def _shown(given: object) -> Text:
    """Quote or describe a field's value."""
    if isinstance(given, dict):
        return Message("a mapping")
    if isinstance(given, list | tuple):
        return Message("a list")
    if isinstance(given, str) and len(given) > 60:
        return Message("%(start)s… (%(count)s characters)", start=repr(given[:40]), count=len(given))
    return repr(given) if isinstance(given, str) else str(given)


def _wanted(kind: kinds.Type) -> Message:
    """Say what a field takes: the `description` of its `Meta`, or else its type in words."""
    if isinstance(kind, kinds.Metadata):
        description = message_of((kind.extra_json_schema or {}).get("description", ""))
        if description and isinstance(kind.type, kinds.IntType | kinds.FloatType):
            return Message("%(wanted)s (%(description)s)", wanted=_wanted(kind.type), description=description)
        return description or _wanted(kind.type)
    if isinstance(kind, kinds.UnionType):
        choices = [_wanted(each) for each in kind.types if not isinstance(each, kinds.NoneType)]
        return reduce(
            lambda first, second: Message("%(first)s, or %(second)s", first=first, second=second), choices
        )
    if isinstance(kind, kinds.EnumType | kinds.LiteralType):
        return Message("one of %(names)s", names=", ".join(sorted(map(str, _words(kind)))))
    if isinstance(kind, kinds.IntType | kinds.FloatType):
        return _wanted_number(kind)
    if isinstance(kind, kinds.StrType):
        text = Message("a text")
        if kind.max_length:
            text = Message("a text of at most %(count)s characters", count=kind.max_length)
        return (
            Message("%(text)s that matches %(pattern)s", text=text, pattern=kind.pattern)
            if kind.pattern
            else text
        )
    if isinstance(kind, kinds.StructType):
        needed = [field for field in kind.fields if field.required] or kind.fields
        return Message("a mapping of %(names)s", names=", ".join(field.encode_name for field in needed))
    if isinstance(kind, _LISTS):
        entry = _wanted(kind.item_type)
        return Message("a list, in [ ] or with '- ' before each entry; an entry is %(entry)s", entry=entry)
    return _WORDS.get(type(kind), Message("another value"))


def _wanted_number(kind: kinds.IntType | kinds.FloatType) -> Message:
    number = Message("a whole number") if isinstance(kind, kinds.IntType) else Message("a number")
    signs = {">=": kind.ge, ">": kind.gt, "<=": kind.le, "<": kind.lt}
    limits = [f"{sign} {limit}" for sign, limit in signs.items() if limit is not None]
    if len(limits) == 2:
        return Message("%(number)s %(lower)s and %(upper)s", number=number, lower=limits[0], upper=limits[1])
    return joined([number, *limits], " ")


def _guess(word: str, known: list[str]) -> str:
    return "".join(get_close_matches(word[:60].lower(), known, n=1, cutoff=0.8))


def _with_guess(problem: Message, word: str, known: list[str]) -> Message:
    guess = _guess(word, known)
    return (
        Message("%(problem)s (did you mean %(guess)s?)", problem=problem, guess=guess) if guess else problem
    )
