"""cvxpy, imported at its first use.

Portal, commands and runs of invoices know homes' devices, but solve nothing. The import would cost each of
these processes 80 MB and a second. Annotations that name it are in quotes, or they would be that first use.
"""

from importlib import import_module
from typing import TYPE_CHECKING


class _DeferredCvxpy:
    def __getattr__(self, name: str) -> object:
        if name.startswith("__"):  # tools that inspect modules
            raise AttributeError(name)
        return getattr(import_module("cvxpy"), name)


if TYPE_CHECKING:
    import cvxpy as cvxpy
else:
    cvxpy = _DeferredCvxpy()
