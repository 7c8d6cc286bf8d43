"""Gives all of Wattloom in this process the simulated time, where it would ask the machine."""

import sys
import time
from contextlib import ExitStack, contextmanager
from types import FunctionType
from unittest.mock import patch

PACKAGES = ("identity", "market", "network", "wattloom")

ISSUE_TLS_CERTIFICATES = {"market.holds.tls", "market.storage.own_servers"}
"""These modules keep the machine's time, by which the TLS libraries check their certificates."""

machine_s, machine_ns = time.time, time.time_ns

_sources = []


def _seconds():
    # A module that is imported during a life keeps this function, so it must also work afterwards.
    return _sources[-1]() if _is_simulated_for(sys._getframe(1)) else machine_s()


def _nanoseconds():
    return int(_sources[-1]()) * 10**9 if _is_simulated_for(sys._getframe(1)) else machine_ns()


def _is_simulated_for(caller):
    module = caller.f_globals.get("__name__", "")
    return bool(_sources) and module.startswith(PACKAGES) and module not in ISSUE_TLS_CERTIFICATES


@contextmanager
def simulated_time(now_s):
    """Let Wattloom's calls of `time.time` return `now_s()`. Libraries still get the machine's time."""
    with ExitStack() as stack:
        _sources.append(now_s)
        stack.callback(_sources.pop)
        stack.enter_context(patch("time.time", _seconds))
        stack.enter_context(patch("time.time_ns", _nanoseconds))
        for function in _loaded_functions():
            _replace_default_clock(function)
        yield


def _loaded_functions():
    for name, module in list(sys.modules.items()):
        if name.startswith(PACKAGES):
            for found in list(vars(module).values()):
                members = vars(found).values() if isinstance(found, type) else [found]
                yield from (each for each in members if isinstance(each, FunctionType))


def _replace_default_clock(function):
    """Replace the machine's clock in a signature such as `def connect(clock=time.time)`."""
    if any(each is machine_s for each in function.__defaults__ or ()):
        function.__defaults__ = tuple(
            _seconds if each is machine_s else each for each in function.__defaults__
        )
    for name, default in (function.__kwdefaults__ or {}).items():
        if default is machine_s:
            function.__kwdefaults__[name] = _seconds
