"""Pack a task for another process, and run it there."""

import copy
import gc
import io
import pickle
import traceback
from collections.abc import Callable
from typing import Any, Final, NamedTuple

from msgspec.structs import replace

from market.homes.home import Home
from market.households.aliases import alias_of
from market.households.household import Household
from wattloom.messages import Message, TranslatedError, with_detail
from wattloom.release import release

YOUNG_OBJECTS: Final = 50_000
"""The garbage collector's threshold in a worker. Tasks create many objects, but hardly any cycles."""

PLANNING_FIELDS: Final = (
    "connection_kw",
    "export_limit_kw",
    "battery",
    "car",
    "car_wish",
    "heat_pump",
    "boldness",
    "agent_orders",
    "agent_answers",
    "learns_house",
    "orders_follow_sharing",
    "outside_from",
)
"""The fields of a household that a cluster gets. Any other field, including a new one, stays with us."""


class WorkersFailed(TranslatedError):
    """Workers have not computed a task, so it must run elsewhere."""


class _AnonymousPickler(pickle.Pickler):
    """Replaces each home's name with an alias, and leaves out all that planning does not need."""

    def __init__(self, file: io.BytesIO) -> None:
        super().__init__(file, pickle.HIGHEST_PROTOCOL)
        self._numbers: dict[str, int] = {}

    def reducer_override(self, value: object) -> Any:  # noqa: ANN401 - pickle's protocol
        if isinstance(value, Household):
            anonymous = Household(
                home=self._alias(value.home),
                meter="",
                consents=tuple(replace(consent, since_s=None) for consent in value.consents),
                **{name: getattr(value, name) for name in PLANNING_FIELDS},
            )
            return anonymous.__reduce_ex__(pickle.HIGHEST_PROTOCOL)
        if isinstance(value, Home):
            renamed = copy.copy(value)  # `dataclasses.replace` would check all devices again
            object.__setattr__(renamed, "home_id", self._alias(value.home_id))
            return renamed.__reduce_ex__(pickle.HIGHEST_PROTOCOL)
        return NotImplemented

    def _alias(self, name: str) -> str:
        return alias_of(name, self._numbers.setdefault(name, len(self._numbers)))


def pack(task: Callable[[], object], *, is_anonymous: bool) -> bytes:
    """Serialise a task with its arguments; if `is_anonymous`, without anything that names a home."""
    if not is_anonymous:
        return pickle.dumps(task, pickle.HIGHEST_PROTOCOL)
    file = io.BytesIO()
    _AnonymousPickler(file).dump(task)
    return file.getvalue()


def run_packed(needed_release: str, packed: bytes) -> bytes:
    """Run a task in a worker, and return its serialised result, or its own error, for `result_of`."""
    if release() != needed_release:
        raise WorkersFailed(
            "a worker runs %(found)s, but the service runs %(needed)s", found=release(), needed=needed_release
        )
    gc.set_threshold(YOUNG_OBJECTS)
    try:
        return pickle.dumps(unpack(packed)(), pickle.HIGHEST_PROTOCOL)
    except (MemoryError, ImportError, OSError) as error:  # tasks are pure, so these come from the machine
        reason = Message("a worker has failed with %(kind)s", kind=type(error).__name__)
        raise WorkersFailed(with_detail(reason, error)) from None
    except Exception as error:  # noqa: BLE001 - the service raises it again
        return _pack_error(error)


class _TaskError(NamedTuple):
    """A task's error in parts, because an error whose constructor takes keywords cannot be unpickled."""

    kind: type[Exception]
    arguments: tuple[object, ...]
    attributes: dict[str, object]


def _pack_error(error: Exception) -> bytes:
    error.add_note("In the worker:\n" + "".join(traceback.format_tb(error.__traceback__)))
    try:
        packed = pickle.dumps(_TaskError(type(error), error.args, vars(error)))
        unpack(packed)
    except Exception:  # noqa: BLE001 - its class or one of its attributes cannot be pickled
        packed = pickle.dumps(_TaskError(RuntimeError, (f"{type(error).__name__}: {error}",), {}))
    return packed


def result_of(packed: bytes) -> Any:  # noqa: ANN401 - any task's result
    """Return the result of `run_packed`, or raise the task's own error."""
    result = unpack(packed)
    if isinstance(result, _TaskError):
        error = result.kind.__new__(result.kind, *result.arguments)
        vars(error).update(result.attributes)
        raise error
    return result


def unpack(packed: bytes) -> Any:  # noqa: ANN401 - a task, or its result
    """Load a task or a result. This can run any code, so service and workers must trust each other."""
    return pickle.loads(packed)  # noqa: S301 - it comes from our own child, or over mutual TLS
