"""Prints the steps of a failed life as a test, and leaves out those that the failure does not need."""

import time
import traceback
from dataclasses import replace

from tests.lives.life import Life
from tests.lives.outcomes import Fault


def as_test(result, without=()):
    """Return a failure, and the source of a test that repeats it."""
    failure = result.failure
    told = str(failure) if isinstance(failure, Fault) else "".join(traceback.format_exception(failure)[-8:])
    options = f", without={sorted(without)}" if without else ""
    lines = ["def test_story():", f"    with Life({result.kind!r}{options}) as life:"]
    for action, arguments, day in result.story:
        call = ", ".join(f"{name}={value!r}" for name, value in arguments.items())
        lines.append(f"        life.{action}({call})  # {day.day} {day:%B}")
    return "\n".join([told, "", "\n".join(lines).replace("'", '"')])


def shortened(result, *, within_s, without=()):
    """Return the shortest story with the same kind of failure that can be found in some time.

    It first tries to leave out all steps of an action, and then single steps. Hypothesis's own shrinking
    needs hundreds of lives, and each takes seconds.
    """
    if not result.story:
        return result
    until_s = time.monotonic() + within_s

    def without_steps(places):
        steps = [step for place, step in enumerate(result.story) if place not in places]
        if time.monotonic() > until_s or len(steps) == len(result.story):
            return result
        other = _replayed(result, steps, without)
        return other if _kind_of(other.failure) == _kind_of(result.failure) else result

    actions = list(dict.fromkeys(action for action, _, _ in result.story))
    others = [action for action in actions if action not in ("wait", result.story[-1].action)]
    for some in (others, others[::2], others[1::2], *([each] for each in actions)):
        result = without_steps({place for place, step in enumerate(result.story[:-1]) if step.action in some})
    for place in reversed(range(len(result.story) - 1)):
        result = without_steps({place})
    return result


def _replayed(result, steps, without):
    failure = None
    with Life(result.kind, without=without) as life:
        try:
            for action, arguments, _ in steps:
                getattr(life, action)(**arguments)
        except Exception as error:  # noqa: BLE001 - a traceback is a failure too
            failure = error
    return replace(result, story=life.story, failure=failure)


def _kind_of(failure):
    return failure.kind if isinstance(failure, Fault) else type(failure)
