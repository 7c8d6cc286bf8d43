"""Pack a task for another process, and run it there."""

import copy
import gc
import hashlib
import io
import pickle
import sys
from collections.abc import Callable
from functools import cache
from importlib.metadata import version
from pathlib import Path
from typing import Any, Final

from msgspec import UNSET
from msgspec.structs import replace

import market
from market.homes.home import Home
from market.households.aliases import alias_of
from market.households.household import Household
from wattloom.errors import WattloomError

YOUNG_OBJECTS: Final = 50_000
"""The garbage collector's threshold in a worker. Tasks create many objects, but hardly any cycles."""


class WorkersFailed(WattloomError):
    """Workers have not computed a task, so it must run elsewhere."""


@cache
def release() -> str:
    """Identify the code that tasks run. Checkouts share a version number, so the sources count too."""
    digest = hashlib.sha256()
    for source in sorted(Path(market.__file__).parent.rglob("*.py")):
        digest.update(source.read_bytes())
    python = f"{sys.version_info.major}.{sys.version_info.minor}"
    return f"Wattloom {version('wattloom')} ({digest.hexdigest()[:8]}) on Python {python}"


class _AnonymousPickler(pickle.Pickler):
    """Replaces each home's name with an alias, and leaves out its meters, its key and its dates."""

    def __init__(self, file: io.BytesIO) -> None:
        super().__init__(file, pickle.HIGHEST_PROTOCOL)
        self._numbers: dict[str, int] = {}

    def reducer_override(self, value: object) -> Any:  # noqa: ANN401 - pickle's protocol
        if isinstance(value, Household):
            anonymous = replace(
                value,
                home=self._alias(value.home),
                meter="",
                feed_in_meter="",
                former_meters=(),
                own_agent="",
                appliances=(),
                consents=tuple(replace(consent, since_s=None) for consent in value.consents),
                since=None,
                until=None,
                trades_from=None,
                leaves_by=UNSET,
                wants_erasure=False,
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
    """Run a task in a worker, and return its serialised result."""
    if release() != needed_release:
        raise WorkersFailed(f"a worker runs {release()}, but the service runs {needed_release}")
    gc.set_threshold(YOUNG_OBJECTS)
    try:
        return pickle.dumps(unpack(packed)(), pickle.HIGHEST_PROTOCOL)
    except Exception as error:  # noqa: BLE001 - many of our errors cannot be unpickled
        reason = f"{type(error).__name__}: {error}"
    raise WorkersFailed(f"a task has failed with {reason}")


def unpack(packed: bytes) -> Any:  # noqa: ANN401 - a task, or its result
    """Load a task or a result. This can run any code, so service and workers must trust each other."""
    return pickle.loads(packed)  # noqa: S301 - it comes from our own child, or over mutual TLS
