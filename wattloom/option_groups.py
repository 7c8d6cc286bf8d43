"""Options that several commands share, declared once as the fields of a dataclass."""

import inspect
from collections.abc import Callable
from functools import wraps
from typing import Any

Command = Callable[..., None]


def with_options(name: str, group: type) -> Callable[[Command], Command]:
    """Return a decorator that replaces a command's parameter `name` by an option for each field of `group`.

    The command gets the given options as an instance of `group`.
    """
    options = inspect.signature(group).parameters

    def decorate(command: Command) -> Command:
        own = [each for each in inspect.signature(command).parameters.values() if each.name != name]
        # Only keyword parameters may come in any order, with or without a default.
        together = [each.replace(kind=inspect.Parameter.KEYWORD_ONLY) for each in (*own, *options.values())]

        @wraps(command)
        def run(*arguments: Any, **given: Any) -> None:  # noqa: ANN401 - whatever the command takes
            chosen = group(**{field: given.pop(field) for field in options if field in given})
            command(*arguments, **{name: chosen}, **given)

        run.__signature__ = inspect.Signature(together)  # type: ignore[attr-defined]
        run.__annotations__ = {each.name: each.annotation for each in together}
        return run

    return decorate
